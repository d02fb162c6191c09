"""WatchServices: the updates that a proxy receives on a new or resumed watch."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import ServiceInstance, WatchServicesReply, WatchServicesRequest
from diegod.models.definitions.features import DASHBOARD_ROUTE
from diegod.models.errors import Reason
from diegod.models.limits import ERROR_PAGE_BYTES_MAX
from diegod.models.network.service_directory import ServiceDirectory
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.service_feed.watch import ServiceWatch
from diegod.router.table import RouteTables
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import ActualLrp, MappedPort, NetInfo
from tests.unit.raftbbs.api.teams import Teams
from tests.unit.raftbbs.bbs import ANN, BRAIN, C1, Bbs, an_lrp, refusal_of_stream, running

_PORTS = [{"container_port": 8080}]
_NET = NetInfo(address="10.0.0.1", ports=[MappedPort(container_port=8080, host_port=61000)])


@asynccontextmanager
async def watching(bbs: Bbs, revision: int = 0) -> AsyncIterator[AsyncIterator[WatchServicesReply]]:
    request = WatchServicesRequest(from_revision=revision, features=[DASHBOARD_ROUTE])
    replies = ServiceWatch(bbs.handle, OldNodes(bbs.member, float)).watch(request, C1)
    try:
        yield replies
    finally:
        await replies.aclose()  # type: ignore[attr-defined]


async def _next(replies: AsyncIterator[WatchServicesReply]) -> WatchServicesReply:
    async with asyncio.timeout(5):
        while True:
            reply = await anext(replies)
            if reply.services or reply.instances or reply.rows_end:
                return reply


async def _started(bbs: Bbs) -> ActualLrp:
    with bbs.handle.state() as state:
        desired, cell = state.desired_lrp("web"), state.cell("c1")
    assert desired is not None
    assert cell is not None
    create = c.CreateInstance(process_guid="web", desired_revision=desired.provenance.revision)
    row = (await bbs.done(BRAIN, create_instance=create)).actual_lrp
    place = c.PlaceInstance(
        instance_guid=row.instance_guid,
        row_revision=row.provenance.revision,
        cell_id="c1",
        cell_incarnation=cell.incarnation,
    )
    await bbs.done(BRAIN, place_instance=place)
    await bbs.done(C1, claim_instance=c.ClaimInstance(instance_guid=row.instance_guid))
    start = c.StartInstance(instance_guid=row.instance_guid, net_info=_NET, routable=True)
    return (await bbs.done(C1, start_instance=start)).actual_lrp


async def test_a_watch_sends_a_snapshot_and_then_each_change(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_cell(C1)
        await bbs.with_brain()
        await bbs.in_latest_format()
        await bbs.lrps.desire(DesireLrpRequest(definition=an_lrp("plain")), ANN)
        await bbs.lrps.desire(DesireLrpRequest(definition=an_lrp("web", ports=_PORTS)), ANN)
        async with watching(bbs) as replies:
            beginning = await _next(replies)
            [service] = beginning.services
            assert beginning.rows_end
            assert (service.process_guid, service.ports[0].container_port) == ("web", 8080)
            row = await _started(bbs)
            [instance] = (await _next(replies)).instances
            assert (instance.state, instance.address) == (ServiceInstance.SERVING, "10.0.0.1")
            retire = c.RetireIndex(process_guid="web")
            await bbs.done(ANN, retire_index=retire)
            await bbs.done(C1, remove_instance=c.RemoveInstance(instance_guid=row.instance_guid))
            gone = [each.state for each in (await _next(replies)).instances]
            while gone[-1] != ServiceInstance.GONE:
                gone += [each.state for each in (await _next(replies)).instances]
        async with watching(bbs, beginning.revision) as replies:
            again = await _next(replies)
            assert [each.instance_guid for each in again.instances][-1] == row.instance_guid
            assert not again.rows_end
            assert again.revision > beginning.revision


async def test_resuming_from_a_compacted_revision_is_rejected(tmp_path: Path) -> None:
    async with running(tmp_path / "m1", history_changes=1) as bbs:
        for number in range(4):
            await bbs.lrps.desire(DesireLrpRequest(definition=an_lrp(f"w{number}")), ANN)
        request = WatchServicesRequest(from_revision=1, features=[DASHBOARD_ROUTE])
        assert await refusal_of_stream(
            ServiceWatch(bbs.handle, OldNodes(bbs.member, float)).watch(request, C1)
        ) == (Reason.COMPACTED)


async def test_a_router_gets_only_the_routes_whose_features_it_reports(tmp_path: Path) -> None:
    tcp = [{"external_port": 1}, {"external_port": 2, "proxy_protocol": True}]
    async with running(tmp_path / "m1") as bbs:
        lrp = an_lrp(ports=_PORTS, routes={"tcp": tcp})
        await bbs.lrps.desire(DesireLrpRequest(definition=lrp), ANN)
        for reported, ports in ((["proxy-protocol"], [1, 2]), ([], [1])):
            replies = ServiceWatch(bbs.handle, OldNodes(bbs.member, float)).watch(
                WatchServicesRequest(features=[DASHBOARD_ROUTE, *reported]), C1
            )
            [service] = (await _next(replies)).services
            await replies.aclose()
            assert [each.external_port for each in service.routes.tcp] == ports


async def test_a_router_that_lacks_an_option_has_no_target_for_a_protected_route(
    tmp_path: Path,
) -> None:
    http = [{"hostname": "a.test"}, {"hostname": "*.test"}, {"hostname": "b.test", "sticky": True}]
    directory, tables = ServiceDirectory(), RouteTables(lambda address: address, "apps.test")

    def served(reply: WatchServicesReply) -> set[str]:
        directory.take(reply)
        return {
            each.hostname + each.path for each in tables.table(directory).http if each.to.targets
        }

    async def store(*more: dict[str, object]) -> None:
        lrp = an_lrp(ports=_PORTS, routes={"http": [*http, *more]}, automatic_hostname=True)
        await bbs.lrps.desire(DesireLrpRequest(definition=lrp, replace_route_options=True), ANN)

    everything = {"*.test/", "a.test/", "b.test/", "web.apps.test/", "web.default.apps.test/"}
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.in_latest_format()
        await Teams(bbs).register()
        await store()
        await _started(bbs)
        async with watching(bbs) as replies:
            assert served(await _next(replies)) == everything
            await store({"hostname": "a.test", "path": "/admin", "allow_from": ["::1"]})
            assert served(await _next(replies)) == {"b.test/"}
            listed = {each.hostname + each.path for each in tables.table(directory).http}
            assert listed >= {"a.test/", "a.test/admin"}, "no request falls through"
            async with watching(bbs) as restarted:
                assert served(await _next(restarted)) == {"b.test/"}
            await store({"hostname": "a.test", "path": "/api", "strip_prefix": True})
            assert served(await _next(replies)) == everything


async def test_large_routes_are_divided_between_replies(tmp_path: Path) -> None:
    pages = dict.fromkeys((502, 503, 504), "x" * ERROR_PAGE_BYTES_MAX)
    async with running(tmp_path / "m1") as bbs:
        await bbs.in_latest_format()
        for number in range(20):
            routes = {"http": [{"hostname": f"web{number}.test", "error_pages": pages}]}
            definition = an_lrp(f"web{number}", ports=_PORTS, routes=routes)
            await bbs.lrps.desire(DesireLrpRequest(definition=definition), ANN)
        async with watching(bbs) as replies:
            received = [await _next(replies)]
            while not received[-1].rows_end:
                received.append(await _next(replies))
    assert sum(len(each.services) for each in received) == 20
    assert max(each.ByteSize() for each in received) < 2 << 20
