"""Convergence over the lifecycle of a task, in the order of Diego's task convergence."""

import pytest

from diegod.v1.record_pb2 import Callback, Cell, Drain, Task
from tests.unit.scheduler.core.rows import NOW, a_cell, a_task, at, repaired
from tests.unit.scheduler.core.worlds import BrainWorld, described


def a_world_with(cells: int = 1, **task: int) -> BrainWorld:
    world = BrainWorld()
    for number in range(1, cells + 1):
        world.actors.cell(f"cell-{number}")
    world.actors.task("backup", **task)
    return world


def state_of(world: BrainWorld, guid: str = "backup") -> str:
    row = world.board.task(guid)
    return Task.State.Name(row.state) if row else "gone"


def test_new_task_is_left_to_the_auction_without_any_repair() -> None:
    world = a_world_with()
    assert world.converge() == []
    assert [p.cell_id for p in world.auction().placements] == ["cell-1"]


def test_a_task_not_started_within_its_limit_fails_and_was_never_run() -> None:
    world = a_world_with(cells=0, start_deadline_ms=60_000)
    world.wait(59)
    assert world.repairs().next_deadline == world.board.now + 1
    assert world.converge() == []
    world.wait(1)
    assert world.converge() == ["FailTask backup"]
    task = world.board.task("backup")
    assert task.failed
    assert task.failure_reason == "not started within time limit"
    assert not task.outcome_unknown


def test_outage_does_not_count_against_the_start_deadline() -> None:
    world = a_world_with(cells=0, start_deadline_ms=60_000)
    world.wait(50)
    world.simulate_outage(8 * 3600.0)
    assert world.converge() == []
    world.actors.cell("cell-1")
    assert len(world.auction().placements) == 1
    world = a_world_with(cells=0, start_deadline_ms=60_000)
    world.wait(50)
    world.simulate_outage(8 * 3600.0)
    world.wait(10)
    assert world.converge() == ["FailTask backup"]


def test_task_past_its_start_deadline_is_not_auctioned() -> None:
    world = a_world_with(start_deadline_ms=60_000)
    world.wait(61)
    plan = world.auction()
    assert (plan.placements, plan.rejections) == ((), ())


def test_placement_not_claimed_in_10_s_is_withdrawn() -> None:
    world = a_world_with()
    world.auction()
    assert world.repairs().next_deadline == world.board.now + 10
    world.wait(9.9)
    assert world.converge() == []
    world.wait(0.1)
    assert world.converge() == ["WithdrawTask backup"]
    assert world.board.task("backup").attempt == 0
    assert world.board.history[-1].cause == "cell cell-1 did not claim it within 10 s"


def test_placement_stays_while_its_cell_downloads_its_files() -> None:
    cell = a_cell()
    cell.pulls.add(image="https://files.example.com/large.tgz", work_guid="t")
    placed = {"placed_cell_id": "cell-1", "placed_at": at(NOW - 60)}
    assert repaired(cell, a_task("t", **placed)).decisions == ()
    [withdrawn] = repaired(cell, a_task("u", **placed)).decisions
    assert "did not claim it" in withdrawn.reason


def test_a_placement_on_a_cell_that_is_lost_is_withdrawn_at_once() -> None:
    world = a_world_with()
    world.auction()
    world.actors.lose("cell-1")
    assert world.converge() == ["WithdrawTask backup"]
    assert world.board.history[-1].cause == "its assigned cell cell-1 is missing"


def test_a_placement_on_a_cell_that_registered_again_is_withdrawn() -> None:
    world = a_world_with()
    world.auction()
    world.wait(1)
    world.actors.cell("cell-1")
    assert world.converge() == ["WithdrawTask backup"]


def test_a_running_task_on_a_lost_cell_fails_with_its_outcome_unknown() -> None:
    world = a_world_with()
    world.settle()
    assert state_of(world) == "RUNNING"
    world.actors.lose("cell-1")
    assert world.converge() == ["FailTask backup"]
    task = world.board.task("backup")
    assert task.failure_reason == "cell disappeared before completion"
    assert task.outcome_unknown


def test_a_running_task_survives_the_restart_of_its_cells_agent() -> None:
    world = a_world_with()
    world.settle()
    world.wait(5)
    world.actors.cell("cell-1")
    assert world.board.cell("cell-1").incarnation == 2
    assert world.converge() == []
    assert state_of(world) == "RUNNING"


def test_a_task_that_was_started_is_never_placed_again() -> None:
    world = a_world_with(cells=2)
    world.settle()
    world.actors.lose("cell-1")
    world.settle()
    assert state_of(world) == "COMPLETED"
    assert not any(t.cell_id == "cell-2" for t in world.board.all(Task))


def test_completed_task_expires_after_its_retention() -> None:
    world = a_world_with(retention_ms=60_000)
    world.settle()
    world.actors.complete_task("backup")
    world.wait(59)
    assert world.converge() == []
    world.wait(1)
    assert world.converge() == ["ExpireTask backup"]
    assert state_of(world) == "gone"


def test_second_convergence_pass_makes_no_new_decisions() -> None:
    world = a_world_with(retention_ms=1000)
    world.actors.task("late", start_deadline_ms=1000)
    world.actors.task("lost")
    world.auction()
    world.actors.start_task("lost")
    world.actors.lose("cell-1")
    world.wait(2)
    assert world.converge() == ["WithdrawTask backup", "FailTask late", "FailTask lost"]
    assert world.converge() == []


class TestFailures:
    """Each failure has a machine-readable cause."""

    def test_late_task_fails_as_not_started_in_time(self) -> None:
        (decision,) = repaired(a_task(), now=NOW + 1700).decisions
        assert decision.action.failure == Task.NOT_STARTED_IN_TIME

    @pytest.mark.parametrize("cells", [[], [a_cell(state=Cell.MISSING, since=at(NOW))]])
    def test_task_on_a_missing_or_removed_cell_fails_as_cell_lost(self, cells: list[Cell]) -> None:
        (decision,) = repaired(*cells, a_task("t", Task.RUNNING, cell_id="cell-1")).decisions
        assert decision.action.failure == Task.CELL_LOST
        assert decision.action.outcome_unknown

    def test_mass_loss_delays_a_task_failure_only_if_its_cell_may_return(self) -> None:
        lost = [a_cell(f"cell-{n}", Cell.MISSING, since=at(NOW)) for n in range(1, 5)]
        lost[0].loss_accepted = True
        tasks = [a_task(f"t{n}", Task.RUNNING, cell_id=f"cell-{n}") for n in (1, 2, 9)]
        repairs = repaired(*lost, a_cell("cell-5"), *tasks)
        assert repairs.mass_loss is not None
        assert [decision.key.guid for decision in repairs.decisions] == ["t1", "t9"]

    def test_task_running_at_the_drain_deadline_fails_as_drained(self) -> None:
        cell = a_cell(cordoned=True, drain=Drain(began_at=at(NOW), deadline_at=at(NOW + 600)))
        task = a_task("t", Task.RUNNING, cell_id="cell-1")
        assert repaired(cell, task).decisions == ()
        assert repaired(cell, task).next_deadline == NOW + 600
        (decision,) = repaired(cell, task, now=NOW + 600).decisions
        assert decision.action.failure == Task.DRAINED
        assert decision.action.failure_reason == "its cell was drained: cell-1"
        assert not decision.action.outcome_unknown

    def test_drain_withdraws_unstarted_placements_at_once(self) -> None:
        cell = a_cell(cordoned=True, drain=Drain(began_at=at(NOW), deadline_at=at(NOW + 600)))
        (decision,) = repaired(cell, a_task(placed_cell_id="cell-1", placed_at=at(NOW))).decisions
        assert described(decision) == "WithdrawTask t"
        assert decision.reason == "its assigned cell cell-1 is being drained"


class TestCallbacks:
    def test_pending_callback_is_claimed_at_once_and_delays_expiry(self) -> None:
        (decision,) = repaired(completed(), now=NOW + 1_000_000).decisions
        assert described(decision) == "ClaimCallback t"
        assert decision.action.row_revision == 7
        assert decision.reason == "sending its completion callback, attempt 1"

    def test_failed_callback_is_retried_at_next_try_at(self) -> None:
        task = completed(next_try_at=at(NOW + 4), tries=3)
        assert repaired(task).decisions == ()
        assert repaired(task).next_deadline == NOW + 4
        (decision,) = repaired(task, now=NOW + 4).decisions
        assert decision.reason == "sending its completion callback, attempt 4"

    @pytest.mark.parametrize("over", ["delivered", "given_up"])
    def test_task_expires_once_its_callback_is_delivered_or_abandoned(self, over: str) -> None:
        task = completed(**{over: True})
        assert repaired(task).decisions == ()
        assert repaired(task).next_deadline == NOW + 50
        (decision,) = repaired(task, now=NOW + 50).decisions
        assert described(decision) == "ExpireTask t"

    def test_callback_without_a_time_limit_is_retried_until_expiry(self) -> None:
        task = completed(give_up_after_ms=0, next_try_at=at(NOW + 100))
        assert repaired(task).next_deadline == NOW + 50
        task.callback.next_try_at.CopyFrom(at(NOW + 49))
        (decision,) = repaired(task, now=NOW + 49).decisions
        assert described(decision) == "ClaimCallback t"
        (decision,) = repaired(task, now=NOW + 50).decisions
        assert described(decision) == "ExpireTask t"

    def test_task_without_a_callback_is_never_claimed(self) -> None:
        task = a_task("t", Task.COMPLETED, completed_at=at(NOW - 10), retention_ms=60_000)
        assert repaired(task).decisions == ()

    def test_task_stuck_in_resolving_is_reopened_after_30_s(self) -> None:
        task = completed()
        task.state = Task.RESOLVING
        task.since.CopyFrom(at(NOW))
        assert repaired(task, now=NOW + 29.9).decisions == ()
        assert repaired(task).next_deadline == NOW + 30
        (decision,) = repaired(task, now=NOW + 30).decisions
        assert described(decision) == "ReopenTask t"

    def test_mass_loss_does_not_delay_callbacks(self) -> None:
        lost = [a_cell(f"cell-{n}", Cell.MISSING, since=at(NOW)) for n in range(4)]
        repairs = repaired(*lost, completed())
        assert repairs.mass_loss is not None
        assert [described(each) for each in repairs.decisions] == ["ClaimCallback t"]


def completed(**callback: object) -> Task:
    callback.setdefault("give_up_after_ms", 86_400_000)
    return a_task(
        "t",
        Task.COMPLETED,
        completed_at=at(NOW - 10),
        retention_ms=60_000,
        callback=Callback(url="http://example.com/", **callback),
    )
