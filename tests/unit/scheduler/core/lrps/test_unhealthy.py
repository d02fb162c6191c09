"""Instances whose health checks fail: when they restart, and when that fails a new version."""

import pytest

from diegod.v1.definition_pb2 import UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.scheduler.core.worlds import BrainWorld, a_world

PROVEN = UpdatePolicy(min_healthy_ms=5000, watch_ms=60_000)


def all_unhealthy(world: BrainWorld) -> None:
    for row in world.board.instances("web"):
        world.actors.is_unhealthy(row, "no answer within 1 s")


def serving(world: BrainWorld) -> int:
    return sum(row.routable and not row.stopping for row in world.board.instances("web"))


class TestRestarts:
    @pytest.mark.parametrize(("max_unavailable", "at_a_time"), [(0, 1), (1, 1), (2, 2)])
    def test_restarts_are_limited_by_max_unavailable(
        self, max_unavailable: int, at_a_time: int
    ) -> None:
        policy = UpdatePolicy(max_unavailable=max_unavailable, order=UpdatePolicy.STOP_FIRST)
        world = a_world(instances=4, update=policy)
        all_unhealthy(world)
        assert world.converge() == ["RetireInstance web"] * at_a_time
        assert world.converge() == []
        assert serving(world) == 4 - at_a_time

    def test_next_restart_waits_until_the_first_instance_serves_again(self) -> None:
        world = a_world(instances=2)
        all_unhealthy(world)
        world.converge()
        (first,) = (row for row in world.board.instances("web") if row.stopping)
        world.actors.remove_row(first)
        assert world.instance("web", first.index).state == ActualLrp.CRASHED
        assert world.converge() == ["UnclaimInstance web"]
        world.auction()
        assert world.converge() == []
        world.actors.run_cells()
        assert world.converge() == ["RetireInstance web"]

    def test_recovered_instance_is_not_restarted(self) -> None:
        world = a_world(instances=2)
        all_unhealthy(world)
        world.converge()
        (other,) = (row for row in world.board.instances("web") if not row.stopping)
        world.actors.is_unhealthy(other, "")
        world.settle()
        assert world.instance("web", other.index).instance_guid == other.instance_guid

    def test_single_instance_is_restarted_and_counts_as_crashed(self) -> None:
        world = a_world(instances=1)
        all_unhealthy(world)
        world.settle()
        row = world.instance("web", 0)
        assert (row.state, row.crash_count) == (ActualLrp.RUNNING, 1)
        assert row.crash_reason == "became unhealthy: no answer within 1 s"


class TestNewVersionMonitoring:
    def updated(self) -> BrainWorld:
        """Return a world in which the first new instance runs, and no other was replaced."""
        world = a_world(instances=3, cells=3, update=PROVEN)
        world.actors.lrp("web", 3, definition="v2", update=PROVEN)
        world.settle()
        return world

    def test_first_unhealthy_new_instance_rolls_back_the_update(self) -> None:
        world = self.updated()
        old = {row.instance_guid for row in world.board.instances("web") if row.index < 2}
        world.actors.is_unhealthy(world.instance("web", 2), "status 500")
        world.settle_in_time()
        rollout = world.board.desired_lrp("web").rollout
        assert rollout.rolled_back
        assert "status 500" in rollout.reason
        assert old <= {row.instance_guid for row in world.board.instances("web")}
        assert world.rollout("web") == "DONE"

    @pytest.mark.parametrize(("after_s", "goes_back"), [(59, True), (61, False)])
    def test_finished_update_rolls_back_on_a_crash_within_watch_ms(
        self, after_s: int, goes_back: bool
    ) -> None:
        world = self.updated()
        while world.rollout("web") != "DONE":
            world.wait(1)
            world.settle()
        world.wait(after_s)
        world.actors.crash(world.instance("web", 0))
        world.settle()
        assert world.board.desired_lrp("web").rollout.rolled_back == goes_back

    def test_unhealthy_instance_rolls_back_to_a_version_that_was_never_stable(self) -> None:
        """The previous version still serves, so it is a valid rollback target."""
        world = BrainWorld()
        world.actors.cell("cell-1")
        world.actors.lrp("web", 2, update=PROVEN)
        world.settle()
        world.actors.lrp("web", 2, definition="v2", update=PROVEN)
        world.settle()
        assert not world.board.desired_lrp("web").rollout.way_back_revision
        new = world.instance("web", 1)
        world.actors.is_unhealthy(new, "status 500")
        world.settle()
        assert world.board.desired_lrp("web").rollout.rolled_back

    def test_first_version_is_not_rolled_back(self) -> None:
        world = a_world(instances=2, update=PROVEN)
        world.wait(10)
        world.actors.crash(world.instance("web", 0))
        world.settle()
        assert world.board.desired_lrp("web").version == 1
        assert world.rollout("web") == "DONE"
