"""Users run all operations of databases concurrently, while clients, leaders and cells are lost.

`checks` has the invariants that must always hold. After the faults, each operation must end or be
reported as stuck. An operator then follows the advice of each report, and `final_checks` checks the
result.
"""

import asyncio
import warnings
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from unittest.mock import patch

from diegod.deploy.databases import app_roles
from diegod.models.databases.operations import is_active, operation_name
from diegod.node.member_parts.database_engines import INSTALLED_ENGINES
from diegod.raftbbs.api.resources import volumes
from diegod.raftbbs.core.databases import lookup
from diegod.raftbbs.core.databases.operations import stored_operation
from diegod.raftbbs.store.state import StateView
from diegod.specs.databases import tool_bundle
from diegod.v1.database_pb2 import Database, DatabaseOperation
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.world.ids import SeededIds
from tests.sim import ring as whole_cluster
from tests.sim.databases.cell import DatabaseCell
from tests.sim.databases.checks import DatabaseChecks
from tests.sim.databases.faults import WEATHER, DatabaseNemesis, recover_quorum
from tests.sim.databases.final_checks import final_problems
from tests.sim.databases.servers import BROKEN, Servers
from tests.sim.databases.users import VALKEY, WORKLOADS, User, Users
from tests.sim.ring import Ring
from tests.sim.roles import SimMember, voter
from tests.sim.simulation import Report

#: The commands that must succeed, so that the invariants are not checked on an idle cluster.
SUCCESSES = (
    *("create", "update", "convert", "rotate", "restore", "recover", "remove", "delete", "move"),
    *("bind", "lrp update", "lrp stop", "restore of a backup", "undelete"),
)
#: Events that must occur at least once in each block of seeds.
COUNTS = (
    *SUCCESSES,
    *("passwords replaced", "rejected requests"),
    *("client lost", "leader crash", "member paused", "machine lost", "failed operations"),
    *("new epoch", "inherited operations"),
)
_CELLS, _USERS = 4, 5
_FAULTS_S = 100.0
#: The longest wait of a step is three minutes, for the protection of members.
_ENDS_WITHIN_S = 300.0
_REPAIRS_MAX = 12
_Operation = DatabaseOperation


class DatabaseStory:
    def __init__(self, ring: Ring) -> None:
        self.ring, self.servers = ring, Servers(ring)
        self.checks = DatabaseChecks(ring, self.servers)
        self.users = Users(ring, self.checks)
        directory = ring.members[0].folder.parent
        if int(ring.seed) % 2 == 0:  # a single member needs half of the time
            ring.voters = [voter("bbs")]
            ring.members = [SimMember(ring, "bbs", directory / "bbs", ring.members[0].build)]
        ring.cells = [DatabaseCell(self.servers, f"cell-{x}", directory) for x in range(_CELLS)]
        ring.roles = [*ring.members, ring.brains[0], *ring.cells]
        ring.faults_end_s = 0.0
        for member in ring.members:
            member.engines = INSTALLED_ENGINES._replace(certificate=lambda hosts: b"certificate")

    async def begin(self) -> None:
        """Create two databases, and bind the workloads."""
        ring, run = self.ring, self.users.run
        for role in ring.roles:
            role.start()
        await ring.until(lambda: len(ring.history.rows.cells) == _CELLS, 20.0, 0.1)
        deployments = (run(User.deploy, each) for each in WORKLOADS)
        done = await asyncio.gather(
            run(User.create, "shop"), run(User.create, VALKEY[0]), *deployments
        )
        done += await asyncio.gather(*(run(User.bind, x, y[0]) for x, y in WORKLOADS.items()))
        if not all(done):
            ring.complain("a command has failed without a fault")

    async def tell(self, faults_s: float) -> float:
        ring = self.ring
        await self.begin()
        end_s = ring.faults_end_s = ring.loop.time() + faults_s
        users = (self.users.work_until(end_s) for _ in range(_USERS))
        await asyncio.gather(self._inject_faults(end_s), *users)
        await self.finish()
        return ring.loop.time() - end_s

    async def _inject_faults(self, end_s: float) -> None:
        """Every third seed ends with a new epoch, while users still run their commands."""
        ring, nemesis = self.ring, DatabaseNemesis(self.ring)
        if int(ring.seed) % 4 < 2:  # random faults alone rarely need a recovery
            await asyncio.sleep(5.0)
            nemesis.lose_busiest_disk()
        faults = asyncio.create_task(nemesis.strike_until(end_s, WEATHER))
        await asyncio.sleep(end_s - ring.loop.time())
        faults.cancel()
        self._heal()
        if int(ring.seed) % 3 == 0:
            await ring.until(lambda: any(each.leads for each in ring.members), 20.0, 0.5)
            await ring.until(self._running, 5.0, 0.1)
            recover_quorum(ring)

    def _heal(self) -> None:
        self.ring.note("heal")
        self.ring.round += 1
        self.ring.network.heal()
        for member in self.ring.members:
            member.dies_after_commit = 0
        for role in self.ring.roles:
            if role.is_paused:
                role.process.resume()
            role.start()

    async def finish(self) -> None:
        """Repair each database as its status advises, and check the result."""
        ring = self.ring
        for _ in range(_REPAIRS_MAX):
            if not await ring.until(lambda: not self._running(), _ENDS_WITHIN_S, 0.5):
                ring.complain(f"these neither end nor are stuck: {self._running()}")
                return
            await ring.until(lambda: self._repairs() or not self._problems(), 60.0, 2.0)
            if not (repairs := self._repairs()):
                break
            await asyncio.gather(*(self.users.run(*each) for each in repairs))
            await asyncio.sleep(3.0)
        for problem in [*self._problems(), *ring.network.complaints]:
            ring.complain(problem)
        for user in (each for each in self.users.finished if each.is_rejected):
            ring.counts["rejected requests"] += 1
            if f"user/{user.name}" in self.checks.writers:
                ring.complain(f"the rejected request of {user.name} has changed the cluster")

    def _running(self) -> list[str]:
        operations = ((name, each.operation) for name, each in self.checks.records.items())
        running = ((name, x) for name, x in operations if x.state == _Operation.RUNNING)
        return [f"{operation_name(x)} of {name} ({x.step}: {x.progress})" for name, x in running]

    @contextmanager
    def _state(self) -> Iterator[StateView]:
        members = (each for each in self.ring.members if each.member)
        state = max(members, key=lambda each: each.member.counters().revision).state()
        with state.transaction:
            yield state

    def _problems(self) -> list[str]:
        with self._state() as state:
            return [*final_problems(state, self.checks, self.servers)]

    def _repairs(self) -> list[tuple]:
        return [*filter(None, map(self._repair, self.checks.records.values()))]

    def _has_loss_hint(self, record: Database) -> bool:
        with self._state() as state:
            stored = stored_operation(state, record.domain, record.name, record.operation.id)
        return any("--accept-loss" in each for each in stored.operation.details)

    def _repair(self, record: Database) -> tuple | None:
        """Return the next command that a database needs."""
        name, operation, lrp = record.name, record.operation, self.checks.lrps.get(record.name)
        with self._state() as state:
            volume = lookup.parts_of(state, record).volume or Volume()
        if operation.state == _Operation.STUCK and not lrp and self._has_loss_hint(record):
            return User.accept_loss, name
        if lrp and lrp.stopped:
            return User.start, name
        if lrp and BROKEN in lrp.definition.environment_variables:
            return User.edit, name
        for each in (x for x in volume.folders if x.lost and not x.HasField("refill")):
            return (
                User.recover if each.backup.snapshot_id or volume.replicated_by else User.refill
            ), name
        if is_active(operation):
            return None
        match operation.kind:
            case _Operation.MOVE:
                return User.move, operation.source, operation.target
            case _Operation.RESTORE:
                return User.delete, name
            case _Operation.NONE if lrp and name in self.checks.with_failed_rotation:
                self.checks.with_failed_rotation.remove(name)
                return User.rotate, name
            case _Operation.NONE:
                return None
        return getattr(User, operation_name(operation)), name


def _add_backup_plan(state: StateView, statuses: Iterable[VolumeStatus], now: float) -> None:
    for each in statuses:
        each.has_offsite_repository = True


@contextmanager
def simulated_surroundings(seed: int) -> Iterator[None]:
    """Replace what is slow or random: the tools' large file, a client's passwords, and restic."""
    passwords = SeededIds(f"{seed} passwords")
    with (
        patch.object(tool_bundle, "_tools", str),
        patch.object(app_roles, "new_password", passwords.new_id),
        patch.object(volumes, "add_backup_plan", _add_backup_plan),
        warnings.catch_warnings(),
    ):
        # A killed client is closed after the loop, and then cannot start its cleanup.
        warnings.filterwarnings("ignore", "coroutine 'Lease._end' was never awaited")
        yield


def simulate(seed: int, *, verbose: bool = False, faults_s: float = _FAULTS_S) -> Report:
    with simulated_surroundings(seed):
        return whole_cluster.simulate(
            seed, verbose=verbose, tell=lambda ring: DatabaseStory(ring).tell(faults_s)
        )
