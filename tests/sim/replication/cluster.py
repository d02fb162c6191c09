"""A cluster with the replicated volume `data`, its service `db`, and an operator."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator
from pathlib import Path

from diegod.models.errors import DomainError
from diegod.v1 import cell_pb2, lrp_pb2, task_pb2, volume_pb2
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import VolumeReplica, VolumeReplication
from tests.sim.checks import checkers
from tests.sim.checks.availability_check import serves
from tests.sim.nemesis import Weather
from tests.sim.replication.cell import PoolCell
from tests.sim.replication.checks import VolumeChecks, WriterAvailability
from tests.sim.ring import Ring
from tests.sim.roles import Build, SimMember, SimRole, voter
from tests.sim.scenarios.stories import _is_registered
from tests.sim.simulation import Report, one_story, told
from tests.sim.users.tasks import task_definition
from tests.sim.world.loop import VirtualLoop

VOLUME = "data"
_TICK_S = 0.2
#: This covers the restart backoff of an instance that has crashed several times.
_RECOVERY_MAX_S = 400.0
_STABLE_S = 4.0


class UnmetExpectationError(Exception):
    """An expected state was not reached, so the scenario cannot continue."""


class VolumeCluster(Ring):
    cells: list[PoolCell]

    def __init__(self, seed: int | str, directory: Path, loop: VirtualLoop, verbose: bool) -> None:
        super().__init__(seed, directory, loop, verbose, Weather({}))
        self._directory = directory
        self.checks = VolumeChecks(self)
        self.availability = WriterAvailability(self)
        #: The writers run, but write nothing.
        self.is_idle = False
        #: The handles of the writers whose lease had less than a second left at some time.
        self.had_expiring_lease: set[str] = set()
        # `TimeCheck` assumes that an entry commits within a minute. Outages are longer here.
        self.history.stamped = lambda at_s: None
        for member in self.members:
            member.build = Build()

    async def deploy(
        self, copies: int = 2, cells: int = 3, one_member: bool = True, wait: bool = True
    ) -> None:
        """Start the cluster, the volume and its service.

        The BBS has one member by default, because three double the CPU time of a seed.
        """
        if one_member:
            self.voters = [voter("bbs")]
            self.members = [SimMember(self, "bbs", self._directory / "bbs", Build())]
            self.workload.client = self.client("alice", self.people)
        names = [f"cell-{each}" for each in range(cells)]
        self.cells = [PoolCell(self, name, self._directory / name) for name in names]
        self.roles = [*self.members, *self.brains, *self.cells]
        for role in self.roles:
            role.start()
        self._tick()
        await self.expect("the cells register", lambda: all(_is_registered(c) for c in self.cells))
        create = volume_pb2.CreateVolumeRequest(name=VOLUME, size_mb=10, replicas=copies)
        await self.call("Volume", "Create", create)
        lrp = LrpDefinition(process_guid="db", rootfs="preloaded:busybox", memory_mb=64)
        lrp.action.run.path, lrp.instances = "/bin/server", 1
        lrp.volume_mounts.add(path="/data", volume=VOLUME)
        await self.call("Lrp", "Desire", lrp_pb2.DesireLrpRequest(definition=lrp))
        if wait:
            await self.expect_healthy()

    def _tick(self) -> None:
        for cell in self.cells:
            writers = cell.writers()
            for data in writers.values():
                self.checks.check_writer(cell, data)
                if not (self.is_idle or cell.pool.is_read_only):
                    self.checks.write(data)
            if any(until < cell.machine.boottime() + 1 for until in cell.fence.leases.values()):
                self.had_expiring_lease.update(spec.handle for spec in cell.host.specs())
            cell.fence.enforce()
            self.checks.check_snapshots(cell)
        self.network.at(_TICK_S, self._tick)

    def _judge(self, command, before, change) -> None:
        super()._judge(command, before, change)
        if change.HasField("volume"):
            self.checks.judge(command, change.volume)
        elif change.HasField("actual_lrp") or change.HasField("cell"):
            self.note(f"{command.WhichOneof('command')}: {command.by}: {command.cause}")

    # The current state.

    @property
    def state(self) -> VolumeReplication:
        return self.checks.folder.replication

    @property
    def primary(self) -> PoolCell:
        return next((c for c in self.cells if c.name == self.checks.folder.cell_id), self.cells[0])

    @property
    def replicas(self) -> list[PoolCell]:
        return [c for each in self.state.replicas for c in self.cells if c.name == each.cell_id]

    # The operator. A request can fail, because faults are in progress.

    async def call(self, service: str, verb: str, request: object) -> None:
        reply, _ = await self.clients["alice"].spawn(self.workload.call(service, verb, request))
        self.note(f"{service}/{verb}: {reply if isinstance(reply, DomainError) else 'done'}")

    async def move(self, cell: PoolCell) -> None:
        request = volume_pb2.MoveVolumeRequest(name=VOLUME, cell_id=cell.name)
        await self.call("Volume", "Move", request)

    async def set_copies(self, copies: int) -> None:
        request = volume_pb2.UpdateVolumeRequest(name=VOLUME, replicas=copies)
        await self.call("Volume", "Update", request)

    async def control(self, cell: PoolCell, verb: str) -> None:
        request = cell_pb2.ControlCellRequest(cell_id=cell.name, verb=verb)
        await self.call("Cell", "Control", request)

    async def accept_loss(self) -> None:
        if loss_ms := max((each.offer.loss_ms for each in self.state.replicas), default=0):
            request = volume_pb2.AcceptVolumeLossRequest(name=VOLUME, loss_ms=loss_ms)
            await self.call("Volume", "AcceptLoss", request)

    async def discard(self) -> None:
        for each in self.checks.volume.set_aside[:1]:
            request = volume_pb2.DiscardSetAsideRequest(name=VOLUME, id=each.id)
            await self.call("Volume", "Discard", request)

    async def run_task(self, runs_s: float) -> None:
        task = task_definition(f"writer-{self.loop.turns}", f"runs={runs_s}")
        task.volume_mounts.add(path="/data", volume=VOLUME)
        await self.call("Task", "Desire", task_pb2.DesireTaskRequest(definition=task))

    # Faults and expectations.

    def disconnect(self, role: SimRole, others: Iterable[SimRole]) -> None:
        for other in others:
            self.network.stall(role.name, other.name)
            self.network.stall(other.name, role.name)

    def end_faults(self) -> None:
        self.note("all faults end")
        self.round += 1
        self.network.heal()
        self.is_idle = False
        for cell in self.cells:
            cell.pool.end_faults()
        for role in self.roles:
            role.may_live = True
            role.start()
            role.process.turns_left = 0
            role.process.resume()

    def require(self, what: str, holds: object) -> None:
        if not holds:
            raise UnmetExpectationError(f"expected: {what}")

    async def expect(self, what: str, holds: Callable[[], object], within_s: float = 90.0) -> None:
        self.require(what, await self.until(lambda: bool(holds()), within_s, 0.05))

    async def expect_healthy(self) -> None:
        deadline = self.loop.time() + _RECOVERY_MAX_S
        while await self.until(lambda: any(self._problems()), _STABLE_S, 0.5):
            self.require(f"no problem: {list(self._problems())}", self.loop.time() < deadline)
            await asyncio.sleep(0.5)

    def _problems(self) -> Iterator[str]:
        folder, copies = self.checks.folder, self.checks.volume.replicas
        rows = [row for row in self.history.rows.instances.values() if serves(row)]
        if [f"l-{row.instance_guid}" in self.primary.writers() for row in rows] != [True]:
            yield "db does not run"
        if folder.lost or folder.moving_to or self.state.HasField("failover"):
            yield "a move or a failover is in progress"
        states = [(each.state, each.problem) for each in self.state.replicas]
        if states != [(VolumeReplica.CURRENT, "")] * (copies - 1):
            yield f"the replicas of {copies} copies are {states}"
        for cell in self.cells:
            yield from self._copy_problems(cell)
        yield from self.checks.unlisted_data()

    def _copy_problems(self, cell: PoolCell) -> Iterator[str]:
        copy, content = cell.pool.storage(self.checks.folder.folder_id), self.checks.content
        is_primary, is_replica = cell is self.primary, cell in self.replicas
        snapshots_max = 3 * len(self.replicas) + 1 if is_primary else 2 * is_replica
        if len(copy.snapshots) > snapshots_max or (copy.live and not is_primary):
            yield f"{cell.name} has data that it does not need"
        if is_replica:
            writes = max((copy.subvolumes[each].writes for each in copy.snapshots), default=())
            lacks = (self.checks.written_at[each] for each in content[len(writes) :])
            if writes != content[: len(writes)] or any(at < self.loop.time() - 10 for at in lacks):
                yield f"the replica on {cell.name} lacks writes"


Story = Callable[[VolumeCluster], Awaitable[None]]


def run_story(story: Story, seed: int | str, verbose: bool = False) -> Report:
    """Run a scenario, clear all faults, and check that the service runs with all its copies."""
    with one_story() as (loop, directory):
        return _report(VolumeCluster(seed, directory, loop, verbose), story)


def _report(ring: VolumeCluster, story: Story) -> Report:
    async def run() -> float:
        ring.counts[story.__name__] += 1
        try:
            await story(ring)
            ring.end_faults()
            ended_at = ring.loop.time()
            await ring.expect_healthy()
        except UnmetExpectationError as error:
            ring.complain(str(error))
            return 0.0
        ring.counts["copies set aside"] += len(ring.checks.volume.set_aside)
        checkers.compare_replicas(ring)
        ring.violations.extend(ring.network.complaints)
        return ring.loop.time() - ended_at

    return told(ring, run())
