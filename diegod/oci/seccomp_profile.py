"""Loads the seccomp profile: the bundled default, or a user's file in Docker's or runc's format."""

import json
from collections.abc import Mapping
from importlib import resources
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError

DEFAULT = "default"
UNCONFINED = "unconfined"


def profile(setting: str) -> Mapping[str, Any] | None:
    """Return the profile that the `seccomp` setting selects, or None to allow all system calls."""
    if setting == UNCONFINED:
        return None
    if setting == DEFAULT:
        return _parse(resources.files(__package__).joinpath("seccomp.json").read_text(), setting)
    try:
        return _parse(Path(setting).read_text(), setting)
    except (OSError, UnicodeDecodeError) as error:
        why = error.strerror if isinstance(error, OSError) else "not a text file"
        raise BackendError(f"cannot read {setting}: {why}") from None


def _parse(text: str, setting: str) -> Mapping[str, Any]:
    try:
        found = json.loads(text)
    except ValueError as error:
        raise BackendError(f"{setting} is not valid JSON: {error}") from None
    document: Mapping[str, Any] = found if isinstance(found, dict) else {}
    rules = document.get("syscalls")
    if not isinstance(rules, list) or not isinstance(document.get("defaultAction"), str):
        raise BackendError(
            f"{setting} is not a seccomp profile: it must have defaultAction and syscalls"
        )
    for number, rule in enumerate(rules):
        if not isinstance(rule, dict) or not (rule.get("names") or rule.get("name")):
            raise BackendError(f"{setting}: syscalls[{number}] does not name any system call")
    return document
