"""Retries: the last fired slot runs again as new tasks, up to the retry limit."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.internal.v1 import command_pb2 as c
from diegod.models.timestamps import nanoseconds
from diegod.v1.definition_pb2 import Dependency, TaskDefinition
from diegod.v1.record_pb2 import Task, TaskSchedule
from diegod.v1.task_pb2 import ControlScheduleRequest as Control
from tests.unit.raftbbs.core.replica_board import BEGIN, SECOND, ReplicaBoard

MINUTE = 60 * SECOND
TASK = TaskDefinition(rootfs="preloaded:busybox")
FIRST = "nightly-20270115T080100Z"
ILLEGAL, CONFLICT = "InvalidStateTransition", "ResourceConflict"


@pytest.fixture
def board(tmp_path: Path) -> Iterator[ReplicaBoard]:
    board = ReplicaBoard.open(tmp_path).with_brain().with_cell("c1")
    yield board
    board.environment.close()


def desire(board: ReplicaBoard, definition: bytes = b"s", *steps: Task, **row: object) -> None:
    """Desire a schedule with one task or with steps, without starting any of them."""
    given = {"name": "nightly", "domain": "default", "cron": "* * * * *", "retries": 2} | row
    encoded = c.EncodedSteps(definitions=[TASK.SerializeToString()] * len(steps))
    made = {"steps": steps} if steps else {"task": Task(domain="default")}
    desire = c.DesireSchedule(
        schedule=TaskSchedule(**given, **made),  # type: ignore[arg-type]
        definition=definition,
        task_definition=(encoded if steps else TASK).SerializeToString(),
    )
    assert not board.say("user/ann", desire_schedule=desire).reason


def schedule(board: ReplicaBoard) -> TaskSchedule:
    row = board.state().task_schedule("nightly")
    assert row is not None
    return row


def fire(board: ReplicaBoard, minutes: int = 1) -> c.Outcome:
    seen = schedule(board).provenance.revision
    fire = c.FireSchedule(name="nightly", row_revision=seen, slot_ns=BEGIN + minutes * MINUTE)
    return board.say("brain/b1", fire_schedule=fire)


def retry(board: ReplicaBoard, seen: int = 0) -> c.Outcome:
    seen = seen or schedule(board).provenance.revision
    return board.say("brain/b1", retry_slot=c.RetrySlot(name="nightly", row_revision=seen))


def fail(board: ReplicaBoard, guid: str, failure: int = Task.CELL_LOST) -> None:
    seen = board.task(guid).provenance.revision
    fail = c.FailTask(task_guid=guid, row_revision=seen, failure=failure, outcome_unknown=True)
    assert not board.say("brain/b1", fail_task=fail).reason


def succeed(board: ReplicaBoard, guid: str) -> None:
    seen = board.task(guid).provenance.revision
    place = c.PlaceTask(task_guid=guid, row_revision=seen, cell_id="c1", cell_incarnation=1)
    attempt = board.say("brain/b1", place_task=place).task.attempt
    for kind, message in (("start_task", c.StartTask), ("complete_task", c.CompleteTask)):
        body = message(task_guid=guid, attempt=attempt)
        outcome = board.say("cell/c1", incarnation=1, **{kind: body})
        assert not outcome.reason, outcome.message


def test_a_failed_slot_is_retried_as_a_new_task(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    fail(board, FIRST)
    row = retry(board).task_schedule
    task = board.task(f"{FIRST}-retry1")
    assert (task.state, task.schedule_name) == (Task.PENDING, "nightly")
    assert nanoseconds(task.slot) == BEGIN + MINUTE
    made = TaskDefinition.FromString(board.state().task_definition(task.task_guid) or b"")
    assert (made.task_guid, made.rootfs) == (task.task_guid, TASK.rootfs)
    assert (row.last_retry, row.retries_left, row.fired) == (1, 1, 1)
    assert list(row.last_task_guids) == [row.last_task_guid] == [task.task_guid]
    assert board.task(FIRST).failed


def test_retries_stop_at_the_configured_limit(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    for guid in (FIRST, f"{FIRST}-retry1"):
        fail(board, guid)
        assert not retry(board).reason
    fail(board, f"{FIRST}-retry2")
    assert retry(board).reason == ILLEGAL


def test_two_brains_that_saw_the_same_failure_create_one_retry(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    fail(board, FIRST)
    seen = schedule(board).provenance.revision
    assert not retry(board, seen).reason
    assert retry(board, seen).reason == CONFLICT
    assert retry(board).reason == ILLEGAL  # the retry has not finished


def test_a_successful_cancelled_or_deleted_task_is_not_retried(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    assert retry(board).reason == ILLEGAL
    succeed(board, FIRST)
    assert retry(board).reason == ILLEGAL
    for minutes, verb in ((2, "cancel"), (3, "delete")):
        fire(board, minutes)
        guid = schedule(board).last_task_guid
        if verb == "cancel":
            board.say("user/ann", cancel_task=c.CancelTask(task_guid=guid))
        else:
            fail(board, guid)
            board.say("user/ann", delete_task=c.DeleteTask(task_guid=guid))
        assert retry(board).reason == ILLEGAL


def test_only_failed_steps_are_retried_and_the_others_count_as_done(
    board: ReplicaBoard,
) -> None:
    """`report` waits for both, and was not run because `load` failed."""
    waits = [Dependency(task="fetch"), Dependency(task="load"), Dependency(lrp="db")]
    report = Task(task_guid="report", domain="default", depends_on=waits)
    steps = [Task(task_guid=name, domain="default") for name in ("fetch", "load")]
    desire(board, b"s", *steps, report)
    fire(board)
    succeed(board, f"{FIRST}-fetch")
    fail(board, f"{FIRST}-load")
    assert retry(board).reason == ILLEGAL  # some steps have not finished
    fail(board, f"{FIRST}-report", Task.DEPENDENCY)
    assert not retry(board).reason
    again = f"{FIRST}-retry1"
    guids = [f"{FIRST}-fetch", f"{again}-load", f"{again}-report"]
    assert list(schedule(board).last_task_guids) == guids
    assert board.state().task(f"{again}-fetch") is None
    made = board.task(f"{again}-report")
    assert [each.lrp or each.task for each in made.depends_on] == [*guids[:2], "db"]
    stored = TaskDefinition.FromString(board.state().task_definition(made.task_guid) or b"")
    assert [each.task for each in stored.depends_on] == guids[:2]


def test_the_next_slot_supersedes_a_retry(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    fail(board, FIRST)
    retry(board)
    fail(board, f"{FIRST}-retry1")
    row = fire(board, 2).task_schedule
    assert (row.last_retry, row.retries_left) == (0, 2)
    assert retry(board).reason == ILLEGAL


def test_the_story_names_the_new_task_even_after_a_skipped_slot(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    seen = schedule(board).provenance.revision
    slot_ns = BEGIN + 2 * MINUTE
    skip = c.SkipSlots(name="nightly", row_revision=seen, slot_ns=slot_ns, count=1, reason="runs")
    board.say("brain/b1", skip_slots=skip)
    fail(board, FIRST)
    board.later(60)
    retry(board)
    told = board.state().story(TaskSchedule(name="nightly"))
    assert [each.detail for each in told][1:] == [FIRST, "runs", f"{FIRST}-retry1"]


def test_a_pause_cancels_the_remaining_retries(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    fail(board, FIRST)
    for verb in (Control.PAUSE, Control.RESUME):
        board.say("user/ann", control_schedule=c.ControlSchedule(name="nightly", verb=verb))
        assert retry(board).reason == ILLEGAL


STEP = Task(task_guid="load", domain="default")


@pytest.mark.parametrize(
    ("steps", "changed", "left"),
    [
        ((), {"max_running": 3}, 2),
        ((), {"retries": 1}, 1),
        ((), {"retries": 9}, 2),  # the limit when the slot was fired
        ((), {"retries": 0}, 0),
        ((), {"cron": "0 * * * *"}, 0),
        ((), {"cron": ""}, 0),
        ((STEP,), {}, 0),
    ],
)
def test_a_changed_schedule_keeps_the_retries_that_it_still_allows(
    board: ReplicaBoard, steps: tuple[Task, ...], changed: dict[str, object], left: int
) -> None:
    desire(board)
    fire(board)
    fail(board, FIRST)
    desire(board, b"s2", *steps, **changed)
    assert schedule(board).retries_left == left
    assert retry(board).reason == ("" if left else ILLEGAL)


def test_past_retries_count_towards_a_lowered_limit(board: ReplicaBoard) -> None:
    desire(board, retries=4)
    fire(board)
    fail(board, FIRST)
    retry(board)
    fail(board, f"{FIRST}-retry1")
    for retries, left in ((3, 2), (2, 1), (1, 0), (4, 0)):
        desire(board, b"%d" % retries, retries=retries)
        assert schedule(board).retries_left == left


def test_a_task_name_in_use_consumes_a_retry(board: ReplicaBoard) -> None:
    desire(board)
    fire(board)
    fail(board, FIRST)
    taken = Task(task_guid=f"{FIRST}-retry1", domain="default")
    board.say("user/ann", desire_task=c.DesireTask(task=taken, definition=b"other"))
    row = retry(board).task_schedule
    assert "it exists already" in row.last_skip_reason
    assert (row.last_task_guid, row.retries_left) == (FIRST, 1)
    assert retry(board).task_schedule.last_task_guid == f"{FIRST}-retry2"


_WORDS = st.sampled_from(["fire", "retry", "late retry", "fail", "succeed", "cancel", "delete"])


@settings(max_examples=40, deadline=None)
@given(st.lists(_WORDS, max_size=30), st.integers(0, 3))
def test_a_slot_never_exceeds_its_retries_or_runs_after_a_success(
    tmp_path_factory: pytest.TempPathFactory, words: list[str], retries: int
) -> None:
    board = ReplicaBoard.open(tmp_path_factory.mktemp("board")).with_brain().with_cell("c1")
    desire(board, retries=retries)
    runs: dict[int, list[str]] = {}
    seen, minutes = 0, 0
    for word in ["fire", *words]:
        guid = schedule(board).last_task_guid
        task = board.state().task(guid) if guid else None
        is_pending = task is not None and task.state == Task.PENDING
        before = schedule(board).provenance.revision
        if word == "fire":
            minutes += 1
            fire(board, minutes)
        elif "retry" in word:
            retry(board, seen if "late" in word else 0)
        elif word == "delete":
            board.say("user/ann", delete_task=c.DeleteTask(task_guid=guid))
        elif is_pending and word == "cancel":
            board.say("user/ann", cancel_task=c.CancelTask(task_guid=guid))
        elif is_pending:
            (fail if word == "fail" else succeed)(board, guid)
        seen = before
        if (now := schedule(board).last_task_guid) != guid:
            slot = runs.setdefault(board.task(now).slot.seconds, [])
            assert not slot or (task is not None and task.failed), "only a failure is made again"
            slot.append(now)
    assert all(len(set(each)) == len(each) <= 1 + retries for each in runs.values())
    board.environment.close()
