"""Finds, pauses and stops the containers of this cell that mount a volume's directory."""

from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager
from pathlib import Path

from diegod.cellruntime.containers.pauses import ContainerPauses
from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.container import Container
from diegod.cellruntime.core.keys import InstanceKey, TaskKey
from diegod.cellruntime.core.lifecycle import MAY_RUN
from diegod.cellruntime.core.machine import CellMachine
from diegod.cellruntime.core.work import Definition
from diegod.cellruntime.volumes.backups.freezer import PauseError, control_file, frozen
from diegod.contracts.backend import BackendError, ContainerBackend
from diegod.contracts.exec import FileAccess, SupportsFileAccess
from diegod.v1.record_pb2 import ActualLrp

#: The name of a volume, and the index of one of its directories.
DirectoryKey = tuple[str, int]


class DirectoryUsers:
    def __init__(
        self,
        machine: CellMachine,
        backend_of: Callable[[str], ContainerBackend],
        pauses: ContainerPauses,
        emit: Callable[[e.Event], None],
    ) -> None:
        self._machine = machine
        self._backend_of = backend_of
        self._pauses = pauses
        self._emit = emit
        #: Called when a container's process has exited, while it is still listed as running.
        self.on_exit: Callable[[e.Ended], None] = lambda _: None

    @property
    def are_known(self) -> bool:
        """False until the BBS has sent the definitions of the containers of an earlier agent."""
        is_listed = self._machine.state.is_listed
        return is_listed and all(each.definition is not None for each in self._running())

    def mounts(self, *, written: bool = False) -> dict[str, set[DirectoryKey]]:
        """Return the directories of each running container that has any, by its handle."""
        found = {each.handle: _directories(each, written) for each in self._running()}
        return {handle: keys for handle, keys in found.items() if keys}

    def is_mounted(self, key: DirectoryKey) -> bool:
        """Containers that have not started yet are included."""
        containers = self._machine.containers.values()
        return not self.are_known or any(key in _directories(each, False) for each in containers)

    def by_directory(self) -> dict[DirectoryKey, list[str]] | None:
        """Return the handles, also of containers that have not started. None: not known yet."""
        found: dict[DirectoryKey, list[str]] = {}
        for handle, container in self._machine.containers.items():
            for key in _directories(container, False):
                found.setdefault(key, []).append(handle)
        return found if self.are_known else None

    def task_using(self, key: DirectoryKey) -> str:
        """Return the guid of a running task that mounts the directory, or ""."""
        users = (each.key for each in self._running() if key in _directories(each, False))
        return next((each.guid for each in users if isinstance(each, TaskKey)), "")

    def rootfs_of_instances(self, key: DirectoryKey) -> list[str]:
        users = (each for each in self._running() if key in _directories(each, False))
        return sorted({c.definition.rootfs for c in users if c.definition and not c.is_task})

    def instances_with_mounts(self) -> dict[str, tuple[str, Definition]]:
        """Return the LRP's guid and the definition of each such running instance, by its handle."""
        return {
            each.handle: (each.key.process_guid, each.definition)
            for each in self._running()
            if isinstance(each.key, InstanceKey)
            if each.definition and each.definition.volume_mounts
        }

    def app_instances(self) -> list[Container]:
        apps = (each for each in self._running() if each.definition and each.definition.app)
        return [each for each in apps if not each.is_task and each.started_boottime_s]

    async def open_files(self, handle: str) -> FileAccess | None:
        """Raises BackendError if the container has no process."""
        backend = self._backend_of(handle)
        return await backend.open_files(handle) if isinstance(backend, SupportsFileAccess) else None

    def active_row(self, handle: str) -> ActualLrp | None:
        """Return the record of an instance, unless it is being stopped."""
        container = self._machine.containers.get(handle)
        if container is None or container.is_stopping or container.is_away:
            return None
        return container.row if isinstance(container.row, ActualLrp) else None

    async def pid_of(self, handle: str) -> int:
        """Raises BackendError if the container has no process."""
        status = await self._backend_of(handle).inspect(handle)
        if status is None or not status.pid:
            raise BackendError("it was starting or exiting")
        return status.pid

    def may_exist(self, handle: str) -> bool:
        return not self._machine.state.is_listed or handle in self._machine.containers

    def stop_users(self, key: DirectoryKey, reason: str) -> None:
        for handle, keys in self.mounts().items():
            if key in keys:
                self.stop(handle, reason)

    def stop(self, handle: str, reason: str) -> None:
        self._emit(e.CutOff(handle, reason))

    @asynccontextmanager
    async def paused(
        self, keys: Collection[DirectoryKey], limit_s: float, record: Path
    ) -> AsyncIterator[None]:
        """Pause the containers that can write to these directories. Raises PauseError."""
        handles = self._writers(keys)
        files = [await self._control_file(handle) for handle in sorted(handles)]
        with self._pauses.paused(handles):
            async with frozen(files, limit_s, record):
                yield
        if not self.are_known or self._writers(keys) - handles:
            raise PauseError("a container started during the pause")

    async def _control_file(self, handle: str) -> Path:
        try:
            pid = await self.pid_of(handle)
        except BackendError as error:
            raise PauseError(f"container {handle} cannot be paused: {error}") from None
        return control_file(handle, pid)

    def _writers(self, keys: Collection[DirectoryKey]) -> set[str]:
        mounts = self.mounts(written=True)
        return {handle for handle, used in mounts.items() if not used.isdisjoint(keys)}

    def _running(self) -> list[Container]:
        containers = self._machine.containers.values()
        return [each for each in containers if each.state in MAY_RUN and not each.ended]


def _directories(container: Container, written: bool) -> set[DirectoryKey]:
    key, found = container.key, set()
    for mount in container.definition.volume_mounts if container.definition else ():
        if mount.volume and not (written and mount.read_only):
            index = key.index if isinstance(key, InstanceKey) else mount.index
            found.add((mount.volume, index if mount.per_instance else 0))
    return found
