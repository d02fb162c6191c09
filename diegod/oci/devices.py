"""Describes a container's devices to runc, which enforces the rules on cgroup v1 and v2."""

import os
import stat
from collections.abc import Sequence
from typing import Any

from diegod.contracts.backend import ContainerOptions, Device
from diegod.rootfs.devices import DeviceNode, device_nodes


def find_nodes(options: ContainerOptions) -> list[DeviceNode]:
    """Return the container's device nodes. Raise BackendError if one is missing.

    This call blocks.
    """
    everything = [Device("/dev", "/dev")] if options.privileged else []
    return device_nodes([*everything, *options.devices])


def node_entries(nodes: Sequence[DeviceNode]) -> list[dict[str, Any]]:
    """Return `linux.devices` of config.json."""
    return [
        {
            "path": node.path,
            **_identity(node),
            "fileMode": stat.S_IMODE(node.status.st_mode),
            "uid": node.status.st_uid,
            "gid": node.status.st_gid,
        }
        for node in nodes
    ]


def allow_rules(nodes: Sequence[DeviceNode], *, privileged: bool) -> list[dict[str, Any]]:
    """Return the allow rules of `linux.resources.devices`, which follow its deny-all rule."""
    if privileged:
        return [{"allow": True, "access": "rwm"}]
    return [{"allow": True, **_identity(node), "access": node.permissions} for node in nodes]


def _identity(node: DeviceNode) -> dict[str, Any]:
    number = node.status.st_rdev
    kind = "b" if stat.S_ISBLK(node.status.st_mode) else "c"
    return {"type": kind, "major": os.major(number), "minor": os.minor(number)}
