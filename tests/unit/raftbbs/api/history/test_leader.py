"""A real member queries a router's real history file over its stream."""

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from diegod.internal.v1.command_pb2 import RegisterRouter, SaveUser
from diegod.internal.v1.node_history_pb2 import ListHistoryEventsRequest
from diegod.models.errors import Reason
from diegod.models.history.samples import ROUTER_COLUMNS
from diegod.raftbbs.api.history.service import HistoryService
from diegod.raftbbs.api.relays import router_streams
from diegod.raftbbs.controllers.failing_sites import FailingSiteWatch
from diegod.router.access_log.serving import serve_queries
from diegod.security.identity import Principal, Role
from diegod.telemetry.history.recorder import HistoryRecorder
from diegod.telemetry.history.store import HistoryStore
from diegod.v1.history_pb2 import HistoryEvent, HistoryGap, ReadHistoryRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest, DesireLrpRequest
from diegod.v1.user_pb2 import User
from diegod.world import SystemClock
from tests.unit.raftbbs.api.relays.test_access_logs import BOB
from tests.unit.raftbbs.bbs import ANN, C1, CLUSTER, an_lrp, refused, running
from tests.unit.telemetry.history.stores import DAY, WEB, traffic

REQUEST = ReadHistoryRequest(process_guids=["web"])


@pytest.fixture
async def leader(tmp_path):
    """A leader whose clock is two days past the creation of the LRP `web`."""
    now = int(SystemClock().wall()) // 3600 * 3600 + 2 * DAY
    clock = SimpleNamespace(wall=lambda: now + 5)
    async with running(tmp_path / "m1") as bbs:
        await bbs.lrps.desire(DesireLrpRequest(definition=an_lrp()), ANN)
        streams = router_streams.RouterStreams(bbs.handle)
        caller = Principal(CLUSTER, Role.ROUTER, "r1")
        link = SimpleNamespace(serve_access_log=lambda answers: streams.serve(answers, caller))
        with closing(HistoryStore(tmp_path / "router.sqlite", ROUTER_COLUMNS)) as store:
            serving = asyncio.create_task(
                serve_queries(link, None, HistoryRecorder(store, clock, None))
            )
            await asyncio.sleep(0)
            service = HistoryService(bbs.handle, None, streams, clock)
            watch = FailingSiteWatch(bbs.handle, streams, clock)
            yield SimpleNamespace(
                bbs=bbs, streams=streams, store=store, service=service, watch=watch, now=now
            )
            serving.cancel()
            await asyncio.wait([serving])


async def control(leader, verb):
    await leader.bbs.lrps.control(ControlLrpRequest(process_guid="web", verb=verb), ANN)


@pytest.mark.parametrize(("length_s", "within_s"), [(130, 0), (3590, 0), (9000, 60), (30_100, 600)])
async def test_a_failing_site_is_reported_with_the_start_of_the_failure_and_its_version(
    leader, length_s, within_s
):
    began = leader.now - length_s
    leader.store.add(began - 1800, began, {WEB: traffic(1800)})
    leader.store.add(began, leader.now, {WEB: traffic(3 * length_s, length_s)})
    for _ in range(2):
        await leader.watch.check()
        [site] = leader.bbs.member.failing_sites
        assert (site.error_percent, site.deployment.number) == (33, 1)
        assert abs(site.since.seconds - began) <= within_s
    await control(leader, "STOP")
    await leader.watch.check()
    assert leader.bbs.member.failing_sites == []


@pytest.mark.parametrize(("length_s", "within_s"), [(130, 0), (3000, 0), (9000, 60)])
async def test_an_earlier_stray_error_is_not_the_start_of_a_failure(leader, length_s, within_s):
    began = leader.now - length_s
    leader.store.add(began - 900, began - 890, {WEB: traffic(1, 1)})
    leader.store.add(began - 500, began - 490, {WEB: traffic(8)})
    leader.store.add(began, leader.now, {WEB: traffic(length_s, length_s)})
    await leader.watch.check()
    [site] = leader.bbs.member.failing_sites
    assert abs(site.since.seconds - began) <= within_s


async def test_routers_that_cannot_respond_are_reported_as_gaps(leader, monkeypatch):
    monkeypatch.setattr(router_streams, "_CONNECTS_WITHIN_S", 0.01)
    leader.store.add(leader.now - 10, leader.now, {WEB: traffic(5)})
    await leader.bbs.done(Principal(CLUSTER, Role.ROUTER, "down"), register_router=RegisterRouter())
    history = await leader.service.read(REQUEST, ANN)
    causes = {each.node_id: each.cause for each in history.gaps}
    assert causes == {"down": HistoryGap.UNREACHABLE}
    assert (history.total.requests, history.total.is_partial) == (5, True)


async def test_a_requested_restart_is_not_reported_as_a_deployment(leader):
    await control(leader, "RESTART")
    history = await leader.service.read(REQUEST, ANN)
    assert [each.kind for each in history.events] == [HistoryEvent.VERSION, HistoryEvent.RESTART]
    assert (history.total.restarts, history.events[1].text.endswith("by ann")) == (1, True)


async def test_other_domains_and_other_cells_get_nothing(leader):
    leader.store.add(leader.now - 10, leader.now, {WEB: traffic(5)})
    await leader.bbs.done(ANN, save_user=SaveUser(name="bob", role=User.READER, domains=["blog"]))
    assert (await refused(leader.service.read(REQUEST, BOB))).reason is Reason.PERMISSION_DENIED
    for own in (
        {"domain": "blog", "process_guids": ["web"]},
        {"domain": "default", "node_id": "r1"},
    ):
        history = await leader.service.read(ReadHistoryRequest(**own), BOB)
        assert (history.total.requests, list(history.events)) == (0, [])
    request = ListHistoryEventsRequest(process_guids=["web"])
    assert not (await leader.service.list_events(request, C1)).events


async def test_invalid_requests_are_rejected(leader):
    for fields in (
        {},
        {"node_id": "r1", "process_guids": ["web"]},
        {"process_guids": ["web"] * 501},
        {"node_id": "r1", "since": {"seconds": 2**62}},
        {"node_id": "r1", "until": {"seconds": leader.now - 15 * DAY}},
    ):
        error = await refused(leader.service.read(ReadHistoryRequest(**fields), ANN))
        assert error.reason is Reason.INVALID_REQUEST, fields
