"""Carries out the machine's instructions with a backend and the health checks.

Each instruction is one call of `perform`, which *returns* the result as an event; an exception also
becomes an event. Nothing here makes decisions or changes the machine's state. Does not belong here:
commands for the BBS (`bbs_link/outbox.py`) and writing records (`records/writer.py`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, TypeVar

from diegod.cellruntime.actions.tree import is_plain
from diegod.cellruntime.backends import Backends
from diegod.cellruntime.concurrency.priority_semaphore import PrioritySemaphore
from diegod.cellruntime.container_access.running import ReachableContainers
from diegod.cellruntime.containers.capability_check import require_supported
from diegod.cellruntime.containers.domain_directories import create_domain_directories
from diegod.cellruntime.containers.environment import container_spec
from diegod.cellruntime.containers.network_options import with_network
from diegod.cellruntime.containers.run_before import (
    run_before,
    task_with_command,
    with_effective_rootfs,
)
from diegod.cellruntime.containers.secrets import ContainerSecrets
from diegod.cellruntime.core import events as e
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.states import CellFacts
from diegod.cellruntime.core.story import Note
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.failures import step_failed
from diegod.cellruntime.images.image import Image, Pull, require_domain
from diegod.cellruntime.interfaces import (
    Builds,
    CellLease,
)
from diegod.cellruntime.parts import AgentHost, CellParts
from diegod.cellruntime.prober import Prober
from diegod.cellruntime.volumes import backup_tasks
from diegod.cellruntime.volumes.folders import VolumeDirectory
from diegod.contracts.backend import (
    BackendError,
    ContainerSpec,
    Mount,
    NetworkMode,
    ProgramNotFound,
)
from diegod.models.definitions.built_images import builds_image
from diegod.models.definitions.file_layers import layer_references
from diegod.models.errors import DomainError

#: Containers that a cell creates concurrently. It destroys as many concurrently; each operation
#: starts processes.
HEAVY_MAX = 8
#: The timeout for reading a task's result file, which may be on an unresponsive disk.
READ_MAX_S = 30.0

T = TypeVar("T")


@dataclass(frozen=True, kw_only=True)
class AgentLink:
    """The callbacks through which the executor queries and notifies its agent."""

    lease: CellLease
    secrets: ContainerSecrets = field(default_factory=lambda: ContainerSecrets(None))
    containers: ReachableContainers | None = None
    volume_users: backup_tasks.VolumeUsers = lambda: None
    check_host_access: Callable[[ContainerWork], None] = lambda work: None
    #: Returns the workload of an app's instance that the BBS has requested to stop.
    stopping_app: Callable[[str], ContainerWork | None] = lambda handle: None
    emit: Callable[[e.Event], None] = lambda event: None
    note: Callable[[Note], None] = lambda note: None


class Executor:
    def __init__(
        self,
        backends: Backends,
        facts: CellFacts,
        host: AgentHost,
        parts: CellParts,
        agent: AgentLink,
        heavy_max: int = HEAVY_MAX,
    ) -> None:
        self._backends, self._facts = backends, facts
        self._host, self._parts, self._agent = host, parts, agent
        self._prober = Prober(backends, host.checks, facts, parts.sockets)
        self.pauses = self._prober.pauses
        #: The volume directories of each prepared container.
        self._given: dict[str, Mapping[str, VolumeDirectory]] = {}
        self._created_directories: dict[str, Path] = {}
        self._beginning = asyncio.Lock()
        self._making = PrioritySemaphore(heavy_max)
        self._destroying = asyncio.Semaphore(heavy_max)
        #: Images and downloads that containers wait for.
        self._fetching: dict[str, asyncio.Future[Any]] = {}
        #: Containers that are being prepared, by their handles.
        self._preparing: dict[str, Pull] = {}
        #: The `run_before` commands that new containers are waiting for.
        self._commands: dict[str, asyncio.Future[None]] = {}
        #: The running asyncio tasks that wait for a container to exit.
        self._waiting: dict[str, asyncio.Task[Any]] = {}
        #: The tasks that store the image of a container.
        self._storing: dict[str, asyncio.Task[Any]] = {}
        self._exited: set[str] = set()
        self._performers: dict[type[Any], Callable[[Any], Awaitable[e.Event | None]]] = {
            i.Prepare: self._prepare,
            i.AbandonImage: self._abandon,
            i.AbandonCommand: self._abandon_command,
            i.Create: self._create,
            i.Start: self._start,
            i.Inspect: self._inspect,
            i.AwaitEnd: self._await_exit,
            i.Signal: self._signal,
            i.ReadResult: self._read_result,
            i.StoreImage: self._store_image,
            i.Destroy: self._destroy,
            i.Probe: self._prober.probe,
            i.ReadSockets: self._read_sockets,
        }

    async def perform(self, instruction: i.Instruction) -> e.Event | None:
        """Execute the instruction, and return the resulting event, or None if there is none."""
        try:
            return await self._performers[type(instruction)](instruction)
        except Exception as error:  # every backend error must reach the machine
            return step_failed(instruction, error)

    async def _read_sockets(self, instruction: i.ReadSockets) -> e.Event:
        """Read the container's sockets.

        A drain must not finish while the previous agent's rules still route to the instance.
        """
        if instruction.with_connections and self._parts.services is not None:
            await self._parts.services.await_own_rules()
        return await self._prober.read_sockets(instruction)

    @property
    def has_backlog(self) -> bool:
        return self._making.has_waiters

    def pulls(self) -> Sequence[Pull]:
        """Return the preparations in progress, apart from pulls. A volume driver can be slow."""
        return [*self._preparing.values()]

    @contextmanager
    def _track_preparation(self, work: ContainerWork) -> Iterator[None]:
        self._preparing[work.handle] = Pull("", self._host.clock.wall(), work_guid=work.key.guid)
        try:
            yield
        finally:
            self._preparing.pop(work.handle, None)

    async def _prepare(self, instruction: i.Prepare) -> e.Event:
        handle, work = instruction.handle, instruction.work
        self._agent.check_host_access(work)
        definition = work.definition
        name = self._backends.choose(handle, definition.rootfs, definition.container.backend)
        image = await self._image(work)  # outside the concurrency limit: it can take minutes
        work = replace(work, image=image.config) if image else work
        await self._directory(handle)  # before the concurrency limit, to allow batching
        await self._download(work)
        await self._agent.secrets.fetch(work, self._backends.of(handle).capabilities.secrets)
        if self._parts.services is not None:
            await self._parts.services.await_backend(name)
        has_volumes = any(mount.HasField("volume") for mount in work.definition.volume_mounts)
        # Containers with volumes are prepared one at a time, because the first user of a volume
        # creates it. They do not block other containers, and their wait is reported too.
        with self._track_preparation(work) if has_volumes else nullcontext():
            in_turn = self._beginning if has_volumes else nullcontext()
            on_its_subnet = (
                self._parts.services.preparing() if self._parts.services else nullcontext()
            )
            async with on_its_subnet, in_turn, self._making.hold(2):
                prepared = await self._prepare_backend(work, image, name)
        if self._parts.services is not None:
            await self._parts.services.admit(
                handle, name, prepared.address, work.definition, work.ports
            )
        return prepared

    async def _prepare_backend(
        self, work: ContainerWork, image: Image | None, name: str
    ) -> e.Prepared:
        handle = work.handle
        with self._track_preparation(work):
            spec = await self._spec(work, image)
            backend = self._backends.of(handle)
            require_supported(spec, backend.capabilities)
            await backend.prepare(spec)
            if self._parts.volumes is not None:
                await self._parts.volumes.begin(self._given.get(handle, {}))
            return e.Prepared(handle, await self._own_address(handle), name, work.image)

    async def _directory(self, handle: str) -> Path:
        if handle not in self._created_directories:
            self._created_directories[handle] = await self._host.directories.make(handle)
        return self._created_directories[handle]

    async def _image(self, work: ContainerWork) -> Image | None:
        """Pull the image, unless the backend does that itself. A second call uses the cache."""
        rootfs = work.definition.rootfs
        if self._parts.images is None or self._backends.fetches(work.handle, rootfs):
            return None
        image = await self._fetch(
            work.handle, self._parts.images.provide(rootfs, work.handle), rootfs
        )
        require_domain(image, rootfs, work.definition.domain)
        return image

    async def _download(self, work: ContainerWork) -> None:
        """Fetches the files of its download actions and layers before the container is created."""
        if self._parts.layers is not None and any(layer_references(work.definition)):
            with self._track_preparation(work):
                await self._fetch(work.handle, self._parts.layers.fetch(work), "uploaded files")
        if _uses_builds(work):
            with self._track_preparation(work):
                await self._fetch(work.handle, self._require_builds().prepare(work), "a base image")
        if self._parts.actions is not None and not is_plain(work.definition):
            directory = await self._directory(work.handle)
            await self._fetch(work.handle, self._parts.actions.fetch(work, directory), "a file")

    async def _fetch(self, handle: str, fetch: Coroutine[Any, Any, T], what: str) -> T:
        """Awaits an image or a download. Raises BackendError if it is abandoned."""
        fetching = asyncio.ensure_future(fetch)
        self._fetching[handle] = fetching
        try:
            return await fetching
        except asyncio.CancelledError:
            if fetching.cancelled() and handle not in self._fetching:
                raise BackendError(
                    f"cancelled the download of {what}: the container is no longer needed"
                ) from None
            raise
        finally:
            self._fetching.pop(handle, None)

    async def _abandon(self, instruction: i.AbandonImage) -> None:
        """Cancel the fetch. The preparation then fails, which triggers the next transition."""
        if fetching := self._fetching.pop(instruction.handle, None):
            fetching.cancel()

    async def _own_address(self, handle: str) -> str:
        if not self._facts_of(handle).network_namespace:
            return ""
        status = await self._backends.of(handle).inspect(handle)
        return status.address if status else ""

    async def _create(self, instruction: i.Create) -> e.Event:
        await self._run_before(instruction.work)
        if self._parts.volumes is not None and (given := self._given.get(instruction.handle)):
            await self._parts.volumes.snapshot_for_backup(instruction.work, given)
        async with self._making.hold(1):
            spec = await self._spec(instruction.work, await self._image(instruction.work))
            await self._backends.of(instruction.handle).create(spec)
            self._agent.secrets.forget(instruction.handle)
            return e.Created(instruction.handle)

    async def _run_before(self, work: ContainerWork) -> None:
        """Runs the `run_before` command outside the concurrency limit, because it may take long."""
        task = task_with_command(work)
        if task is None or self._agent.containers is None:
            return
        self._agent.check_host_access(with_effective_rootfs(work, self._agent.containers))
        running = asyncio.ensure_future(run_before(task, self._agent.containers))
        self._commands[work.handle] = running
        try:
            await running
        except asyncio.CancelledError:
            if running.cancelled() and work.handle not in self._commands:
                raise BackendError(
                    "run_before was stopped: the task is no longer assigned to this cell"
                ) from None
            raise
        finally:
            self._commands.pop(work.handle, None)

    async def _abandon_command(self, instruction: i.AbandonCommand) -> None:
        """Cancel the command. The creation then fails, which triggers the next transition."""
        if running := self._commands.pop(instruction.handle, None):
            running.cancel()

    async def _start(self, instruction: i.Start) -> e.Event:
        async with self._making.hold(0):
            # This is the last point at which the start can be skipped.
            if instruction.under_lease and not self._agent.lease.held():
                return e.GrantExpired(instruction.handle)
            status = await self._backends.of(instruction.handle).start(instruction.handle)
            return e.Started(
                instruction.handle, status.address, self._host.clock.boottime(), status.pid
            )

    async def _inspect(self, instruction: i.Inspect) -> e.Event:
        handle = instruction.handle
        return e.Inspected(handle, await self._backends.of(handle).inspect(handle))

    async def _await_exit(self, instruction: i.AwaitEnd) -> e.Event:
        task = asyncio.current_task()
        assert task is not None
        self._waiting[instruction.handle] = task
        try:
            status = await self._backends.of(instruction.handle).wait(instruction.handle)
            if status.exit is not None:
                self._exited.add(instruction.handle)
            self._agent.emit(e.Exited(instruction.handle))
            failed = status.exit is not None and status.exit.status != 0
            said = await self._host.directories.last_lines(instruction.handle) if failed else ""
            return e.Ended(instruction.handle, status.exit, said)
        finally:
            self._waiting.pop(instruction.handle, None)

    async def _signal(self, instruction: i.Signal) -> None:
        with suppress(DomainError, OSError):  # `_destroy` tries again
            await self._record_files(instruction.handle)
        await self.pauses.wait(instruction.handle)
        await self._backends.of(instruction.handle).signal(instruction.handle, instruction.signal)

    async def _record_files(self, handle: str) -> None:
        if self._parts.saved_files is not None and (work := self._agent.stopping_app(handle)):
            await self._parts.saved_files.record(work)

    async def _read_result(self, instruction: i.ReadResult) -> e.Event:
        try:
            async with asyncio.timeout(READ_MAX_S):
                content = await self._backends.of(instruction.handle).read_file(
                    instruction.handle, instruction.path, instruction.bytes_max
                )
        except TimeoutError:
            raise BackendError(f"timed out after {READ_MAX_S:g} s") from None
        return e.ResultRead(instruction.handle, content)

    def _require_builds(self) -> Builds:
        if self._parts.builds is None:
            raise BackendError("this cell does not support output_image and cache mounts")
        return self._parts.builds

    async def _store_image(self, instruction: i.StoreImage) -> e.Event:
        handle, task = instruction.handle, asyncio.current_task()
        assert task is not None
        self._storing[handle] = task
        try:
            return e.ImageStored(handle, await self._require_builds().store_image(handle))
        finally:
            del self._storing[handle]

    async def _destroy(self, instruction: i.Destroy) -> e.Event:
        handle = instruction.handle
        if storing := self._storing.get(handle):
            storing.cancel()
            await asyncio.wait([storing])
        if self._parts.builds is not None and handle in self._exited:
            with suppress(OSError):  # a full disk must not prevent the removal of the container
                self._parts.builds.release_caches(handle)  # early, because the removal can be slow
        self._created_directories.pop(handle, None)
        await self._host.directories.keep_log(handle)
        await self.pauses.wait(handle)
        if self._parts.saved_files is not None:
            await self._record_files(handle)
            await self._parts.saved_files.save(handle, self._backends.of(handle), self._beginning)
        async with self._destroying:
            await self._backends.of(handle).destroy(handle)
        await self._host.directories.discard(handle)
        if self._parts.builds is not None:
            await self._parts.builds.release(handle)
        if self._parts.images is not None:
            self._parts.images.release(handle)
        if self._parts.layers is not None:
            self._parts.layers.release(handle)
        self._given.pop(handle, None)
        self._exited.discard(handle)
        if self._parts.host_paths is not None:
            self._parts.host_paths.release(handle)
        self._backends.forget(handle)
        self._prober.forget(handle)
        self._agent.secrets.forget(handle)
        if waiting := self._waiting.get(handle):
            waiting.cancel()  # the exit status is no longer needed
        return e.Destroyed(handle)

    async def _spec(self, work: ContainerWork, image: Image | None) -> ContainerSpec:
        directory = await self._directory(work.handle)
        if self._parts.volumes is not None and work.handle not in self._given:
            self._given[work.handle] = await self._parts.volumes.provide(work)
        given = self._given.get(work.handle)
        if self._parts.layers is not None and any(layer_references(work.definition)):
            given = await self._parts.layers.provide(work, given or {}, self._agent.note)
        if _uses_builds(work):
            given = {**(given or {}), **self._require_builds().directories(work)}
        facts = self._facts_of(work.handle)
        if work.definition.volume_mounts:
            await create_domain_directories(work.definition, facts.host_folders)
        work = backup_tasks.upgraded_work(work, facts)
        host_paths = await self._open_host_paths(work)
        spec = container_spec(work, facts, self._host.owner, directory, given, host_paths)
        spec = with_network(spec, work)
        spec = backup_tasks.with_identity(spec, work, facts, given or {}, self._agent.volume_users)
        has_names = spec.options.network_mode in (NetworkMode.BRIDGE, NetworkMode.SHARED)
        if self._parts.services is not None and has_names:  # the definition takes precedence
            has_network = self._facts_of(work.handle).network_namespace
            found = await self._parts.services.variables(work.definition.domain, has_network)
            spec = replace(spec, env={**found, **spec.env}) if found else spec
        spec = self._agent.secrets.add_to_spec(spec)
        if work.calls_api and self._parts.api_socket is not None:
            mounts = (*spec.options.mounts, await self._parts.api_socket.mount())
            spec = replace(spec, options=replace(spec.options, mounts=mounts))
        if not is_plain(work.definition):
            if self._parts.actions is None:
                raise BackendError("this cell supports only the run action")
            can = self._backends.of(work.handle).capabilities
            spec = await self._parts.actions.set_up(spec, work, can)
        if image is None:
            return spec
        if not spec.argv:
            how = "CMD or a Procfile" if work.definition.app else "-- COMMAND"
            raise ProgramNotFound(
                f"{work.definition.rootfs} has no default command: specify one ({how})"
            )
        return replace(spec, rootfs=f"dir:{image.root}", rootfs_base=image.base_root)

    async def _open_host_paths(self, work: ContainerWork) -> Mapping[str, Mount | None]:
        mounts = work.definition.volume_mounts
        if self._parts.host_paths is None or not any(
            each.host_folder.startswith("/") for each in mounts
        ):
            return {}
        return await self._parts.host_paths.provide(work)

    def _facts_of(self, handle: str) -> CellFacts:
        return self._facts.of_backend(self._backends.name_of(handle))


def _uses_builds(work: ContainerWork) -> bool:
    mounts = work.definition.volume_mounts
    return any(each.cache or each.image for each in mounts) or builds_image(work.definition)
