"""Updates, drains and dependencies of an LRP in which only the primary is ready."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.scheduler.core.convergence.dependencies import unmet
from diegod.v1.definition_pb2 import Dependency, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.scheduler.core.worlds import BRAIN, BrainWorld
from tests.unit.scheduler.in_memory_bbs import LOCK

ORDERS = pytest.mark.parametrize("order", ["START_FIRST", "STOP_FIRST"])


class Database:
    """The LRP `db`. When its primary stops, the instance with the lowest index takes over."""

    def __init__(self, instances: int, primary: int = 0, cells: int = 3, **update: object) -> None:
        self.world, self.instances = BrainWorld(), instances
        fields = {"allow_standbys": True, "min_healthy_ms": 0, "progress_deadline_ms": 60_000}
        self.update = UpdatePolicy(**(fields | update))
        self.stopped: list[int] = []
        self.failovers = self.fewest_running = 0
        self.broken_revision = 0
        for number in range(cells):
            self.world.actors.cell(f"cell-{number}", zone=f"z{number}")
        self.desire("v1")
        self.world.settle()
        for row in self.running():
            self.world.actors.run_again(row, routable=row.index == primary)

    def desire(self, definition: str) -> None:
        self.world.actors.lrp("db", self.instances, definition=definition, update=self.update)
        self.fewest_running = self.instances

    def running(self) -> list[ActualLrp]:
        rows = self.world.board.instances("db")
        return [row for row in rows if row.state == ActualLrp.RUNNING and not row.stopping]

    def settle(self) -> None:
        board, actors = self.world.board, self.world.actors
        for _ in range(50):
            revision = board.revision
            self.world.converge()
            self.fewest_running = min(self.fewest_running, len(self.running()))
            self.world.auction()
            for row in board.instances("db"):
                if row.stopping:
                    self.stopped.append(row.index)
                    actors.remove_row(row)
                elif row.state == ActualLrp.UNCLAIMED and row.placed_cell_id:
                    actors.claim(row)
                    actors.run(row, routable=False)
            self._elect()
            if board.revision == revision:
                return
        raise AssertionError("the LRP never settled")

    def _elect(self) -> None:
        able = [row for row in self.running() if row.definition_revision != self.broken_revision]
        if able and not any(row.routable for row in able):
            self.world.actors.run_again(min(able, key=lambda row: row.index), routable=True)
            self.failovers += 1


@ORDERS
@pytest.mark.parametrize("max_in_flight", [1, 3])
@pytest.mark.parametrize("primary", [0, 2])
def test_the_primary_is_replaced_last(order: str, max_in_flight: int, primary: int) -> None:
    db = Database(3, primary, order=order, max_in_flight=max_in_flight, max_unavailable=2)
    db.desire("v2")
    db.settle()
    assert db.world.rollout("db") == "DONE"
    assert (sorted(db.stopped), db.stopped[-1], db.failovers) == ([0, 1, 2], primary, 1)


def test_the_primary_waits_until_the_new_standby_has_been_healthy_for_long_enough() -> None:
    db = Database(2, max_in_flight=2, min_healthy_ms=5000)
    db.desire("v2")
    db.settle()
    assert db.stopped == []
    assert db.world.instance("db", 0).routable
    db.world.wait(5)
    db.settle()
    assert db.stopped == [1]


def test_standby_blocks_the_update_without_allow_standbys() -> None:
    db = Database(2, allow_standbys=False)
    db.desire("v2")
    db.settle()
    assert (db.world.rollout("db"), db.stopped) == ("ROLLING", [])


@ORDERS
def test_a_version_that_never_has_a_primary_is_rolled_back(order: str) -> None:
    db = Database(2, order=order)
    db.desire("v2")
    db.broken_revision = db.world.board.desired_lrp("db").definition_revision
    db.settle()
    assert db.world.rollout("db") == "ROLLING"
    db.world.wait(60)
    db.settle()
    rollout = db.world.board.desired_lrp("db").rollout
    assert (db.world.rollout("db"), rollout.rolled_back) == ("DONE", True)
    assert "no instance became ready within 60 s" in rollout.reason
    assert sorted(row.routable for row in db.running()) == [False, True]


def test_unhealthy_instance_does_not_count_as_a_standby() -> None:
    db = Database(1)
    db.desire("v2")
    db.world.converge()
    db.world.auction()
    new = db.world.instance("db", 0)
    db.world.actors.claim(new)
    db.world.actors.run(new, routable=False)
    db.world.actors.is_unhealthy(db.world.instance("db", 0), "status 500")
    db.world.converge()
    assert not db.world.evacuating("db", 0).stopping


@ORDERS
def test_a_drain_moves_the_standby_first_and_one_instance_at_a_time(order: str) -> None:
    db = Database(2, cells=1, order=order)
    db.world.actors.cell("spare")
    db.world.actors.control_cell("DRAIN", "cell-0")
    db.settle()
    assert [row.cell_id for row in db.running()] == ["spare", "spare"]
    assert (db.stopped, db.failovers) == ([1, 0], 1)
    assert db.fewest_running == (2 if order == "START_FIRST" else 1)


def test_the_bbs_does_not_stop_a_standby_that_has_no_replacement() -> None:
    db = Database(2)
    row = db.world.instance("db", 1)
    retire = c.RetireInstance(instance_guid=row.instance_guid, row_revision=row.provenance.revision)
    command = c.Command(retire_instance=retire, lock_name=LOCK, lock_token=db.world.token)
    assert db.world.board.submit(command, BRAIN).reason == Reason.RESOURCE_CONFLICT.value


def test_a_dependency_needs_all_instances_healthy_and_one_ready() -> None:
    db = Database(2)

    def lacks() -> str:
        return unmet(db.world.snapshot(), [Dependency(lrp="db")], "default")

    assert lacks() == ""
    db.world.actors.run_again(db.world.instance("db", 0), routable=False)
    assert lacks() == "waits for lrp db: all its instances are standbys"
    db.world.actors.run_again(db.world.instance("db", 0), routable=True)
    db.world.actors.crash(db.world.instance("db", 1))
    assert lacks() == "waits for lrp db: 1 of 2 healthy"


def test_rollout_failure_names_the_brain_that_does_not_support_standbys() -> None:
    """The brain of this world acquired its lock without features, like one of format 3."""
    db = Database(2)
    db.desire("v2")
    db.world.converge()
    db.world.wait(60)
    assert "FailRollout db" in db.world.converge()
    reason = db.world.board.desired_lrp("db").rollout.reason
    assert reason.startswith(f"{BRAIN} does not support update.allow_standbys")
