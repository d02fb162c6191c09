"""Decides which backend of a cell runs a workload, and whether it can.

The brain, the BBS and the cell all use these rules. A backend that a workload has chosen is never
replaced by another one.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence

from diegod.models.errors import Problem
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import Cell, CellBackend, PlacementNeeds

#: In flags and in an app's configuration: remove the choice.
AUTO = "auto"
_NAME = re.compile(r"[a-z][a-z0-9_-]{0,63}")

_Definition = TaskDefinition | LrpDefinition

#: What a backend can lack, by its name in the backend's `Capabilities` -> whether it is used.
OPTIONS: Mapping[str, Callable[[_Definition], object]] = {
    "user_namespace": lambda each: each.container.user_namespace,
    "privileged": lambda each: each.container.privileged,
    "devices": lambda each: each.container.devices,
    "sysctls": lambda each: each.container.sysctls,
    "mounts": lambda each: each.volume_mounts,
    "egress": lambda each: each.egress_rules,
    "published_ports": lambda each: isinstance(each, LrpDefinition) and each.published_ports,
    "standard_input": lambda each: isinstance(each, TaskDefinition) and each.standard_input,
    "secret_variables": lambda each: any(x.environment_variable for x in each.secrets),
    "secret_files": lambda each: each.volume_mounted_files or any(x.path for x in each.secrets),
}
_OF_KERNEL = ("user_namespace", "privileged", "devices", "sysctls")


def chosen_backend(given: str) -> str:
    """Convert the value of a flag or of an app's configuration to that of a definition."""
    return "" if given == AUTO else given


def backend_name(path: str, name: str) -> Iterator[Problem]:
    if name and not _NAME.fullmatch(name):
        yield Problem(path, "must be the name of a container backend, such as runc or gvisor")


def mode_option(mode: str) -> str:
    return f"network_mode={mode}"


def used_options(definition: _Definition) -> list[str]:
    """Return what the brain checks, of the things that the workload uses and a backend can lack.

    Without a choice, it checks only the options that access the host's kernel.
    """
    if not definition.container.backend:
        return [name for name in _OF_KERNEL if OPTIONS[name](definition)]
    used = [name for name, is_used in OPTIONS.items() if is_used(definition)]
    if mode := definition.container.network_mode:
        used.append(mode_option(ContainerOptions.NetworkMode.Name(mode)))
    return used


def backend_of(cell: Cell, name: str, rootfs_provider: str) -> CellBackend | None:
    """Return the backend with this name, or without a name the one that gets this rootfs."""
    for each in cell.backends:
        if each.name == name or (not name and rootfs_provider in each.default_rootfs_providers):
            return each
    return None


def obstacle(
    cell: Cell, name: str, rootfs_provider: str, options: Sequence[str], memory_limit_mb: int = 0
) -> str:
    """Return why the cell's backend cannot run a workload, or "". A limit of 0 is not checked."""
    backend = backend_of(cell, name, rootfs_provider)
    if backend is None:
        if name and not cell.backends:
            return "runs a version of diegod in which a workload cannot choose its backend"
        return f"has no backend {name}, only {cell.backend}" if name else ""
    if rootfs_provider and rootfs_provider not in backend.rootfs_providers:
        return f"has no rootfs {rootfs_provider} in its backend {name}"
    if lacking := [each for each in options if each in backend.unsupported_options]:
        return f"has the backend {backend.name}, which does not support {', '.join(lacking)}"
    if 0 < memory_limit_mb <= backend.memory_overhead_mb:
        needed = f"a memory limit above {backend.memory_overhead_mb} MB"
        return f"has the backend {backend.name}, which needs {needed}"
    return ""


def provides(cell: Cell, needs: PlacementNeeds) -> bool:
    """Return whether the cell has the workload's rootfs, and a suitable backend."""
    why = obstacle(cell, needs.backend, needs.rootfs_provider, needs.backend_options)
    return needs.rootfs_provider in cell.rootfs_providers and not why
