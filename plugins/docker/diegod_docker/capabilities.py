"""Computes a container's capabilities and ulimits from its request and the cell's limits. Pure.

Each error names the setting that would allow the request.
"""

import json
from typing import Any

from diegod.contracts.backend import DEFAULT_CAPABILITIES, BackendError, ContainerOptions

from diegod_docker.settings import DockerSettings

ALL = "ALL"


def capabilities(options: ContainerOptions, settings: DockerSettings) -> dict[str, list[str]]:
    """As HostConfig has them: everything is dropped, and what remains is named."""
    if options.privileged:
        return {}
    allowed = {*DEFAULT_CAPABILITIES, *settings.allow_capabilities, *options.granted_capabilities}
    added = {*options.add_capabilities}
    if ALL not in allowed and (refused := sorted(added - allowed)):
        raise BackendError(
            f"this cell does not allow adding the capabilities {', '.join(refused)}. To allow"
            f" them, set allow_capabilities = {json.dumps(refused)} under [backends.docker]"
        )
    dropped = {*options.drop_capabilities}
    kept = set() if ALL in dropped else {*DEFAULT_CAPABILITIES} - dropped
    return {"CapDrop": [ALL], "CapAdd": [ALL] if ALL in added else sorted(kept | added)}


def ulimits(options: ContainerOptions, settings: DockerSettings) -> list[dict[str, Any]]:
    """Those that were asked for; the others are what dockerd gives. -1 is as much as allowed."""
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
