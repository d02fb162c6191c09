"""A member rejects the nodes that are older than the previous release, and reports them."""

import asyncio
from contextlib import aclosing

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1 import ring_pb2 as api
from diegod.models.definitions import features
from diegod.models.errors import DomainError
from diegod.raftbbs.api.cluster.ingress import IngressService
from diegod.raftbbs.api.internal import routers
from diegod.raftbbs.api.internal.old_nodes import ALARM_TTL_S, OldNodes
from diegod.raftbbs.api.internal.ring import RingService
from diegod.raftbbs.api.service_feed.watch import ServiceWatch
from diegod.scheduler.config import BrainConfig
from diegod.security.identity import Principal, Role
from diegod.v1.record_pb2 import Cell
from diegod.world import SystemClock
from tests.unit.raftbbs.bbs import BRAIN, C1, CLUSTER, collected, running, stream_of

ROUTER = Principal(CLUSTER, Role.ROUTER, "r1")
ADVICE = "is older than release 0.6: install diegod 0.6 on it first"
CELL_OF_0_5 = Cell(cell_id="c1", features=features.CELL_FEATURES - {features.BACKEND_CHOICE})
BRAIN_OF_0_5 = c.AcquireLock(name="brain", brain={"features": [features.DATABASE_MEMBERS]})


class Member:
    def __init__(self, bbs):
        self.bbs, self.now = bbs, 0.0
        self.old_nodes = OldNodes(bbs.member, lambda: self.now)
        self.ring = RingService(bbs.handle, 10.0, self.old_nodes)

    async def submit(self, caller, **command):
        request = api.SubmitRequest(commands=[c.Command(**command)])
        [outcome] = (await self.ring.submit(request, caller)).outcomes
        return outcome

    async def renews(self, caller, **lease):
        requests = stream_of([api.RenewRequest(sequence=1, **lease)])
        [reply] = await collected(self.ring.renew(requests, caller))
        return reply.held

    def reported(self):
        alarms = (alarm for source in self.bbs.member.alarm_sources for alarm in source())
        return [each.about for each in alarms if each.kind == "release"]


@pytest.fixture
async def member(tmp_path):
    async with running(tmp_path / "m1") as bbs:
        yield Member(bbs)


@pytest.mark.parametrize("cell", [CELL_OF_0_5, Cell(cell_id="c1")])
async def test_an_old_cell_is_rejected_without_a_log_entry_until_it_is_upgraded(member, cell):
    log_last = member.bbs.member.leadership.log_last
    outcome = await member.submit(C1, register_cell={"cell": cell})
    assert (outcome.reason, outcome.message) == ("InvalidRequest", f"cell c1 {ADVICE}")
    assert member.bbs.member.leadership.log_last == log_last
    assert member.reported() == ["cell/c1"]
    optional = {features.OUTPUT_IMAGES, features.CACHE_MOUNTS, features.SCOPED_NAMES}
    of_0_6 = features.CELL_FEATURES - {*optional, features.DEFAULT_ISOLATION}
    outcome = await member.submit(C1, register_cell={"cell": Cell(cell_id="c1", features=of_0_6)})
    assert (outcome.cell.state, member.reported()) == (Cell.PRESENT, [])


async def test_an_old_cell_retains_its_lease_and_is_reported_while_it_runs(member):
    await member.bbs.done(C1, register_cell={"cell": CELL_OF_0_5})
    assert await member.renews(C1, cell_id="c1")
    assert member.reported() == ["cell/c1"]
    member.now += ALARM_TTL_S
    assert member.reported() == []


async def test_an_old_brain_loses_the_lock_and_cannot_acquire_it(member):
    await member.bbs.done(BRAIN, acquire_lock=BRAIN_OF_0_5)
    assert not await member.renews(BRAIN, lock_name="brain")
    assert (await member.submit(BRAIN, acquire_lock=BRAIN_OF_0_5)).message == f"brain b1 {ADVICE}"
    assert member.reported() == ["brain/b1"]


async def test_a_current_brain_acquires_and_renews_the_lock(member):
    config = BrainConfig("b1", {"spread": None}, {}, "spread")
    claim = c.AcquireLock(name="brain", brain=config.published())
    assert (await member.submit(BRAIN, acquire_lock=claim)).lock.owner == "brain/b1"
    assert await member.renews(BRAIN, lock_name="brain")


async def test_a_router_that_reports_an_old_version_cannot_register(member, monkeypatch):
    monkeypatch.setattr(routers, "_FIRST_REPORT_S", 0.01)
    ingress = IngressService(member.bbs.handle, SystemClock(), old_nodes=member.old_nodes)
    register = routers.RouterService(member.bbs.handle, member.old_nodes).register

    async def report(version):
        request = api.ReportRouterRequest(report={"router": {"version": version}})
        await ingress.report(request, ROUTER)

    await report("0.5.0.dev0")
    with pytest.raises(DomainError, match=f"router r1 {ADVICE}"):
        await register(c.RegisterRouter(), ROUTER)
    assert member.reported() == ["router/r1"]
    # After its upgrade, the registration can precede the first report.
    await asyncio.gather(register(c.RegisterRouter(), ROUTER), report("0.6.0.dev0"))
    assert member.reported() == []


async def test_a_router_that_might_expose_a_protected_host_gets_no_routes(member):
    watch = ServiceWatch(member.bbs.handle, member.old_nodes).watch
    request = api.WatchServicesRequest(features=features.ROUTER_FEATURES)
    with pytest.raises(DomainError, match=f"router r1 {ADVICE}"):
        await anext(watch(request, ROUTER))
    assert member.reported() == ["router/r1"]
    request.features.append(features.DASHBOARD_ROUTE)
    async with aclosing(watch(request, ROUTER)) as replies:
        assert (await anext(replies)).rows_end
