"""The cluster-wide metrics that the active brain exports."""

from collections.abc import Mapping

from diegod.node.metrics.cluster_metrics import ClusterFigures, missing_instances
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.status.problems import LrpFacts, ProblemFacts, find_problems
from diegod.telemetry.health import Figure
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Task, TaskSchedule
from tests.unit.scheduler.core.rows import NOW, a_snapshot, a_task, an_instance, an_lrp, at


async def told(figures: ClusterFigures) -> Mapping[tuple[str, ...], float]:
    return {
        (each.name, *each.labels.values()): each.value
        for each in await figures.measure()
        if isinstance(each, Figure)
    }


async def test_only_unhealthy_lrps_have_their_own_series() -> None:
    crashed = an_instance("bad", state=ActualLrp.CRASHED, crash_count=5, domain="shop")
    snapshot = a_snapshot(
        an_lrp("good", domain="shop"),
        an_instance("good"),
        an_lrp("bad", 2, domain="shop"),
        crashed,
        a_task("t"),
    )
    lrps = [LrpFacts(snapshot.desired["bad"], [crashed])]
    reply, _ = find_problems(ProblemFacts(GetStatusReply(), lrps=lrps), NOW)
    found = await told(ClusterFigures(lambda: (snapshot, NOW), lambda: reply))
    assert found["brain_tasks", "PENDING"] == 1
    assert found["brain_instances", "CRASHED"] == found["brain_instances", "RUNNING"] == 1
    assert found["lrp_missing_instances", "shop", "bad"] == 2
    assert found["lrp_crash_looping_instances", "shop", "bad"] == 1
    assert not [each for each in found if "good" in each]


async def test_a_standby_brain_exports_no_cluster_metrics() -> None:
    assert await told(ClusterFigures(lambda: None)) == {}


async def test_the_last_success_metric_outlives_its_task() -> None:
    schedule = TaskSchedule(name="backup-db", last_task_guid="b1")
    ended = a_task("b1", Task.COMPLETED, completed_at=at(NOW - 50))
    seen: list[ClusterSnapshot] = [a_snapshot(schedule, ended)]
    facts = ProblemFacts(GetStatusReply(), schedules=[schedule])
    figures = ClusterFigures(lambda: (seen[-1], NOW), lambda: find_problems(facts, NOW)[0])
    name = ("schedule_success_timestamp_seconds", "backup-db")
    assert (await told(figures))[name] == NOW - 50
    failed = a_task("b2", Task.COMPLETED, completed_at=at(NOW), failed=True)
    schedule.last_task_guid, schedule.last_outcome = "b2", TaskSchedule.FAILED
    seen.append(a_snapshot(schedule, failed))
    found = await told(figures)
    assert found[name] == NOW - 50
    assert found["schedule_failed", "backup-db"] == 1
    seen.append(a_snapshot())
    assert name not in await told(figures), "the schedule is gone"


def test_missing_instances_are_counted_for_replicated_stopped_and_global_lrps() -> None:
    assert missing_instances(an_lrp("web", 3), rows=3, running=1, has_ready=True) == 2
    assert missing_instances(an_lrp("web", 3), rows=5, running=5, has_ready=True) == 0
    assert missing_instances(an_lrp("web", 3, stopped=True), rows=0, running=0, has_ready=True) == 0
    everywhere = an_lrp("logs", 1, mode=LrpDefinition.GLOBAL)
    assert missing_instances(everywhere, rows=4, running=3, has_ready=True) == 1


def test_lrp_with_only_standbys_counts_as_missing_one_instance() -> None:
    lrp = an_lrp("db", 2)
    assert missing_instances(lrp, rows=2, running=2, has_ready=False) == 0
    lrp.update.allow_standbys = True
    assert missing_instances(lrp, rows=2, running=2, has_ready=True) == 0
    assert missing_instances(lrp, rows=2, running=2, has_ready=False) == 1
