"""If more than half of at least three cells are lost within one TTL, repairs pause."""

import pytest

from diegod.models.cluster.mass_loss import MassLoss, mass_loss
from diegod.scheduler.core.limits import ConvergenceLimits
from tests.unit.scheduler.core.worlds import LIMITS, BrainWorld


def a_world(cells: int) -> BrainWorld:
    world = BrainWorld()
    for number in range(1, cells + 1):
        world.actors.cell(f"cell-{number}")
    return world


def in_force(world: BrainWorld, limits: ConvergenceLimits = LIMITS) -> MassLoss | None:
    snapshot = world.snapshot()
    return mass_loss(snapshot.missing, snapshot.present_count, world.board.now, limits)


@pytest.mark.parametrize(
    ("cells", "lost", "held"),
    [(1, 1, False), (2, 2, False), (3, 1, False), (3, 2, True), (4, 2, False), (4, 3, True)],
)
def test_mass_loss_needs_more_than_half_of_at_least_three_cells(
    cells: int, lost: int, held: bool
) -> None:
    world = a_world(cells)
    world.actors.lose(*[f"cell-{number}" for number in range(1, lost + 1)])
    cell_ids = tuple(f"cell-{number}" for number in range(1, lost + 1))
    expected = MassLoss(lost, cells, world.board.now + 300, cell_ids) if held else None
    assert in_force(world) == expected


def test_cells_lost_one_after_the_other_are_not_a_mass_loss() -> None:
    world = a_world(4)
    for cell_id in ("cell-1", "cell-2"):
        world.actors.lose(cell_id)
        world.wait(11)
    world.actors.lose("cell-3")
    assert in_force(world) is None


def test_losses_within_one_ttl_count_together() -> None:
    world = a_world(4)
    for cell_id in ("cell-1", "cell-2", "cell-3"):
        world.actors.lose(cell_id)
        world.wait(5)
    assert in_force(world).lost == 3


def test_cells_missing_since_long_ago_do_not_count() -> None:
    world = a_world(5)
    world.actors.lose("cell-4", "cell-5")
    world.wait(3600)
    world.actors.lose("cell-1")
    assert in_force(world) is None
    world.actors.lose("cell-2")
    assert in_force(world) == MassLoss(2, 3, world.board.now + 300, ("cell-1", "cell-2"))


def test_repairs_are_paused_for_at_most_5_minutes_after_a_mass_loss() -> None:
    world = a_world(3)
    world.actors.lose("cell-1", "cell-2")
    world.wait(299)
    assert in_force(world) is not None
    world.wait(1)
    assert in_force(world) is None


def test_repairs_resume_when_enough_cells_return_after_a_mass_loss() -> None:
    world = a_world(3)
    world.actors.lose("cell-1", "cell-2")
    world.actors.cell("cell-1")
    assert in_force(world) is None


def test_mass_loss_percent_is_configurable() -> None:
    world = a_world(4)
    world.actors.lose("cell-1", "cell-2")
    assert in_force(world, ConvergenceLimits(mass_loss_percent=49)) is not None


class TestDuringMassLoss:
    def lost(self) -> BrainWorld:
        world = a_world(3)
        world.actors.lrp("web", 3)
        world.actors.task("backup")
        world.actors.task("done", retention_ms=1000)
        world.settle()
        world.actors.complete_task("done")
        world.wait(2)
        world.actors.lose("cell-1", "cell-2")
        return world

    def test_no_workload_is_stopped_or_replaced_while_repairs_are_paused(self) -> None:
        repairs = self.lost().repairs()
        assert repairs.decisions == ()
        assert repairs.mass_loss.reason.startswith("2 of 3 cells were lost at once")
        assert repairs.next_deadline == repairs.mass_loss.until

    def test_repairs_resume_when_the_mass_loss_pause_expires(self) -> None:
        world = self.lost()
        world.wait(300)
        done = world.converge()
        assert done.count("SuspectInstance web") == done.count("CreateInstance web") == 2
        assert "ExpireTask done" in done

    def test_cells_that_return_while_repairs_are_paused_keep_their_instances(self) -> None:
        world = self.lost()
        before = world.states("web")
        world.converge()
        world.wait(60)
        for cell_id in ("cell-1", "cell-2"):
            world.actors.cell(cell_id)
        assert world.converge() == ["ExpireTask done"]
        assert world.states("web") == before

    def test_new_workloads_are_still_created_placed_and_restarted(self) -> None:
        world = self.lost()
        world.actors.lrp("api", 1)
        assert world.converge() == ["CreateInstance api"]
        assert [p.cell_id for p in world.auction().placements] == ["cell-3"]
        world.actors.claim(world.instance("api", 0))
        world.actors.crash(world.instance("api", 0))
        assert world.converge() == ["UnclaimInstance api"]

    def test_user_removal_still_stops_instances_on_present_cells(self) -> None:
        world = self.lost()
        world.actors.remove_lrp("web")
        assert world.converge() == ["RetireInstance web"]
        assert [state for state in world.states("web") if state.endswith("stopping")] == [
            state for state in world.states("web") if "cell-3" in state
        ]
