"""Checks a workload's grants, and checks a restricted workload against the actual host.

The BBS compares paths as text. This check resolves symbolic links, and excludes the cell's own
directories even if its settings list them.
"""

import os
from collections.abc import Callable, Collection, Iterable
from pathlib import Path

from diegod.cellruntime.core.work import ContainerWork
from diegod.contracts.backend import BackendError
from diegod.models.definitions import host_access
from diegod.models.definitions.rows import rootfs_provider
from diegod.models.settings.needed_grants import grants_for_definition, missing_grants
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import Cell


class HostGuard:
    def __init__(
        self,
        own_directories: Iterable[Path] = (),
        listening: Callable[[], Collection[int]] = frozenset,
    ) -> None:
        """`own_directories` hold this node's data, keys and sockets, and the data of volumes.

        `listening` returns the ports on which host processes listen.
        """
        self._own = tuple(own_directories)
        self._listening = listening

    def check(self, cell: Cell, work: ContainerWork) -> None:
        """Raise BackendError if the workload is not allowed to run on this cell."""
        needed = grants_for_definition(work.definition)
        if needed and (missing := missing_grants(cell, work.grants, needed)):
            names = ", ".join(map(str, missing))
            raise BackendError(f"domain {needed.domain} has no grant on this cell for {names}")
        access, rootfs = work.host_access, work.definition.rootfs
        if access is None:
            return
        backend = work.definition.container.backend
        if why := host_access.denial_reason(cell, rootfs_provider(rootfs), backend, access):
            raise BackendError(f"rootfs {rootfs}: cell {cell.cell_id} {why}")
        if access.rootfs_path and (why := self._path_problem(cell, access)):
            raise BackendError(f"rootfs {rootfs} {why}")
        if isinstance(work.definition, LrpDefinition):
            self._check_ports([port.host_port for port in work.definition.ports if port.host_port])

    def _path_problem(self, cell: Cell, access: host_access.HostAccess) -> str:
        real = _real(access.rootfs_path)
        listed = (_real(each.path) for each in host_access.listed_for(cell, access.domain))
        granting = [directory for directory in listed if real.is_relative_to(directory)]
        if not granting:
            return "leaves the directories in [cell.rootfs_paths] through a symbolic link"
        of_others = (
            each.path
            for each in (*cell.host_folders, *cell.rootfs_paths)
            if each.domains
            and access.domain not in each.domains
            # An admin may grant a domain one part of another domain's directory.
            and not any(directory.is_relative_to(_real(each.path)) for directory in granting)
        )
        if _overlaps(real, of_others):
            return "overlaps a directory that is reserved for other domains"
        if _overlaps(real, self._own):
            return (
                "overlaps one of diegod's own directories, which only an admin may use as a rootfs"
            )
        return ""

    def _check_ports(self, host_ports: Collection[int]) -> None:
        """Reject host ports that are in use.

        The backend would redirect the port, and so capture the traffic of a router or of sshd.
        """
        for port in sorted(set(host_ports).intersection(self._listening() if host_ports else ())):
            raise BackendError(
                f"host port {port} is in use by a process on the host. Choose another port"
            )


def _overlaps(real: Path, directories: Iterable[str | Path]) -> bool:
    others = map(_real, directories)
    return any(real.is_relative_to(other) or other.is_relative_to(real) for other in others)


def _real(path: str | Path) -> Path:
    return Path(os.path.realpath(path))
