"""Task arrays on a real store, driven by single commands and by the brain's convergence."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.arrays.outcomes import summary_text
from diegod.models.errors import Reason
from diegod.models.limits import ARRAY_BATCH_MAX, ARRAY_PENDING_MAX
from diegod.models.validation import admission
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core.schedules.slot_tasks import slot_guid
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.raftbbs.store.verification import RowsDamaged, Verification, verify
from diegod.scheduler.core.convergence.callback_message import body
from diegod.scheduler.core.convergence.run import all_keys, converge
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Change, Domain, Task
from tests.unit.raftbbs.bbs import a_task
from tests.unit.raftbbs.core.replica_board import SECOND, ReplicaBoard
from tests.unit.raftbbs.core.scenes import ANN, BRAIN, C1, NIGHTLY, SLOT_NS, a_schedule


class Arrays:
    def __init__(self, board: ReplicaBoard) -> None:
        self.board = board
        self.longest_entry = 0  # in changes

    def desire(self, indexes="", guid="a", max_running=0, **fields) -> c.Outcome:
        array = {"indexes": indexes, "max_running": max_running} if indexes else None
        definition = a_task(guid, array=array, **fields)
        admission.fill_defaults(definition)
        row, encoded = admission.task_row(definition), definition.SerializeToString()
        return self.board.say(ANN, desire_task=c.DesireTask(task=row, definition=encoded))

    def user(self, kind: str, guid="a") -> c.Outcome:
        return self.board.say(ANN, **{kind: {"task_guid": guid}})

    def brain(self, kind: str, guid="a", **fields) -> c.Outcome:
        seen = {"task_guid": guid, "row_revision": self.board.task(guid).provenance.revision}
        return self.board.say(BRAIN, **{kind: seen | fields})

    def start(self, guid: str) -> c.Outcome:
        placed = self.brain("place_task", guid, cell_id="c1", cell_incarnation=1).task
        return self.board.say(C1, start_task={"task_guid": guid, "attempt": placed.attempt})

    def run(self, guid: str, **result) -> None:
        done = c.CompleteTask(task_guid=guid, attempt=self.start(guid).task.attempt, **result)
        assert not self.board.say(C1, complete_task=done).reason

    def rows(self) -> list[Task]:
        state = self.board.state()
        return [row for _, row in state.tables.tasks.scan(state.transaction)]

    def pending(self) -> list[str]:
        return [row.task_guid for row in self.rows() if row.state == Task.PENDING]

    def summary(self) -> str:
        return summary_text(self.board.task("a").array)

    def converge(self) -> None:
        """Run convergence. Each pass uses a new brain, which knows only the rows."""
        for _ in range(50):
            snapshot = ClusterSnapshot()
            snapshot.apply_changes([Change(task=row) for row in self.rows()])
            snapshot.apply_changes([Change(domain=row) for row in self.board.state().scan(Domain)])
            decisions = converge(snapshot, all_keys(snapshot), self.board.at_ns / SECOND).decisions
            if not decisions:
                state = self.board.state()
                assert list(Verification(state.tables, state.transaction).problems()) == []
                return
            commands = [each.command("", "brain", self.board.lock_token) for each in decisions]
            for command in commands:
                command.by = BRAIN
            self.longest_entry = max(self.longest_entry, len(self.board.entry(*commands).changes))
        raise AssertionError("convergence did not finish")


@pytest.fixture
def arrays(tmp_path: Path) -> Iterator[Arrays]:
    board = ReplicaBoard.open(tmp_path, history_changes=100_000).with_brain().with_cell()
    yield Arrays(board)
    board.environment.close()


@pytest.mark.integration
def test_large_arrays_have_one_definition_and_short_entries(arrays):
    for guid in "abc":
        arrays.desire("1-100000", guid)
    arrays.converge()
    state = arrays.board.state()
    assert len(arrays.pending()) == 3 * ARRAY_PENDING_MAX
    assert arrays.longest_entry == 2 * (ARRAY_BATCH_MAX + 1)
    assert state.transaction.count(state.tables.task_definitions) == 3
    definition = TaskDefinition.FromString(state.task_definition("b_7"))
    assert definition.environment_variables == {"DIEGOD_ARRAY_INDEX": "7", "DIEGOD_ARRAY_GUID": "b"}
    assert (definition.task_guid, definition.HasField("array")) == ("b_7", False)


def test_the_bbs_enforces_max_running(arrays):
    arrays.desire("9,0-4:2", max_running=2)
    arrays.brain("extend_array", count=4)
    assert arrays.pending() == ["a_0", "a_2"]
    arrays.run("a_2")
    arrays.converge()
    assert arrays.pending() == ["a_0", "a_4"]


def test_a_deleted_element_is_counted_and_never_created_again(arrays):
    arrays.desire("1-3", max_running=1)
    for index, result in enumerate(({}, {"failed": True}, {"outcome_unknown": True}), 1):
        arrays.converge()
        assert arrays.pending() == [f"a_{index}"]
        arrays.run(f"a_{index}", **result)
        assert not arrays.user("delete_task", f"a_{index}").reason
        arrays.board.later(2 * 86400)  # its tombstone expires
        assert arrays.desire("1-3", max_running=1).unchanged
    arrays.converge()
    assert arrays.summary() == "1 of 3 succeeded, 1 failed, 1 unknown"
    assert [row.failure for row in arrays.rows()] == [Task.ELEMENTS_FAILED]


@pytest.mark.parametrize("kind", ["extend_array", "reconcile_array"])
def test_an_outdated_or_misdirected_command_is_rejected(arrays, kind):
    seen = arrays.desire("1-9").revision
    arrays.brain("extend_array", count=1)
    assert arrays.brain(kind, row_revision=seen).reason == Reason.RESOURCE_CONFLICT
    assert arrays.brain(kind, "a_1").reason == Reason.INVALID_STATE_TRANSITION


def test_an_array_cannot_be_placed_or_failed(arrays):
    arrays.desire("1-2")
    placed = arrays.brain("place_task", cell_id="c1", cell_incarnation=1)
    arrays.converge()
    failed = arrays.brain("fail_task", failure=Task.CELL_LOST)
    assert placed.reason == failed.reason == Reason.INVALID_STATE_TRANSITION


def test_no_element_starts_after_a_cancellation(arrays):
    arrays.desire("1-2000", max_running=600)
    arrays.converge()
    arrays.run("a_599")
    assert arrays.user("cancel_task").task.failure == Task.CANCELLED
    assert "a_600" in arrays.pending()
    assert arrays.start("a_600").reason == Reason.INVALID_STATE_TRANSITION
    arrays.converge()
    assert (arrays.summary(), arrays.pending()) == ("1 of 2000 succeeded, 1999 cancelled", [])


@pytest.mark.parametrize("expires", [False, True])
def test_deleting_an_array_deletes_its_elements(arrays, expires):
    arrays.desire("1-450")
    arrays.converge()
    assert arrays.user("delete_task").reason == Reason.INVALID_STATE_TRANSITION
    arrays.user("cancel_task")
    if expires:
        arrays.board.later(8 * 86400)
    else:
        assert arrays.user("delete_task").task.array.removing
    arrays.converge()
    assert arrays.rows() == []
    assert arrays.desire("1-450").reason == Reason.RESOURCE_EXISTS


def test_a_restored_array_creates_no_more_elements(arrays):
    board = arrays.board
    arrays.desire("1-9", max_running=2)
    arrays.converge()
    arrays.run("a_1")
    identity = StoreIdentity("cluster", "prod", "m1", "s2", (Voter("m1", "", ""),), epoch=2)
    begin_epoch(board.environment, identity, RESTORED, board.at_ns, finish_log=False)
    board.say("bbs/m1", expire_lock={"name": "brain", "token": board.state().lock("brain").token})
    board.with_brain()
    assert arrays.brain("extend_array", count=1).reason == Reason.INVALID_STATE_TRANSITION
    arrays.converge()
    assert (arrays.summary(), arrays.pending()) == ("1 of 9 succeeded, 8 unknown", [])


def test_the_names_of_elements_are_reserved(arrays):
    arrays.desire("1-9")
    assert arrays.desire(guid="a_5").reason == Reason.RESOURCE_EXISTS
    assert not arrays.desire(guid="a_x").reason
    arrays.desire(guid="b_5")
    assert arrays.desire("1-9", "b").reason == Reason.RESOURCE_EXISTS
    arrays.run("b_5")
    arrays.user("delete_task", "b_5")
    assert arrays.desire("1-9", "b").reason == Reason.RESOURCE_EXISTS


def test_an_array_does_not_overwrite_the_task_of_a_schedule(arrays):
    guid, schedule = f"{slot_guid(NIGHTLY, SLOT_NS)}-step", a_schedule()
    arrays.desire("1-2", guid)
    schedule.steps.add(task_guid="step_2", domain="default")
    steps = c.EncodedSteps(definitions=[b""]).SerializeToString()
    desire = c.DesireSchedule(schedule=schedule, definition=b"s", task_definition=steps)
    seen = arrays.board.say(ANN, desire_schedule=desire).revision
    arrays.board.later(60)
    arrays.board.say(
        BRAIN, fire_schedule={"name": NIGHTLY, "row_revision": seen, "slot_ns": SLOT_NS}
    )
    arrays.converge()
    assert arrays.board.task(guid).failure == Task.REJECTED
    assert arrays.board.task(f"{guid}_2").schedule_name == NIGHTLY


def test_dependencies_and_the_callback_apply_to_the_array(arrays):
    arrays.desire(guid="first")
    arrays.desire(
        "1", depends_on=[{"task": "first"}], completion_callback_url="http://ci.example.com/"
    )
    arrays.desire("1-5", "last", depends_on=[{"task": "a"}])
    arrays.converge()
    assert arrays.pending() == ["first", "a", "last"]
    arrays.run("first")
    arrays.converge()
    arrays.run("a_1", failed=True)
    arrays.converge()
    [claimed] = [row for row in arrays.rows() if row.state == Task.RESOLVING]
    assert json.loads(body(claimed))["array"]["failed"] == 1
    last = arrays.board.task("last")
    assert (last.failure, last.array.failed) == (Task.DEPENDENCY, 5)


def test_arrays_share_half_of_the_pending_quota(arrays):
    arrays.board.say(ANN, upsert_domain={"domain": "default", "quota": {"tasks_pending": 20}})
    arrays.desire("1-100")
    arrays.desire("1-100", "b")
    arrays.converge()
    assert len(arrays.pending()) == 10


@pytest.mark.parametrize("is_deleted", [False, True])
def test_verification_detects_lost_outcomes(arrays, is_deleted):
    arrays.desire("1-2")
    arrays.converge()
    arrays.run("a_1")
    if is_deleted:
        arrays.user("delete_task", "a_1")
    with arrays.board.environment.begin_write() as transaction:
        transaction.clear(arrays.board.tables.array_outcomes)
    with pytest.raises(RowsDamaged, match="array_outcome"):
        verify(arrays.board.environment)
