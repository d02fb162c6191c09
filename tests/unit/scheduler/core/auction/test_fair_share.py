"""The order of placement when capacity is scarce, and protection against starvation."""

from dataclasses import replace

from diegod.scheduler.core.auction.domain_use import DomainUse
from diegod.scheduler.core.auction.pending_work import ordered
from diegod.scheduler.core.auction.work_item import PendingWork
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.record_pb2 import Cell, Domain, PlacementNeeds, Resources, Task
from tests.unit.scheduler.core.auction.test_work_queue import Brain, placed, small_cell
from tests.unit.scheduler.core.auction_inputs import instance, task
from tests.unit.scheduler.core.rows import NOW, a_cell, a_change, a_snapshot, a_task, an_lrp, at


def waiting(guid: str, since: int = 0, priority: int = 50, domain: str = "") -> PendingWork:
    return replace(task(guid), since=float(since), priority=priority, domain=domain)


def titles(pending: list[PendingWork]) -> list[str]:
    return [each.title for each in ordered(pending)]


def test_highest_priority_is_placed_first() -> None:
    urgent = waiting("urgent", since=9, priority=51)
    first = instance("web")
    assert titles([waiting("early"), first, urgent]) == ["urgent", "web/0", "early"]


def test_every_tenth_placement_goes_to_the_oldest_workload_of_lower_priority() -> None:
    urgent = [waiting(f"u{number:02}", number, 90) for number in range(30)]
    low = [waiting("low", 1, 10), waiting("usual", 2)]
    order = titles([*urgent, *low])
    assert [order.index("low"), order.index("usual")] == [9, 19]
    assert [each for each in order if each[0] == "u" and each != "usual"] == titles(urgent)


def test_the_only_task_of_one_domain_does_not_wait_behind_a_thousand_of_another() -> None:
    many = [waiting(f"m{number:03}", number, domain="batch") for number in range(1000)]
    order = titles(
        [*many, waiting("one", 2000, domain="shop"), waiting("two", 2001, domain="shop")]
    )
    assert order[:5] == ["m000", "one", "m001", "two", "m002"]


def quota(domain: str, memory_mb: int) -> Domain:
    return Domain(domain=domain, quota=DomainQuota(memory_mb=memory_mb))


def a_waiting_task(guid: str, domain: str, age: int, priority: int | None = None) -> Task:
    row = a_task(guid, domain=domain, created_at=at(NOW - age))
    if priority is not None:
        row.needs.priority = priority
    return row


def test_domains_get_placements_in_proportion_to_their_quotas() -> None:
    rows = [a_waiting_task(f"{name}{n}", name, 100 - n) for name in "ab" for n in range(9)]
    brain = Brain(a_snapshot(small_cell(9), quota("a", 10_000), quota("b", 20_000), *rows))
    got = placed(brain.round(everything=True))
    assert [sum(each.startswith(name) for each in got) for name in "ab"] == [3, 6]


def test_exhausted_memory_quota_blocks_only_its_own_domain() -> None:
    memory_mb = a_task("any").needs.resources.memory_mb
    rows = [a_waiting_task(f"{name}{n}", name, 100 - n) for name in "ab" for n in range(3)]
    brain = Brain(a_snapshot(small_cell(9), quota("a", 2 * memory_mb), *rows))
    (plan,) = brain.round(everything=True)
    assert sorted(placed([plan])) == ["a0", "a1", "b0", "b1", "b2"]
    (refusal,) = plan.rejections
    assert refusal.text == (
        f"waiting for quota in domain a: {2 * memory_mb} of {2 * memory_mb} MB are "
        f"in use, and the task needs {memory_mb} MB"
    )
    raised = brain.snapshot.apply_changes([a_change(quota("a", 0), 99)])
    assert raised.capacity_grew
    assert placed(brain.round(capacity_grew=True)) == ["a2"]


def test_desired_lrps_count_against_the_quota_before_they_run() -> None:
    web = an_lrp("web", 3, domain="a")
    web.needs.CopyFrom(PlacementNeeds(resources=Resources(memory_mb=100)))
    snapshot = a_snapshot(quota("a", 350), web)
    use = DomainUse(snapshot)
    assert use.waits(replace(task("t", 51), domain="a"))
    assert not use.waits(replace(task("t", 50), domain="a"))
    assert not use.waits(replace(instance("web", 2, 100), domain="a"))
    web.stopped = True
    snapshot.apply_changes([a_change(web, 9)])
    assert not use.waits(replace(task("t", 350), domain="a"))


def test_queue_gives_scarce_capacity_to_the_higher_priority() -> None:
    rows = [a_waiting_task("old", "", 99), a_waiting_task("urgent", "", 1, 80)]
    rows.append(a_waiting_task("last", "", 999, 0))
    brain = Brain(a_snapshot(small_cell(1), *rows))
    assert placed(brain.round(everything=True)) == ["urgent"]


def test_queue_prevents_starvation_across_rounds() -> None:
    rows = [a_waiting_task(f"u{n:02}", "", 99 - n, 80) for n in range(30)]
    brain = Brain(a_snapshot(small_cell(1), *rows, a_waiting_task("low", "", 1, 0)))
    got = placed(brain.round(everything=True))
    for _ in range(14):
        got += placed(brain.round(capacity_grew=True))
    assert got.index("low") == 9


def test_share_of_a_domain_without_usage_is_zero() -> None:
    cell: Cell = a_cell()
    assert DomainUse(a_snapshot(cell)).share(waiting("t")) == 0
