"""What is a problem and what is not, when it starts, and who may see it."""

import pytest

from diegod.models.definitions.volume_locations import RESTIC_ROOTFS
from diegod.models.lifecycle.crash_loops import RECOVERED_AFTER_S, is_looping
from diegod.status.problems import PROBLEMS_MAX, find_problems
from diegod.status.problems.facts import CRITICAL, WARNING
from diegod.status.problems.workloads import FAULT_GRACE_S, START_GRACE_S, is_untroubled
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.record_pb2 import Cell, Task, TaskSchedule
from tests.unit.cli.records import NOW, ago
from tests.unit.status.problems.clusters import (
    crashes,
    healthy,
    instance,
    kinds,
    lasting,
    with_instances,
)

ROLLING = {"rollout": {"state": "ROLLING"}}
BROKEN = instance(state="CRASHED", for_s=20, crash_count=3, crash_reason="exit 1")


@pytest.mark.parametrize(
    ("row", "expected"),
    [
        (instance(state="CRASHED", crash_count=2), False),
        (instance(state="CRASHED", crash_count=3), True),
        (instance(crash_count=9, for_s=1), True),
        (instance(crash_count=9, for_s=RECOVERED_AFTER_S), False),
        (instance(crash_count=1, **crashes(30, 18, 6)), True),  # as with `restart: always`
        (instance(crash_count=1, **crashes(500, 260, 20)), True),
        (instance(crash_count=1, **crashes(7200, 3600, 6)), False),
        (instance(crash_count=1, **crashes(330, 320, RECOVERED_AFTER_S)), False),
        (instance(state="CRASHED", finished=True, **crashes(30, 18, 6)), False),
    ],
)
def test_a_crash_loop_is_judged_by_its_rate(row, expected):
    assert is_looping(row, NOW) is expected


@pytest.mark.parametrize(
    ("rows", "changes"),
    [
        ([], {"stopped": True}),
        ([], {"instances": 0}),
        ([], {"removing": True}),
        ([instance(state="CRASHED", finished=True)], {}),
        ([instance(crash_count=1, **crashes(40))], {}),
        ([instance(listening={"closed_ports": [80]})], {"ports": [{"inferred": True}]}),
        ([instance(routable=False), instance(index=1)], {"update": {"allow_standbys": True}}),
    ],
)
def test_an_lrp_in_its_desired_state_has_no_problem(rows, changes):
    assert not lasting(with_instances(healthy(), *rows, **changes)).problems


@pytest.mark.parametrize(
    ("rows", "changes"),
    [
        ([], ROLLING),
        ([instance(state="CLAIMED", for_s=0)], {}),
        ([instance(routable=False, for_s=0)], ROLLING),
        ([instance(state="UNCLAIMED", for_s=0, placement_obstacle="WAITS_FOR_DEPENDENCY")], {}),
        (
            [
                instance(routable=False, stopping=True, presence="EVACUATING"),
                instance(state="UNCLAIMED", for_s=0, placement_obstacle="NO_ROOM"),
            ],
            ROLLING,
        ),
    ],
)
def test_a_start_or_the_gap_of_an_update_is_a_problem_only_after_minutes(rows, changes):
    facts = with_instances(healthy(), *rows, **changes)
    first, starts = find_problems(facts, NOW, {})
    assert not first.problems
    assert not find_problems(facts, NOW)[0].problems, "a client has no earlier list"
    assert not find_problems(facts, NOW + START_GRACE_S - 1, starts)[0].problems
    assert not find_problems(facts, NOW + START_GRACE_S, starts)[0].is_healthy


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"state": "CRASHED", "crash_count": 1, "crash_reason": "exit 1"}, "exit 1"),
        (
            {"state": "UNCLAIMED", "placement_obstacle": "NO_ROOM", "placement_error": "full"},
            "full",
        ),
        ({"health": "UNHEALTHY", "health_reason": "curl failed"}, "curl failed"),
        ({"routable": False, "unready_reason": "503", "for_s": 100}, "503"),
        ({"listening": {"closed_ports": [8080]}, "for_s": 100}, "not listening on port 8080"),
        ({"listening": {"loopback_ports": [8080]}}, "only at 127.0.0.1"),
    ],
)
def test_a_fault_is_a_problem_after_seconds_and_is_notified_after_a_minute(fields, cause):
    row = instance(**{"for_s": 0, **fields})
    assert not is_untroubled(row)
    facts = with_instances(healthy(), row)
    first, starts = find_problems(facts, NOW, {})
    [early] = find_problems(facts, NOW + FAULT_GRACE_S, starts)[0].problems
    [late] = find_problems(facts, NOW + 60, starts)[0].problems
    assert (len(first.problems), len(early.alerts), len(late.alerts)) == (0, 0, 1)
    assert (late.kind, late.since.seconds, cause in late.cause) == ("workload_down", NOW, True)


def test_the_crashes_of_a_new_version_are_a_warning_while_the_old_one_serves():
    old = instance(presence="EVACUATING")
    assert lasting(with_instances(healthy(), BROKEN, old, **ROLLING)).is_healthy
    assert not lasting(with_instances(healthy(), BROKEN, **ROLLING)).is_healthy
    assert not lasting(with_instances(healthy(), BROKEN, instance(index=1), instances=2)).is_healthy


def test_the_output_of_a_crash_is_only_in_the_long_cause():
    row = instance(state="CRASHED", crash_count=3, crash_summary="exit 3")
    row.crash_reason = "exit 3; last output: refused"
    [problem] = lasting(with_instances(healthy(), row)).problems
    assert problem.cause == "LRP web is in a crash loop: 3 crashes: exit 3; last output: refused"
    assert problem.short_cause == "LRP web is in a crash loop: 3 crashes: exit 3"


def test_a_database_may_be_stopped_with_its_apps_or_during_an_operation():
    facts = with_instances(healthy(), position=1, stopped=True)
    [problem] = lasting(facts).problems
    assert problem.affected == ["app/shop/store", "lrp/web"]
    assert problem.command == "diegod lrp start db -d shop"
    facts.databases[0].operation.state = "RUNNING"
    assert not lasting(facts).problems
    facts.databases[0].operation.state = "STUCK"
    assert not lasting(facts).is_healthy
    assert not lasting(with_instances(facts, stopped=True)).problems


def preview_from_git(facts):
    branch = {"domain": "shop", "app": "store", "owned": ["lrp/db", "volume/db_db_shop"]}
    facts.connections = [GitConnection(preview_branches=[branch])]


def expiring_app(facts):
    facts.apps[0].expires_at.seconds = 1


@pytest.mark.parametrize("make_preview", [preview_from_git, expiring_app])
def test_a_preview_never_counts(make_preview):
    facts = with_instances(with_instances(healthy(), BROKEN), BROKEN, position=1)
    facts.databases[0].is_preview = True
    facts.ingress.failing_sites.add(process_guid="web", domain="shop")
    facts.alarms.append(("", Alarm(kind="volume", subject="volume/uploads")))
    make_preview(facts)
    reply = lasting(facts)
    assert (reply.is_healthy, len(reply.problems)) == (True, 4)
    assert not any(each.alerts or each.blocks_restarts for each in reply.problems)


def test_a_preview_that_shares_a_volume_does_not_excuse_its_problems():
    facts = healthy()
    facts.lrps[1].lrp.needs.volumes.add(volume="uploads", written=True)
    facts.alarms.append(("", Alarm(kind="volume", subject="volume/uploads")))
    expiring_app(facts)
    assert not lasting(facts).is_healthy


def test_only_the_platform_blocks_restarts():
    facts = with_instances(with_instances(healthy(), BROKEN), BROKEN, position=1)
    facts.ingress.certificates.add(state="EXPIRED", hostnames=["shop.test"])
    for kind in ("backup", "backup_damaged", "unencrypted", "volume_copies"):
        facts.alarms.append(("m1", Alarm(kind=kind)))
    facts.alarms.append(("m1", Alarm(kind="database_gap", domain="shop", about="shop/db")))
    blocking = [each.kind for each in lasting(facts).problems if each.blocks_restarts]
    assert blocking == ["backup_damaged", "volume_copies"]


def test_a_queue_of_tasks_is_a_warning_only_after_a_quarter_of_an_hour():
    facts = healthy()
    facts.pending_tasks = [Task(task_guid="t", placement_obstacle="NO_ROOM", since=ago(0))]
    assert (kinds(facts), kinds(facts, NOW + 900)) == ([], ["tasks_waiting"])
    facts.pending_tasks += [Task(task_guid="behind"), Task(needs={"placement_tags": ["other"]})]
    [problem] = find_problems(facts, NOW + 900)[0].problems
    assert (problem.subject, problem.count) == ("task/t", 2)


@pytest.mark.parametrize(
    ("results", "outcome", "severities"),
    [
        ("++", "SUCCEEDED", []),
        ("+-", "FAILED", [WARNING]),
        ("+--", "FAILED", [CRITICAL]),
        ("+--", "UNFINISHED", [CRITICAL]),
        ("--+", "FAILED", [WARNING]),  # the last one is a manual backup
    ],
)
def test_a_backup_schedule_is_critical_after_two_failures(results, outcome, severities):
    facts, needs = healthy(), {"rootfs_provider": RESTIC_ROOTFS, "volumes": [{"volume": "uploads"}]}
    facts.schedules = [TaskSchedule(name="backup", task={"needs": needs}, last_outcome=outcome)]
    facts.backup_tasks = [
        Task(needs=needs, failed=each == "-", completed_at=ago(9 - n))
        for n, each in enumerate(results)
    ]
    facts.backup_tasks.append(Task(needs={"volumes": [{"volume": "other"}]}, completed_at=ago(0)))
    found = lasting(facts).problems
    assert [each.severity for each in found] == severities
    assert all(each.risks_data and "app/shop/store" in each.affected for each in found)


def test_a_user_of_another_domain_sees_only_the_platform():
    facts = with_instances(healthy(), BROKEN)
    facts.schedules = [TaskSchedule(name="job", domain="shop", last_outcome="FAILED")]
    facts.alarms.append(("", Alarm(kind="volume", subject="volume/uploads")))
    facts.alarms.append(("", Alarm(kind="backup", subject="repository/cluster", is_warning=True)))
    own = {each.kind: each for each in find_problems(facts, NOW, {}, ["shop"])[0].problems}
    assert {"app/shop/store", "database/shop/db"} <= {*own["backup"].affected}
    reply, _ = find_problems(facts, NOW, {}, ["blog"])
    assert ([each.kind for each in reply.problems], reply.is_healthy) == (["backup"], True)
    assert "shop" not in str(reply)


def test_the_limit_omits_warnings_and_makes_every_alert_unknown():
    facts = healthy()
    facts.alarms = [("m1", Alarm(what=str(n), is_warning=True)) for n in range(PROBLEMS_MAX + 5)]
    facts.alarms.append(("m1", Alarm(kind="store")))
    reply = lasting(facts)
    assert (reply.problems[0].kind, reply.omitted, reply.is_healthy) == ("store", 6, False)
    assert [(each.name, each.about) for each in reply.unknown] == [("", "")]


def test_the_alarms_of_a_missing_cell_are_unknown():
    facts = healthy()
    facts.cells[0].state = Cell.MISSING
    unknown = {(each.name, each.about) for each in lasting(facts).unknown}
    assert {("DiegodHostFault", "cell/cell-1 "), ("DiegodDatabaseAtRisk", "shop/db ")} <= unknown


def test_alerts_have_the_identities_of_release_0_6():
    """Another identity would send a false "resolved" and a second notification at the upgrade."""
    facts = with_instances(with_instances(healthy(), BROKEN), BROKEN, position=1)
    facts.cells[1].unhealthy_reason, facts.cells[1].short_of_disk = "full", True
    facts.network.problems.add(cell_id="cell-2", peer_cell_id="cell-1", cause="NO_ANSWER")
    facts.ingress.routers[0].problems.add(part="haproxy")
    facts.ingress.routers.add(node_id="r2")
    facts.ingress.certificates.add(state="EXPIRING", fingerprint="ab" * 32)
    facts.schedules = [TaskSchedule(name="job", last_outcome="FAILED")]
    clock = Alarm(kind="clock", what="the clocks differ")
    facts.alarms = [
        *(("m1", clock), ("m2", clock), ("m2", Alarm(kind="certificate", about="our own CA"))),
        ("m1", Alarm(kind="backup", about="off-site backup")),
        ("m1", Alarm(kind="dns", about="cell/c1", is_host_fault=True)),
        ("m1", Alarm(kind="database_gap", about="shop/db", domain="shop")),
        ("", Alarm(kind="volume_lag", about="volume uploads/1")),
    ]
    found = {(x.name, x.about) for each in lasting(facts).problems for x in each.alerts}
    assert found == {
        *(("DiegodCrashLoop", "web"), ("DiegodCrashLoop", "db-1")),
        ("DiegodCellDiskFull", "cell-2"),
        ("DiegodHostFault", "cell/cell-2 tunnel"),
        ("DiegodHostFault", "router/r1 emitter"),
        ("DiegodHostFault", "router/r2 router_silent"),
        ("DiegodHostFault", "cell/c1 dns"),
        ("DiegodHttpsCertificateExpiring", "ab" * 8),
        ("DiegodScheduleFailed", "job"),
        *(("DiegodBbsAlarm", "m1"), ("DiegodBbsAlarm", "m2"), ("DiegodCertificateEnds", "m2")),
        ("DiegodBackupOld", "off-site backup"),
        ("DiegodDatabaseAtRisk", "shop/db database_gap"),
        ("DiegodVolumeReplicaLag", "volume uploads/1"),
    }
