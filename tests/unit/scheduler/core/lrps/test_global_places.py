"""GLOBAL LRPs: one instance on each cell that may run it."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.v1.definition_pb2 import CrashPolicy, LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.scheduler.core.worlds import BrainWorld

AT_ONCE = UpdatePolicy(min_healthy_ms=0)


def everywhere(cells: int = 3, **lrp: object) -> BrainWorld:
    world = BrainWorld()
    for number in range(1, cells + 1):
        world.actors.cell(f"cell-{number}")
    world.actors.lrp("agent", mode=LrpDefinition.GLOBAL, **lrp)
    world.settle()
    return world


def where(world: BrainWorld) -> list[str]:
    return sorted(row.cell_id for row in world.board.instances("agent"))


def on(world: BrainWorld, cell_id: str) -> ActualLrp:
    rows = world.board.instances("agent")
    (row,) = (row for row in rows if row.needs.cell_id == cell_id)
    return row


def test_each_cell_gets_one_instance_with_its_own_index() -> None:
    world = everywhere(3)
    assert where(world) == ["cell-1", "cell-2", "cell-3"]
    assert [row.index for row in world.board.instances("agent")] == [0, 1, 2]
    assert world.rollout("agent") == "DONE"
    assert world.converge() == []


def test_new_cell_gets_its_instance_without_a_full_convergence_pass() -> None:
    world = everywhere(2)
    world.snapshot()
    world.actors.cell("cell-9")
    touched = world.snapshot().apply_changes([world.board.history[-1]])
    decisions = world.repairs(touched.keys).decisions
    assert [(d.action.index, d.action.cell_id) for d in decisions] == [(2, "cell-9")]
    world.settle()
    assert where(world) == ["cell-1", "cell-2", "cell-9"]


def test_new_instance_gets_the_lowest_free_index() -> None:
    world = everywhere(3)
    world.actors.lose("cell-2")
    world.actors.control_cell("REMOVE", "cell-2")
    world.settle()
    world.actors.cell("cell-9")
    world.settle()
    assert {row.needs.cell_id: row.index for row in world.board.instances("agent")} == {
        "cell-1": 0,
        "cell-9": 1,
        "cell-3": 2,
    }


def test_instances_run_only_on_eligible_cells() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1", placement_tags=["gpu"])
    world.actors.cell("cell-2")
    world.actors.lrp("agent", mode=LrpDefinition.GLOBAL)
    world.settle()
    assert where(world) == ["cell-2"]
    world.actors.lrp("tagged", mode=LrpDefinition.GLOBAL, tags=["gpu"])
    world.settle()
    assert [r.cell_id for r in world.board.instances("tagged")] == ["cell-1"]


def test_cordoned_or_unhealthy_cell_keeps_its_instance_but_gets_no_new_one() -> None:
    world = everywhere(2)
    world.actors.cell("cell-3", unhealthy_reason="disk full")
    world.actors.control_cell("CORDON", "cell-1")
    world.settle()
    assert where(world) == ["cell-1", "cell-2"]
    world.actors.lrp("agent", definition="v2", mode=LrpDefinition.GLOBAL)
    world.settle()
    # The instance on the cordoned cell cannot be recreated, so the update skips it.
    assert where(world) == ["cell-1", "cell-2"]
    assert world.rollout("agent") == "DONE"
    world.actors.control_cell("UNCORDON", "cell-1")
    world.settle()
    wanted = world.board.desired_lrp("agent").definition_revision
    assert {row.definition_revision for row in world.board.instances("agent")} == {wanted}


def test_instance_on_a_missing_cell_is_suspect_and_not_replaced() -> None:
    world = everywhere(4)
    world.actors.lose("cell-1")
    assert world.converge() == ["SuspectInstance agent"]
    assert world.converge() == []
    world.actors.cell("cell-1")
    assert world.converge() == ["UnsuspectInstance agent"]
    assert world.converge() == []


def test_instance_on_a_removed_cell_is_retired() -> None:
    world = everywhere(4)
    world.actors.lose("cell-1")
    world.converge()
    world.actors.control_cell("REMOVE", "cell-1")
    assert world.converge() == ["RetireInstance agent"]
    assert where(world) == ["cell-2", "cell-3", "cell-4"]


def test_instance_stops_on_drain_and_is_recreated_on_uncordon() -> None:
    world = everywhere(2)
    world.actors.control_cell("DRAIN", "cell-1")
    assert world.converge() == ["RetireInstance agent"]
    world.settle()
    assert where(world) == ["cell-2"]
    world.actors.control_cell("UNCORDON", "cell-1")
    world.settle()
    assert where(world) == ["cell-1", "cell-2"]


def test_crashed_instance_restarts_on_the_same_cell() -> None:
    world = everywhere(2, crash_policy=CrashPolicy(immediate_restarts=5))
    world.actors.crash(on(world, "cell-2"))
    assert world.converge() == ["UnclaimInstance agent"]
    world.settle()
    assert where(world) == ["cell-1", "cell-2"]


def test_update_proceeds_cell_by_cell_and_stops_first() -> None:
    world = everywhere(3)
    world.actors.lrp("agent", definition="v2", mode=LrpDefinition.GLOBAL, update=AT_ONCE)
    for _ in range(3):
        assert world.converge() == ["RetireInstance agent"]
        assert world.converge() == []
        world.actors.run_cells()
        assert world.converge() == ["CreateInstance agent"]
        world.auction()
        assert world.converge() == []
        world.actors.run_cells()
    assert world.converge() == ["FinishRollout agent"]
    assert where(world) == ["cell-1", "cell-2", "cell-3"]


def test_retired_instance_is_recreated_on_its_cell() -> None:
    world = everywhere(2)
    before = on(world, "cell-1")
    world.actors.retire("agent", before.index)
    world.settle()
    assert on(world, "cell-1").instance_guid != before.instance_guid


def test_removal_deletes_all_instances_and_the_lrp() -> None:
    world = everywhere(3)
    world.actors.remove_lrp("agent")
    world.settle()
    assert world.board.instances("agent") == []
    assert world.board.desired_lrp("agent") is None


def test_changing_the_mode_adjusts_the_instances() -> None:
    world = everywhere(3)
    world.actors.lrp("agent", 1, definition="v2")
    world.settle()
    assert len(where(world)) == 1
    world.actors.lrp("agent", 1, definition="v3", mode=LrpDefinition.GLOBAL)
    world.settle()
    assert where(world) == ["cell-1", "cell-2", "cell-3"]


CELLS = 4
EVENTS = [
    *["lose", "return", "remove", "drain", "uncordon", "cordon"],
    *["crash", "retire", "update", "obey", "obey", "wait"],
]
STEPS = st.tuples(st.sampled_from(EVENTS), st.integers(0, CELLS - 1), st.booleans())


@pytest.mark.integration
@settings(max_examples=60, deadline=None)
@given(st.lists(STEPS, min_size=1, max_size=20))
def test_random_events_converge_to_one_instance_per_cell(
    story: list[tuple[str, int, bool]],
) -> None:
    world = everywhere(CELLS, update=AT_ONCE, crash_policy=CrashPolicy(immediate_restarts=100))
    for event, number, then_converge in story:
        _apply_event(world, event, f"cell-{number + 1}")
        if then_converge:
            if any(each.startswith("Unsuspect") for each in world.converge()):
                world.converge()  # a returned instance may need to be replaced or moved
            assert world.converge() == []
            world.auction()
        ordinary = [
            row.needs.cell_id
            for row in world.board.instances("agent")
            if row.presence == ActualLrp.ORDINARY and not row.stopping
        ]
        assert len(ordinary) == len(set(ordinary))
    for number in range(1, CELLS + 1):
        if not world.snapshot().is_present(f"cell-{number}"):
            world.actors.cell(f"cell-{number}")
        world.actors.control_cell("UNCORDON", f"cell-{number}")
    world.settle_in_time()
    assert where(world) == [f"cell-{number}" for number in range(1, CELLS + 1)]
    wanted = world.board.desired_lrp("agent").definition_revision
    assert {row.definition_revision for row in world.board.instances("agent")} == {wanted}
    assert world.rollout("agent") == "DONE"


def _apply_event(world: BrainWorld, event: str, cell_id: str) -> None:
    actors, snapshot = world.actors, world.snapshot()
    is_known, is_present = cell_id in snapshot.cells, snapshot.is_present(cell_id)
    rows = [row for row in world.board.instances("agent") if row.cell_id == cell_id]
    match event:
        case "lose" if is_present:
            actors.lose(cell_id)
        case "remove" if is_known and not is_present:
            actors.control_cell("REMOVE", cell_id)
        case "return":
            actors.cell(cell_id)
        case "drain" | "uncordon" | "cordon" if is_known:
            actors.control_cell(event.upper(), cell_id)
        case "crash" if rows and is_present:
            actors.crash(rows[0])
        case "retire" if is_present and [r for r in rows if r.presence == ActualLrp.ORDINARY]:
            actors.retire("agent", rows[0].index)
        case "update":
            definition = f"v{world.board.revision}"
            actors.lrp(
                "agent",
                definition=definition,
                mode=LrpDefinition.GLOBAL,
                update=AT_ONCE,
                crash_policy=CrashPolicy(immediate_restarts=100),
            )
        case "obey":
            actors.run_cells()
        case "wait":
            world.wait(10)
