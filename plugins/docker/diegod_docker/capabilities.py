"""Computes a container's capabilities and ulimits from its request and the cell's limits.

Each error names the setting that would allow the request. This module does no I/O.
"""

import json
from typing import Any

from diegod.contracts.backend import DEFAULT_CAPABILITIES, BackendError, ContainerOptions

from diegod_docker.settings import DockerSettings

ALL = "ALL"


def capabilities(options: ContainerOptions, settings: DockerSettings) -> dict[str, list[str]]:
    """Return the HostConfig fields that drop all capabilities and add back the needed ones."""
    if options.privileged:
        return {}
    allowed = {*DEFAULT_CAPABILITIES, *settings.allow_capabilities, *options.granted_capabilities}
    added = {*options.add_capabilities}
    if ALL not in allowed and (denied := sorted(added - allowed)):
        raise BackendError(
            f"this cell does not allow adding the capabilities {', '.join(denied)}. To allow"
            f" them, set allow_capabilities = {json.dumps(denied)} under [backends.docker]"
        )
    dropped = {*options.drop_capabilities}
    kept = set() if ALL in dropped else {*DEFAULT_CAPABILITIES} - dropped
    return {"CapDrop": [ALL], "CapAdd": [ALL] if ALL in added else sorted(kept | added)}


def ulimits(options: ContainerOptions, settings: DockerSettings) -> list[dict[str, Any]]:
    """Return the requested ulimits; the others keep dockerd's defaults.

    A value of -1 means the highest allowed value.
    """
    return [
        {
            "Name": name,
            "Soft": _allowed_value(name, soft, settings),
            "Hard": _allowed_value(name, options.hard_ulimits.get(name, soft), settings),
        }
        for name, soft in sorted(options.ulimits.items())
    ]


def _allowed_value(name: str, value: int, settings: DockerSettings) -> int:
    highest = settings.max_ulimits.get(name)
    if highest is not None and value > highest:
        raise BackendError(
            f"ulimit {name}={value} exceeds this cell's maximum of {highest}."
            f" To allow it, set max_ulimits = {{ {name} = {value} }} under [backends.docker]"
        )
    return highest if value < 0 and highest is not None else value
