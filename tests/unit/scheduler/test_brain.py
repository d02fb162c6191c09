"""The complete brain against an in-memory BBS, on virtual time.

Each scenario is a coroutine. While it runs, the cells act on their rows every 50 ms.
"""

import asyncio
from collections.abc import Awaitable, Callable

import pytest
from structlog.testing import capture_logs

from diegod.contracts.strategy import CellColumns, Floats, PlacementStrategy, Work
from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.scheduler.alert_watch import AlertWatch
from diegod.scheduler.brain import Brain
from diegod.scheduler.config import BrainConfig
from diegod.scheduler.core.auction.filters import BUILTIN
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.scheduler.interfaces import CallbackSender
from diegod.scheduler.lock import BrainLock
from diegod.scheduler.strategies.spread import Spread
from diegod.security.identity import Principal, Role
from diegod.v1.brain_pb2 import ExplainRequest
from diegod.v1.definition_pb2 import CrashPolicy, Dependency, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, BrainSettings, Rollout, Task
from diegod.world.ids import SeededIds
from tests.unit.scheduler.in_memory_bbs import LOCK, BrainTestBbs, BrainTestClient, ClusterActors
from tests.unit.scheduler.virtual_time import LoopClock, VirtualLoop, run

LIMITS = ConvergenceLimits()
ANN = Principal("c", Role.USER, "ann")


class LiveBbs(BrainTestBbs):
    """A BBS whose replicated time follows the event loop's."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        super().__init__()

    @property
    def now(self) -> float:
        return 1_000_000.0 + self._loop.time()

    @now.setter
    def now(self, now: float) -> None:
        """Ignore the assignment: only the loop advances the time."""


class Cluster:
    """A BBS, its cells, and the brains that the scenario starts."""

    def __init__(self, loop: VirtualLoop) -> None:
        self.loop = loop
        self.board = LiveBbs(loop)
        self.actors = ClusterActors(self.board)
        self.bbs: dict[str, BrainTestClient] = {}
        self.clocks: dict[str, LoopClock] = {}
        self.brains: dict[str, Brain] = {}
        self.running: dict[str, asyncio.Task[None]] = {}
        self.cells_run = True
        self.cell_poll_s = 0.05

    def start(
        self,
        name: str = "brain-1",
        sender: CallbackSender | None = None,
        strategy: PlacementStrategy | None = None,
        limits: ConvergenceLimits = LIMITS,
        alerts: "Alerts | None" = None,
        **settings: object,
    ) -> Brain:
        bbs = self.bbs[name] = BrainTestClient(self.board, f"brain/{name}")
        clock = self.clocks[name] = LoopClock(self.loop)
        for field, value in settings.items():
            setattr(bbs, field, value)
        strategies = {"spread": strategy or Spread()}
        ids = SeededIds(name)
        config = BrainConfig(name, strategies, BUILTIN, "spread", limits)
        brain = Brain(
            bbs,
            clock,
            ids,
            config,
            sender=sender,
            alerts=alerts(bbs, clock, ids) if alerts else None,
        )
        self.brains[name] = brain
        self.running[name] = asyncio.create_task(brain.run())
        return brain

    def kill(self, name: str) -> None:
        self.running[name].cancel()

    def expire_lock(self) -> None:
        """Expire the lock, as the BBS leader does when the lease runs out."""
        lock = self.board.lock(LOCK)
        assert lock is not None
        self.board.do("bbs/bbs-1", expire_lock=c.ExpireLock(name=LOCK, token=lock.token))

    async def until(self, true: Callable[[], object], within_s: float) -> float:
        """Wait until the condition holds, and return how long that took."""
        began = self.loop.time()
        while not true():
            self._check()
            assert self.loop.time() - began < within_s, f"not within {within_s} s"
            await asyncio.sleep(0.01)
        return self.loop.time() - began

    async def stays(self, true: Callable[[], object], for_s: float) -> None:
        """Assert that the condition holds for `for_s`. Longer periods are polled less often."""
        began, pause_s = self.loop.time(), max(0.05, for_s / 1000)
        while self.loop.time() - began < for_s:
            self._check()
            assert true(), f"not any more after {self.loop.time() - began:.2f} s"
            await asyncio.sleep(pause_s)

    async def cells(self) -> None:
        while True:
            await asyncio.sleep(self.cell_poll_s)
            if self.cells_run:
                self.actors.run_cells()

    def runs(self, process_guid: str, instances: int) -> Callable[[], bool]:
        def true() -> bool:
            rows = self.board.instances(process_guid)
            return [row.state for row in rows] == [ActualLrp.RUNNING] * instances

        return true

    def task_is(self, guid: str, state: Task.State) -> Callable[[], bool]:
        return lambda: self.board.task(guid).state == state

    def _check(self) -> None:
        """Raise the exception of any brain that has crashed."""
        for task in self.running.values():
            if task.done() and not task.cancelled():
                task.result()


Scenario = Callable[[Cluster], Awaitable[None]]
Alerts = Callable[[BrainTestClient, LoopClock, SeededIds], AlertWatch]


def play(scenario: Scenario, cell_poll_s: float = 0.05) -> Cluster:
    loop = VirtualLoop()
    cluster = Cluster(loop)
    cluster.cell_poll_s = cell_poll_s

    async def scene() -> None:
        cells = asyncio.create_task(cluster.cells())
        try:
            await scenario(cluster)
        finally:
            for task in [cells, *cluster.running.values()]:
                task.cancel()
            await asyncio.gather(cells, *cluster.running.values(), return_exceptions=True)

    run(scene(), loop)
    return cluster


def cells_of(cluster: Cluster) -> list[str]:
    """Return the cells of the instances of all LRPs."""
    return sorted(row.cell_id for row in cluster.board.all(ActualLrp))


class TestWorkloads:
    def test_desired_workloads_run_within_half_a_second(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1", zone="z1")
            cluster.actors.cell("cell-2", zone="z2")
            brain = cluster.start()
            await cluster.until(lambda: brain.status().active, 1.0)
            cluster.actors.lrp("web", 4)
            cluster.actors.task("backup")
            await cluster.until(cluster.runs("web", 4), 0.5)
            await cluster.until(cluster.task_is("backup", Task.RUNNING), 0.5)
            rows = cluster.board.instances("web")
            assert [row.cell_id for row in rows] == ["cell-1", "cell-2"] * 2
            await cluster.stays(lambda: brain.status().in_flight == 0, 1.0)

        play(scenario)

    def test_every_command_carries_the_lock_token_and_a_cause(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 2)
            brain = cluster.start()
            await cluster.until(cluster.runs("web", 2), 1.0)
            token = brain.status().lock_token
            acquire, *commands = cluster.bbs["brain-1"].submitted
            assert acquire.WhichOneof("command") == "acquire_lock"
            assert {(each.lock_name, each.lock_token) for each in commands} == {(LOCK, token)}
            assert all(each.cause and each.request_id for each in commands)

        play(scenario)

    def test_update_does_not_fail_while_no_brain_is_active(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 1)
            cluster.start()
            await cluster.until(cluster.runs("web", 1), 1.0)
            cluster.kill("brain-1")
            update = UpdatePolicy(min_healthy_ms=0, progress_deadline_ms=10_000)
            cluster.actors.lrp("web", 1, definition="v2", update=update)
            await asyncio.sleep(60)
            cluster.expire_lock()
            cluster.start("brain-2")
            rollout = lambda: cluster.board.desired_lrp("web").rollout  # noqa: E731
            await cluster.until(lambda: rollout().state == Rollout.DONE, 5.0)
            assert not rollout().rolled_back

        play(scenario)

    def test_settings_are_published_with_the_lock(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 1)
            cluster.start()
            await cluster.until(cluster.runs("web", 1), 1.0)
            lock = cluster.board.lock(LOCK)
            assert lock is not None
            assert lock.brain == BrainSettings(
                strategy="spread",
                mass_loss_percent=50,
                mass_loss_cells_min=3,
                mass_loss_hold_s=300,
                lease_ttl_s=10,
                take_up_s=10,
                full_pass_s=30,
                starting_weight=0.25,
                features=[
                    "placement-parameters",
                    "waiting-versions",
                    "standbys",
                    "autoscaling",
                    "app-expiry",
                    "task-arrays",
                    "volume-moves",
                    "database-members",
                    "backend-choice",
                ],
            )

        play(scenario)

    def test_explain_waits_for_the_callers_revision(self) -> None:
        """The brain's watch has not shown the task yet when the request arrives."""

        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1", memory_mb=500)
            brain = cluster.start(watch_lag_s=0.5)
            await cluster.until(lambda: brain.status().active, 2.0)
            cluster.actors.task("big", memory_mb=600)
            asked = ExplainRequest(task_guid="big", at_revision=cluster.board.revision)
            reply = await brain.explaining.explain(asked, ANN)
            assert reply.revision >= asked.at_revision
            assert reply.placement.refusal.startswith("0/1 cells available: 1 short of memory")
            assert [each.cell_id for each in reply.placement.cells] == ["cell-1"]
            nothing = await brain.explaining.explain(ExplainRequest(), ANN)
            assert list(nothing.crowded) == []

        play(scenario)

    def test_idle_brain_submits_no_commands(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 2)
            cluster.start()
            await cluster.until(cluster.runs("web", 2), 1.0)
            await asyncio.sleep(0.5)
            actions = cluster.bbs["brain-1"].actions()
            placed = ["create_instance"] * 2 + ["place_instance"] * 2
            assert actions == [*placed, "finish_rollout"]
            await asyncio.sleep(300)
            assert cluster.bbs["brain-1"].actions() == actions

        play(scenario)

    @pytest.mark.integration
    def test_commands_are_sent_in_batches_of_at_most_200(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1", memory_mb=10**6)
            cluster.actors.lrp("web", 1200)
            cluster.cells_run = False
            cluster.start()
            bbs = cluster.bbs["brain-1"]
            await cluster.until(lambda: bbs.actions().count("create_instance") == 1200, 5.0)
            assert max(bbs.calls) == 200
            assert sum(bbs.calls) == len(bbs.submitted)

        play(scenario)

    def test_unplaceable_task_gets_one_error_and_runs_when_capacity_frees(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1", memory_mb=512)
            cluster.actors.task("small", memory_mb=500)
            cluster.actors.task("waiting", memory_mb=400)
            brain = cluster.start()
            await cluster.until(cluster.task_is("small", Task.RUNNING), 1.0)
            await asyncio.sleep(100)
            text = cluster.board.task("waiting").placement_error
            assert text == "0/1 cells available: 1 short of memory (nearest: cell-1 lacks 388 MB)"
            assert cluster.bbs["brain-1"].actions().count("refuse_task") == 1
            assert brain.status().waiting == 1
            cluster.actors.complete_task("small")
            assert await cluster.until(cluster.task_is("waiting", Task.RUNNING), 2.0) < 1.0

        play(scenario)

    def test_waiting_instance_is_placed_when_a_cell_joins(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.lrp("web", 1)
            cluster.start()
            await asyncio.sleep(5)
            assert cluster.board.instances("web")[0].placement_error == "no cells are available"
            cluster.actors.cell("cell-1")
            await cluster.until(cluster.runs("web", 1), 1.0)

        play(scenario)

    def test_lagging_watch_does_not_overcommit_a_cell(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.cells_run = False
            cluster.actors.cell("cell-1", memory_mb=1000)
            cluster.start(watch_lag_s=0.5)
            await asyncio.sleep(3)
            for number in range(4):
                cluster.actors.task(f"t{number}", memory_mb=400)
                await asyncio.sleep(0.3)
            await asyncio.sleep(4)
            placed = [t for t in cluster.board.all(Task) if t.placed_cell_id]
            assert len(placed) == 2
            assert cluster.bbs["brain-1"].actions().count("place_task") == 2

        play(scenario)


class TestSettings:
    def test_full_pass_runs_at_the_configured_interval(self) -> None:
        """Only a full pass updates the numbers in a placement error."""

        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1", memory_mb=500)
            cluster.actors.task("small", memory_mb=100)
            cluster.start(limits=ConvergenceLimits(full_pass_s=300.0))
            await cluster.until(cluster.task_is("small", Task.RUNNING), 1)
            cluster.actors.task("big", memory_mb=5000)
            await asyncio.sleep(1)
            before = cluster.board.task("big").placement_error
            cluster.actors.complete_task("small")
            await cluster.stays(lambda: cluster.board.task("big").placement_error == before, 290)
            changed = lambda: cluster.board.task("big").placement_error != before  # noqa: E731
            await cluster.until(changed, 15)

        play(scenario)

    def test_a_plugin_that_raises_is_logged_once_with_its_traceback(self) -> None:
        class Broken:
            def score(self, cells: CellColumns, work: Work) -> Floats:
                raise KeyError(work.guid)

        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            for number in range(5):
                cluster.actors.task(f"t{number}")
            cluster.start(strategy=Broken())
            await asyncio.sleep(100)

        with capture_logs() as logs:
            play(scenario)
        (record,) = [line for line in logs if line["event"] == "placement.plugin_failed"]
        assert (record["plugin"], type(record["exc_info"])) == ('strategy "spread"', KeyError)
        assert record["exc_info"].__traceback__ is not None


class TestPreemption:
    def test_preempted_lrp_moves_without_downtime(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            for cell_id in ("cell-1", "cell-2"):
                cluster.actors.cell(cell_id, memory_mb=1000)
            cluster.start()
            for guid in ("a", "b"):
                cluster.actors.lrp(guid, memory_mb=400)
            await cluster.until(cluster.runs("a", 1), 1.0)
            await cluster.until(cluster.runs("b", 1), 1.0)
            assert cells_of(cluster) == ["cell-1", "cell-2"]
            served = True

            def is_placed() -> bool:
                nonlocal served
                served &= all(
                    any(row.routable for row in cluster.board.instances(guid)) for guid in "ab"
                )
                return cluster.task_is("urgent", Task.RUNNING)()

            cluster.actors.task("urgent", memory_mb=900, priority=90, preempt=True)
            await cluster.until(is_placed, 30.0)
            assert served
            await cluster.until(cluster.runs("a", 1), 1.0)
            assert len(set(cells_of(cluster))) == 1

        play(scenario)


class TestDependencies:
    def test_dependent_task_gets_one_error_and_runs_once_the_lrp_is_healthy(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.start()
            cluster.actors.task("t", depends_on=[Dependency(lrp="db")])
            error = lambda: cluster.board.task("t").placement_error  # noqa: E731
            await cluster.until(lambda: error() == "waits for lrp db: it does not exist", 1.0)
            await asyncio.sleep(120)
            assert cluster.bbs["brain-1"].actions() == ["refuse_task"]
            cluster.actors.lrp("db", 2)
            await cluster.until(lambda: error() == "waits for lrp db: 0 of 2 healthy", 1.0)
            await cluster.until(cluster.runs("db", 2), 1.0)
            await cluster.until(cluster.task_is("t", Task.RUNNING), 0.5)
            assert error() == ""

        play(scenario)

    def test_task_fails_at_once_when_its_dependency_fails(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.start()
            cluster.actors.task("seed")
            cluster.actors.task("t", depends_on=[Dependency(task="seed")])
            await cluster.until(cluster.task_is("seed", Task.RUNNING), 1.0)
            assert cluster.board.task("t").state == Task.PENDING
            cluster.actors.lose("cell-1")
            await cluster.until(cluster.task_is("t", Task.COMPLETED), 0.5)
            assert cluster.board.task("t").failure_reason == (
                "task seed failed: cell disappeared before completion"
            )

        play(scenario)


class TestTime:
    def test_crashed_instance_restarts_exactly_after_its_backoff(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 1)
            cluster.start()
            took = []
            for _ in range(4):
                await cluster.until(cluster.runs("web", 1), 2.0)
                cluster.actors.crash(cluster.board.instances("web")[0])
                took.append(await cluster.until(cluster.runs("web", 1), 65.0))
            assert [round(t) for t in took] == [0, 0, 30, 60]

        play(scenario)

    @pytest.mark.integration
    def test_new_brain_on_an_idle_cluster_handles_overdue_deadlines(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.task("late", memory_mb=10**6, start_deadline_ms=60_000)
            await asyncio.sleep(3600)
            cluster.start(watch_lag_s=0.5)
            await cluster.until(cluster.task_is("late", Task.COMPLETED), 2.0)
            assert cluster.board.task("late").failure_reason == "not started within time limit"

        play(scenario)

    def test_reloading_the_snapshot_does_not_reset_the_clock(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 1, crash_policy=CrashPolicy(immediate_restarts=0))
            cluster.start()
            await cluster.until(cluster.runs("web", 1), 2.0)
            cluster.actors.crash(cluster.board.instances("web")[0])
            await asyncio.sleep(10)
            cluster.bbs["brain-1"].compacted_below = cluster.board.revision + 1
            cluster.bbs["brain-1"].break_watches()
            assert 18 < await cluster.until(cluster.runs("web", 1), 30.0) < 22

        play(scenario)

    def test_unclaimed_placement_is_auctioned_again(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.cells_run = False
            cluster.actors.cell("cell-1")
            cluster.actors.task("backup")
            cluster.start()
            await cluster.until(lambda: cluster.board.task("backup").attempt, 1.0)
            first = cluster.board.task("backup").attempt
            took = await cluster.until(
                lambda: cluster.board.task("backup").attempt not in (0, first), 12.0
            )
            assert 9.5 < took < 11

        play(scenario)


class TestLostCells:
    def test_instance_on_a_lost_cell_stays_routable_until_it_is_replaced(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.cell("cell-2")
            cluster.actors.lrp("web", 1)
            cluster.start()
            await cluster.until(cluster.runs("web", 1), 1.0)
            cluster.actors.lose("cell-1")

            def routable_cells() -> list[str]:
                return [r.cell_id for r in cluster.board.instances("web") if r.routable]

            seen = []

            def replaced() -> bool:
                seen.append(routable_cells())
                return seen[-1] == ["cell-2"]

            await cluster.until(replaced, 1.0)
            assert all(seen)

        play(scenario)

    @pytest.mark.integration
    def test_instances_lost_in_a_mass_loss_are_replaced_after_the_hold_period(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            for number in (1, 2, 3):
                cluster.actors.cell(f"cell-{number}")
            cluster.actors.lrp("web", 3)
            brain = cluster.start()
            await cluster.until(cluster.runs("web", 3), 1.0)
            await asyncio.sleep(0.5)
            cluster.actors.lose("cell-1", "cell-2")
            before = cluster.bbs["brain-1"].actions()
            await cluster.until(lambda: brain.status().why.startswith("2 of 3 cells"), 1.0)
            await asyncio.sleep(290)
            assert cluster.bbs["brain-1"].actions() == before
            await asyncio.sleep(11)
            assert brain.status().why == ""
            rows = cluster.board.instances("web")
            assert [(row.cell_id, row.state) for row in rows] == [("cell-3", ActualLrp.RUNNING)] * 3

        play(scenario)

    def test_repairs_resume_at_once_when_enough_cells_return(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            for number in (1, 2, 3):
                cluster.actors.cell(f"cell-{number}")
                cluster.actors.lrp(f"web-{number}", 1)
            cluster.start()
            for number in (1, 2, 3):
                await cluster.until(cluster.runs(f"web-{number}", 1), 1.0)
            assert cells_of(cluster) == ["cell-1", "cell-2", "cell-3"]
            cluster.actors.lose("cell-1", "cell-2")
            await asyncio.sleep(60)
            assert cells_of(cluster) == ["cell-1", "cell-2", "cell-3"]
            cluster.actors.cell("cell-1")
            await cluster.until(lambda: "cell-2" not in cells_of(cluster), 1.0)
            assert len(cells_of(cluster)) == 3

        play(scenario)

    @pytest.mark.integration
    def test_replacement_is_not_placed_during_a_mass_loss(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 1, memory_mb=400)
            cluster.start()
            await cluster.until(cluster.runs("web", 1), 1.0)
            for number in (2, 3, 4):
                cluster.actors.cell(f"cell-{number}", memory_mb=100)
            cluster.actors.lose("cell-1")
            await cluster.until(lambda: len(cluster.board.instances("web")) == 2, 1.0)
            cluster.actors.lose("cell-2", "cell-3")
            cluster.actors.cell("cell-5")
            cluster.actors.lrp("new", 1)
            await cluster.until(cluster.runs("new", 1), 1.0)
            states = sorted(row.state for row in cluster.board.instances("web"))
            assert states == [ActualLrp.UNCLAIMED, ActualLrp.RUNNING]
            await cluster.stays(lambda: cells_of(cluster) == ["", "cell-1", "cell-5"], 290)
            await cluster.until(cluster.runs("web", 1), 20)

        play(scenario)


class TestLock:
    def test_one_brain_is_active_and_the_other_is_on_standby(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            first = cluster.start("brain-1")
            await cluster.until(lambda: first.status().active, 1.0)
            second = cluster.start("brain-2")
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 1)
            await cluster.until(cluster.runs("web", 1), 1.0)
            await asyncio.sleep(60)
            assert first.status().active
            assert not second.status().active
            assert second.status().why == 'lock "brain" is held by brain/brain-1'
            assert cluster.bbs["brain-2"].actions() == []

        play(scenario)

    def test_standby_takes_over_when_a_killed_brains_lease_expires(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            first, second = cluster.start("brain-1"), cluster.start("brain-2")
            await cluster.until(lambda: first.status().active or second.status().active, 1.0)
            active, other = (first, second) if first.status().active else (second, first)
            cluster.kill(active.status().name)
            cluster.actors.cell("cell-1")
            cluster.actors.lrp("web", 1)
            await cluster.stays(lambda: not other.status().active, 10)
            cluster.expire_lock()
            await cluster.until(cluster.runs("web", 1), 2.0)
            assert other.status().active

        play(scenario)

    def test_stopped_brain_releases_the_lock(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            first = cluster.start("brain-1")
            await cluster.until(lambda: first.status().active, 1.0)
            second = cluster.start("brain-2")
            first.stop()
            await cluster.until(cluster.running["brain-1"].done, 1.0)
            await cluster.until(lambda: second.status().active, 1.5)

        play(scenario)

    def test_brain_steps_down_within_the_ttl_if_renewals_fail(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            brain = cluster.start()
            await cluster.until(lambda: brain.status().active, 1.0)
            await asyncio.sleep(5)
            left_s = brain.status().lease_left_s
            cluster.bbs["brain-1"].renewals_fail = True
            assert 6 < left_s <= 10
            await cluster.stays(lambda: brain.status().active, left_s - 0.1)
            await asyncio.sleep(0.2)
            assert not brain.status().active
            cluster.actors.task("late")  # submitting would still work
            await asyncio.sleep(5)
            assert cluster.board.task("late").attempt == 0
            assert cluster.bbs["brain-1"].actions() == []

        play(scenario)

    def test_brain_does_not_use_a_lease_that_expired_during_suspend(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            brain = cluster.start()
            await cluster.until(lambda: brain.status().active, 1.0)
            await asyncio.sleep(1)
            cluster.clocks["brain-1"].suspended_s = 60
            cluster.bbs["brain-1"].renewals_fail = True
            cluster.actors.task("late")
            await asyncio.sleep(5)
            assert cluster.bbs["brain-1"].actions() == []

        play(scenario)

    def test_brain_steps_down_when_a_command_gets_a_lock_collision(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.cell("cell-1")
            brain = cluster.start()
            await cluster.until(lambda: brain.status().active, 1.0)
            await asyncio.sleep(1)
            cluster.expire_lock()
            cluster.board.do("brain/brain-9", acquire_lock=c.AcquireLock(name=LOCK))
            cluster.actors.lrp("web", 1)  # its command is rejected before its renewal is
            await cluster.until(lambda: not brain.status().active, 0.5)
            assert cluster.board.instances("web") == []
            cluster.expire_lock()
            await cluster.until(cluster.runs("web", 1), 3.0)

        play(scenario)

    def test_idle_brain_detects_a_lost_lock_at_its_next_renewal(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            brain = cluster.start()
            await cluster.until(lambda: brain.status().active, 1.0)
            await asyncio.sleep(1)
            cluster.expire_lock()
            cluster.board.do("brain/brain-9", acquire_lock=c.AcquireLock(name=LOCK))
            await cluster.until(lambda: not brain.status().active, 3.1)
            assert cluster.bbs["brain-1"].actions() == []

        play(scenario)

    def test_lease_time_is_measured_from_when_the_renewal_was_sent(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            brain = cluster.start()
            await cluster.until(lambda: brain.status().active, 1.0)
            cluster.bbs["brain-1"].lag_s = 2.0
            await asyncio.sleep(3)
            await cluster.stays(lambda: 0 < brain.status().lease_left_s <= 8, 60)

        play(scenario)

    def test_a_short_lease_is_renewed_more_often(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            brain = cluster.start()
            cluster.bbs["brain-1"].ttl_ms = 1_000
            await cluster.until(lambda: brain.status().active, 1.0)
            await cluster.stays(lambda: brain.status().active, 60)

        play(scenario)

    def test_lock_granted_more_than_a_ttl_ago_is_not_trusted(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = BrainTestClient(cluster.board)
            lock = BrainLock(bbs, LoopClock(cluster.loop), SeededIds(1))
            acquiring = asyncio.create_task(lock.acquire())
            bbs.submit_fails = Reason.UNKNOWN_OUTCOME
            await asyncio.sleep(11)
            bbs.submit_fails = None
            await cluster.stays(lambda: not acquiring.done(), 5)
            cluster.expire_lock()
            await cluster.until(acquiring.done, 2.0)
            assert acquiring.result().token == cluster.board.lock(LOCK).token

        play(scenario)

    def test_standby_claims_again_at_once_after_a_delayed_rejection(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            first = cluster.start("brain-1")
            await cluster.until(lambda: first.status().active, 1.0)
            bbs = BrainTestClient(cluster.board, "brain/brain-2", lag_s=1.0)
            lock = BrainLock(bbs, LoopClock(cluster.loop), SeededIds(1))
            acquiring = asyncio.create_task(lock.acquire())
            await asyncio.sleep(10)
            acquiring.cancel()
            assert len(bbs.calls) == 5

        play(scenario)

    def test_brain_acts_only_after_its_watch_has_caught_up(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            cluster.actors.lrp("web", 1)
            cluster.start(watch_lag_s=2.0)
            await cluster.until(lambda: cluster.brains["brain-1"].status().active, 1.0)
            await cluster.stays(lambda: not cluster.board.instances("web"), 1.5)
            await cluster.until(lambda: cluster.board.instances("web"), 1.0)

        play(scenario)

    def test_lock_request_with_unknown_outcome_is_resent_with_the_same_id(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            brain = cluster.start(submit_fails=Reason.UNKNOWN_OUTCOME)
            await asyncio.sleep(0.5)
            cluster.bbs["brain-1"].submit_fails = Reason.UNAVAILABLE
            await asyncio.sleep(3)
            cluster.bbs["brain-1"].submit_fails = None
            await cluster.until(lambda: brain.status().active, 2.0)
            requests = {each.request_id for each in cluster.bbs["brain-1"].submitted}
            assert len(requests) == 1
            assert brain.status().lease_left_s < 10

        play(scenario)


class TestBbsFailures:
    def started(self, cluster: Cluster) -> BrainTestClient:
        cluster.actors.cell("cell-1")
        cluster.start()
        return cluster.bbs["brain-1"]

    def test_applied_command_with_unknown_outcome_is_not_repeated(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            await cluster.until(lambda: cluster.brains["brain-1"].status().active, 1.0)
            bbs.submit_fails = Reason.UNKNOWN_OUTCOME
            cluster.actors.lrp("web", 3)
            await cluster.until(lambda: len(cluster.board.instances("web")) == 3, 1.0)
            await cluster.until(cluster.runs("web", 3), 1.0)
            await asyncio.sleep(60)
            placed = ["create_instance"] * 3 + ["place_instance"] * 3
            assert bbs.actions() == [*placed, "finish_rollout"]

        play(scenario)

    def test_unapplied_command_with_unknown_outcome_is_retried(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            await cluster.until(lambda: cluster.brains["brain-1"].status().active, 1.0)
            bbs.submit_fails, bbs.applies_though_unknown = Reason.UNKNOWN_OUTCOME, False
            cluster.actors.lrp("web", 1)
            await asyncio.sleep(1)
            bbs.submit_fails = None
            await cluster.stays(lambda: not cluster.board.instances("web"), 8.0)
            await cluster.until(cluster.runs("web", 1), 3.0)

        play(scenario)

    def test_placement_with_unknown_outcome_is_retried_only_after_a_timeout(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            await cluster.until(lambda: cluster.brains["brain-1"].status().active, 1.0)
            bbs.submit_fails, bbs.applies_though_unknown = Reason.UNKNOWN_OUTCOME, False
            cluster.actors.task("backup")
            await asyncio.sleep(1)
            bbs.submit_fails = None
            cluster.actors.task("other")
            await cluster.until(cluster.task_is("other", Task.RUNNING), 1.0)
            await cluster.stays(lambda: not cluster.board.task("backup").attempt, 7.0)
            await cluster.until(cluster.task_is("backup", Task.RUNNING), 3.0)

        play(scenario)

    def test_failed_placement_of_a_previously_rejected_task_is_retried(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            cluster.actors.task("big", memory_mb=5000)
            await cluster.until(lambda: cluster.board.task("big").placement_error, 1.0)
            bbs.submit_fails = Reason.UNAVAILABLE
            cluster.actors.cell("cell-2", memory_mb=6000)
            await asyncio.sleep(3)
            bbs.submit_fails = None
            await cluster.until(cluster.task_is("big", Task.RUNNING), 2.5)

        play(scenario)

    def test_command_that_certainly_failed_is_retried_within_2_s(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            await cluster.until(lambda: cluster.brains["brain-1"].status().active, 1.0)
            bbs.submit_fails = Reason.UNAVAILABLE
            cluster.actors.lrp("web", 1)
            cluster.actors.task("backup")
            await asyncio.sleep(5)
            bbs.submit_fails = None
            await cluster.until(cluster.runs("web", 1), 2.0)
            await cluster.until(cluster.task_is("backup", Task.RUNNING), 2.0)

        play(scenario)

    @pytest.mark.integration
    def test_remaining_batches_wait_after_a_failed_batch(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            await cluster.until(lambda: cluster.brains["brain-1"].status().active, 1.0)
            cluster.cells_run = False
            bbs.submit_fails, bbs.calls = Reason.UNAVAILABLE, []
            cluster.actors.lrp("web", 1200)
            await asyncio.sleep(0.9)
            assert bbs.calls == [200]
            bbs.submit_fails = None
            await cluster.until(lambda: len(cluster.board.instances("web")) == 1200, 3.0)

        play(scenario)

    def test_broken_watch_resumes_from_its_last_revision(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            await cluster.until(lambda: cluster.brains["brain-1"].status().active, 1.0)
            bbs.break_watches()
            cluster.actors.lrp("web", 2)
            await cluster.until(cluster.runs("web", 2), 1.0)
            assert bbs.watches == 2

        play(scenario)

    def test_brain_reloads_the_snapshot_and_sees_removals_if_its_watch_is_compacted(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            bbs = self.started(cluster)
            cluster.actors.lrp("old", 1)
            await cluster.until(cluster.runs("old", 1), 1.0)
            bbs.is_cut_off = True
            await asyncio.sleep(0.5)
            cluster.actors.remove_lrp("old")
            cluster.actors.lrp("new", 2)
            bbs.compacted_below = cluster.board.revision
            bbs.is_cut_off = False
            await cluster.until(cluster.runs("new", 2), 2.0)
            await cluster.until(cluster.runs("old", 0), 2.0)

        play(scenario)

    def test_brain_stays_inactive_until_the_bbs_is_reachable(self) -> None:
        async def scenario(cluster: Cluster) -> None:
            brain = cluster.start(is_cut_off=True)
            await asyncio.sleep(30)
            assert not brain.status().active
            cluster.bbs["brain-1"].is_cut_off = False
            await cluster.until(lambda: brain.status().active, 2.0)

        play(scenario)


def test_the_same_seed_gives_the_same_history() -> None:
    async def scenario(cluster: Cluster) -> None:
        for number in range(3):
            cluster.actors.cell(f"cell-{number}", zone=f"z{number % 2}")
        cluster.start("brain-1")
        cluster.start("brain-2")
        for number in range(5):
            cluster.actors.lrp(f"web-{number}", number)
            cluster.actors.task(f"task-{number}")
            await asyncio.sleep(0.7)
        cluster.actors.lose("cell-1")
        await asyncio.sleep(40)

    first, second = play(scenario).board.history, play(scenario).board.history
    assert first == second
    assert len(first) > 50


def test_unknown_default_strategy_is_rejected_at_once() -> None:
    with pytest.raises(ValueError, match=r'unknown placement strategy "magic"; available: spread'):
        BrainConfig("b", {"spread": Spread()}, BUILTIN, "magic")
