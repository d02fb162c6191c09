"""Interrupting convergence or the auction, even within one LRP, does not change the result."""

from collections.abc import Iterator
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.scheduler.core.auction.cell_table import CellTable
from diegod.scheduler.core.auction.pending_work import ordered, pending_work
from diegod.scheduler.core.auction.run import run_auction, run_auction_in_steps
from diegod.scheduler.core.convergence.in_flight import InFlight
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.convergence.run import all_keys, converge, converge_in_steps
from diegod.scheduler.core.decision import RowVersion
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.scheduler.core.lrps.places import assign_places
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.scheduler.core.steps import ROWS, Steps, in_chunks, run_to_completion
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Rollout
from tests.unit.scheduler.core.auction_inputs import RULES
from tests.unit.scheduler.core.rows import (
    NOW,
    Row,
    a_cell,
    a_snapshot,
    a_task,
    an_instance,
    an_lrp,
    at,
)

STOP_FIRST = UpdatePolicy(order=UpdatePolicy.STOP_FIRST, max_unavailable=2)
UPDATES = [
    UpdatePolicy(max_in_flight=3, min_healthy_ms=5_000),
    UpdatePolicy(max_in_flight=200, canaries=2),
    STOP_FIRST,
    UpdatePolicy(strategy=UpdatePolicy.RECREATE),
]


def test_chunks_keep_all_items_in_order() -> None:
    assert list(in_chunks(range(7), 3)) == [[0, 1, 2], [3, 4, 5], [6]]
    assert list(in_chunks(iter(()), 3)) == []


def test_running_steps_to_completion_returns_their_result() -> None:
    def work() -> Steps[str]:
        yield
        yield
        return "done"

    assert run_to_completion(work()) == "done"


class RandomRows:
    """A random state of four LRPs and their cells, which need not be reachable."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.rows: list[Row] = [self._cell(number) for number in range(5)]
        for number in range(4):
            self._process(f"p{number}")
        self.snapshot = a_snapshot(*self.rows)
        for row in self.snapshot.instances.values():
            row.provenance.by = self.random.choice(["brain/brain-1", "user/alice"])
        self.sent = set(self._sent()) if seed % 2 else set()

    def _cell(self, number: int) -> Cell:
        state = self.random.choice([Cell.PRESENT, Cell.PRESENT, Cell.PRESENT, Cell.MISSING])
        cell = a_cell(f"cell-{number}", state)
        if self.random.random() < 0.4:
            cell.drain.deadline_at.CopyFrom(at(NOW + self.random.choice([-5, 50])))
        return cell

    def _process(self, guid: str) -> None:
        rng, count = self.random.random, self.random.choice([0, 1, 12, 150])
        is_global = rng() < 0.25
        lrp = an_lrp(
            guid,
            count,
            update=self.random.choice(UPDATES),
            mode=LrpDefinition.GLOBAL if is_global else LrpDefinition.REPLICATED,
            rollout=Rollout(state=self.random.choice([Rollout.ROLLING, Rollout.DONE])),
            stopped=rng() < 0.1,
            removing=rng() < 0.1,
        )
        if rng() < 0.9:
            self.rows.append(lrp)
        for index in range(count + self.random.choice([0, 2])):
            self.rows += self._instances(guid, index, is_global)

    def _instances(self, guid: str, index: int, is_global: bool) -> Iterator[ActualLrp]:
        for presence, likely in enumerate((0.9, 0.2, 0.1)):
            if self.random.random() < likely:
                yield self._instance(guid, index, presence, is_global)

    def _instance(self, guid: str, index: int, presence: int, is_global: bool) -> ActualLrp:
        state = ActualLrp.RUNNING
        if presence == ActualLrp.ORDINARY:
            others = [ActualLrp.CLAIMED, ActualLrp.UNCLAIMED, ActualLrp.CRASHED]
            state = self.random.choice([ActualLrp.RUNNING] * 4 + others)
        cell_id = f"cell-{self.random.randrange(6)}"
        is_on_cell = state in (ActualLrp.RUNNING, ActualLrp.CLAIMED)
        row = an_instance(
            guid,
            index,
            state,
            presence=presence,
            instance_guid=f"{guid}-{index}-{presence}",
            cell_id=cell_id if is_on_cell else "",
            definition_revision=self.random.choice([2, 3]),
            routable=is_on_cell and self.random.random() < 0.8,
            since=at(NOW - self.random.choice([1, 100])),
        )
        row.needs.cell_id = cell_id if is_global else ""
        return row

    def _sent(self) -> Iterator[RowVersion]:
        for row in self.snapshot.instances.values():
            if self.random.random() < 0.1:
                name = self.random.choice(["EvacuateInstance", "RetireInstance"])
                yield RowVersion(name, row.instance_guid, row.provenance.revision)


@pytest.mark.integration
@given(st.integers(0, 10**6))
@settings(max_examples=60, deadline=None)
def test_convergence_pass_interrupted_at_every_yield_gives_the_same_result(seed: int) -> None:
    """Two passes are interleaved, to detect any state that they share."""
    rows = RandomRows(seed)
    keys = list(all_keys(rows.snapshot))
    undivided = converge(rows.snapshot, keys, NOW, sent=rows.sent)
    passes = [converge_in_steps(rows.snapshot, keys, NOW, sent=rows.sent) for _ in range(2)]
    results = []
    while passes:
        for each in list(passes):
            try:
                next(each)
            except StopIteration as end:
                results.append(end.value)
                passes.remove(each)
    assert results == [undivided, undivided]


@pytest.mark.integration
@given(st.integers(0, 10**6))
@settings(max_examples=60, deadline=None)
def test_count_of_unavailable_indexes_stays_correct_as_instances_stop(seed: int) -> None:
    """The reference implementation recounts all indexes after each stop."""
    rows = RandomRows(seed)
    for guid, desired in rows.snapshot.desired.items():
        desired.update.CopyFrom(STOP_FIRST)
        planner = RepairPlanner(rows.snapshot, NOW, ConvergenceLimits(), None, sent=rows.sent)
        process = run_to_completion(
            assign_places(planner, desired, rows.snapshot.instance_index.rows_of(guid))
        )
        run_to_completion(process.prepare())
        for slot in list(process.slots.values())[:20]:
            assert process.unserved_elsewhere(slot) == unserved(process, slot), guid
            for row in list(slot.rows())[:1]:
                process.end(row, "the test says so")


def unserved(process, excluded) -> int:  # type: ignore[no-untyped-def]
    """Naively count the other indexes that should have an instance but have no available one."""
    alone = [
        [row]
        for place, row in process.settled.items()
        if place not in process.slots and process._accepts_instance(row.cell_id)
    ]
    slots = [list(slot.rows()) for slot in process.open_slots() if slot is not excluded]
    return sum(not any(map(process.is_available, rows)) for rows in alone + slots)


BIG = 10 * ROWS


def running(definition_revision: int = 3, **fields: object) -> list[ActualLrp]:
    fields.setdefault("definition_revision", definition_revision)
    return [an_instance("web", n, since=at(NOW - 100), **fields) for n in range(BIG)]


def the_lrp(**fields: object) -> DesiredLrp:
    fields.setdefault("update", UpdatePolicy(max_in_flight=BIG))
    return an_lrp("web", BIG, **fields)


LARGE = {
    "all are to be made": [the_lrp()],
    "all are updated": [the_lrp(), *running(2)],
    "all are updated, stopped first": [the_lrp(update=STOP_FIRST), *running(2)],
    "all are made anew": [
        the_lrp(update=UpdatePolicy(strategy=UpdatePolicy.RECREATE)),
        *running(2),
    ],
    "all are being moved": [
        the_lrp(),
        *running(presence=ActualLrp.EVACUATING, instance_guid=""),
    ],
    "all are on a lost cell": [the_lrp(), *running(cell_id="cell-2")],
    "all are too many": [an_lrp("web", 0), *running()],
    "all are stopped": [the_lrp(stopped=True), *running()],
    "all are of no LRP": running(),
    "all wait for time": [the_lrp(update=UpdatePolicy(min_healthy_ms=10**7)), *running()],
}


@pytest.mark.parametrize("title", LARGE)
def test_large_lrp_is_converged_in_bounded_steps(title: str) -> None:
    """Whatever repairs an LRP needs, the number of rows handled between two yields is bounded."""
    rows = [*LARGE[title]]
    for number, row in enumerate(rows):
        if isinstance(row, ActualLrp):
            row.instance_guid = f"i-{number}"
    cells = [a_cell("cell-1"), a_cell("cell-2", Cell.MISSING), *map(a_cell, ("a", "b", "c"))]
    snapshot = a_snapshot(*cells, *rows)
    counted = Counted()
    sheet_steps = converge_in_steps(snapshot, all_keys(snapshot), NOW, sent=counted)
    steps, most = 0, 0
    for _ in sheet_steps:
        steps += 1
        most, counted.lookups = max(most, counted.lookups), 0
    assert steps >= BIG / ROWS
    assert most <= 4 * ROWS


class Counted(set[RowVersion]):
    """A set of in-flight decisions that counts its lookups, to measure the rows that a pass
    handles.
    """

    lookups = 0

    def __bool__(self) -> bool:
        return True

    def __len__(self) -> int:
        return 1

    def __contains__(self, about: object) -> bool:
        self.lookups += 1
        return False


class TestAuction:
    def snapshot(self) -> ClusterSnapshot:
        rows = [
            an_instance(f"p{n % 7}", n // 7, ActualLrp.UNCLAIMED, instance_guid=f"i{n}")
            for n in range(700)
        ]
        lrps = [an_lrp(f"p{n}", 100) for n in range(7)]
        tasks = [a_task(f"t{n}") for n in range(300)]
        return a_snapshot(a_cell("a"), a_cell("b"), *lrps, *rows, *tasks)

    def test_pending_work_is_in_auction_order(self) -> None:
        pending = pending_work(self.snapshot(), NOW)
        assert len(pending) == 1000
        assert pending == ordered(pending)

    def test_hold_replacements_excludes_only_replacements_of_suspects(self) -> None:
        suspect = an_instance("p0", 3, presence=ActualLrp.SUSPECT, instance_guid="s")
        replacement = an_instance("p0", 3, ActualLrp.UNCLAIMED, instance_guid="r")
        other = an_instance("p0", 4, ActualLrp.UNCLAIMED, instance_guid="o")
        snapshot = a_snapshot(an_lrp("p0", 9), suspect, replacement, other)
        held = pending_work(snapshot, NOW, hold_replacements=True)
        assert [work_item.row_guid for work_item in held] == ["o"]
        assert [work_item.row_guid for work_item in pending_work(snapshot, NOW)] == ["r", "o"]

    @pytest.mark.integration
    def test_auction_interrupted_at_every_yield_gives_the_same_plan(self) -> None:
        snapshot = self.snapshot()
        pending = pending_work(snapshot, NOW)
        undivided = run_auction(pending, CellTable.of(snapshot), RULES)
        steps = run_auction_in_steps(pending, CellTable.of(snapshot), RULES)
        for _ in pending:
            next(steps)
        assert run_to_completion(steps) == undivided
        assert undivided.placements
        assert undivided.rejections

    @pytest.mark.integration
    def test_in_flight_placements_reserve_capacity(self) -> None:
        snapshot, in_flight = self.snapshot(), InFlight()
        plan = run_auction(pending_work(snapshot, NOW), CellTable.of(snapshot), RULES)
        for placement in plan.placements:
            in_flight.sent(placement.decision(), placement, NOW)
        cells = CellTable.of(snapshot)
        in_flight.book_into(cells)
        placed = [
            work_item
            for work_item in pending_work(snapshot, NOW)
            if work_item.row_guid not in in_flight.rows()
        ]
        assert not run_auction(placed, cells, RULES).placements
