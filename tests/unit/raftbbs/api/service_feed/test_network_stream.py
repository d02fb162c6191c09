"""The cluster network as a cell receives it, from a real member."""

import asyncio
import random
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import ServiceInstance, WatchServicesReply, WatchServicesRequest
from diegod.models.definitions.features import CLUSTER_NETWORK, DASHBOARD_ROUTE
from diegod.models.errors import DomainError, Reason
from diegod.models.network.service_directory import ServiceDirectory
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.service_feed import cell_domains, live_network, network_stream, subscriber
from diegod.raftbbs.api.service_feed.watch import ServiceWatch
from diegod.security.identity import Principal, Role
from diegod.v1.domain_pb2 import DomainAccessChange
from diegod.v1.record_pb2 import ActualLrp, AllowRule, DesiredLrp, NetInfo, NetworkNode, Task
from tests.expected_directory import differences
from tests.unit.raftbbs.bbs import ANN, BRAIN, C1, C2, CLUSTER, MEMBER, Bbs, running

M1 = Principal(CLUSTER, Role.BBS, MEMBER)
HTTP = {"container_port": 80}
DOMAINS = ("shop", "blog", "ops")


class Cluster:
    """A member with two cells, and the commands of users, the brain and those cells."""

    def __init__(self, bbs: Bbs) -> None:
        self.bbs = bbs
        self.watch = ServiceWatch(bbs.handle, OldNodes(bbs.member, float))

    async def join(self, cell: Principal, **fields: Any) -> None:
        node = NetworkNode(cell_id=cell.id, **fields)
        await self.bbs.done(M1, join_network=c.JoinNetwork(node=node))

    async def desire(self, guid: str, domain: str, **fields: Any) -> None:
        row = DesiredLrp(process_guid=guid, domain=domain, instances=3, **fields)
        desire = c.DesireLrp(desired_lrp=row, definition=row.SerializeToString())
        await self.bbs.say(ANN, desire_lrp=desire)

    async def access(self, domain: str, **change: Any) -> None:
        command = c.SetDomainAccess(domain=domain, change=DomainAccessChange(**change))
        await self.bbs.done(ANN, set_domain_access=command)

    async def claim(self, guid: str, cell: Principal, index: int = 0) -> str:
        """Return the guid of the new instance, or "" if the LRP cannot have one."""
        with self.bbs.handle.state() as state:
            revision = (state.desired_lrp(guid) or DesiredLrp()).provenance.revision
        create = c.CreateInstance(process_guid=guid, index=index, desired_revision=revision)
        row = (await self.bbs.say(BRAIN, create_instance=create)).actual_lrp
        place = c.PlaceInstance(
            instance_guid=row.instance_guid,
            row_revision=row.provenance.revision,
            cell_id=cell.id,
            cell_incarnation=1,
        )
        await self.bbs.say(BRAIN, place_instance=place)
        await self.bbs.say(cell, claim_instance=c.ClaimInstance(instance_guid=row.instance_guid))
        return row.instance_guid

    async def run_task(self, guid: str, domain: str, cell: Principal, address: str) -> Task:
        desire = c.DesireTask(task=Task(task_guid=guid, domain=domain))
        revision = (await self.bbs.done(ANN, desire_task=desire)).revision
        place = c.PlaceTask(
            task_guid=guid, row_revision=revision, cell_id=cell.id, cell_incarnation=1
        )
        attempt = (await self.bbs.done(BRAIN, place_task=place)).task.attempt
        start = c.StartTask(task_guid=guid, attempt=attempt, container_address=address)
        return (await self.bbs.done(cell, start_task=start)).task

    @asynccontextmanager
    async def stream(
        self, cell: Principal = C1, features: tuple[str, ...] = (CLUSTER_NETWORK,), **request: Any
    ) -> AsyncIterator["Stream"]:
        replies: Any = self.watch.watch(
            WatchServicesRequest(features=[DASHBOARD_ROUTE, *features], **request), cell
        )
        async with aclosing(replies):
            yield Stream(self.bbs, cell, replies)


class Stream:
    def __init__(self, bbs: Bbs, cell: Principal, replies: AsyncIterator[WatchServicesReply]):
        self.directory = ServiceDirectory()
        self._bbs, self._cell, self._replies = bbs, cell, replies

    async def next(self) -> WatchServicesReply:
        async with asyncio.timeout(10):
            reply = await anext(self._replies)
        if isinstance(reply, bytes):
            reply = WatchServicesReply.FromString(reply)
        self.directory.take(reply)
        return reply

    async def until(self, condition: Callable[[ServiceDirectory], object]) -> None:
        async with asyncio.timeout(10):
            while not (self.directory.has_snapshot and condition(self.directory)):
                await self.next()

    async def catch_up(self) -> None:
        await self.until(lambda directory: directory.revision >= self._bbs.member.feed.revision)
        with self._bbs.handle.state() as state:
            assert list(differences(self.directory, self._cell.id, state)) == []


@asynccontextmanager
async def cluster_in(directory: Path) -> AsyncIterator[Cluster]:
    async with running(directory / "m1") as bbs:
        cluster = Cluster(bbs)
        await bbs.with_brain()
        for cell in (C1, C2):
            await cluster.join(cell)
            await bbs.with_cell(cell)
        yield cluster
        assert len(bbs.member.feed) == 0


@pytest.fixture(autouse=True)
def _frequent_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(network_stream, "PROGRESS_S", 0.005)


def _net_info(address: str) -> NetInfo:
    return NetInfo(address="192.0.2.1", instance_address=address)


async def test_a_cell_receives_a_domain_when_a_workload_of_it_is_placed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(subscriber, "ROWS_PER_REPLY", 1)
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await cluster.desire("web", "shop", ports=[HTTP])
        await cluster.desire("db-1", "shop", name="db", aliases=["pg"], networks=["back"])
        await cluster.run_task("other", "shop", C2, "10.48.2.2")
        await stream.catch_up()
        directory = stream.directory
        assert (list(directory.services), directory.tasks) == ([], {})
        await cluster.access("shop", isolation=DomainAccessChange.OFF)
        await stream.catch_up()
        assert (list(directory.services), directory.tasks) == (["web"], {})
        await cluster.claim("web", C1)
        await stream.until(lambda directory: directory.serves("shop"))
        db = directory.services["db-1"]
        assert (db.name, db.aliases, db.networks) == ("db", ["pg"], ["back"])
        assert directory.tasks["other"].container_address == "10.48.2.2"


async def test_the_members_of_a_shared_network_receive_each_other(tmp_path: Path) -> None:
    joining = {"networks": ["front/edge"], "needs": {"network_domains": ["front"]}}
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await cluster.desire("proxy", "front", networks=["edge"])
        await cluster.desire("blog", "blog", **joining)
        await cluster.desire("wiki", "wiki", **joining)
        await cluster.desire("db", "wiki")
        await cluster.claim("blog", C1)
        await stream.catch_up()
        assert sorted(stream.directory.services) == ["blog", "proxy", "wiki"]
        assert sorted(stream.directory.guests_of("front")) == ["blog", "wiki"]


async def test_a_domain_stays_served_for_a_while(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        for domain, linger_s in (("shop", 0.0), ("blog", 600.0)):
            monkeypatch.setattr(cell_domains, "LINGER_S", linger_s)
            await cluster.desire(domain, domain)
            await cluster.run_task(domain, domain, C1, "10.48.0.2")
            await stream.catch_up()
            ended = await cluster.bbs.done(ANN, cancel_task=c.CancelTask(task_guid=domain))
            assert not ended.task.container_address
            await stream.catch_up()
        assert list(stream.directory.services) == ["blog"]


async def test_an_instance_is_known_from_its_start_to_its_crash(tmp_path: Path) -> None:
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await cluster.desire("db", "shop")
        guid, net_info = await cluster.claim("db", C1), _net_info("10.48.0.2")
        steps: list[tuple[dict[str, Any], list[int]]] = [
            ({"report_address": {"net_info": net_info}}, [ServiceInstance.STARTING]),
            ({"start_instance": {"net_info": net_info}}, [ServiceInstance.DRAINING]),
        ]
        for command, states in steps:
            [(kind, fields)] = command.items()
            await cluster.bbs.done(C1, **{kind: {"instance_guid": guid, **fields}})
            await stream.catch_up()
            assert [each.state for each in stream.directory.instances("db")] == states
        await cluster.bbs.done(ANN, scale_lrp=c.ScaleLrp(process_guid="db"))
        with cluster.bbs.handle.state() as state:
            revision = state.instances("db")[0].provenance.revision
        retire = c.RetireInstance(instance_guid=guid, row_revision=revision)
        await cluster.bbs.done(BRAIN, retire_instance=retire)
        await stream.catch_up()
        assert [each.stopping for each in stream.directory.instances("db")] == [True]
        await cluster.bbs.done(C1, crash_instance=c.CrashInstance(instance_guid=guid))
        await stream.catch_up()
        assert not stream.directory.instances("db")


async def test_an_invalid_task_address_is_not_stored(tmp_path: Path) -> None:
    async with cluster_in(tmp_path) as cluster:
        task = await cluster.run_task("job", "shop", C1, "10.48.0.2 accept")
        assert (task.state, task.container_address) == (Task.RUNNING, "")


async def test_a_peer_is_sent_only_when_it_changes(tmp_path: Path) -> None:
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await stream.catch_up()
        await cluster.join(C2, host_networks=["192.0.2.0/24"])
        await cluster.bbs.done(C2, report_leaving=c.ReportLeaving(leaving={"containers": 1}))
        await cluster.bbs.done(M1, expire_cell=c.ExpireCell(cell_id="c2", incarnation=1))
        while not (reply := await stream.next()).peers:
            pass
        [peer] = reply.peers
        assert (peer.missing, peer.node) == (True, NetworkNode(cell_id="c2"))
        await cluster.join(C2, host_networks=["198.51.100.0/24"])
        while stream.directory.revision < cluster.bbs.member.feed.revision:
            assert not (await stream.next()).peers
        await cluster.bbs.done(ANN, control_cell=c.ControlCell(cell_id="c2", verb="REMOVE"))
        await stream.catch_up()
        assert list(stream.directory.peers) == ["c1"]


async def test_routers_receive_only_running_instances_with_ports(
    tmp_path: Path,
) -> None:
    async with cluster_in(tmp_path) as cluster, cluster.stream(features=()) as stream:
        await cluster.desire("web", "shop", ports=[HTTP], name="www")
        await cluster.desire("worker", "shop")
        net_info = NetInfo(address="192.0.2.1", ports=[{"container_port": 80, "host_port": 61000}])
        report = c.ReportAddress(instance_guid=await cluster.claim("web", C1), net_info=net_info)
        await cluster.bbs.done(C1, report_address=report)
        reply = await stream.next()
        assert [field.name for field, _ in reply.ListFields()] == [
            "services",
            "rows_end",
            "revision",
            "is_private_by_default",
            "dashboard_host",
        ]
        assert [(each.process_guid, each.name) for each in reply.services] == [("web", "")]
        await cluster.desire("web", "shop", name="www")
        await stream.until(lambda directory: not directory.services)


async def test_a_stream_is_not_resumed(tmp_path: Path) -> None:
    async with cluster_in(tmp_path) as cluster, cluster.stream(from_revision=1) as stream:
        with pytest.raises(DomainError) as raised:
            await stream.next()
        assert raised.value.reason is Reason.COMPACTED


async def test_streams_close_when_the_member_is_partitioned_and_can_be_reopened(
    tmp_path: Path,
) -> None:
    async with cluster_in(tmp_path) as cluster, cluster.stream() as first:
        await first.catch_up()
        cluster.bbs.member.feed.end_all(DomainError(Reason.UNAVAILABLE, "no leader"))
        await cluster.desire("web", "shop", ports=[HTTP])
        async with cluster.stream(C2) as second:
            await second.catch_up()
            with pytest.raises(DomainError) as raised:
                await first.until(lambda directory: False)
            assert raised.value.reason is Reason.UNAVAILABLE
            await cluster.desire("api", "shop", ports=[HTTP])
            await second.catch_up()


async def test_a_fixed_host_port_is_closed_only_on_the_cell_of_an_isolated_instance(tmp_path):
    def closed(directory):
        return [(each.cell_id, each.port) for each in directory.policy.closed_host_ports]

    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await cluster.access("shop", isolation="ON")
        for guid, domain, port in (("db", "shop", 5432), ("web", "blog", 8080)):
            await cluster.desire(guid, domain, needs={"host_ports": [port]})
        await stream.catch_up()
        assert closed(stream.directory) == []
        await cluster.claim("db", C2)
        await cluster.claim("web", C2)
        await stream.catch_up()
        assert closed(stream.directory) == [(C2.id, 5432)]
        await cluster.access("shop", isolation="OFF")
        await stream.catch_up()
        assert closed(stream.directory) == []


async def test_frequent_changes_do_not_rebuild_the_policy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await cluster.access("shop", isolation="ON")
        await cluster.desire("web", "shop", ports=[HTTP | {"host_port": 8080}])
        await stream.catch_up()
        monkeypatch.delattr(live_network, "network_policy")
        await cluster.bbs.done(ANN, scale_lrp=c.ScaleLrp(process_guid="web", instances=2))
        await cluster.bbs.done(ANN, upsert_domain=c.UpsertDomain(domain="shop", ttl_s=60))
        await cluster.desire("api", "shop", ports=[HTTP])
        await stream.catch_up()


async def _change_lrp(cluster: Cluster, chance: random.Random) -> None:
    guid = chance.choice("abcde")
    action = chance.choice(("update", "update", "claim", "claim", "remove"))
    if action == "update":
        ports = chance.choice(([], [HTTP], [HTTP | {"host_port": 8000 + ord(guid)}]))
        await cluster.desire(guid, chance.choice(DOMAINS), ports=ports)
    elif action == "claim":
        await cluster.claim(guid, chance.choice((C1, C2)), chance.randrange(3))
    else:
        await cluster.bbs.say(ANN, remove_lrp=c.RemoveLrp(process_guid=guid))


async def _change_instance(cluster: Cluster, chance: random.Random) -> None:
    with cluster.bbs.handle.state() as state:
        rows = [row for _, row in state.tables.actual_lrps.scan(state.transaction)]
    row = chance.choice(rows or [ActualLrp()])
    net_info = _net_info(f"10.48.0.{chance.randrange(250)}")
    kind, fields = chance.choice(
        (
            ("report_address", {"net_info": net_info}),
            ("start_instance", {"net_info": net_info, "routable": chance.random() < 0.5}),
            (chance.choice(("crash_instance", "remove_instance")), {}),
        )
    )
    command: dict[str, Any] = {kind: {"instance_guid": row.instance_guid, **fields}}
    await cluster.bbs.say(C1 if row.cell_id == C1.id else C2, **command)


async def _change_task(cluster: Cluster, chance: random.Random) -> None:
    with cluster.bbs.handle.state() as state:
        tasks = [row for _, row in state.tables.tasks.scan(state.transaction)]
    if active := [task for task in tasks if task.state == Task.RUNNING][chance.randrange(3) :]:
        await cluster.bbs.done(ANN, cancel_task=c.CancelTask(task_guid=active[0].task_guid))
    else:
        cell, domain = chance.choice((C1, C2)), chance.choice(DOMAINS)
        await cluster.run_task(f"t{len(tasks)}", domain, cell, f"10.48.1.{len(tasks)}")


async def _change_policy(cluster: Cluster, chance: random.Random) -> None:
    if chance.random() < 0.2:
        default = c.SetIsolationDefault(isolate_domains=chance.random() < 0.5)
        await cluster.bbs.done(M1, set_isolation_default=default)
        return
    domain, caller = chance.sample(DOMAINS, 2)
    rule = AllowRule(
        from_domain=caller, service=chance.choice(("", "a")), port=chance.choice((0, 5432))
    )
    isolation = chance.choice(("ON", "OFF", "DEFAULT"))
    rules = [rule] * chance.randrange(2)
    await cluster.access(domain, isolation=isolation, add_rules=rules, replace_rules=True)


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(8))
async def test_a_directory_has_exactly_what_its_cell_may_reach(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    """One cell reads after every change, one falls behind, and one reconnects."""
    monkeypatch.setattr(cell_domains, "LINGER_S", 0.0)
    monkeypatch.setattr(subscriber, "ROWS_PER_REPLY", 3)
    chance = random.Random(seed)
    changes = (*(_change_lrp, _change_instance) * 2, _change_task, _change_policy)
    async with (
        cluster_in(tmp_path) as cluster,
        cluster.stream(C1) as prompt,
        cluster.stream(C2) as slow,
    ):
        for step in range(120):
            await chance.choice(changes)(cluster, chance)
            await prompt.catch_up()
            if step % 10 == 0:
                await slow.catch_up()
                async with cluster.stream(C2) as new:
                    await new.catch_up()
