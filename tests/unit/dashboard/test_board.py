"""`Board` tracks the updates that each browser has not received yet."""

import pytest

from diegod.dashboard.board import TASKS_MAX, Board, ProcessColors
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, Rollout, Task
from diegod.views.picture import COLORS, color_of
from tests.unit.cli import records
from tests.unit.dashboard.site import a_backup


def changed(**row: object) -> Change:
    return Change(verb=Change.CHANGED, **row)  # type: ignore[arg-type]


def removed(**row: object) -> Change:
    return Change(verb=Change.REMOVED, **row)  # type: ignore[arg-type]


def a_board() -> Board:
    board = Board()
    board.observe(changed(cell=records.a_cell().cell))
    board.observe(changed(desired_lrp=records.an_lrp_row()))
    for index in range(3):
        board.observe(changed(actual_lrp=records.an_instance(index)))
    return board


def test_a_new_browser_gets_the_full_state_and_then_no_duplicates() -> None:
    reader = a_board().open()
    first = reader.take()
    assert {kind: len(cards) for kind, cards in first.items()} == {
        "cell": 1,
        "instance": 3,
        "lrp": 1,
    }
    assert reader.take() == {}


def test_an_instance_change_updates_the_count_of_its_lrp() -> None:
    board = a_board()
    reader = board.open()
    lrp = reader.take()["lrp"]["web"]
    assert lrp is not None
    assert (lrp["running"], lrp["others"]) == ("3/3", "")
    crashed = records.an_instance(1, state=ActualLrp.CRASHED, crash_reason="exit 1")
    board.observe(changed(actual_lrp=crashed))
    told = reader.take()
    assert list(told) == ["instance", "lrp"]
    card, lrp = told["instance"]["i1"], told["lrp"]["web"]
    assert card is not None
    assert lrp is not None
    assert (card["look"], card["cell"], card["note"]) == ("crashed", "", "exit 1")
    assert (lrp["running"], lrp["others"]) == ("2/3", "1 crashed")
    assert lrp["cause"] == "exit 1"


def test_an_lrp_card_shows_its_shortest_internal_dns_name() -> None:
    board, row = Board(), records.an_lrp_row()
    row.virtual_address = "127.1.0.1"
    board.observe(changed(desired_lrp=row))
    assert board.card(("lrp", "web"))["address"] == "web.internal"


def test_canaries_are_marked_until_they_are_promoted() -> None:
    board, row = a_board(), records.an_lrp_row()
    board.observe(changed(actual_lrp=records.an_instance(2, definition_revision=20)))
    reader = board.open()
    reader.take()
    row.version, row.definition_revision, row.rollout.state = 2, 20, Rollout.CANARIES
    row.update.canaries, row.update.canary_percent = 1, 10
    board.observe(changed(desired_lrp=row))
    cards = reader.take()
    assert [key for key, card in cards["instance"].items() if card["canary"]] == ["i2"]
    assert cards["lrp"]["web"]["canaries"] == {"count": 1, "share": 10}
    row.update.ClearField("canary_percent")
    board.observe(changed(desired_lrp=row))
    assert reader.take()["lrp"]["web"]["canaries"] == {"count": 1, "share": 33}
    promoted = DesiredLrp()
    promoted.CopyFrom(row)
    promoted.rollout.promoted = True
    board.observe(changed(desired_lrp=promoted))
    cards = reader.take()
    assert (cards["instance"]["i2"]["canary"], cards["lrp"]["web"]["canaries"]) == (False, None)


@pytest.mark.parametrize(
    ("instance", "state"),
    [
        ({}, "running"),
        ({"crash_count": 4}, "running"),
        ({"state": ActualLrp.CLAIMED, "routable": False}, "starting"),
        ({"state": ActualLrp.CLAIMED, "routable": False, "crash_count": 4}, "crashing"),
        ({"state": ActualLrp.UNCLAIMED}, "pending"),
        ({"state": ActualLrp.CRASHED}, "crashing"),
        ({"state": ActualLrp.CRASHED, "finished": True, "routable": False}, "exited"),
        ({"health": ActualLrp.UNHEALTHY}, "unhealthy"),
    ],
)
def test_the_state_of_an_lrp_is_derived_from_its_instances(
    instance: dict[str, object], state: str
) -> None:
    board = Board()
    board.observe(changed(desired_lrp=records.an_lrp_row(instances=1)))
    board.observe(changed(actual_lrp=records.an_instance(**instance)))
    assert board.card(("lrp", "web"))["state"] == state


def test_a_backup_outlives_its_card_but_not_its_task() -> None:
    board = Board()
    board.observe(changed(task=a_backup("backup-data")))
    for number in range(TASKS_MAX):
        board.observe(changed(task=records.a_task(f"task-{number}")))
    assert board.card(("task", "backup-data")) is None
    assert [each.task_guid for each in board.backups] == ["backup-data"]
    board.begin()
    board.complete()
    assert not board.backups


def test_a_slow_browser_gets_only_the_latest_state() -> None:
    board = a_board()
    reader = board.open()
    reader.take()
    for crashes in range(50):
        board.observe(changed(actual_lrp=records.an_instance(0, crash_count=crashes)))
    board.observe(removed(actual_lrp=records.an_instance(0)))
    assert reader.take()["instance"] == {"i0": None}


def test_rows_that_are_absent_after_a_resync_are_removed() -> None:
    """A watch that cannot be resumed restarts with all existing rows."""
    board = a_board()
    reader = board.open()
    reader.take()
    board.begin()
    board.observe(changed(actual_lrp=records.an_instance(0)))
    board.complete()
    told = reader.take()
    assert told["instance"] == {"i1": None, "i2": None}
    assert (told["cell"], told["lrp"]) == ({"cell-1": None}, {"web": None})
    assert set(board.open().take()) == {"instance"}


def test_only_the_latest_inactive_tasks_are_retained() -> None:
    board = Board()
    board.observe(changed(task=records.a_task("runs", state=Task.RUNNING)))
    for number in range(TASKS_MAX + 10):
        board.observe(changed(task=records.a_task(f"t{number}")))
    tasks = board.open().take()["task"]
    assert len(tasks) == TASKS_MAX + 1
    assert "runs" in tasks
    assert "t9" not in tasks
    assert f"t{TASKS_MAX + 9}" in tasks


def test_all_tasks_are_counted_and_later_ones_do_not_displace_a_failure() -> None:
    board = Board()
    board.observe(changed(task=records.a_task("bad", state=Task.RUNNING)))
    board.observe(changed(task=records.a_task("bad", failed=True)))
    board.observe(changed(task=records.a_task("stopped", failed=True, failure=Task.CANCELLED)))
    for number in range(TASKS_MAX):
        board.observe(changed(task=records.a_task(f"t{number}", failed=False)))
    cards = board.open().take()
    assert cards["cluster"]["tasks"] == {"failed": 1, "cancelled": 1, "succeeded": TASKS_MAX}
    assert ("bad" in cards["task"], "stopped" in cards["task"]) == (True, False)
    board.begin()
    board.complete()
    assert board.open().take() == {}


def test_the_last_known_state_is_retained_while_the_cluster_is_unreachable() -> None:
    board = Board()
    board.set_cluster({"silence": "", "leader": "bbs-1"})
    board.set_silence("no answer within 5 s")
    assert board.card(("cluster", "")) == {"silence": "no answer within 5 s", "leader": "bbs-1"}


def test_processes_share_a_colour_only_when_all_colours_are_in_use() -> None:
    colors = ProcessColors()
    names = [f"p{number}" for number in range(COLORS)]
    given = [colors.of(name) for name in names]
    assert sorted(given) == list(range(COLORS))
    assert given[0] == color_of("p0")
    assert [colors.of(name) for name in names] == given
    assert colors.of("one more") in range(COLORS)
