"""The alarms about cells and routers, from their source to the verdict and the alerts."""

import time
from types import SimpleNamespace

import pytest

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
from diegod.scheduler.core.alerts.alerting import firing_alerts
from diegod.v1.cluster_pb2 import Alarm, GetNetworkReply, GetStatusRequest
from diegod.v1.record_pb2 import Cell
from diegod.views.problems import problem_line
from diegod.world import SystemClock
from tests.unit.raftbbs.api.cluster.test_problems import problems_of
from tests.unit.raftbbs.bbs import ANN, C1, C2, running
from tests.unit.rpc.scripted_dialer import ScriptedDialer, unavailable
from tests.unit.status.problems.clusters import healthy, lasting

FORWARDING = Alarm(kind="forwarding", what="it drops packets", command="nft add rule")


@pytest.fixture
async def bbs(tmp_path):
    async with running(tmp_path / "m1") as started:
        await started.with_brain()
        cell = Cell(cell_id="c1", address="c1:1801", machine_id="original")
        await started.done(C1, register_cell=RegisterCell(cell=cell))
        yield started


async def alarms_of(bbs):
    service = ClusterService(bbs.handle, lambda _: True)
    return (await service.get_status(GetStatusRequest(), ANN)).bbs.alarms


async def test_an_alarm_reaches_status_and_alerts_and_expires(bbs):
    clock = SimpleNamespace(now=0.0)
    service = NodeAlarmService(bbs.handle, lambda: clock.now)
    await service.report(ReportAlarmsRequest(alarms=[FORWARDING]), C1)
    await service.report(ReportAlarmsRequest(alarms=[Alarm(kind="peer", peer="c1")]), C2)
    health, line = (
        await problems_of(bbs),
        "cell c1: it drops packets. To fix, run on c1: nft add rule",
    )
    assert [*map(problem_line, health.problems)] == await alarms_of(bbs) == [line]
    assert [*firing_alerts(health)] == [("DiegodHostFault", "cell/c1 forwarding")]
    clock.now += REPORT_TTL_S
    assert (await problems_of(bbs)).is_healthy


async def test_database_alarms_displace_no_host_alarm_and_block_no_upgrade(bbs):
    many = [
        Alarm(kind="database_gap", domain="shop", about=f"shop/db{n}", what=str(n))
        for n in range(150)
    ]
    request = ReportAlarmsRequest(alarms=[*many, FORWARDING])
    await NodeAlarmService(bbs.handle, float).report(request, C1)
    health = await problems_of(bbs)
    assert [each.kind for each in health.problems if each.blocks_restarts] == ["forwarding"]
    assert bbs.member.alarms == []
    assert ("DiegodDatabaseAtRisk", "shop/db7 database_gap") in firing_alerts(health)


async def test_a_warning_is_shown_as_plain_text_of_its_sender(bbs):
    alarm = Alarm(what="a\x1bb", command="one\ntwo", node_id="c2", is_warning=True)
    await NodeAlarmService(bbs.handle, float).report(ReportAlarmsRequest(alarms=[alarm]), C1)
    health = await problems_of(bbs)
    assert health.is_healthy
    assert await alarms_of(bbs) == ["cell c1: a b"]
    assert health.problems[0].node_id == "c1"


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
        assert (await problems_of(bbs)).is_healthy
        await checks.check()
    assert [each.kind for each in (await problems_of(bbs)).problems] == [kind]
    await checks.check()
    assert (await problems_of(bbs)).is_healthy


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
    facts = healthy()
    facts.cells[0] = Cell(
        cell_id="c1", state="PRESENT", unhealthy_reason="hangs", short_of_disk=True
    )
    facts.alarms, facts.network = [("m1", each) for each in service.alarms()], GetNetworkReply()
    [problem] = lasting(facts).problems
    assert (problem.kind, problem.about) == ("disk_hung", "cell/c1")
    assert [each.name for each in problem.alerts] == ["DiegodHostFault"]
