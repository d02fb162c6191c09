"""Who may change and see isolation, and the reports about peers, on a real BBS member."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import ReportPeersRequest
from diegod.models.errors import Reason
from diegod.raftbbs import isolation_loops
from diegod.raftbbs.api.cluster import network_status
from diegod.raftbbs.api.cluster.network_status import NetworkStatusService
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal, Role
from diegod.v1.cluster_pb2 import GetNetworkRequest
from diegod.v1.domain_pb2 import DomainAccessChange as Access
from diegod.v1.record_pb2 import AllowRule, NetworkNode, PeerProblem
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, BOTH, EVERY, SHOP, Teams, two_teams
from tests.unit.raftbbs.bbs import C1, C2, CLUSTER, Bbs, refused, running

FROM_BLOG, FROM_WIKI = AllowRule(from_domain="blog"), AllowRule(from_domain="wiki")
LEADER = Principal(CLUSTER, Role.BBS, "m1")


async def set_access(teams: Teams, caller: Principal, **change):
    return await teams.call(
        caller, "DomainService/SetAccess", domain="shop", change=Access(**change)
    )


async def join(bbs: Bbs, cell_id: str) -> None:
    node = NetworkNode(cell_id=cell_id, host="10.0.0.1", host_networks=["192.168.7.0/24"])
    await bbs.done(LEADER, join_network=c.JoinNetwork(node=node))


async def until(bbs: Bbs, condition: Callable[[StateView], object]) -> None:
    async with asyncio.timeout(10):
        while True:
            with bbs.handle.state() as state:
                if condition(state):
                    return
            await asyncio.sleep(0.005)


async def test_only_an_admin_changes_access(tmp_path: Path) -> None:
    async with two_teams(tmp_path / "m1") as teams:
        current = {"isolation": Access.ON, "add_rules": [FROM_WIKI], "replace_rules": True}
        stored = (await set_access(teams, ADMIN, confined=True, **current)).domain
        for caller in (BLOG, SHOP, BOTH, EVERY):
            for change in (
                {"isolation": Access.OFF},
                {"confined": False},
                {"isolation": Access.DEFAULT},
                {"add_rules": [FROM_BLOG]},
                {"remove_rules": [FROM_WIKI]},
                {"replace_rules": True},
            ):
                error = await refused(set_access(teams, caller, **change))
                assert error.reason is Reason.PERMISSION_DENIED
        assert (await set_access(teams, SHOP, **current)).domain == stored  # its spec still applies
        error = await refused(set_access(teams, BLOG, **current))  # the reply would show the rules
        assert error.reason is Reason.PERMISSION_DENIED


@pytest.mark.parametrize(
    ("rule", "field"),
    [
        (AllowRule(), "from_domain"),
        (AllowRule(from_domain="shop"), "from_domain"),
        (AllowRule(from_domain="a b"), "from_domain"),
        (AllowRule(from_domain="blog", service="a/b"), "service"),
        (AllowRule(from_domain="blog", port=65_536), "port"),
    ],
)
async def test_an_invalid_rule_is_rejected(tmp_path: Path, rule: AllowRule, field: str) -> None:
    async with running(tmp_path / "m1") as bbs:
        error = await refused(set_access(Teams(bbs), ADMIN, add_rules=[rule]))
        assert [each.path for each in error.problems] == [f"change.add_rules[0].{field}"]


async def test_a_restricted_user_sees_only_the_rules_that_concern_them(tmp_path: Path) -> None:
    async with two_teams(tmp_path / "m1") as teams:
        service = NetworkStatusService(teams.bbs.handle, lambda: 0.0)
        teams.handlers = {**teams.handlers, **teams.permissions.guarded(service.handlers())}
        await join(teams.bbs, "c1")
        await set_access(teams, ADMIN, isolation=Access.ON, add_rules=[FROM_BLOG, FROM_WIKI])
        for caller, rules, networks in (
            (ADMIN, [FROM_BLOG, FROM_WIKI], ["192.168.7.0/24"]),
            (SHOP, [FROM_BLOG, FROM_WIKI], []),
            (BLOG, [FROM_BLOG], []),
        ):
            reply = await teams.call(caller, "ClusterService/GetNetwork")
            [shop], [node] = reply.policy.domains, reply.nodes
            assert (shop.isolated, list(shop.allow_rules)) == (True, rules)
            assert (node.host, node.host_networks) == ("10.0.0.1", networks)
            assert reply.has_restricted_users
        _, shop = (await teams.call(BLOG, "DomainService/List")).domains
        assert (shop.isolated, list(shop.domain.allow_rules)) == (True, [])


async def test_reports_about_peers_are_replaced_bounded_and_expire(tmp_path: Path) -> None:
    now = [100.0]
    async with running(tmp_path / "m1") as bbs:
        service = NetworkStatusService(bbs.handle, lambda: now[0])

        async def report(cell: Principal, *problems: PeerProblem) -> list[PeerProblem]:
            await service.report(ReportPeersRequest(problems=problems), cell)
            return list((await service.get(GetNetworkRequest(), ADMIN)).problems)

        for cell_id in ("c1", "c2"):
            await join(bbs, cell_id)
        large = PeerProblem(cell_id="c2", peer_cell_id="c2", detail="x" * 1000)
        found = await report(C1, *[large] * 1000)
        assert len(found) == network_status.PROBLEMS_PER_CELL_MAX
        assert (found[0].cell_id, len(found[0].detail)) == ("c1", 200)
        assert await report(C1, PeerProblem(peer_cell_id="removed")) == []
        assert len(await report(C1, PeerProblem(peer_cell_id="c2"))) == 1
        now[0] += 14
        assert len(await report(C2)) == 1
        now[0] += 2
        assert await report(C2) == []


async def test_the_setting_blocks_a_cell_until_it_joins(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(isolation_loops, "_CHECK_EVERY_S", 0.005)
    monkeypatch.setattr(isolation_loops, "_REVIEW_EVERY_S", 0.005)
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_cell(C1)
        loops = asyncio.gather(
            isolation_loops.report_isolation_setting(bbs.handle, bbs.dialer, True),
            isolation_loops.review_cells(bbs.handle),
        )
        try:
            await until(bbs, lambda state: state.cell("c1").blocked_by_isolation)
            [default] = (await Teams(bbs).call(ADMIN, "DomainService/List")).domains
            assert (default.isolated, default.fresh) == (True, True)
            await join(bbs, "c1")
            await until(bbs, lambda state: not state.cell("c1").unhealthy_reason)
        finally:
            loops.cancel()
            await asyncio.gather(loops, return_exceptions=True)
