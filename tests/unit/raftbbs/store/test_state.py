"""The state on disk: how the rules read it, and how their decisions are written."""

from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.cluster.outages import Standstill
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.core.cluster.agreement import Comparison
from diegod.raftbbs.core.decision import Changed, RowChange, changed, created, removed
from diegod.raftbbs.store import outages
from diegod.raftbbs.store.environment import Environment
from diegod.raftbbs.store.state import StateView, StateWriter
from diegod.raftbbs.store.tables import Tables
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    Change,
    DesiredLrp,
    Domain,
    Lock,
    Provenance,
    Task,
)
from tests.unit.raftbbs.core.replica_board import ReplicaBoard, a_task


class Store:
    def __init__(self, directory: Path, history_changes: int = 100) -> None:
        self.environment = Environment.open(directory, create=True, durable=False)
        self.tables = Tables.open(self.environment)
        self.history_changes = history_changes

    def record(self, *decisions: Changed, index: int = 2) -> list[Change]:
        """Apply one log entry with these decisions, and return its changes."""
        recorded: list[Change] = []
        with self.environment.begin_write() as transaction:
            writer = StateWriter(self.tables, transaction, self.history_changes)
            for decision in decisions:
                provenance = Provenance(revision=writer.now.revision + 1, by="user/ann")
                recorded += writer.record(decision.changes, provenance)
            writer.close(index)
        return recorded

    def view(self) -> StateView:
        return StateView(self.tables, self.environment.begin_read())


@pytest.fixture
def store(tmp_path: Path) -> Store:
    return Store(tmp_path)


def _instance(guid: str, index: int, process: str = "web", definition: int = 1) -> ActualLrp:
    return ActualLrp(
        instance_guid=guid, process_guid=process, index=index, definition_revision=definition
    )


def test_every_kind_of_row_is_found_by_name_until_removed(store: Store) -> None:
    rows = (
        Task(task_guid="t1"),
        DesiredLrp(process_guid="web"),
        _instance("i1", 0),
        Cell(cell_id="c1"),
        Domain(domain="d"),
        Lock(name="brain"),
    )
    store.record(*(created(row) for row in rows))
    view = store.view()
    found = (
        view.task("t1"),
        view.desired_lrp("web"),
        view.actual_lrp("i1"),
        view.cell("c1"),
        view.domain("d"),
        view.lock("brain"),
    )
    assert found == rows
    assert [row.provenance.revision for row in found if row is not None] == [1, 2, 3, 4, 5, 6]
    store.record(*(removed(row) for row in rows))
    view = store.view()
    assert view.task("t1") is None
    assert view.desired_lrp("web") is None
    assert view.actual_lrp("i1") is None
    assert view.cell("c1") is None
    assert view.domain("d") is None
    assert view.lock("brain") is None
    assert not view.instances("web")


def test_lookup_of_an_empty_name_returns_none(store: Store) -> None:
    view = store.view()
    assert view.task("") is None
    assert view.cell("") is None
    assert view.task_definition("") is None


def test_task_definition_is_retained_until_the_task_is_removed(store: Store) -> None:
    store.record(created(Task(task_guid="t1"), b"closed"))
    store.record(Changed((RowChange(Change.CHANGED, Task(task_guid="t1", domain="d")),)))
    assert store.view().task_definition("t1") == b"closed"
    store.record(removed(Task(task_guid="t1")))
    assert store.view().task_definition("t1") is None
    assert store.view().transaction.count(store.tables.task_definitions) == 0


def test_reused_guid_gets_a_new_row_and_definition(store: Store) -> None:
    store.record(created(Task(task_guid="t1", rejection_count=2), b"first"))
    store.record(removed(Task(task_guid="t1")), created(Task(task_guid="t1"), b"second"))
    task = store.view().task("t1")
    assert task is not None
    assert task.rejection_count == 0
    assert store.view().task_definition("t1") == b"second"


def test_scan_is_in_creation_order_and_resumes_after_a_row(store: Store) -> None:
    guids = ["z", "a", "m", "b"]
    store.record(*(created(Task(task_guid=guid)) for guid in guids))
    view = store.view()
    rows = list(store.tables.tasks.scan(view.transaction))
    assert [task.task_guid for _, task in rows] == guids
    rest = store.tables.tasks.scan(view.transaction, rows[1][0])
    assert [task.task_guid for _, task in rest] == ["m", "b"]


def test_instances_are_sorted_by_index_and_age_and_filtered_by_index(store: Store) -> None:
    store.record(
        *(created(_instance(guid, index)) for guid, index in (("i1", 1), ("i2", 0), ("i3", 1))),
        created(_instance("other", 0, process="web2")),
        created(_instance("i256", 256)),
    )
    view = store.view()
    assert [row.instance_guid for row in view.instances("web")] == ["i2", "i1", "i3", "i256"]
    assert [row.instance_guid for row in view.instances_at("web", 1)] == ["i1", "i3"]
    assert [row.instance_guid for row in view.instances_at("web", 0)] == ["i2"]
    assert not view.instances_at("web", 2)


def test_old_lrp_definition_is_retained_while_an_instance_runs_it(store: Store) -> None:
    def desired(revision: int) -> DesiredLrp:
        return DesiredLrp(process_guid="web", definition_revision=revision)

    def changed(revision: int, definition: bytes) -> Changed:
        return Changed((RowChange(Change.CHANGED, desired(revision), definition),))

    store.record(created(desired(1), b"v1"), created(_instance("i1", 0, definition=1)))
    store.record(changed(2, b"v2"))
    store.record(changed(3, b"v3"))
    view = store.view()
    assert view.lrp_definition("web", 1) == b"v1"
    assert view.lrp_definition("web", 2) is None
    assert view.lrp_definition("web", 3) == b"v3"
    store.record(removed(desired(3)))
    assert store.view().transaction.count(store.tables.lrp_definitions) == 0


def test_change_feed_returns_the_recorded_changes(store: Store) -> None:
    old, new = _instance("i1", 0), _instance("i2", 0)
    store.record(Changed((*created(old).changes, *created(Task(task_guid="t1")).changes)))
    recorded = store.record(
        Changed((RowChange(Change.REMOVED, old), RowChange(Change.CREATED, new))),
        Changed((RowChange(Change.CHANGED, Task(task_guid="t1"), left_cell_id="c1"),)),
    )
    assert [change.revision for change in recorded] == [2, 2, 3]
    assert recorded[2].left_cell_id == "c1"
    assert list(store.view().changes_after(1)) == recorded
    assert not list(store.view().changes_after(3))


def test_updating_a_missing_row_fails(store: Store) -> None:
    for row in (Task(task_guid="t"), DesiredLrp(process_guid="p"), _instance("i", 0)):
        with pytest.raises(ValueError, match=r"cannot update row '[tpi]': it does not exist"):
            store.record(changed(row))


def test_compaction_records_the_last_removed_revision(tmp_path: Path) -> None:
    store = Store(tmp_path, history_changes=3)
    for number in range(5):
        store.record(created(Task(task_guid=f"t{number}")))
    counters = store.view().counters()
    assert (counters.revision, counters.changes, counters.compacted) == (5, 3, 2)
    assert [change.revision for change in store.view().changes_after(2)] == [3, 4, 5]


def test_compaction_removes_all_changes_of_a_revision(tmp_path: Path) -> None:
    store = Store(tmp_path, history_changes=2)
    pair = (
        RowChange(Change.CREATED, Task(task_guid="a")),
        RowChange(Change.CREATED, Task(task_guid="b")),
    )
    store.record(Changed(pair))
    store.record(created(Task(task_guid="c")))
    counters = store.view().counters()
    assert (counters.changes, counters.compacted) == (1, 1)
    assert [change.revision for change in store.view().changes_after(0)] == [2]


def test_log_entry_with_more_changes_than_the_history_limit_retains_the_last_ones(
    tmp_path: Path,
) -> None:
    store = Store(tmp_path, history_changes=2)
    store.record(*(created(Task(task_guid=f"t{number}")) for number in range(10)))
    assert [change.revision for change in store.view().changes_after(8)] == [9, 10]
    assert store.view().counters().compacted == 8


def test_replicated_time_never_decreases(store: Store) -> None:
    for at_ns, expected in ((50, 50), (40, 50), (60, 60)):
        with store.environment.begin_write() as transaction:
            writer = StateWriter(store.tables, transaction, 10)
            writer.advance_time(at_ns)
            writer.close(2)
        assert store.view().counters().at_ns == expected


def test_recent_outages_are_stored_without_overlap(store: Store) -> None:
    def record_outage(since_s: int, until_s: int) -> None:
        with store.environment.begin_write() as transaction:
            writer = StateWriter(store.tables, transaction, 10)
            writer.advance_time(until_s * NS_PER_S, since_s * NS_PER_S)
            writer.close(2)

    assert store.view().standstills() == []
    record_outage(100, 200)
    record_outage(100, 201)  # an entry that was in flight together with the first
    assert store.view().standstills() == [Standstill(100, 200), Standstill(200, 201)]
    for number in range(3, 3 + outages.KEPT):
        record_outage(100 * number, 100 * number + 50)
    kept = store.view().standstills()
    assert len(kept) == outages.KEPT
    assert kept[0] == Standstill(300, 350)


def test_two_members_that_apply_the_same_entries_are_equal(tmp_path: Path) -> None:
    boards = [ReplicaBoard.open(tmp_path / name, history_changes=5) for name in ("a", "b")]
    for board in boards:
        board.with_brain().with_cell("c1")
        for number in range(8):
            desire = c.DesireTask(task=a_task(f"t{number}"), definition=b"x")
            board.say("user/ann", desire_task=desire)
        board.say("user/ann", cancel_task=c.CancelTask(task_guid="t3"))
        board.say("user/ann", delete_task=c.DeleteTask(task_guid="t3"))
    first, second = (board.state() for board in boards)
    for name in ("tasks", "actual_lrps"):
        table = getattr(first.tables, name)
        assert [*table.scan(first.transaction)] == [
            *getattr(second.tables, name).scan(second.transaction)
        ]
    assert first.counters() == second.counters()
    assert [*first.changes_after(0)] == [*second.changes_after(0)]


def test_state_hash_does_not_depend_on_the_history_limit(tmp_path: Path) -> None:
    stores = [Store(tmp_path / name, history) for name, history in (("a", 2), ("b", 100))]
    for store in stores:
        for number in range(5):
            store.record(created(Task(task_guid=f"t{number}")))
        store.record(removed(Task(task_guid="t1")))
    first, second = (store.view().counters() for store in stores)
    assert first.state_hash == second.state_hash != bytes(32)
    assert first.changes != second.changes


@pytest.mark.parametrize("row", [Task(task_guid="t2"), Task(task_guid="t1", domain="d")])
def test_different_rows_make_all_later_state_hashes_differ(
    store: Store, tmp_path: Path, row: Task
) -> None:
    other = Store(tmp_path / "other")
    store.record(created(Task(task_guid="t1")))
    other.record(created(row))
    for each in (store, other):
        each.record(created(Cell(cell_id="c1")))
    assert store.view().counters().state_hash != other.view().counters().state_hash


def test_deleting_different_rows_gives_different_state_hashes(store: Store, tmp_path: Path) -> None:
    """A domain has no story, and changes are not hashed, so only the deletion differs."""
    other = Store(tmp_path / "other")
    for each, gone in ((store, "d1"), (other, "d2")):
        each.record(created(Domain(domain="d1")), created(Domain(domain="d2")))
        each.record(removed(Domain(domain=gone)))
    assert store.view().counters().state_hash != other.view().counters().state_hash


def test_recent_state_hashes_are_retained_for_every_thousandth_log_index(store: Store) -> None:
    hashes = {}
    for index in range(500, 12_001, 500):
        store.record(created(Task(task_guid=f"t{index}")), index=index)
        hashes[index] = store.view().counters().state_hash
    view = store.view()
    last = view.last_comparison()
    assert last is not None
    assert (last.index, last.state_hash) == (12_000, hashes[12_000])
    assert view.comparison(4000) == Comparison(4000, hashes[4000])
    assert view.comparison(3000) is None
    assert view.comparison(11_500) is None
