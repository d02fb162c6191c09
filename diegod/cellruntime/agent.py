"""The cell's main loop: feeds events to the machine, and its instructions to the executor.

The agent makes no decisions and may be killed at any await: its progress is in the records, and the
containers keep running. It uses only asyncio and the objects that it is given, so it also runs on a
virtual clock.

Startup order: open the backends, run a self-test container, recover records and handles, and only
then register the cell and accept workloads.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import structlog

from diegod.cellruntime.backends import Backends
from diegod.cellruntime.bbs_link.capacity_report import CapacityReport
from diegod.cellruntime.bbs_link.cell_row import CellRow
from diegod.cellruntime.bbs_link.outbox import Outbox
from diegod.cellruntime.bbs_link.pull_report import PullReport
from diegod.cellruntime.bbs_link.registration import Registration
from diegod.cellruntime.bbs_link.watching import RowWatcher
from diegod.cellruntime.container_access.running import ReachableContainer
from diegod.cellruntime.container_access.stdin_timeout import StdinTimeout
from diegod.cellruntime.containers.host_access import HostGuard
from diegod.cellruntime.containers.secret_renewal import SecretRenewal
from diegod.cellruntime.containers.secrets import ContainerSecrets
from diegod.cellruntime.core import events as e
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.keys import InstanceKey, task_handle_prefix
from diegod.cellruntime.core.lifecycle import BUSY, LEAVING, MAY_RUN, NOT_STARTED, State
from diegod.cellruntime.core.machine import CellMachine
from diegod.cellruntime.core.states import CellFacts
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.counters import ContainerCounters
from diegod.cellruntime.disk.build_watch import BuildWatch
from diegod.cellruntime.disk.disk_watch import DiskWatch
from diegod.cellruntime.executor import AgentLink, Executor
from diegod.cellruntime.interfaces import (
    CellBbs,
)
from diegod.cellruntime.logs.rotation import LogRotation
from diegod.cellruntime.logs.story import Story
from diegod.cellruntime.memory_ceiling import limit_total_memory
from diegod.cellruntime.network.local_containers import LocalContainer, local_container
from diegod.cellruntime.parts import NO_PARTS, AgentHost, CellParts
from diegod.cellruntime.records.writer import RecordInstruction, RecordWriter
from diegod.cellruntime.self_test import try_container
from diegod.cellruntime.services.service import CellServices
from diegod.cellruntime.volumes.fence import VolumeFence
from diegod.cellruntime.volumes.replication.manager import VolumeReplication
from diegod.cellruntime.volumes.replication.standby_images import StandbyImages
from diegod.cellruntime.volumes.upkeep import Loop, VolumeUpkeep
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.contracts.backend import BackendError, ContainerBackend, ReopensLog, RepairsHost
from diegod.models.definitions.features import CACHE_MOUNTS, OUTPUT_IMAGES
from diegod.models.logs.owners import log_owner
from diegod.models.network.host_port import host_of
from diegod.models.network.network_modes import uses_host_network
from diegod.models.timestamps import NS_PER_S, set_stamp
from diegod.v1.record_pb2 import Cell, Resources
from diegod.v1.stream_pb2 import RetainedLog

CLEAN_EVERY_S = 600.0
#: How long a host that is being shut down waits for the BBS.
_LAST_REPORTS_S = 5.0
_CHECK_PORTS_EVERY_S = 2.0

_log = structlog.get_logger(__name__)


@dataclass(frozen=True)
class ContainerSummary:
    handle: str
    state: State
    host_ports: tuple[int, ...]


@dataclass(frozen=True)
class AgentStatus:
    """A cell's status, for users and health endpoints."""

    cell_id: str
    registered: bool
    incarnation: int
    lease_held: bool
    used: Resources
    containers: tuple[ContainerSummary, ...]
    starts: int = 0  # container starts since the agent started
    crashes: int = 0  # instance crashes


class Agent:
    """The agent of one cell.

    `run` returns after `stop`, and raises BackendError if the cell cannot run containers.
    """

    def __init__(
        self,
        cell: Cell,
        bbs: CellBbs,
        backend: ContainerBackend | Mapping[str, ContainerBackend],
        host: AgentHost,
        parts: CellParts = NO_PARTS,
    ) -> None:
        """`backend` is one backend, or several by name in order of preference."""
        self._cell = Cell()
        self._cell.CopyFrom(cell)
        self._backends = Backends(backend if isinstance(backend, Mapping) else {"": backend})
        self._bbs, self._host, self._parts, self._clock = bbs, host, parts, host.clock
        facts = _facts(cell, self._backends, host, parts)
        self.machine = CellMachine(facts, cell.capacity, host.host_ports)
        self._registration = Registration(self._cell, bbs, host.clock, host.ids, self._emit)
        self.row = CellRow(self._cell, host.clock, self._registration.renounce)
        self._outbox = Outbox(bbs, self._registration, self._emit, self._is_busy)
        self._record_writer = RecordWriter(host.records, self._emit)
        self._watcher = RowWatcher(cell.cell_id, bbs, host.ids, self._emit)
        self._story = Story(host.directories)
        link = AgentLink(
            lease=self._registration,
            secrets=ContainerSecrets(bbs),
            containers=self,
            volume_users=self.volumes_in_use,
            check_host_access=partial((parts.host_guard or HostGuard()).check, self._cell),
            stopping_app=self._stopping_app,
            emit=self._emit,
            note=lambda note: self._story.put(note, host.clock.wall()),
        )
        self._executor = Executor(self._backends, facts, host, parts, link)
        self.replication: VolumeReplication | None = None
        self.directory_users = DirectoryUsers(
            self.machine, self._backends.of, self._executor.pauses, self._emit
        )
        self._upkeep: VolumeUpkeep | None = None
        if parts.volumes is not None:
            self._upkeep = VolumeUpkeep(
                parts.volumes,
                self.volumes_in_use,
                self.row,
                self._registration.registered,
                host.clock,
            )
        self._secret_renewal = SecretRenewal(
            self.machine, bbs, self._registration, self._backends.of
        )
        self._log = _log.bind()  # otherwise every log call binds, even a filtered one
        self._counters = ContainerCounters()
        self.on_event: Callable[[e.Event], None] = lambda event: None  # for the history
        self._rotation = LogRotation(host.directories, self._writer_of)
        self._events: deque[e.Event] = deque()
        self._something = asyncio.Event()
        #: The instructions in progress. This is a dict because a set is unordered.
        self._performing: dict[asyncio.Task[None], None] = {}
        self._stopping = asyncio.Event()
        self._stopped = asyncio.Event()
        self._stopped.set()
        #: Set briefly whenever a container changes state.
        self._changed = asyncio.Event()
        #: The cell serves requests before it knows the containers of the previous agent.
        self._recovered = asyncio.Event()

    async def run(self) -> None:
        self._stopped.clear()
        # Write leases are expiring, so their renewal cannot wait for the self-test.
        early = [asyncio.create_task(self.replication.keep())] if self.replication else []
        try:
            await self._backends.open()
            capacity_mb = self.machine.state.allocations.memory_capacity_mb
            await limit_total_memory(self._backends.all(), capacity_mb)
            if self._parts.services is not None:
                self.row.note(await self._parts.services.open(self._backends.all()))
            if self._parts.images is not None:
                await self._parts.images.open()
            for one in self._backends.all().values():
                trial = f"trial-{self._host.ids.new_id()}"
                await try_container(one, self._host.owner, self._host.directories, trial)
            await self._describe_cell()
            await self._recover()
            await self._run_loops(early)
        finally:
            await self._cancel_tasks([*early, *self._performing])
            await self._story.flush()
            if self._parts.images is not None:
                await self._parts.images.close()
            await self._backends.close()
            self._stopped.set()

    async def stop(self) -> None:
        """Stop the agent. The containers keep running, and the next agent adopts them."""
        self._stopping.set()
        await self._stopped.wait()

    async def stop_for_shutdown(self) -> None:
        """Stops each container for a host shutdown, and reports that to the BBS.

        The next agent sends any report that fails. Call `stop` afterwards.
        """
        self._emit(e.HostShutsDown())
        await self._wait_until_none_in(*BUSY)
        if self.replication is not None:
            await self.replication.flush()
        with suppress(TimeoutError):
            async with asyncio.timeout(_LAST_REPORTS_S):
                await self._wait_until_none_in(State.REPORTING)

    async def _wait_until_none_in(self, *states: State) -> None:
        while any(c.state in states for c in self.machine.containers.values()):
            await self.await_change(1.0)

    async def registered(self) -> None:
        """Wait until the cell is registered, which implies that its self-test has passed."""
        await self._registration.registered.wait()

    async def ready(self) -> None:
        """Wait until the cell accepts workloads: it is registered and holds a lease."""
        await self._registration.leased.wait()

    async def remove_all(self) -> None:
        """Stop the agent, and remove all containers and their records. Dev cells use this."""
        await self.stop()
        await self._backends.open()
        try:
            handles = await self._backends.handles()
            await self._backends.sweep()
            records = [record.handle for record in await self._host.records.load()]
            for handle in sorted({*handles, *records}):
                await self._host.directories.discard(handle)
                await self._host.records.change({handle: None})
        finally:
            await self._backends.close()

    @property
    def has_users(self) -> bool:
        """Whether the BBS stores user permissions, which this cell does not have."""
        return self._registration.has_users

    def lease_until(self) -> float:
        """Return the boot time before which the BBS cannot declare this cell missing."""
        return self._registration.held_until()

    def release_lease_while(self, is_disk_lost: Callable[[], bool]) -> None:
        self._registration.is_disk_lost = is_disk_lost

    def status(self) -> AgentStatus:
        return AgentStatus(
            cell_id=self._cell.cell_id,
            registered=self._registration.registered.is_set(),
            incarnation=self._registration.incarnation,
            lease_held=self._registration.held(),
            used=self.machine.used,
            containers=tuple(
                ContainerSummary(c.handle, c.state, tuple(p.host_port for p in c.ports))
                for c in self.machine.containers.values()
            ),
            starts=self._counters.starts,
            crashes=self._counters.crashes,
        )

    # Queries for its services (`logs.service.LiveContainers`, `container_access.running`).

    def may_still_write(self, handle: str) -> bool:
        """Whether this container can still produce output."""
        container = self.machine.containers.get(handle)
        if container is None:
            return not self._recovered.is_set()
        return not container.ended and container.state in (*NOT_STARTED, *MAY_RUN)

    def running(self) -> dict[str, ReachableContainer]:
        return {
            handle: ReachableContainer(
                handle,
                container.key,
                container.memory_limit_mb,
                self._backends.name_of(handle),
                self._backends.of(handle),
                container.definition.domain if container.definition else "",
                container.definition.rootfs if container.definition else "",
                container.definition.name if container.definition else "",
                container.ports,
                container.definition is None or uses_host_network(container.definition),
                self._executor.pauses,
            )
            for handle, container in self.machine.containers.items()
            if container.state in MAY_RUN and not container.ended
        }

    def _stopping_app(self, handle: str) -> ContainerWork | None:
        container = self.machine.containers.get(handle)
        if container is None or not (container.is_stopping and container.start_issued):
            return None
        return container.work() if container.definition and container.definition.app else None

    def volumes_in_use(self) -> Mapping[str, Collection[str]] | None:
        """Map each volume name to the handles of the containers that mount it.

        Return None while the definition of a recovered container is unknown.
        """
        found: dict[str, list[str]] = {}
        for handle, container in self.machine.containers.items():
            if container.definition is None:
                return None
            for mount in container.definition.volume_mounts:
                found.setdefault(mount.volume, []).append(handle)
        return found

    def handles_of_task(self, task_guid: str) -> list[str]:
        prefix = task_handle_prefix(task_guid)
        return [handle for handle in self.machine.containers if handle.startswith(prefix)]

    async def until_started(self, task_guid: str) -> None:
        """Return when the agent knows its containers, and none of this task is starting."""
        await self._recovered.wait()
        containers, starting = self.machine.containers, (*NOT_STARTED, State.STARTING)
        while any(containers[each].state in starting for each in self.handles_of_task(task_guid)):
            await self.await_change(1.0)

    async def write_stories(self) -> None:
        await asyncio.shield(self._story.flush())  # a cancelled reader must not lose lines

    async def await_change(self, timeout_s: float) -> None:
        """Wait for the next change on this cell, or until the timeout."""
        try:
            async with asyncio.timeout(timeout_s):
                await self._changed.wait()
        except TimeoutError:
            pass

    # The main loop.

    async def _describe_cell(self) -> None:
        """Add the backend's capabilities to the cell's row.

        They are known only after the backend is opened.
        """
        has_images = self._parts.images is not None and self._backends.run_images
        fetched = self._parts.images.schemes() if self._parts.images and has_images else ()
        providers = [*self._backends.rootfs_providers(), *fetched]
        self.row.offer(
            providers, self._backends.isolation, self._backends.capabilities_by_provider()
        )
        self.row.list_backends(self._backends.describe(fetched))
        self.row.allow_capabilities(self._backends.allowed_capabilities())
        if self._parts.builds is None or not self._backends.support_mounts:
            self.row.withdraw((OUTPUT_IMAGES, CACHE_MOUNTS))
        elif self._parts.images is not None and not fetched:
            self.row.withdraw((OUTPUT_IMAGES,))
        if self._parts.services is not None:
            self.row.withdraw(self._parts.services.missing_features)
        if self._upkeep is not None:
            await self._upkeep.begin()

    async def _recover(self) -> None:
        records = tuple(await self._host.records.load())
        self._backends.recover((record.handle, record.backend) for record in records)
        handles = tuple(await self._backends.handles())
        if self._parts.images is not None:
            self._parts.images.release_others({*handles, *(record.handle for record in records)})
        if self._parts.layers is not None:
            await self._parts.layers.open({*handles, *(record.handle for record in records)})
        if self._parts.builds is not None:
            self._parts.builds.open({*handles, *(record.handle for record in records)})
        self._emit(e.Recovered(records, handles, self._clock.boottime()))

    def _local_containers(self) -> dict[str, LocalContainer | None] | None:
        """Returns None until the rows have been listed, because they have the definitions."""
        if not self.machine.state.is_listed:
            return None
        return {
            handle: local_container(each.address, each.definition, each.ports)
            for handle, each in self.machine.containers.items()
            if not each.destroyed
        }

    def _is_busy(self) -> bool:
        return self._executor.has_backlog

    def _writer_of(self, handle: str) -> ReopensLog | None:
        """Return the backend of a running container, if that backend can reopen its log."""
        backend = self._backends.of(handle)
        return backend if isinstance(backend, ReopensLog) and self.may_still_write(handle) else None

    async def _run_loops(self, started: list[asyncio.Task[None]]) -> None:
        loops = started + [asyncio.create_task(loop, name=name) for name, loop in self._loops()]
        try:
            done, _ = await asyncio.wait(loops, return_when=asyncio.FIRST_COMPLETED)
        finally:
            await self._cancel_tasks(loops)
        for loop in done:
            loop.result()  # raises the exception of a loop that crashed instead of being stopped

    def _loops(self) -> Iterator[tuple[str, Loop]]:
        machine, backend_of, registration = self.machine, self._backends.of, self._registration
        yield "machine", self._process_events()
        yield "registration", registration.keep()
        yield "outbox", self._outbox.keep_sending()
        yield "records", self._record_writer.keep_writing()
        yield "watch", self._keep_watching()
        yield "tidy", self._keep_cleaning()
        yield "story", self._story.keep_writing()
        if self._parts.layers is not None:
            yield "layers", self._parts.layers.keep_trimming()
        yield "room", CapacityReport(machine, self._bbs, registration).keep_reporting()
        yield "secrets", self._secret_renewal.keep_renewing()
        yield "stop", self._until_stopped()
        yield "inputs", StdinTimeout(machine, backend_of, self._clock).keep_watching()
        builds = self._parts.builds
        yield "disks", DiskWatch(machine, backend_of, self._emit, builds).keep_watching()
        if builds is not None:
            yield "builds", BuildWatch(machine, backend_of, self._emit, builds).keep_watching()
        fetchers = [
            each for each in (self._parts.images, self._parts.actions, self._executor) if each
        ]
        yield "pulls", PullReport(fetchers, self._bbs, registration).keep_reporting()
        backends = self._backends.all().values()
        if any(isinstance(backend, ReopensLog) for backend in backends):
            yield "rotation", self._rotation.keep_rotating()
        for backend in backends:
            if isinstance(backend, RepairsHost):
                yield "guard", backend.repair_host(self.row.report_notice)
        if self._parts.services is not None:
            yield "services", self._run_service_discovery(self._parts.services)
        if self._host.busy_ports is not None:
            yield "ports", self._avoid_ports(self._host.busy_ports)
        if self._parts.volumes is not None:
            is_cut_off, shared = registration.is_cut_off, self._parts.volumes.shared
            fence = VolumeFence(machine, backend_of, is_cut_off, shared, self._emit)
            yield "fence", fence.keep_watching()
        if self.replication is not None and self._parts.images is not None:
            needs_pull, wanted = self._backends.needs_pull, self.replication.standby_rootfs
            yield (
                "standby",
                StandbyImages(self._parts.images, lambda: filter(needs_pull, wanted())).keep(),
            )
        if self._upkeep is not None:
            yield from self._upkeep.loops()

    async def _run_service_discovery(self, services: CellServices) -> None:
        """Run service discovery once the cell has a lease.

        A clone gets no lease, and must not replace the original in the cluster network.
        """
        await self._registration.leased.wait()
        services.follow_port_policy(lambda: self._registration.port_policy)
        await services.keep(self.row.report_notice, self._local_containers)

    async def _until_stopped(self) -> None:
        await self._stopping.wait()

    async def _keep_watching(self) -> None:
        await self._registration.registered.wait()
        await self._watcher.keep_watching()

    async def _avoid_ports(self, listening_ports_in: Callable[[], frozenset[int]]) -> None:
        busy: frozenset[int] = frozenset()
        while True:
            before, busy = busy, listening_ports_in()
            if busy != before:
                self._emit(e.HostPortsBusy(busy))
            await asyncio.sleep(_CHECK_PORTS_EVERY_S)

    async def _keep_cleaning(self) -> None:
        """Periodically removes old logs and containers that have no record."""
        while True:
            await self._host.directories.prune(self._clock.wall(), self._watcher.recorded)
            await asyncio.sleep(CLEAN_EVERY_S)
            try:
                self._emit(e.HandlesFound(tuple(await self._backends.handles())))
            except BackendError as error:
                _log.warning("cell.cleanup_failed", why=str(error))

    async def _process_events(self) -> None:
        while True:
            deadline = self.machine.next_deadline()
            if deadline is not None and deadline <= self._clock.monotonic():
                self._handle(e.TimerDue())
                deadline = self.machine.next_deadline()
            await self._await_event(deadline)
            while self._events:
                self._handle(self._events.popleft())

    async def _await_event(self, deadline: float | None) -> None:
        delay = None if deadline is None else max(0.0, deadline - self._clock.monotonic())
        try:
            async with asyncio.timeout(delay):
                await self._something.wait()
        except TimeoutError:
            pass
        self._something.clear()

    def _emit(self, event: e.Event) -> None:
        self._events.append(event)
        self._something.set()

    def _handle(self, event: e.Event) -> None:
        self.on_event(event)
        if isinstance(event, e.Ended):
            self.directory_users.on_exit(event)
        instructions = self.machine.handle(event, self._clock.monotonic())
        self._log_story(event)
        if isinstance(event, e.Recovered):
            self._recovered.set()
        if isinstance(event, e.RowsListed):  # recovered containers now have their definitions
            for handle in self.machine.containers:
                self._announce_log(handle, is_new=False)
        if self._parts.services is not None and isinstance(event, e.Destroyed | e.RowsListed):
            self._parts.services.note_containers_changed()
        for instruction in instructions:
            if isinstance(instruction, i.Submit):
                self._outbox.put(instruction)
            elif isinstance(instruction, RecordInstruction):
                self._record_writer.put(instruction)
            else:
                self._launch(instruction)

    def _log_story(self, event: e.Event) -> None:
        moves = self.machine.take_moves()
        self._counters.note(event, moves)
        if isinstance(event, e.StepFailed):
            _log.warning("step.failed", handle=event.handle, step=str(event.step), why=event.reason)
        for move in moves:
            if move.after is State.STARTING:
                self._announce_log(move.handle, is_new=True)
            is_news = move.after is State.RUNNING or (
                move.after in LEAVING and move.before not in LEAVING
            )
            if is_news or self._log.is_enabled_for(logging.DEBUG):
                say = self._log.info if is_news else self._log.debug
                say("container.state_changed", handle=move.handle, to=str(move.after), why=move.why)
        notes = self.machine.take_notes()
        for note in notes:
            self._story.put(note, self._clock.wall())
        if moves or notes:
            self._changed.set()
            self._changed.clear()

    def _announce_log(self, handle: str, *, is_new: bool) -> None:
        container = self.machine.containers.get(handle)
        if container is None or container.definition is None or container.state in NOT_STARTED:
            return
        log = RetainedLog(owner=log_owner(container.definition))
        if isinstance(container.key, InstanceKey):
            log.instance_guid, log.owner.index = container.key.instance_guid, container.key.index
        if is_new:
            set_stamp(log.first_at, int(self._clock.wall() * NS_PER_S))
        for observe in self._parts.log_observers:
            observe(handle, log)

    def _launch(self, instruction: i.Instruction) -> None:
        task = asyncio.create_task(self._perform(instruction))
        self._performing[task] = None
        task.add_done_callback(self._performing.pop)

    async def _perform(self, instruction: i.Instruction) -> None:
        event = await self._executor.perform(instruction)
        if event is not None:
            self._emit(event)

    async def _cancel_tasks(self, tasks: list[asyncio.Task[None]]) -> None:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _facts(cell: Cell, backends: Backends, host: AgentHost, parts: CellParts) -> CellFacts:
    own_networks = {
        name: one.capabilities.network_namespace for name, one in backends.all().items()
    }
    return CellFacts(
        cell_id=cell.cell_id,
        address=host_of(cell.address),
        network_namespace=next(iter(own_networks.values())),
        boot_id=host.boot_id,
        network_namespaces=own_networks,
        host_folders=tuple(cell.host_folders),
        reads_sockets=parts.sockets is not None,
    )
