"""The alarms about cells and routers, from their source to the verdict and the alerts."""

import time
from types import SimpleNamespace

import pytest

from diegod.cli.rolling.rules import obstacles
from diegod.internal.v1.command_pb2 import RegisterCell, RegisterRouter
from diegod.internal.v1.ring_pb2 import PingCellReply, ReportAlarmsRequest
from diegod.models.cluster.probe_failures import FAILURES_TO_CONFIRM
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.cluster.node_alarms import REPORT_TTL_S, NodeAlarmService
from diegod.raftbbs.api.cluster.service import ClusterService
from diegod.raftbbs.api.internal.clones import CloneGuard
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.internal.routers import RouterService
from diegod.raftbbs.cell_checks import CellChecks
from diegod.scheduler.core.alerts.alerting import MemberReport, find_problems
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.status.health import ClusterHealth
from diegod.v1.cluster_pb2 import Alarm, GetStatusRequest
from diegod.v1.record_pb2 import Cell
from diegod.views.attention import told
from diegod.world import SystemClock
from tests.unit.raftbbs.bbs import ANN, C1, C2, running
from tests.unit.rpc.scripted_dialer import ScriptedDialer, unavailable

FORWARDING = Alarm(kind="forwarding", what="it drops packets", command="nft add rule")


@pytest.fixture
async def bbs(tmp_path):
    async with running(tmp_path / "m1") as started:
        await started.with_brain()
        cell = Cell(cell_id="c1", address="c1:1801", machine_id="original")
        await started.done(C1, register_cell=RegisterCell(cell=cell))
        yield started


async def health_of(bbs) -> ClusterHealth:
    service = ClusterService(bbs.handle, lambda _: True)
    return ClusterHealth(await service.get_status(GetStatusRequest(), ANN))


async def test_an_alarm_reaches_status_and_alerts_and_expires(bbs):
    clock = SimpleNamespace(now=0.0)
    service = NodeAlarmService(bbs.handle, lambda: clock.now)
    await service.report(ReportAlarmsRequest(alarms=[FORWARDING]), C1)
    await service.report(ReportAlarmsRequest(alarms=[Alarm(kind="peer", peer="c1")]), C2)
    health, line = (
        await health_of(bbs),
        "cell c1: it drops packets. To fix, run on c1: nft add rule",
    )
    assert [each.line for each in health.problems] == health.status.bbs.alarms == [line]
    alerts = find_problems(
        ClusterSnapshot(), 0, [MemberReport("m1", health.status.bbs.known_alarms)]
    )
    assert alerts == {("DiegodHostFault", "cell/c1 forwarding"): line}
    clock.now += REPORT_TTL_S
    assert (await health_of(bbs)).is_healthy


async def test_database_alarms_displace_no_host_alarm_and_block_no_upgrade(bbs):
    many = [
        Alarm(kind="database_gap", domain="shop", about=f"shop/db{n}", what=str(n))
        for n in range(150)
    ]
    request = ReportAlarmsRequest(alarms=[*many, FORWARDING])
    await NodeAlarmService(bbs.handle, float).report(request, C1)
    health = await health_of(bbs)
    assert [each.kind for each in obstacles(health, health.status, ())] == ["forwarding"]
    assert len([*told(health.status, 0)]) == 12
    assert bbs.member.alarms == []
    reports = [MemberReport("m1", health.status.bbs.known_alarms)]
    alerts = find_problems(ClusterSnapshot(), 0, reports)
    assert ("DiegodDatabaseAtRisk", "shop/db7 database_gap") in alerts


async def test_a_warning_is_shown_as_plain_text_of_its_sender(bbs):
    alarm = Alarm(what="a\x1bb", command="one\ntwo", node_id="c2", is_warning=True)
    await NodeAlarmService(bbs.handle, float).report(ReportAlarmsRequest(alarms=[alarm]), C1)
    health = await health_of(bbs)
    assert health.is_healthy
    assert health.status.bbs.alarms == ["cell c1: a b"]
    assert health.status.bbs.known_alarms[0].node_id == "c1"


@pytest.mark.parametrize(
    ("reply", "kind"),
    [
        (unavailable(), "cell_api"),
        (PingCellReply(cell_id="another"), "cell_api"),
        (PingCellReply(cell_id="c1", wall_s=1), "clock"),
    ],
)
async def test_only_repeated_failures_of_a_cell_raise_an_alarm(bbs, reply, kind):
    replies = iter([reply] * FAILURES_TO_CONFIRM)
    dialer = ScriptedDialer(
        lambda *_: next(replies, PingCellReply(cell_id="c1", wall_s=time.time()))
    )
    checks = CellChecks(bbs.handle, dialer, SystemClock())
    for _ in range(FAILURES_TO_CONFIRM):
        assert (await health_of(bbs)).is_healthy
        await checks.check()
    assert [each.kind for each in (await health_of(bbs)).problems] == [kind]
    await checks.check()
    assert (await health_of(bbs)).is_healthy


async def test_an_unreachable_cell_wins_against_its_clone_by_renewing_its_lease(bbs):
    guard = CloneGuard(bbs.handle, ScriptedDialer(lambda *_: unavailable()))
    reasons = []
    for _ in range(5):
        await guard.admit("c1", "original")
        with pytest.raises(DomainError) as rejected:
            await guard.admit("c1", "clone")
        reasons.append(rejected.value.reason)
        guard.note_renewal("c1")
    assert reasons == [*[Reason.RESOURCE_CONFLICT] * 4, Reason.RESOURCE_EXISTS]


async def test_a_cell_withdraws_only_its_own_router(bbs):
    service = RouterService(bbs.handle, OldNodes(bbs.member, float))
    for caller in (C1, C2):
        await service.register(RegisterRouter(), caller)
    await service.register(RegisterRouter(withdraw=True), C1)
    with bbs.handle.state() as state:
        assert [each.node_id for each in state.routers()] == ["c2"]


async def test_a_hanging_disk_is_one_problem_and_is_not_reported_as_full(bbs):
    service = NodeAlarmService(bbs.handle, lambda: 0.0)
    await service.report(ReportAlarmsRequest(alarms=[Alarm(kind="disk_hung", what="hangs")]), C1)
    health, snapshot = await health_of(bbs), ClusterSnapshot()
    cell = Cell(cell_id="c1", state=Cell.PRESENT, unhealthy_reason="hangs", short_of_disk=True)
    health.cells, snapshot.cells["c1"] = [cell], cell
    assert [(each.kind, each.about) for each in health.problems] == [("disk_hung", "cell/c1")]
    members = [MemberReport("m1", health.status.bbs.known_alarms)]
    assert [each.name for each in find_problems(snapshot, 0, members)] == ["DiegodHostFault"]
