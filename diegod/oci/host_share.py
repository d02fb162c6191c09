"""Applies the host's facts to a backend's settings, and separates the backends of one cell.

A cell's first OCI backend gets the container subnet, and the names that release 0.5 gave to every
backend. The names of each further one depend on its own name. Running containers use those names,
so the result is stored in the backend's state directory, which is next to those of the others.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from diegod.contracts.backend import HostFacts, Owner
from diegod.oci.names import short_id
from diegod.oci.settings import OciSettings
from diegod.world.atomic_files import write_atomically

_FILE = "host-share.json"
_SUBNET_FILE = "subnet.json"  # exists while a backend has resources on the host


def claim(
    owner: Owner, state_dir: Path, given: Mapping[str, object]
) -> tuple[Mapping[str, object], str]:
    """Return the backend's settings with the host's defaults, and the suffix of its names."""
    if (facts := owner.host) is None:
        return given, ""
    share = _load(state_dir)
    if not share:
        share = _first_share(owner, facts, state_dir, given)
        state_dir.mkdir(parents=True, exist_ok=True)
        write_atomically(state_dir / _FILE, json.dumps(share), sync=True)
    defaults: dict[str, object] = {"address": facts.address}
    if not share["ignores_host"]:
        defaults["run_dir"] = str(facts.run_dir)
        if not share["suffix"]:
            defaults["subnet"] = facts.container_subnet
    return {**defaults, **given}, share["suffix"]


def _first_share(
    owner: Owner, facts: HostFacts, state_dir: Path, given: Mapping[str, object]
) -> dict[str, Any]:
    is_in_use = (state_dir / _SUBNET_FILE).exists()
    # Release 0.5 gave the run directory and the subnet only to the backend with this name.
    ignores_host = is_in_use and facts.backend_name != "runc"
    run_dir = given.get("run_dir", OciSettings.run_dir if ignores_host else facts.run_dir)
    short = short_id(owner, Path(str(run_dir)))
    others = [each for each in state_dir.parent.glob("*/") if each != state_dir]
    if is_in_use:
        is_taken = any(_load(each).get("short") == short for each in others)
    else:
        is_taken = any(_load(each) or (each / _SUBNET_FILE).exists() for each in others)
    return {
        "suffix": facts.backend_name if is_taken else "",
        "short": "" if is_taken else short,
        "ignores_host": ignores_host,
    }


def _load(state_dir: Path) -> dict[str, Any]:
    try:
        return dict(json.loads((state_dir / _FILE).read_text()))
    except (FileNotFoundError, NotADirectoryError):
        return {}
