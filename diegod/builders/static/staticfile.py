"""Reads Cloud Foundry's Staticfile."""

import posixpath
from dataclasses import dataclass

from diegod.contracts.builder import BuildError, Source

_SWITCHES = {"enabled": "on", "true": "on", "disabled": "off", "false": "off"}


@dataclass(frozen=True)
class Staticfile:
    root: str  # Empty: detect it
    pushstate: str  # "on", "off", or empty for the default
    notes: list[str]


def read_staticfile(source: Source) -> Staticfile:
    if "Staticfile.auth" in source.paths():
        raise BuildError(
            "Staticfile.auth is not supported, so the site would be public. "
            "Remove the file, and protect the site's route instead."
        )
    root, pushstate, notes = "", "", []
    for number, line in enumerate((source.read_text("Staticfile") or "").split("\n"), 1):
        if line.strip() in ("", "---") or line.lstrip().startswith("#"):
            continue
        key, _, value = (
            part.strip().strip("\"'") for part in line.partition(" #")[0].partition(":")
        )
        if key == "root":
            root = posixpath.normpath(value.lstrip("/"))
            if root.split("/")[0] == ".." or not root.isprintable():
                raise BuildError(f"Staticfile:{number}: root must be a directory of the source.")
        elif key == "pushstate":
            if value.lower() not in _SWITCHES:
                raise BuildError(f"Staticfile:{number}: pushstate must be enabled or disabled.")
            pushstate = _SWITCHES[value.lower()]
        else:
            notes.append(f"Staticfile:{number}: {key[:40]!r} is not supported, and is ignored.")
    return Staticfile(root, pushstate, notes)
