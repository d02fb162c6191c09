"""Which workloads enter the auction, and in which order."""

from hypothesis import given
from hypothesis import strategies as st

from diegod.contracts.strategy import Work
from diegod.models.definitions.features import CONFINED_DOMAINS
from diegod.scheduler.core.auction.pending_work import ordered, pending_work
from diegod.scheduler.core.auction.work_item import PendingWork
from diegod.v1.record_pb2 import Domain
from tests.unit.scheduler.core.worlds import BrainWorld


def work_item(kind: str, guid: str, index: int = 0, memory_mb: int = 128) -> PendingWork:
    work = Work(kind, guid, index, memory_mb, 256, 1, "preloaded:busybox")
    return PendingWork(work, f"{guid}-{index}", 1)


def titles(pending: list[PendingWork]) -> list[str]:
    return [work_item.title for work_item in pending]


def test_every_app_gets_one_instance_before_any_gets_its_second() -> None:
    pending = [
        work_item("lrp", "web", 2, 4096),
        work_item("lrp", "web", 1, 64),
        work_item("task", "pebble", memory_mb=1),
        work_item("task", "boulder", memory_mb=9999),
        work_item("lrp", "api", 1, 512),
        work_item("lrp", "api", 0, 64),
        work_item("lrp", "web", 0, 512),
    ]
    order = ["web/0", "api/0", "boulder", "pebble", "api/1", "web/1", "web/2"]
    assert titles(ordered(pending)) == order


@given(st.permutations([work_item("lrp", f"p{n}", n % 3, 128) for n in range(8)]))
def test_order_does_not_depend_on_input_order(pending: list[PendingWork]) -> None:
    assert ordered(pending) == ordered(pending[::-1])


def test_unwanted_and_outdated_instances_are_not_pending() -> None:
    world = BrainWorld()
    world.actors.lrp("web", 2)
    world.actors.lrp("old", 1)
    world.actors.task("backup")
    world.converge()
    world.actors.scale("web", 1)
    world.actors.lrp("old", 1, definition="v2")
    assert titles(pending_work(world.snapshot(), world.board.now)) == ["web/0", "backup"]


def test_the_workloads_of_a_confined_domain_need_the_cell_feature() -> None:
    world = BrainWorld()
    world.actors.lrp("web")
    world.actors.task("backup")
    world.converge()
    snapshot = world.snapshot()
    for each in pending_work(snapshot, world.board.now):
        assert not each.work.features
        snapshot.domains[each.domain] = Domain(domain=each.domain, confined=True)
    pending = pending_work(snapshot, world.board.now)
    assert [each.work.features for each in pending] == [(CONFINED_DOMAINS,)] * 2


def test_placed_workloads_are_not_pending() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1")
    world.actors.lrp("web")
    world.actors.task("backup")
    world.converge()
    world.auction()
    assert pending_work(world.snapshot(), world.board.now) == []


def test_hold_replacements_excludes_the_replacements_for_lost_cells() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1")
    world.actors.lrp("web", 1)
    world.settle()
    world.actors.lose("cell-1")
    world.actors.lrp("new", 1)
    world.converge()
    snapshot, now = world.snapshot(), world.board.now
    assert titles(pending_work(snapshot, now)) == ["new/0", "web/0"]
    assert titles(pending_work(snapshot, now, hold_replacements=True)) == ["new/0"]
