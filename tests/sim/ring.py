"""Simulates the whole cluster in one process, in virtual time. The seed determines the history.

Three members, two brains, the cells and the clients run the product's code (`roles`) on a simulated
network (`network`) and machines (`host`), with injected faults (`nemesis`). After at least 30
seconds of faults, a random majority of the members recovers while the rest stay down. The cluster
must then reach its desired state. `Report.violations` is empty if every invariant held.
"""

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import astuple
from pathlib import Path
from typing import Any

from diegod.internal.v1.command_pb2 import Command
from diegod.raftbbs.raft.api import Timing
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import Change
from tests.sim.checks import checkers, lifecycle_check
from tests.sim.checks.availability_check import AvailabilityCheck
from tests.sim.checks.checkers import Auditor, StartChecks
from tests.sim.checks.desired import shortcomings
from tests.sim.checks.order_check import OrderCheck
from tests.sim.checks.problem_check import ProblemCheck
from tests.sim.checks.slot_retries import RetryBook
from tests.sim.checks.slots import SlotBook
from tests.sim.checks.status_check import StatusCheck
from tests.sim.history import History
from tests.sim.nemesis import Weather
from tests.sim.ring_faults import COMMON, RingNemesis
from tests.sim.roles import Build, SimBrain, SimCell, SimMember, voter
from tests.sim.rows import Row
from tests.sim.scenarios.cluster_network import ClusterNetwork
from tests.sim.scenarios.elections import Elections
from tests.sim.simulation import Report, SimulatedSystem, one_story, told
from tests.sim.topology import plan_cells
from tests.sim.users.workload import Workload
from tests.sim.world.callback_receiver import CallbackReceiver
from tests.sim.world.host import EPOCH_S, Machine
from tests.sim.world.loop import VirtualLoop
from tests.sim.world.sockets import SimSockets

#: The fraction of seeds with production heartbeat timing. The others use slower heartbeats.
_PRODUCTION_TIMING = 0.15
FAULTS_S = (36.0, 44.0)
STORY_S = 62.0
#: The fraction of seeds that start only `TO_A_MINUTE_S` before a full minute.
_TWO_MINUTES = 0.3
TO_A_MINUTE_S = (6.0, 9.0)
CONVERGED_WITHIN_S = 60.0
WRITE_WITHIN_S = 10.0
STABLE_FOR_S = 1.0
_LOOK_EVERY_S = 0.5
_COMPARE_EVERY_S = 5.0


#: Events that must occur at least once in each block of seeds, in addition to the faults.
COUNTS = (
    "leader changes",
    "tasks started",
    "tasks of unknown outcome",
    "tasks that waited for another",
    "array elements started",
    "callbacks delivered",
    "callbacks given up",
    "slots fired",
    "slots skipped",
    "slots missed",
    "slots made again",
    "tasks dispatched",
    "guids refused",
    "instances started",
    "rollouts done",
    "rollouts failed",
    "rollouts rolled back",
    "versions that waited",
    "versions released",
    "promotions",
    "instances evacuated",
    "instances reinstated",
    "instances suspected",
    "instances retired",
    "primaries replaced",
    *lifecycle_check.COUNTS,
    "cells drained",
    "networks joined",
    "cells removed",
    "short of room",
    "addresses reported",
    "subnet conflicts",
    "subnets routed",
)


class Ring(SimulatedSystem):
    #: A brain setting that a scenario can override.
    rebalance_moves_max = 0

    def __init__(
        self, seed: int | str, folder: Path, loop: VirtualLoop, verbose: bool, weather: Weather
    ) -> None:
        super().__init__(seed, loop, verbose)
        self.weather = weather
        self.faults_end_s = self.chance("times").uniform(*FAULTS_S)
        # Schedules fire on the full minute, which can fall anywhere in a scenario. In some seeds it
        # comes early, so that the next slot is due while the first slot's task is still running.
        self.begins_s = self.chance("times").uniform(0.0, 3600.0)
        self.story_s = STORY_S
        if self.chance("times").random() < _TWO_MINUTES:
            self.story_s += TO_A_MINUTE_S[1]
            to_s = self.chance("times").uniform(*TO_A_MINUTE_S)
            self.begins_s -= (EPOCH_S + self.begins_s + to_s) % 60.0
        build = Build()
        if self.chance("timing").random() < _PRODUCTION_TIMING:
            build = Build(timing=Timing())
        self.history = History(self.complain, stamped=self.time.stamped)
        self.starts = StartChecks(self)
        self.availability = AvailabilityCheck(self)
        self.lifecycle = lifecycle_check.LifecycleCheck(self)
        self.order = OrderCheck(self)
        self.sockets = SimSockets(self)
        self.elections = Elections()
        self.slots = SlotBook(self.complain, self.history.rows)
        self.retries = RetryBook(self.complain, self.history.rows)
        self.standings = StatusCheck(self)
        self.cluster_network = ClusterNetwork(self)
        #: A hook that is called just before a container starts.
        self.on_starting: Callable[[SimCell, str], None] = _nobody_waits
        self.history.judge = self._judge
        names = ("bbs-a", "bbs-b", "bbs-c")
        self.voters = [voter(name) for name in names]
        self.members = [SimMember(self, name, folder / name, build) for name in names]
        self.brains = [SimBrain(self, name) for name in ("brain-a", "brain-b")]
        plans = plan_cells(self.chance("terrain"))
        self.cells = [SimCell(self, plan) for plan in plans]
        self.roles = [*self.members, *self.brains, *self.cells]
        self.callback_receiver = CallbackReceiver(self)
        self.people = Machine("people", loop, 77.0)
        self.workload = Workload(self, self.client("alice", self.people))
        self.auditor = Auditor(self.history, self.client("auditor", self.people))

    def _judge(self, command: Command, before: Row | None, change: Change) -> None:
        self.availability.judge(command, before, change)
        self.lifecycle.judge(command, before, change)
        self.order.judge(command, before, change)
        self.sockets.judge(command, before, change)
        self.slots.judge(command, before, change)
        self.retries.judge(command, before, change)
        self.starts.judge(command, before, change)
        self.time.judge(command, before, change)
        self.cluster_network.judge(command, change)
        self.workload.arrays.judge(command, change)
        self._count(command, change)

    def _count(self, command: Command, change: Change) -> None:
        """Update the event counters for an applied command."""
        kind = command.WhichOneof("command") or ""
        if name := _COUNTED.get(kind):
            self.counts[name] += 1
        if kind in ("fail_task", "complete_task"):
            self.counts["tasks of unknown outcome"] += change.task.outcome_unknown
        if kind == "start_task":
            self.counts["tasks that waited for another"] += len(change.task.depends_on)
        if kind == "control_lrp":
            promoted = command.control_lrp.verb == ControlLrpRequest.PROMOTE
            self.counts["promotions"] += promoted
        if kind == "fail_rollout":
            self.counts["rollouts rolled back"] += change.desired_lrp.rollout.rolled_back

    def machine_names(self) -> list[str]:
        return [*super().machine_names(), self.people.name]

    def living_cells(self) -> list[SimCell]:
        return [cell for cell in self.cells if cell.may_live]

    # The scenario.

    async def tell(self) -> float:
        """Run the faults and then the recovery, and return the recovery time."""
        self.start()
        if not await self.until(lambda: self.history.cluster_format == CLUSTER_FORMAT, 10.0, 0.05):
            self.complain("the members do not agree on their format")
        work = self.clients["alice"].spawn(self.workload.run(self.faults_end_s))
        await RingNemesis(self).strike_until(self.faults_end_s, self.weather)
        healed_at = self.loop.time()
        self._heal()
        await self._must_write()
        await asyncio.wait([work], timeout=30.0)
        if work.done():
            work.result()
        else:
            self.complain("the clients did not come to an end")
        await self._settle()
        await self._must_converge(healed_at)
        converged_after_s = self.loop.time() - healed_at
        await self._must_last()
        await self.cluster_network.must_converge()
        await self._must_agree()
        self._check_end()
        return converged_after_s

    def start(self) -> None:
        """Start all roles and watchers."""
        for role in self.roles:
            role.start()
        self.clients["auditor"].main(self.auditor.watch())
        self._compare_again()
        self.standings.sample()
        ProblemCheck(self).sample()

    def _heal(self) -> None:
        """Restore a majority of the members, and all cells except possibly a lost one.

        The others stay down.
        """
        chance = self.chance("healing")
        self.round += 1
        dead = chance.choice(self.members)
        dead.may_live = False
        dead.kill()
        lost = [cell for cell in self.cells if not cell.is_up and not cell.host.specs()]
        if lost and chance.random() < 0.5:
            lost[0].may_live = False
        elif chance.random() < 0.3:
            gone = chance.choice(self.cells)
            gone.lose_machine()
            gone.may_live = False
        self.note(f"heal without {[role.name for role in self.roles if not role.may_live]}")
        self.network.heal()
        for role in self.roles:
            if role.process is not None:
                role.process.turns_left = 0
        for member in self.members:
            member.dies_before_commit = member.dies_after_commit = 0
        for role in self.roles:
            if role.is_paused and role.process is not None:
                role.process.resume()
            role.start()

    async def _must_write(self) -> None:
        probe = self.clients["alice"].spawn(self.workload.probe())
        await asyncio.wait([probe], timeout=WRITE_WITHIN_S)
        if probe.done():
            probe.result()
        if not self.workload.tasks["probe"].acknowledged:
            self.complain(f"no write succeeded within {WRITE_WITHIN_S:g} s")

    async def _settle(self) -> None:
        """Let the users repair their broken workloads. These are their final writes."""
        work = self.clients["alice"].spawn(self.workload.settle())
        await asyncio.wait([work], timeout=30.0)
        if not work.done():
            self.complain("the last writes did not come to an end")
        elif work.exception() is not None:
            work.result()

    async def _must_last(self) -> None:
        """Run for the rest of the scenario's duration, and check that the desired state holds."""
        left_s = self.story_s - self.loop.time()
        if left_s > 0 and not self.violations:
            await asyncio.sleep(left_s)
            self._must_be_as_desired("it did not last")

    async def _must_converge(self, healed_at: float) -> None:
        stable_since: float | None = None
        why: list[str] = []
        while self.loop.time() < healed_at + (limit_s := self._limit_s(healed_at)):
            why = self._shortcomings()
            if why:
                stable_since = None
            elif stable_since is None:
                stable_since = self.loop.time()
            elif self.loop.time() - stable_since >= STABLE_FOR_S:
                return
            await asyncio.sleep(_LOOK_EVERY_S)
        reasons = "; ".join(why) or f"it has been so for less than {STABLE_FOR_S:g} s"
        self.complain(f"not as desired after {limit_s:g} s: {reasons}")

    def _limit_s(self, healed_at: float) -> float:
        """A rollout rightly waits for a slow request, so one full drain is added to the limit."""
        return CONVERGED_WITHIN_S + self.sockets.delay_s(healed_at)

    def _shortcomings(self) -> list[str]:
        """List the differences from the desired state, according to the newest rows."""
        if not any(member.leads for member in self.members):
            return ["there is no leader"]
        return list(shortcomings(self))

    def _must_be_as_desired(self, otherwise: str) -> None:
        if why := self._shortcomings():
            self.complain(f"{otherwise}: {'; '.join(why)}")

    async def _must_agree(self) -> None:
        """Check that the live members converge, and that the watcher receives every change."""
        for _ in range(20):
            living = [member.member.counters() for member in self.members if member.member]
            revisions = {counters.revision for counters in living}
            agreed = len({astuple(counters) for counters in living}) == 1
            if agreed and self.auditor.revision >= self.history.revision:
                return
            await asyncio.sleep(0.5)
        watched = f"the watcher is at {self.auditor.revision} of {self.history.revision}"
        self.complain(f"no agreement: {sorted(revisions)}, {watched}")

    def _check_end(self) -> None:
        checkers.compare_replicas(self)
        for member in self.members:
            if member.is_up:
                state = member.state()
                with state.transaction:
                    self.workload.check(state)
                    checkers.check_tasks(self, state)
        checkers.check_callbacks(self)
        self.violations.extend(self.network.complaints)

    def _compare_again(self) -> None:
        checkers.compare_replicas(self)
        self.network.at(_COMPARE_EVERY_S, self._compare_again)

    def report(self, converged_after_s: float) -> Report:
        counts = self.counts
        counts["leader changes"] = max(0, len(self.history.leaders) - 1)
        counts["slots fired"] = len(self.slots.fired)
        counts["tasks dispatched"] = counts["TaskSchedule Dispatch"]
        counts["cells drained"] = counts["cell drain"]
        counts["cells removed"] = counts["cell remove"]
        counts["tasks"] = len(self.workload.tasks)
        counts["tasks started"] = len(self.starts.tasks)
        counts["instances started"] = self.starts.instances
        counts["LRPs"] = len(self.workload.processes)
        counts["acknowledged writes"] = self.workload.acknowledged
        counts["writes of unknown outcome"] = self.workload.unknown
        counts["slots skipped"] = self.slots.skipped
        counts["slots missed"] = self.slots.missed
        counts["slots made again"] = self.retries.made
        counts["log entries"] = len(self.history.payloads)
        counts["messages lost"] = self.network.counts["messages lost"]
        return super().report(converged_after_s)


_COUNTED = {
    "finish_rollout": "rollouts done",
    "release_version": "versions released",
    "fail_rollout": "rollouts failed",
    "evacuate_instance": "instances evacuated",
    "reinstate_instance": "instances reinstated",
    "suspect_instance": "instances suspected",
}


def _nobody_waits(cell: SimCell, handle: str) -> None:
    """Do nothing. This is the default `on_starting` hook."""


Tell = Callable[[Ring], Coroutine[Any, Any, float]]


def simulate(
    seed: int | str, *, verbose: bool = False, weather: Weather = COMMON, tell: Tell = Ring.tell
) -> Report:
    """Run the default scenario or a custom one for a seed."""
    with one_story() as place:
        return _told(seed, *place, verbose, weather, tell)


def _told(
    seed: int | str, loop: VirtualLoop, folder: Path, verbose: bool, weather: Weather, tell: Tell
) -> Report:
    ring = Ring(seed, folder, loop, verbose, weather)
    return told(ring, tell(ring))
