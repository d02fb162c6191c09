"""The story of a row: written on each change, limited to fifty lines, removed with the row."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.timestamps import nanoseconds
from diegod.raftbbs.store import tombstones
from diegod.raftbbs.store.stories import KEPT
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, DesiredLrp, Task, TaskSchedule, Transition
from diegod.v1.task_pb2 import ControlScheduleRequest as Control
from tests.unit.raftbbs.core.replica_board import BEGIN, SECOND, ReplicaBoard, a_task, an_lrp


@pytest.fixture
def board(tmp_path: Path) -> Iterator[ReplicaBoard]:
    board = ReplicaBoard.open(tmp_path).with_brain().with_cell("c1")
    yield board
    board.environment.close()


def story(
    board: ReplicaBoard, row: Task | ActualLrp | Cell | DesiredLrp | TaskSchedule
) -> list[Transition]:
    return board.state().story(row)


def lines(transitions: list[Transition]) -> list[str]:
    return [f"{Change.Verb.Name(line.verb)} {line.state}" for line in transitions]


def desire(board: ReplicaBoard, guid: str = "t1") -> None:
    board.say("user/ann", desire_task=c.DesireTask(task=a_task(guid), definition=b"d"))


def refuse(board: ReplicaBoard, why: str, guid: str = "t1") -> None:
    revision = board.task(guid).provenance.revision
    refuse = c.RefuseTask(task_guid=guid, row_revision=revision, placement_error=why)
    assert not board.say("brain/b1", refuse_task=refuse).reason


def place(board: ReplicaBoard, guid: str = "t1") -> int:
    revision = board.task(guid).provenance.revision
    place = c.PlaceTask(task_guid=guid, row_revision=revision, cell_id="c1", cell_incarnation=1)
    return board.say("brain/b1", place_task=place).task.attempt


def delete(board: ReplicaBoard, guid: str = "t1") -> None:
    board.say("user/ann", cancel_task=c.CancelTask(task_guid=guid))
    assert not board.say("user/ann", delete_task=c.DeleteTask(task_guid=guid)).reason


def test_creating_a_row_stores_no_story(board: ReplicaBoard) -> None:
    for number in range(20):
        desire(board, f"t{number}")
    board.say("user/ann", desire_lrp=c.DesireLrp(desired_lrp=an_lrp(), definition=b"v1"))
    with board.environment.begin_read() as transaction:
        assert transaction.count(board.tables.stories) == 0


def test_task_story_lists_each_transition_from_creation_to_completion(board: ReplicaBoard) -> None:
    desire(board)
    board.later(1)
    refuse(board, "no cell has 128 MB free")
    attempt = place(board)
    board.later(1)
    board.say("cell/c1", start_task=c.StartTask(task_guid="t1", attempt=attempt))
    done = c.CompleteTask(task_guid="t1", attempt=attempt, failed=True, failure_reason="exit 3")
    board.say("cell/c1", complete_task=done)
    transitions = story(board, Task(task_guid="t1"))
    assert lines(transitions) == [
        *("CREATED PENDING", "CHANGED PENDING", "CHANGED PENDING"),
        *("CHANGED RUNNING", "CHANGED COMPLETED"),
    ]
    assert [line.by for line in transitions] == [
        "user/ann",
        "brain/b1",
        "brain/b1",
        "cell/c1",
        "cell/c1",
    ]
    assert [(nanoseconds(line.at) - BEGIN) // SECOND for line in transitions] == [0, 1, 1, 2, 2]
    assert [line.detail for line in transitions] == [
        "",
        "no cell has 128 MB free",
        "",
        "",
        "exit 3",
    ]
    assert [line.cell_id for line in transitions] == ["", "", "c1", "c1", "c1"]
    assert transitions[3].attempt == attempt
    assert transitions[-1].revision == board.task("t1").provenance.revision
    assert [line.revision for line in transitions] == sorted(
        {line.revision for line in transitions}
    )


def post(board: ReplicaBoard, **result: Any) -> None:
    """Claim one callback attempt, and report its result."""
    claim = c.ClaimCallback(task_guid="t1", row_revision=board.task("t1").provenance.revision)
    claimed = board.say("brain/b1", claim_callback=claim).task.provenance.revision
    finish = c.FinishCallback(task_guid="t1", row_revision=claimed, **result)
    assert not board.say("brain/b1", finish_callback=finish).reason
    board.later(3600)


def test_story_shows_the_callback_error_until_delivery(board: ReplicaBoard) -> None:
    task = a_task("t1")
    task.callback.url = "http://127.0.0.1:9/"
    board.say("user/ann", desire_task=c.DesireTask(task=task, definition=b"d"))
    attempt = place(board)
    board.say("cell/c1", start_task=c.StartTask(task_guid="t1", attempt=attempt))
    board.say("cell/c1", complete_task=c.CompleteTask(task_guid="t1", attempt=attempt))
    post(board, http_status=503, error="status 503")
    post(board, delivered=True, http_status=200)
    transitions = story(board, Task(task_guid="t1"))[-4:]
    assert [line.state for line in transitions] == ["RESOLVING", "COMPLETED"] * 2
    assert [line.detail for line in transitions] == ["", "status 503", "status 503", ""]


def test_story_retains_the_last_fifty_lines(board: ReplicaBoard) -> None:
    desire(board)
    for number in range(KEPT + 10):
        refuse(board, f"reason {number}")
    transitions = story(board, Task(task_guid="t1"))
    assert [line.detail for line in transitions] == [f"reason {n}" for n in range(10, KEPT + 10)]


def test_story_of_a_deleted_task_lasts_while_its_guid_is_reserved(board: ReplicaBoard) -> None:
    desire(board)
    delete(board)
    transitions = story(board, Task(task_guid="t1"))
    assert lines(transitions) == ["CREATED PENDING", "CHANGED COMPLETED", "REMOVED COMPLETED"]
    assert transitions[1].detail == "task was cancelled"
    board.later(25 * 3600)
    desire(board, "t2")
    delete(board, "t2")
    assert story(board, Task(task_guid="t1")) == []
    assert board.state().tombstone("t1") is None
    assert story(board, Task(task_guid="t2"))


def test_task_that_reuses_a_guid_starts_a_new_story(
    board: ReplicaBoard,
) -> None:
    desire(board)
    delete(board)
    board.later(25 * 3600)
    desire(board)
    assert story(board, Task(task_guid="t1")) == []
    refuse(board, "no room")
    assert lines(story(board, Task(task_guid="t1"))) == ["CREATED PENDING", "CHANGED PENDING"]


def test_expired_guid_reservations_are_pruned_a_few_at_a_time(board: ReplicaBoard) -> None:
    count = 3 * tombstones.PRUNED_AT_ONCE
    for number in range(count):
        desire(board, f"t{number}")
        delete(board, f"t{number}")
    board.later(25 * 3600)
    left = []
    for number in range(3):
        desire(board, f"later{number}")
        delete(board, f"later{number}")
        state = board.state()
        left.append(sum(state.tombstone(f"t{n}") is not None for n in range(count)))
    assert left == [16, 8, 0]
    with board.environment.begin_read() as transaction:
        assert transaction.count(board.tables.tombstones) == 3
        assert transaction.count(board.tables.tombstones_by_end) == 3


def create_instance(board: ReplicaBoard) -> ActualLrp:
    desired = board.state().desired_lrp("web")
    assert desired is not None
    create = c.CreateInstance(
        process_guid="web", index=0, desired_revision=desired.provenance.revision
    )
    outcome = board.say("brain/b1", create_instance=create)
    assert not outcome.reason, outcome.message
    return outcome.actual_lrp


def retire(board: ReplicaBoard, row: ActualLrp) -> None:
    retire = c.RetireInstance(instance_guid=row.instance_guid, row_revision=row.provenance.revision)
    assert not board.say("brain/b1", retire_instance=retire).reason


def test_replacement_instance_continues_the_story_of_its_predecessor(board: ReplicaBoard) -> None:
    board.say("user/ann", desire_lrp=c.DesireLrp(desired_lrp=an_lrp(), definition=b"v1"))
    first = create_instance(board)
    retire(board, first)
    second = create_instance(board)
    transitions = story(board, ActualLrp(process_guid="web", index=0))
    assert lines(transitions) == ["CREATED UNCLAIMED", "REMOVED UNCLAIMED", "CREATED UNCLAIMED"]
    assert [line.instance_guid for line in transitions] == [
        *(first.instance_guid, first.instance_guid, second.instance_guid)
    ]
    assert story(board, ActualLrp(process_guid="web", index=1)) == []


def test_cell_story_shows_that_the_cell_went_missing_and_returned(board: ReplicaBoard) -> None:
    board.later(7)
    board.say("bbs/m1", expire_cell=c.ExpireCell(cell_id="c1", incarnation=1))
    board.with_cell("c1")
    transitions = story(board, Cell(cell_id="c1"))
    assert lines(transitions) == ["CREATED PRESENT", "CHANGED MISSING", "CHANGED PRESENT"]
    assert nanoseconds(transitions[0].at) == BEGIN


def test_schedule_story_shows_started_and_skipped_runs(board: ReplicaBoard) -> None:
    row = TaskSchedule(name="nightly", domain="default", cron="* * * * *", task=a_task(""))
    desire = c.DesireSchedule(schedule=row, definition=b"s", task_definition=b"")
    seen = board.say("user/ann", desire_schedule=desire).revision
    slot = BEGIN + 60 * SECOND
    fire = c.FireSchedule(name="nightly", row_revision=seen, slot_ns=slot)
    seen = board.say("brain/b1", fire_schedule=fire).revision
    skip = c.SkipSlots(
        name="nightly", row_revision=seen, slot_ns=slot + 60 * SECOND, count=1, reason="still runs"
    )
    board.say("brain/b1", skip_slots=skip)
    pause = c.ControlSchedule(name="nightly", verb=Control.PAUSE)
    board.say("user/ann", control_schedule=pause)
    transitions = story(board, TaskSchedule(name="nightly"))
    assert lines(transitions) == [
        "CREATED ACTIVE",
        "CHANGED ACTIVE",
        "CHANGED ACTIVE",
        "CHANGED PAUSED",
    ]
    assert transitions[1].detail == "nightly-20270115T080100Z"
    assert transitions[2].detail == "still runs"
    board.say("user/ann", control_schedule=c.ControlSchedule(name="nightly", verb=Control.REMOVE))
    assert story(board, TaskSchedule(name="nightly")) == []
