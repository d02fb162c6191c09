"""When an instance may be stopped without interrupting its LRP's traffic."""

import pytest
from google.protobuf.timestamp_pb2 import Timestamp

from diegod.models.lifecycle.retirement import (
    Permission,
    is_wanted,
    max_unavailable,
    may_stop,
    starts_first,
)
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Drain

NS = 1_000_000_000
NOW = 1000 * NS


def a_row(presence: ActualLrp.Presence.ValueType, **changes: object) -> ActualLrp:
    """Return an instance that is running, routable, and has been healthy for long enough."""
    given = {"process_guid": "web", "state": ActualLrp.RUNNING, "cell_id": "c1", "routable": True}
    guid = ActualLrp.Presence.Name(presence)
    return ActualLrp(presence=presence, instance_guid=guid, **(given | changes))


def desired(**changes: object) -> DesiredLrp:
    return DesiredLrp(process_guid="web", instances=2, **changes)  # type: ignore[arg-type]


def a_cell(state: Cell.State.ValueType = Cell.PRESENT, deadline_s: int = 0) -> Cell:
    cell = Cell(cell_id="c1", state=state)
    if deadline_s:
        cell.drain.CopyFrom(Drain())
        cell.drain.deadline_at.seconds = deadline_s
    return cell


def decide(
    row: ActualLrp,
    lrp: DesiredLrp | None,
    cell: Cell | None,
    others: list[ActualLrp],
    unserved: int = 0,
) -> Permission:
    """Decide whether `row`, which is on `cell`, may stop. The other instances are on c2."""
    cells = {"c1": cell, "c2": Cell(cell_id="c2", state=Cell.PRESENT)}
    return may_stop(row, lrp, [row, *others], cells.get, NOW, unserved)


def other(state: ActualLrp.State.ValueType = ActualLrp.RUNNING, **changes: object) -> ActualLrp:
    return a_row(ActualLrp.ORDINARY, state=state, **({"cell_id": "c2"} | changes))


EVACUATING = a_row(ActualLrp.EVACUATING)
SUSPECT = a_row(ActualLrp.SUSPECT)
MISSING = a_cell(Cell.MISSING)


@pytest.mark.parametrize(
    ("row", "cell"),
    [
        (EVACUATING, a_cell()),
        (EVACUATING, a_cell(deadline_s=1001)),
        (SUSPECT, MISSING),
        (SUSPECT, a_cell()),
    ],
)
@pytest.mark.parametrize(
    "others",
    [
        [],
        [other(ActualLrp.UNCLAIMED)],
        [other(ActualLrp.CLAIMED)],
        [other(ActualLrp.CRASHED)],
        [other(stopping=True)],
        [other(cell_id="of-nobody")],
        [a_row(ActualLrp.SUSPECT), a_row(ActualLrp.EVACUATING)],
    ],
)
def test_old_instance_is_kept_while_no_replacement_runs(
    row: ActualLrp, cell: Cell, others: list[ActualLrp]
) -> None:
    found = decide(row, desired(), cell, others)
    assert not found.granted
    assert found.why.startswith("web/0 has no other")


@pytest.mark.parametrize("row", [EVACUATING, SUSPECT])
def test_old_instance_may_stop_once_its_replacement_runs(row: ActualLrp) -> None:
    assert decide(row, desired(), a_cell(), [other()]) == (True, "its replacement is running", 0)


def test_evacuating_instance_waits_for_min_healthy_time_of_replacement() -> None:
    lrp = desired(update=UpdatePolicy(min_healthy_ms=9000))
    recent = other(since=Timestamp(seconds=992))
    assert decide(EVACUATING, lrp, a_cell(), [recent])[::2] == (False, 1001 * NS)
    assert decide(EVACUATING, lrp, a_cell(), [other(since=Timestamp(seconds=991))]).granted
    assert not decide(EVACUATING, lrp, a_cell(), [other(routable=False)]).granted
    assert decide(SUSPECT, lrp, MISSING, [recent]).granted, "nobody knows whether it serves"


def test_evacuating_instance_may_stop_at_the_drain_deadline() -> None:
    assert decide(EVACUATING, desired(), a_cell(deadline_s=1001), [])[::2] == (False, 1001 * NS)


ORDINARY = a_row(ActualLrp.ORDINARY)
STOPS_FIRST = UpdatePolicy(order=UpdatePolicy.STOP_FIRST, max_unavailable=2)


def test_ordinary_instance_that_receives_traffic_is_kept() -> None:
    assert not decide(ORDINARY, desired(), a_cell(), []).granted
    assert not decide(ORDINARY, desired(), a_cell(), [a_row(ActualLrp.SUSPECT, cell_id="")]).granted


@pytest.mark.parametrize(
    ("row", "lrp", "others"),
    [
        (a_row(ActualLrp.ORDINARY, routable=False), desired(), []),
        (a_row(ActualLrp.ORDINARY, state=ActualLrp.CLAIMED), desired(), []),
        (ORDINARY, desired(), [EVACUATING]),
        (
            ORDINARY,
            desired(definition_revision=7, update=UpdatePolicy(strategy=UpdatePolicy.RECREATE)),
            [],
        ),
    ],
)
def test_ordinary_instance_may_stop_if_not_needed_for_traffic(
    row: ActualLrp, lrp: DesiredLrp, others: list[ActualLrp]
) -> None:
    assert decide(row, lrp, a_cell(), others).granted


@pytest.mark.parametrize("row", [ORDINARY, EVACUATING])
@pytest.mark.parametrize(("unserved", "granted"), [(0, True), (1, True), (2, False)])
def test_stop_first_update_stops_at_most_max_unavailable_instances(
    row: ActualLrp, unserved: int, granted: bool
) -> None:
    assert decide(row, desired(update=STOPS_FIRST), a_cell(), [], unserved).granted == granted


def test_max_unavailable_is_zero_only_if_replacements_start_first() -> None:
    assert max_unavailable(desired()) == 0
    assert max_unavailable(desired(mode=LrpDefinition.GLOBAL)) == 1


@pytest.mark.parametrize("row", [EVACUATING, SUSPECT])
@pytest.mark.parametrize(
    "lrp",
    [
        None,
        desired(removing=True),
        desired(stopped=True),
        DesiredLrp(process_guid="web", instances=0),
        desired(mode=LrpDefinition.GLOBAL),
    ],
)
def test_undesired_or_global_instance_may_stop_without_replacement(
    row: ActualLrp, lrp: DesiredLrp | None
) -> None:
    assert decide(row, lrp, a_cell(), []).granted


@pytest.mark.parametrize(
    ("row", "lrp", "cell"),
    [
        (a_row(ActualLrp.SUSPECT, stopping=True), desired(), MISSING),
        (SUSPECT, desired(), None),
        (EVACUATING, desired(), MISSING),
        (EVACUATING, desired(), a_cell(deadline_s=1000)),
        (EVACUATING, desired(update=UpdatePolicy(order=UpdatePolicy.STOP_FIRST)), a_cell()),
        (EVACUATING, desired(update=UpdatePolicy(strategy=UpdatePolicy.RECREATE)), a_cell()),
    ],
)
def test_cell_state_or_update_policy_allows_stop_without_replacement(
    row: ActualLrp, lrp: DesiredLrp, cell: Cell | None
) -> None:
    assert decide(row, lrp, cell, []).granted


def test_index_is_wanted_if_it_is_below_the_instance_count_or_the_lrp_is_global() -> None:
    assert [is_wanted(desired(), index) for index in range(3)] == [True, True, False]
    assert is_wanted(desired(mode=LrpDefinition.GLOBAL), 7)
    assert not is_wanted(None, 0)


def test_only_a_rolling_update_starts_the_replacement_before_stopping_the_old_instance() -> None:
    assert starts_first(desired())
    recreate = UpdatePolicy(strategy=UpdatePolicy.RECREATE, order=UpdatePolicy.START_FIRST)
    assert not starts_first(desired(update=recreate))


@pytest.mark.parametrize("presence", [ActualLrp.ORDINARY, ActualLrp.EVACUATING])
def test_recreate_update_may_stop_old_instances(
    presence: ActualLrp.Presence.ValueType,
) -> None:
    """Otherwise, an instance that was already evacuating would block the update forever."""
    lrp = desired(definition_revision=2, update=UpdatePolicy(strategy=UpdatePolicy.RECREATE))
    assert decide(a_row(presence, definition_revision=1), lrp, a_cell(), [], unserved=1).granted
