"""Each kind of problem goes from its facts to all five outputs, and then ends."""

import ast
import asyncio
import json
import re
from pathlib import Path
from typing import NamedTuple

import pytest

import diegod
from diegod.client import Client
from diegod.client.connect import Connection
from diegod.dashboard.board import Board
from diegod.dashboard.following import ClusterFollower
from diegod.node.metrics.cluster_metrics import ClusterFigures
from diegod.scheduler.core.alerts.alerting import RESOLVED_AFTER_S
from diegod.status import database_notes
from diegod.status.database_alarms import DatabaseAlarmKind
from diegod.status.volume_alarms import LOCAL_BACKUPS_KIND, ReplicationAlarm
from diegod.telemetry import alerts
from diegod.v1.app_pb2 import Release
from diegod.v1.cluster_pb2 import Alarm, GetStatusReply
from diegod.v1.record_pb2 import Cell, PeerProblem, Task, TaskSchedule
from diegod.world import SystemClock
from tests.unit.cli.conftest import cluster, home, run  # noqa: F401
from tests.unit.cli.records import NOW, ago
from tests.unit.dashboard.site import a_cluster
from tests.unit.scheduler.core.rows import a_snapshot
from tests.unit.scheduler.test_alerts import CHECK_S, Mailbox
from tests.unit.scheduler.test_brain import play
from tests.unit.status.problems.clusters import crashes, healthy, instance, lasting, with_instances

SOURCE = Path(diegod.__file__).parent
CRITICAL, WARNING = "critical", "warning"


class Case(NamedTuple):
    kind: str
    severity: str
    page: str
    alert: str  # without "Diegod". Empty: it has no notification
    cause: object  # changes the facts of a healthy cluster


def merge(message, **fields):
    message.MergeFrom(type(message)(**fields))


def set_facts(**values):
    return lambda facts: vars(facts).update(values)


def status(**fields):
    return lambda facts: merge(facts.status, **fields)


def ingress(**fields):
    return lambda facts: merge(facts.ingress, **fields)


def router(**fields):
    return lambda facts: merge(facts.ingress.routers[0], **fields)


def cell(**fields):
    return lambda facts: merge(facts.cells[1], **fields)


def peers(cause, **fields):
    problem = PeerProblem(cell_id="cell-1", peer_cell_id="cell-2", cause=cause, **fields)
    return lambda facts: facts.network.problems.append(problem)


def rows(*instances, **changes):
    return lambda facts: with_instances(facts, *instances, **changes)


def waiting(obstacle):
    task = Task(task_guid="t1", domain="shop", placement_obstacle=obstacle, since=ago(2000))
    task.placement_error = "no cell has the tag gpu"
    return set_facts(pending_tasks=[task] * 120)


def hung(facts):
    facts.schedules = [TaskSchedule(name="job", domain="shop", last_task_guid="t1")]
    facts.status.hung_schedules.append("job")


def disconnect(facts):
    facts.status.bbs.members[0].connected = False


FAILED = TaskSchedule(name="job", domain="shop", last_outcome="FAILED", last_failure="t1: exit 1")
EXPIRED = {"name": "shop.test", "state": "EXPIRED", "hostnames": ["shop.test"], "fingerprint": "ab"}
RELEASE = Release(app="store", domain="shop", number=2, state="FAILED", failure_reason="no pip")
LOOPING = instance(for_s=5, crash_count=1, crash_reason="exit 1", **crashes(30, 18, 6))
GIVEN_UP = instance(state="CRASHED", crash_count=1, crash_reason="exit 1")
APP, DATABASE = "app/shop/store", "database/shop/db"
OF_RECORDS = [
    Case("no_leader", CRITICAL, "cluster", "", lambda x: x.status.bbs.ClearField("leader_id")),
    Case("no_brain", CRITICAL, "cluster", "", lambda x: x.status.ClearField("brain_id")),
    Case("unknown", CRITICAL, "cluster", "", set_facts(read_errors=["no answer"])),
    Case("member_disconnected", CRITICAL, "cluster", "FollowerBehind", disconnect),
    Case(
        "member_silent", WARNING, "cluster", "FollowerBehind", set_facts(silent_members={"bbs-2"})
    ),
    Case("cell_missing", CRITICAL, "cell/cell-2", "CellMissing", cell(state=Cell.MISSING)),
    Case("cell_unhealthy", CRITICAL, "cell/cell-2", "HostFault", cell(unhealthy_reason="no runc")),
    Case("mass_loss", WARNING, "cluster", "MassLoss", status(mass_loss={"lost": 3, "of": 4})),
    Case("no_answer", CRITICAL, "cell/cell-2", "HostFault", peers("NO_ANSWER")),
    Case("vxlan_blocked", CRITICAL, "cell/cell-2", "HostFault", peers("VXLAN_BLOCKED")),
    Case("no_router", CRITICAL, "cluster", "HostFault", lambda x: x.ingress.routers.pop()),
    Case("router_silent", CRITICAL, "routers", "HostFault", ingress(routers=[{"node_id": "r2"}])),
    Case(
        "router_failing", CRITICAL, "routers", "HostFault", router(problems=[{"part": "haproxy"}])
    ),
    Case("route", WARNING, "route/a.test", "", router(problems=[{"hostname": "a.test"}])),
    Case(
        *("https_certificate", CRITICAL, "certificate/shop.test", "HttpsCertificateExpiring"),
        ingress(certificates=[EXPIRED]),
    ),
    Case(
        *("site_failing", CRITICAL, APP, "SiteFailing"),
        ingress(failing_sites=[{"process_guid": "web", "domain": "shop", "since": ago(90)}]),
    ),
    Case("crash_loop", CRITICAL, APP, "CrashLoop", rows(LOOPING)),
    Case("workload_down", CRITICAL, APP, "WorkloadDown", rows(GIVEN_UP)),
    Case("instances_missing", WARNING, APP, "LrpShort", rows(GIVEN_UP, instance(), instances=2)),
    Case("port_closed", WARNING, APP, "", rows(instance(listening={"closed_ports": [9]}))),
    Case("database_down", CRITICAL, DATABASE, "DatabaseAtRisk", rows(GIVEN_UP, position=1)),
    Case("database_stopped", CRITICAL, DATABASE, "DatabaseAtRisk", rows(position=1, stopped=True)),
    Case("tasks_waiting", WARNING, "task/t1", "WorkWaits", waiting("NO_SUITABLE_CELL")),
    Case("quota_reached", WARNING, "tasks", "", waiting("OVER_QUOTA")),
    Case(
        "schedule_failed", WARNING, "schedule/job", "ScheduleFailed", set_facts(schedules=[FAILED])
    ),
    Case("schedule_hung", WARNING, "schedule/job", "ScheduleHung", hung),
    Case("release_failed", WARNING, APP, "", set_facts(last_releases=[RELEASE])),
    Case("canaries", WARNING, APP, "", rows(instance(), rollout={"state": "CANARIES"})),
    Case("rollout_paused", WARNING, APP, "", rows(instance(), rollout={"state": "PAUSED"})),
    Case("stale_domain", WARNING, "tasks", "", set_facts(undesired=[instance("old")])),
    Case("maintenance", WARNING, "route/shop.test", "", status(maintenance=["shop.test"])),
    Case("cell_notice", WARNING, "cell/c1", "", status(notices=[{"cell_id": "c1", "what": "x"}])),
    Case("publish_all", WARNING, "cluster", "", status(open_lrps=["web"])),
    Case("name_collision", WARNING, APP, "", status(collisions=[{"holders": ["web", "other"]}])),
]


def of_alarm(kind, severity, page, alert, **fields):
    alarm = Alarm(kind=kind, what=f"it has {kind}", is_warning=severity == WARNING, **fields)
    return Case(kind, severity, page, alert, lambda facts: facts.alarms.append(("bbs-1", alarm)))


def of_database(kind, severity=CRITICAL, alert="DatabaseAtRisk"):
    return of_alarm(kind, severity, DATABASE, alert, domain="shop", about="shop/db")


def of_volume(kind, severity, alert):
    fields = {"about": "volume uploads", "subject": "volume/uploads", "since": ago(90)}
    return of_alarm(kind, severity, "volume/uploads", alert, **fields)


def of_host(kind, severity=CRITICAL, alert="HostFault"):
    return of_alarm(kind, severity, "cell/c1", alert, about="cell/c1", is_host_fault=True)


def literal_alarm_kinds():
    """Yield each kind that the source names in the form `Alarm(kind="...")`."""
    for path in SOURCE.rglob("*.py"):
        if "Alarm(" in (text := path.read_text(encoding="utf-8")):
            for node in ast.walk(ast.parse(text)):
                if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "Alarm":
                    found = (each.value for each in node.keywords if each.arg == "kind")
                    yield from (each.value for each in found if isinstance(each, ast.Constant))


OF_ALARMS = [
    *map(of_database, (*DatabaseAlarmKind, database_notes.NO_PRIMARY, database_notes.STUCK)),
    of_database(database_notes.UNFINISHED, WARNING, ""),
    of_database(database_notes.OUTDATED, WARNING, ""),
    of_database("database_failed_over", WARNING, "DatabaseFailedOver"),
    of_alarm("deployment", WARNING, APP, "CommitNotDeployed", domain="shop", about="shop/store 1a"),
    of_alarm("unsaved_data", WARNING, APP, "HostFault", process_guid="web", is_host_fault=True),
    of_alarm("backup", CRITICAL, "volumes", "BackupOld", subject="repository/cluster"),
    of_alarm("backup_damaged", CRITICAL, "volumes", "BackupDamaged", subject="repository/cluster"),
    of_alarm("certificate", WARNING, "cluster", "CertificateEnds"),
    of_alarm("disk", CRITICAL, "cluster", "BbsDiskFull"),
    *(of_alarm(kind, CRITICAL, "cluster", "BbsAlarm") for kind in ("clock", "log", "store")),
    of_volume(ReplicationAlarm.FAILING_OVER, CRITICAL, "VolumeFailoverWaiting"),
    of_volume(ReplicationAlarm.FAILOVER_WAITING, CRITICAL, "VolumeFailoverWaiting"),
    of_volume(ReplicationAlarm.LAG, CRITICAL, "VolumeReplicaLag"),
    of_volume(ReplicationAlarm.COPIES, CRITICAL, "VolumeTooFewCopies"),
    of_volume(ReplicationAlarm.CONVERSION, CRITICAL, "VolumeTooFewCopies"),
    of_volume(ReplicationAlarm.FAILED_OVER, WARNING, "VolumeFailedOver"),
    of_volume(ReplicationAlarm.NEARLY_FULL, WARNING, "VolumeNearlyFull"),
    *(of_volume(x, CRITICAL, "VolumeAtRisk") for x in ("volume", LOCAL_BACKUPS_KIND)),
    *(of_volume(f"volume_{x}", CRITICAL, "VolumeAtRisk") for x in ("rolled_back", "no_failover")),
    *(of_volume(f"volume_{x}", WARNING, "") for x in ("copying", "set_aside", "needs_member")),
    *(of_volume(kind, WARNING, "") for kind in ("volume_move", "volume_locks")),
    of_volume("purged", WARNING, "VolumeAtRisk"),
    of_host("reboot", WARNING, ""),
    *map(of_host, ("disk_hung", "dns", "forwarding", "unencrypted")),
]
OF_ALARMS += map(of_host, sorted({*literal_alarm_kinds()} - {each.kind for each in OF_ALARMS}))
CASES = [*OF_RECORDS, *OF_ALARMS]


def test_the_manual_and_the_cases_have_the_same_kinds():
    manual = (SOURCE.parent / "docs/reference/problems.md").read_text(encoding="utf-8")
    cells = re.findall(r"^\| (`.*?`) \|", manual.partition("## Kinds")[2], re.MULTILINE)
    documented = {kind for each in cells for kind in re.findall(r"`(\w+)`", each)}
    assert {each.kind for each in OF_RECORDS} == documented
    assert {*ReplicationAlarm} <= {each.kind for each in CASES}
    assert {f"Diegod{each.alert}" for each in CASES if each.alert} <= {*alerts.names()}


async def in_dashboard_and_metrics(fake, facts, reply):
    client, board = Client.over(Connection(fake, None)), Board()
    board.lrps.update({each.lrp.process_guid: each.lrp for each in facts.lrps})
    await ClusterFollower(client, board, SystemClock(), None)._ask()
    figures = await ClusterFigures(lambda: (a_snapshot(), NOW), lambda: reply).measure()
    return board.card(("cluster", ""))["alarms"], figures, await client.problems()


def notifications(reply, ended):
    box = Mailbox()

    async def scenario(brains):
        box.reply = reply
        brains.start(alerts=box.watch)
        await asyncio.sleep(2 * CHECK_S)
        box.reply = ended
        await asyncio.sleep(RESOLVED_AFTER_S + 2 * CHECK_S)

    play(scenario, cell_poll_s=CHECK_S)
    return [text for _, _, text in box.sent]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.kind)
def test_a_problem_reaches_every_output_and_ends(case, cluster, run):  # noqa: F811
    vars(cluster).update(vars(a_cluster()))
    cluster.calls["ClusterService/GetStatus"] = GetStatusReply(bbs=healthy().status.bbs)
    facts, ended = healthy(), lasting(healthy())
    case.cause(facts)
    reply = lasting(facts)
    [problem] = reply.problems
    is_critical = case.severity == CRITICAL
    assert (problem.kind, reply.is_healthy) == (case.kind, not is_critical)
    assert (problem.since.seconds < NOW, problem.command[:7]) == (True, "diegod ")

    for listed, count in (reply, 1), (ended, 0):
        cluster.calls["ClusterService/ListProblems"] = listed
        rows, figures, of_api = asyncio.run(in_dashboard_and_metrics(cluster, facts, listed))
        assert of_api == listed
        shown = [(each["kind"], each["serious"], each["page"]) for each in rows]
        assert shown == [(case.kind, is_critical, case.page)] * count
        labels = [each.labels for each in figures if each.name == "problems"]
        assert [(x["kind"], x["severity"]) for x in labels] == [(case.kind, case.severity)] * count
        fails = is_critical and bool(count)
        assert [each.value for each in figures if each.name == "healthy"] == [not fails]
        result = run("status", "--check", "-o", "json")
        printed = json.loads(result.text)
        assert (result.status, printed["healthy"]) == (fails, not fails)
        found = printed["problems" if is_critical else "warnings"]
        assert [(x["kind"], x["what"]) for x in found] == [(case.kind, problem.cause)] * count
        assert (problem.cause.strip() in run("status").text) == bool(count)

    sent = notifications(reply, ended)
    if case.alert:
        firing, resolved = sent
        assert problem.cause.strip() in firing
        assert f"diegod alerts show Diegod{case.alert}" in firing
        assert resolved.startswith("resolved: ")
    else:
        assert not sent
        assert not is_critical or case.kind in ("no_leader", "no_brain", "unknown")  # no sender
