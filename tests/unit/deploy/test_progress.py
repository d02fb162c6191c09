"""Deciding from watch events and time alone whether an LRP has started or failed."""

import pytest

from diegod.deploy.waiting.removal import LrpRemoval
from diegod.models.errors import Reason
from diegod.status.rollout.progress import (
    PLACEMENT_PATIENCE_S,
    SETTLING_S,
    InstanceReplaced,
    RolloutProgress,
)
from diegod.status.rollout.result import WaitResult
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, PlacementObstacle, Rollout
from tests.unit.cli.records import an_instance, an_lrp_row


def seen(progress: RolloutProgress, *rows: ActualLrp, now: float = 0.0) -> list[str]:
    changes = [Change(verb=Change.CHANGED, actual_lrp=row) for row in rows]
    return [line for change in changes for line in progress.observe(change, now)]


def a_progress(instances: int = 2) -> RolloutProgress:
    return RolloutProgress(an_lrp_row(instances=instances), began_at=0.0)


def unclaimed(index: int = 0, error: str = "", **given: object) -> ActualLrp:
    row = an_instance(index, state=ActualLrp.UNCLAIMED, placement_error=error, **given)
    row.ClearField("net_info")
    row.cell_id = ""
    return row


DONE = "done"


def status(progress: RolloutProgress, now: float = 0.0) -> str | None:
    verdict = progress.verdict(now)
    return None if verdict is None else verdict.failure or DONE


def test_an_lrp_is_up_when_every_index_is_running() -> None:
    progress = a_progress()
    seen(progress, an_instance(0))
    assert status(progress) is None
    lines = seen(progress, an_instance(1), now=1.25)
    assert lines == ["  web/1  cell-1  RUNNING  after 1.2 s  61001→8080"]
    assert status(progress) == DONE


def test_an_lrp_with_zero_instances_is_up_immediately() -> None:
    assert status(a_progress(0)) == DONE


@pytest.mark.parametrize(
    "row",
    [
        an_instance(1, definition_revision=9),
        an_instance(1, presence=ActualLrp.SUSPECT),
        an_instance(1, stopping=True),
        an_instance(1, state=ActualLrp.CLAIMED),
        an_instance(2),
    ],
)
def test_old_suspect_stopping_claimed_and_surplus_instances_are_not_counted(row: ActualLrp) -> None:
    progress = a_progress()
    assert len(seen(progress, an_instance(0), row)) == 1
    assert status(progress) is None


def test_two_rows_with_the_same_index_count_as_one_instance() -> None:
    progress = a_progress()
    seen(progress, an_instance(0), an_instance(0, instance_guid="other"))
    assert status(progress) is None


def test_each_instance_is_reported_once() -> None:
    progress = a_progress()
    assert len(seen(progress, an_instance(0), an_instance(0, crash_count=1))) == 1


def first_version(instances: int = 1) -> DesiredLrp:
    """Return an LRP whose first rollout is in progress, so that it has no stable version."""
    row = an_lrp_row(instances=instances)
    row.version, row.rollout.state = 1, Rollout.ROLLING
    return row


def test_a_first_version_must_run_for_the_settling_period() -> None:
    progress = RolloutProgress(first_version(2), began_at=0.0)
    seen(progress, an_instance(0), now=0.2)
    seen(progress, an_instance(1), now=0.5)
    assert status(progress, now=0.5) is None
    assert progress.deadline(0.6) == 0.2 + SETTLING_S
    assert progress.deadline(0.2 + SETTLING_S) == 0.5 + SETTLING_S, "it does not lie behind us"
    assert status(progress, now=0.5 + SETTLING_S) == DONE


def test_a_process_that_crashes_at_startup_fails_the_wait() -> None:
    progress = RolloutProgress(first_version(), began_at=0.0)
    for crashes in (1, 2, 3):
        guid = f"i{crashes}"
        runs = an_instance(0, instance_guid=guid, crash_count=crashes - 1)
        seen(progress, runs, now=0.2 * crashes)
        assert status(progress, now=0.2 * crashes) is None
        ends = {"state": ActualLrp.CRASHED, "crash_count": crashes, "crash_reason": "exit 3"}
        seen(progress, an_instance(0, instance_guid=guid, **ends), now=0.2 * crashes + 0.1)
        if crashes < 3:
            again = unclaimed(0, instance_guid=f"i{crashes + 1}", crash_count=crashes)
            seen(progress, again, now=0.2 * crashes + 0.1)
    assert status(progress, now=0.8) == Reason.FAILED
    assert message(progress) == "web/0 crashed 3 times, restarting in 30 s: exit 3"


def test_a_crash_with_an_immediate_restart_does_not_fail_the_wait() -> None:
    progress = a_progress(1)
    seen(progress, an_instance(0, state=ActualLrp.CRASHED, crash_count=2, crash_reason="x"))
    assert status(progress) is None


def test_a_crash_with_a_delayed_restart_fails_the_wait() -> None:
    progress = a_progress(1)
    seen(progress, an_instance(0, state=ActualLrp.CRASHED, crash_count=3, crash_reason="exit 1"))
    verdict = progress.verdict(0.0)
    assert verdict is not None
    assert verdict.failure == Reason.FAILED
    assert verdict.message == "web/0 crashed 3 times, restarting in 30 s: exit 1"


def test_a_crash_of_the_previous_definition_is_ignored() -> None:
    progress = a_progress(1)
    old = an_instance(0, state=ActualLrp.CRASHED, crash_count=9, definition_revision=9)
    seen(progress, old)
    assert status(progress) is None


def test_the_final_crash_reports_that_no_restarts_are_left() -> None:
    progress = a_progress(1)
    seen(progress, an_instance(0, state=ActualLrp.CRASHED, crash_count=200, crash_reason="x"))
    verdict = progress.verdict(0.0)
    assert verdict is not None
    assert "no restarts left" in verdict.message


def test_a_persistent_placement_error_fails_the_wait() -> None:
    progress = a_progress(1)
    seen(progress, unclaimed(error="2 cells: 2 short of memory"), now=10.0)
    assert progress.deadline(11.0) == 10.0 + PLACEMENT_PATIENCE_S
    assert status(progress, now=12.9) is None
    seen(progress, unclaimed(error="2 cells: 2 short of memory"), now=12.0)
    verdict = progress.verdict(13.0)
    assert verdict is not None
    assert verdict.failure == Reason.NOT_PLACED
    assert verdict.message.startswith("web/0 could not be placed: 2 cells: 2 short of memory.")


def test_the_placement_error_comes_from_the_unplaced_instance() -> None:
    """The instance that is being replaced has the same index, but no placement error."""
    progress = a_progress(1)
    seen(progress, an_instance(0, instance_guid="old", presence=ActualLrp.SUSPECT), now=0.0)
    seen(progress, unclaimed(error="no cell is present"), now=0.0)
    verdict = progress.verdict(PLACEMENT_PATIENCE_S)
    assert verdict is not None
    assert verdict.message.startswith("web/0 could not be placed: no cell is present.")


def test_a_successful_placement_resets_the_placement_timeout() -> None:
    progress = a_progress(1)
    seen(progress, unclaimed(error="no room"), now=0.0)
    seen(progress, unclaimed(error="no room", placed_cell_id="cell-1"), now=2.0)
    assert progress.deadline(2.0) is None
    seen(progress, unclaimed(error="no room"), now=4.0)
    assert status(progress, now=6.9) is None


def test_a_crashed_row_is_dropped_when_its_index_is_rescheduled() -> None:
    progress = a_progress(1)
    crashed = an_instance(0, state=ActualLrp.CRASHED, crash_count=3, crash_reason="x")
    seen(progress, crashed, unclaimed(0, instance_guid="new", crash_count=3))
    assert status(progress) is None


def test_a_removed_instance_is_no_longer_counted() -> None:
    progress = a_progress(1)
    seen(progress, an_instance(0))
    progress.observe(Change(verb=Change.REMOVED, actual_lrp=an_instance(0)), 0.0)
    assert status(progress) is None


def test_the_wait_follows_scaling_and_fails_if_the_lrp_is_removed() -> None:
    progress = a_progress(2)
    seen(progress, an_instance(0))
    scaled = an_lrp_row(instances=1)
    progress.observe(Change(verb=Change.CHANGED, desired_lrp=scaled), 0.0)
    assert status(progress) == DONE
    progress.observe(Change(verb=Change.REMOVED, desired_lrp=scaled), 0.0)
    assert status(progress) == Reason.FAILED


def rolling(version: int = 2, **changes: object) -> DesiredLrp:
    """Return version 2 of an LRP with two instances, during a rollout from definition 7."""
    row = an_lrp_row(instances=2)
    row.version = version
    row.rollout.state, row.rollout.stable_definition_revision = Rollout.ROLLING, 7
    row.MergeFrom(DesiredLrp(**changes))  # type: ignore[arg-type]
    return row


def now_is(progress: RolloutProgress, desired: DesiredLrp) -> list[str]:
    return progress.observe(Change(verb=Change.CHANGED, desired_lrp=desired), 0.0)


def message(progress: RolloutProgress) -> str:
    verdict = progress.verdict(0.0)
    return "" if verdict is None else verdict.message


def test_a_new_version_is_up_when_the_brain_finishes_the_rollout() -> None:
    progress = RolloutProgress(rolling(), began_at=0.0)
    seen(progress, an_instance(0), an_instance(1))
    assert status(progress) is None, "healthy for how long?"
    done = rolling()
    done.rollout.state = Rollout.DONE
    now_is(progress, done)
    assert (status(progress), message(progress)) == (DONE, "web is running: 2 of 2")


def test_a_crash_during_a_rollout_is_reported_but_does_not_fail_the_wait() -> None:
    progress = RolloutProgress(rolling(), began_at=0.0)
    crashed = an_instance(0, state=ActualLrp.CRASHED, crash_count=9, crash_reason="exit 1")
    assert seen(progress, crashed, now=2.0) == ["  web/0  cell-1  CRASHED  after 2.0 s  exit 1"]
    assert seen(progress, crashed, now=3.0) == []
    assert status(progress) is None


def went_back() -> DesiredLrp:
    row = rolling(version=3)
    row.definition_revision = 7
    row.rollout.rolled_back, row.rollout.reason = True, "web/0 crashed 3 times: exit 1"
    return row


def test_an_automatic_rollback_fails_the_wait_with_its_reason() -> None:
    progress = RolloutProgress(rolling(), began_at=0.0)
    lines = now_is(progress, went_back())
    assert lines == [
        "  version 2 failed: web/0 crashed 3 times: exit 1; rolling back automatically"
    ]
    seen(progress, an_instance(0, definition_revision=7), an_instance(1, definition_revision=7))
    assert status(progress) is None, "it is not back yet"
    back = went_back()
    back.rollout.state = Rollout.DONE
    now_is(progress, back)
    assert (status(progress), message(progress)) == (
        Reason.FAILED,
        "web version 2 failed: web/0 crashed 3 times: exit 1. "
        "Rolled back: 2 of 2 running. See diegod lrp history web",
    )


def test_healthy_canaries_finish_the_wait_and_print_the_next_commands() -> None:
    progress = RolloutProgress(rolling(), began_at=0.0)
    waiting = rolling()
    waiting.rollout.state = Rollout.CANARIES
    now_is(progress, waiting)
    assert status(progress) == DONE
    assert "diegod lrp promote web. To roll back: diegod lrp rollback web" in message(progress)


@pytest.mark.parametrize(
    ("reason", "said"),
    [
        ("", "web version 2 is paused. To continue"),
        ("too slow", "web version 2 is paused: too slow."),
    ],
)
def test_a_paused_rollout_fails_the_wait(reason: str, said: str) -> None:
    progress = RolloutProgress(rolling(), began_at=0.0)
    paused = rolling()
    paused.rollout.state, paused.rollout.reason = Rollout.PAUSED, reason
    now_is(progress, paused)
    assert status(progress) == Reason.FAILED
    assert message(progress).startswith(said)


def test_an_update_without_a_stable_version_also_waits_for_the_brain() -> None:
    """The previous version never became stable, so the rollback hint must specify a version."""
    desired = rolling()
    desired.rollout.stable_definition_revision = 0
    progress = RolloutProgress(desired, began_at=0.0)
    crashed = an_instance(0, state=ActualLrp.CRASHED, crash_count=3, crash_reason="exit 1")
    seen(progress, crashed)
    assert status(progress) is None
    paused = rolling()
    paused.rollout.stable_definition_revision = 0
    paused.rollout.state, paused.rollout.reason = Rollout.PAUSED, "web/0 crashed 3 times: exit 1"
    now_is(progress, paused)
    assert message(progress) == (
        "web version 2 is paused: web/0 crashed 3 times: exit 1. "
        "To continue: diegod lrp resume web. To roll back: diegod lrp rollback web --to 1"
    )


def test_a_concurrent_update_fails_the_wait() -> None:
    progress = RolloutProgress(rolling(), began_at=0.0)
    now_is(progress, rolling(version=3))
    assert (status(progress), message(progress)) == (
        Reason.FAILED,
        "user/alice updated web to version 3 during the wait",
    )


def test_the_wait_continues_until_the_replaced_instance_is_removed() -> None:
    progress = RolloutProgress(an_lrp_row(instances=1), began_at=0.0, must_go=frozenset(["i0"]))
    old = an_instance(0, presence=ActualLrp.EVACUATING)
    seen(progress, old, an_instance(0, instance_guid="new"))
    assert status(progress) is None
    progress.observe(Change(verb=Change.REMOVED, actual_lrp=old), 0.0)
    assert status(progress) == DONE


def test_a_global_lrp_is_up_only_when_the_brain_finishes_the_rollout() -> None:
    desired = rolling(mode=LrpDefinition.GLOBAL)
    desired.rollout.stable_definition_revision = 0
    progress = RolloutProgress(desired, began_at=0.0)
    seen(progress, an_instance(0), an_instance(7))
    assert status(progress) is None
    desired.rollout.state = Rollout.DONE
    now_is(progress, desired)
    assert message(progress) == "web is running: 2 of 2"


def test_stopping_the_lrp_finishes_the_wait() -> None:
    progress = a_progress()
    stopped = an_lrp_row()
    stopped.stopped = True
    now_is(progress, stopped)
    assert (status(progress), message(progress)) == (
        DONE,
        "web is stopped. To start it: diegod lrp start web",
    )


def test_a_removal_finishes_when_the_lrp_and_its_instances_are_gone() -> None:
    ending = LrpRemoval(an_lrp_row(), began_at=1.0, removed=True)
    removing = an_lrp_row()
    removing.removing = True
    ending.observe(Change(desired_lrp=removing), 1.0)
    ending.observe(Change(actual_lrp=an_instance(0, stopping=True)), 1.0)
    gone = Change(verb=Change.REMOVED, actual_lrp=an_instance(0))
    assert ending.observe(gone, 3.0) == ["  web/0  cell-1  stopped after 2.0 s"]
    assert ending.verdict(3.0) is None, "its own row is there still"
    ending.observe(Change(verb=Change.REMOVED, desired_lrp=removing), 3.0)
    assert ending.verdict(3.0) == WaitResult(None, "web is removed")


def test_waiting_for_a_stop_fails_if_the_lrp_is_started_again() -> None:
    stopped = an_lrp_row()
    stopped.stopped = True
    ending = LrpRemoval(stopped, began_at=0.0, removed=False)
    ending.observe(Change(desired_lrp=stopped), 0.0)
    assert ending.verdict(0.0) == WaitResult(None, "web is stopped")
    ending.observe(Change(verb=Change.CHANGED, desired_lrp=an_lrp_row()), 0.0)
    assert ending.verdict(0.0) == WaitResult(Reason.FAILED, "web was started again: diegod apply")


def test_an_unready_instance_is_awaited_and_its_reason_is_printed_once() -> None:
    progress = a_progress(1)
    why = "status 404 from http://10.0.0.2:8080/ready"
    row = an_instance(0, routable=False, unready_reason=why)
    assert seen(progress, row, now=1.0) == [
        f"  web/0  cell-1  RUNNING  not ready after 1.0 s: {why}"
    ]
    assert seen(progress, row, now=2.0) == []
    assert status(progress, now=3600.0) is None
    seen(progress, an_instance(0), now=3601.0)
    assert status(progress, now=3610.0) == DONE


def test_an_update_without_capacity_does_not_suggest_removing_the_lrp() -> None:
    desired = an_lrp_row(instances=1)
    desired.version = 2
    desired.rollout.state, desired.rollout.stable_definition_revision = Rollout.ROLLING, 3
    progress = RolloutProgress(desired, began_at=0.0)
    seen(progress, unclaimed(error="no cell has room"))
    verdict = progress.verdict(PLACEMENT_PATIENCE_S)
    assert verdict is not None
    assert verdict.failure == Reason.NOT_PLACED
    assert "diegod lrp rollback web" in verdict.message
    assert "diegod lrp update web --order stop-first" in verdict.message
    assert "lrp rm" not in verdict.message


def test_retire_waits_for_the_replacement_even_if_the_rollout_is_paused() -> None:
    desired = an_lrp_row(instances=3)
    desired.rollout.state = Rollout.PAUSED
    progress = InstanceReplaced(desired, began_at=0.0, index=1)
    seen(progress, an_instance(0))
    assert status(progress, now=9.0) is None
    seen(progress, an_instance(1), now=9.0)
    verdict = progress.verdict(now=11.0)
    assert verdict is not None
    assert (verdict.failure, verdict.message) == (None, "web/1 is running again")


@pytest.mark.parametrize(
    ("up", "advice"), [(0, "diegod lrp rm web"), (2, "diegod lrp scale web 2")]
)
def test_the_hint_for_a_placement_failure_preserves_running_instances(up: int, advice: str) -> None:
    progress = a_progress(3)
    seen(progress, *(an_instance(index) for index in range(up)), unclaimed(2, "no cell has room"))
    verdict = progress.verdict(PLACEMENT_PATIENCE_S)
    assert verdict is not None
    assert verdict.message.endswith(f": {advice}")


def test_standbys_are_up_once_one_instance_is_ready() -> None:
    progress = a_progress()
    progress.desired.update.allow_standbys = True
    standbys = [an_instance(index, routable=False, unready_reason="status 503") for index in (0, 1)]
    assert seen(progress, *standbys)[1].endswith("standby after 0.0 s: status 503")
    assert status(progress, now=60.0) is None
    seen(progress, an_instance(0))
    assert message(progress) == "web is running: 2 of 2, 1 ready"


def test_waiting_for_a_dependency_is_not_a_placement_failure() -> None:
    progress = a_progress(1)
    obstacle = PlacementObstacle.WAITS_FOR_DEPENDENCY
    seen(progress, unclaimed(error="waits for lrp db", placement_obstacle=obstacle))
    assert status(progress, now=10 * PLACEMENT_PATIENCE_S) is None


def test_the_wait_lasts_until_the_last_old_instance_has_stopped() -> None:
    progress = a_progress(1)
    old = an_instance(0, definition_revision=1, instance_guid="old", stopping=True)
    seen(progress, old, an_instance(0))
    assert status(progress) is None
    progress.observe(Change(verb=Change.REMOVED, actual_lrp=old), 0.0)
    assert status(progress) == DONE


@pytest.mark.parametrize(("versions", "expected"), [(1, DONE), (0, Reason.FAILED)])
def test_a_waiting_version_is_up_only_after_its_release(versions: int, expected: int) -> None:
    waiting, later = an_lrp_row(instances=1), an_lrp_row(instances=1)
    waiting.waiting.definition_revision = 77
    progress = RolloutProgress(waiting, began_at=0.0, awaited_revision=77)
    seen(progress, an_instance(0))
    assert status(progress) is None
    later.version += versions
    progress.observe(Change(verb=Change.CHANGED, desired_lrp=later), 0.0)
    assert status(progress) == expected
