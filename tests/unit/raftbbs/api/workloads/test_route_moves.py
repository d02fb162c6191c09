"""LrpService/MoveRoutes, and what later updates and rollbacks do with a moved route."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import WatchServicesRequest
from diegod.models import limits
from diegod.models.errors import Reason
from diegod.models.network.routes import claims
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.service_feed import watch
from diegod.raftbbs.store.verification import verify
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, PortMapping, Routes
from diegod.v1.lrp_pb2 import ControlLrpRequest
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, BOTH, ROUTER, SHOP, service, two_teams
from tests.unit.raftbbs.bbs import BRAIN, refused

SITE = "shop.test/"


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await teams.lrp(SHOP, blue())
        await teams.lrp(SHOP, service("green", "shop"))
        yield teams
        verify(teams.bbs.member.environment)


def blue() -> LrpDefinition:
    definition = service("blue", "shop", "shop.test", "shop.test/api")
    definition.routes.http[0].response_headers["X-Site"] = "shop"
    definition.routes.tcp.add(external_port=5432, proxy_protocol=True)
    return definition


async def move(teams, guid, *routes, caller=SHOP, force=True, **fields):
    wanted = service("", "", *(each for each in routes if isinstance(each, str))).routes
    for port in (each for each in routes if isinstance(each, int)):
        wanted.tcp.add(external_port=port)
    fields |= {"process_guid": guid, "routes": wanted, "force": force}
    return await teams.call(caller, "LrpService/MoveRoutes", **fields)


async def get(teams, guid):
    return (await teams.call(ADMIN, "LrpService/Get", process_guid=guid)).desired_lrp


async def routes_of(teams, guid):
    """Return an LRP's routes, and check that its row and its editable definition agree."""
    row = await get(teams, guid)
    assert sorted(claims(row.routes)) == sorted(claims(row.definition.routes))
    return sorted(claims(row.routes))


async def update(teams, guid, **fields):
    definition = (await get(teams, guid)).definition
    definition.environment_variables["V"] += "1"
    definition.MergeFrom(LrpDefinition(**fields))
    return await teams.lrp(ADMIN, definition)


async def roll_back(teams, guid):
    fields = {"process_guid": guid, "verb": ControlLrpRequest.ROLLBACK, "to_version": 1}
    await teams.call(SHOP, "LrpService/Control", **fields)


async def test_routes_move_with_their_options_in_one_revision(teams):
    before = await get(teams, "blue"), await get(teams, "green")
    await move(teams, "green", "SHOP.test", 5432, cause="a test")
    source, target = after = await get(teams, "blue"), await get(teams, "green")
    assert await routes_of(teams, "blue") == ["shop.test/api"]
    assert target.routes == Routes(http=before[0].routes.http[:1], tcp=before[0].routes.tcp)
    assert source.provenance.revision == target.provenance.revision
    for old, new in zip(before, after, strict=True):
        assert (old.version, old.definition_revision) == (new.version, new.definition_revision)
    assert (await move(teams, "green", "shop.test", 5432)).unchanged
    entries = (await teams.call(ADMIN, "AuditService/List")).entries
    [entry] = [each for each in entries if each.command == "move_routes"]
    assert (entry.by, list(entry.names), entry.cause) == ("user/shop-op", ["green"], "a test")


async def test_no_route_moves_if_one_cannot(teams):
    error = await refused(move(teams, "green", "shop.test", "shop.test/typo"))
    assert error.reason is Reason.RESOURCE_NOT_FOUND
    assert await routes_of(teams, "green") == []


@pytest.mark.parametrize("routes", [(), ("no host",), tuple(range(1, limits.ROUTES_MAX + 2))])
async def test_an_invalid_request_is_rejected(teams, routes):
    assert (await refused(move(teams, "green", *routes))).reason is Reason.INVALID_REQUEST


async def test_the_target_needs_a_ready_instance(teams):
    error = await refused(move(teams, "green", SITE, force=False))
    assert error.reason is Reason.INVALID_STATE_TRANSITION


async def test_the_target_cannot_exceed_the_limit_of_routes(teams):
    full = [f"shop.test/{number}" for number in range(limits.ROUTES_MAX)]
    await teams.lrp(SHOP, service("green", "shop", *full))
    assert (await refused(move(teams, "green", SITE))).reason is Reason.INVALID_REQUEST


@pytest.mark.parametrize(
    ("ports", "given", "expected"),
    [
        ({"a": 81, "b": 80}, 0, 80),
        ({"a": 81, "web": 82}, 0, 82),
        ({"a": 81}, 0, 81),
        ({"a": 81, "b": 80}, 81, 81),
        ({"a": 81, "b": 82}, 0, None),
        ({"a": 80}, 81, None),
        ({}, 0, None),
    ],
)
async def test_a_move_selects_the_port_on_the_target(teams, ports, given, expected):
    await teams.lrp(SHOP, service("old", "shop", "old.test", port="web"))
    target = service("new", "shop")
    del target.ports[:]
    target.ports.extend(PortMapping(name=name, container_port=n) for name, n in ports.items())
    await teams.lrp(SHOP, target)
    moving = move(teams, "new", "old.test", port=given)
    if expected is None:
        assert (await refused(moving)).reason is Reason.INVALID_REQUEST
    else:
        assert (await moving).desired_lrp.routes.http[0].port == expected


async def test_a_move_requires_permission_in_both_domains(teams):
    await teams.lrp(BLOG, service("blog", "blog"))
    for caller in (BLOG, SHOP):
        error = await refused(move(teams, "blog", 5432, caller=caller))
        assert error.reason is Reason.PERMISSION_DENIED
    await move(teams, "blog", 5432, SITE, caller=BOTH)
    assert await routes_of(teams, "blog") == ["port 5432", SITE]


async def test_a_move_does_not_give_a_host_name_of_a_third_domain_to_the_target(teams):
    await teams.lrp(BLOG, service("blog", "blog"))
    await teams.lrp(ADMIN, service("docs", "docs", "shop.test/docs"))
    error = await refused(move(teams, "blog", SITE, caller=BOTH))
    assert error.reason is Reason.PERMISSION_DENIED


async def test_another_domain_needs_its_own_copy_of_the_secret_for_basic_auth(teams):
    async def store(domain, password):
        secret = c.SaveSecret(domain=domain, name="staff", values={"ann": password})
        await teams.bbs.done(ADMIN, save_secret=secret)

    await store("shop", b"one")
    protected = service("admin", "shop", "admin.test")
    protected.routes.http[0].basic_auth_secret = "staff"
    await teams.lrp(SHOP, protected)
    await teams.lrp(BLOG, service("blog", "blog"))
    assert (
        await refused(move(teams, "blog", "admin.test", caller=BOTH))
    ).reason is Reason.INVALID_REQUEST
    await store("blog", b"two")
    assert (
        await refused(move(teams, "blog", "admin.test", caller=BOTH))
    ).reason is Reason.INVALID_REQUEST
    await store("blog", b"one")
    moved = await move(teams, "blog", "admin.test", caller=BOTH)
    assert moved.desired_lrp.routes.http[0].basic_auth_secret == "staff"


async def test_a_rollback_of_either_lrp_leaves_the_route_where_it_is(teams):
    for guid in ("blue", "green"):
        await update(teams, guid)
    await move(teams, "green", SITE)
    for guid in ("blue", "green"):
        await roll_back(teams, guid)
        assert await routes_of(teams, "green") == [SITE]
        assert await routes_of(teams, "blue") == ["port 5432", "shop.test/api"]
    for guid in ("blue", "green"):
        await update(teams, guid)
    assert (await get(teams, "green")).routes.http[0].response_headers == {"X-Site": "shop"}


async def test_an_automatic_rollback_of_the_target_retains_the_route(teams):
    await teams.bbs.with_brain()
    at = (await get(teams, "green")).provenance.revision
    finish = c.FinishRollout(process_guid="green", row_revision=at)
    await teams.bbs.done(BRAIN, finish_rollout=finish)
    await update(teams, "green")
    at = (await move(teams, "green", SITE)).desired_lrp.provenance.revision
    await teams.bbs.done(BRAIN, fail_rollout=c.FailRollout(process_guid="green", row_revision=at))
    assert (await get(teams, "green")).rollout.rolled_back
    assert await routes_of(teams, "green") == [SITE]


async def test_a_waiting_version_has_the_result_of_the_move(teams):
    await teams.lrp(SHOP, service("db", "shop"))
    for guid in ("blue", "green"):
        assert (await update(teams, guid, depends_on=[{"lrp": "db"}])).HasField("waiting")
    await move(teams, "green", SITE)
    for guid, has_it in (("blue", False), ("green", True)):
        assert (SITE in await routes_of(teams, guid)) is has_it
        assert (SITE in claims((await get(teams, guid)).waiting.desired.routes)) is has_it


async def test_the_old_spec_of_the_source_is_rejected_with_the_command_that_moves_back(teams):
    await move(teams, "green", SITE, 5432)
    error = await refused(teams.lrp(SHOP, blue()))
    assert error.reason is Reason.RESOURCE_CONFLICT
    assert error.message.endswith("diegod route move shop.test/ 5432 blue")
    await move(teams, "blue", SITE, 5432)
    await teams.lrp(SHOP, blue())
    assert await routes_of(teams, "green") == []


async def test_the_old_spec_of_the_target_does_not_remove_a_moved_route(teams):
    await move(teams, "green", SITE)
    error = await refused(teams.lrp(SHOP, service("green", "shop")))
    assert error.reason is Reason.RESOURCE_CONFLICT
    assert await routes_of(teams, "green") == [SITE]
    await teams.lrp(SHOP, service("green", "shop", "shop.test"))


async def test_a_redirect_loop_through_two_lrps_is_rejected(teams):
    first, second = service("one", "shop", "a.test"), service("two", "shop", "b.test")
    first.routes.http[0].redirect_to, second.routes.http[0].redirect_to = "b.test", "a.test"
    await teams.lrp(SHOP, first)
    error = await refused(teams.lrp(SHOP, second))
    assert [each.path for each in error.problems] == ["routes"]


async def test_a_share_for_canaries_needs_another_instance(teams):
    green = service("green", "shop")
    green.update.canaries, green.update.canary_percent, green.instances = 1, 5, 1
    error = await refused(teams.lrp(SHOP, green))
    assert [each.path for each in error.problems] == ["update.canary_percent"]
    green.instances = 2
    await teams.lrp(SHOP, green)


async def test_a_moved_route_can_be_removed_and_then_added_to_its_first_lrp(teams):
    await move(teams, "green", SITE)
    revision = (await get(teams, "green")).provenance.revision
    fields = {"definition": service("green", "shop"), "expected_revision": revision}
    reply = await teams.call(SHOP, "LrpService/Desire", **fields)
    assert not reply.desired_lrp.routes_moved_in
    assert await routes_of(teams, "green") == []
    assert not (await teams.lrp(SHOP, blue())).routes_moved_out
    assert SITE in await routes_of(teams, "blue")


async def test_a_router_that_resumes_receives_both_changes_in_one_reply(teams, monkeypatch):
    monkeypatch.setattr(watch, "ROWS_PER_REPLY", 1)
    revision = (await move(teams, "green", SITE)).desired_lrp.provenance.revision
    request = WatchServicesRequest(from_revision=revision - 1, features=["dashboard"])
    replies = watch.ServiceWatch(teams.bbs.handle, OldNodes(teams.bbs.member, float)).watch(
        request, ROUTER
    )
    try:
        assert [each.process_guid for each in (await anext(replies)).services] == ["blue", "green"]
        await move(teams, "blue", SITE)
        while not (reply := await anext(replies)).services:
            pass
        assert [each.process_guid for each in reply.services] == ["green", "blue"]
    finally:
        await replies.aclose()


def passthrough(guid: str, *routes: str) -> LrpDefinition:
    definition = service(guid, "shop", *routes)
    definition.routes.http[0].protocol = HttpRoute.TLS
    return definition


async def test_a_passthrough_host_cannot_have_a_path_route_of_another_lrp(teams):
    await teams.lrp(SHOP, passthrough("vault", "vault.test", "vault.test/.well-known"))
    await teams.lrp(SHOP, service("a-first", "shop", "docs.test/a"))
    await teams.lrp(SHOP, service("docs", "shop", "docs.test/b"))
    for rejected in (
        teams.lrp(SHOP, service("green", "shop", "vault.test/ui")),
        teams.lrp(SHOP, passthrough("a-first", "docs.test")),
        move(teams, "green", "vault.test"),
        move(teams, "green", "vault.test/.well-known"),
    ):
        assert (await refused(rejected)).reason is Reason.RESOURCE_CONFLICT
    await move(teams, "green", "vault.test", "vault.test/.well-known")


async def test_a_rollback_does_not_restore_a_path_route_of_a_passthrough_host(teams):
    await teams.lrp(SHOP, service("docs", "shop", "vault.test/docs"))
    await teams.lrp(SHOP, service("docs", "shop", environment_variables={"V": "2"}))
    await teams.lrp(SHOP, passthrough("vault", "vault.test"))
    await roll_back(teams, "docs")
    assert not (await get(teams, "docs")).routes.http


async def test_maintenance_mode_follows_the_routes_to_another_domain(teams):
    def entries(domain):
        with teams.bbs.handle.state() as state:
            return [(each.path, list(each.allow_from)) for each in state.domain(domain).maintenance]

    await teams.lrp(BLOG, service("blog", "blog"))
    office = ["192.0.2.0/24"]
    on = c.SetMaintenance(domain="shop", hostname="shop.test", enabled=True, allow_from=office)
    await teams.bbs.done(SHOP, set_maintenance=on)
    await move(teams, "blog", SITE, caller=BOTH)
    assert (entries("shop"), entries("blog")) == ([("", office)], [("/", office)])
    await move(teams, "blog", "shop.test/api", caller=BOTH)
    assert (entries("shop"), entries("blog")) == ([], [("/", office), ("/api", office)])
