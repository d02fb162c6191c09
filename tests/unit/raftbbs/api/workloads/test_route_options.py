"""The BBS hides route options from others, and never drops a route's protection by accident."""

import pytest

from diegod.models.errors import DomainError
from diegod.security.identity import Principal, Role
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, service, two_teams


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await teams.register()
        yield teams


def web(memory_mb: int = 64, **options) -> LrpDefinition:
    lrp = service("web", "shop", "shop.test", memory_mb=memory_mb)
    lrp.routes.http[0].MergeFrom(HttpRoute(**options))
    return lrp


async def store(teams, lrp: LrpDefinition, *, replace: bool = True):
    reply = await teams.call(
        SHOP, "LrpService/Desire", definition=lrp, replace_route_options=replace
    )
    return reply.desired_lrp


async def test_options_change_in_place(teams):
    first, second = await store(teams, web()), await store(teams, web(sticky=True))
    assert second.routes.http[0].sticky
    assert (second.version, second.definition_revision) == (
        first.version,
        first.definition_revision,
    )


def redirects(row) -> list[bool]:
    return [each.https_redirect_when_certified for each in row.routes.http]


async def test_a_new_route_redirects_to_https_and_an_update_retains_that(teams):
    first = await store(teams, web())
    assert redirects(first) == [True]
    assert await store(teams, web()) == first
    assert redirects(await store(teams, web(128, sticky=True))) == [True]


async def test_an_update_adds_the_redirect_only_to_new_routes(teams):
    await store(teams, web(https_redirect=False))
    assert redirects(await store(teams, web())) == [False]  # as a route of an earlier release
    more = web(128)
    more.routes.http.add(hostname="new.test")
    more.routes.http.add(hostname="plain.test", https_redirect=False)
    more.routes.http.add(hostname="tls.test", protocol=HttpRoute.TLS)
    assert redirects(await store(teams, more)) == [False, True, False, False]


async def test_a_client_that_does_not_know_options_cannot_remove_them(teams):
    await store(teams, web(allow_from=["::1"]))
    assert (await store(teams, web(128), replace=False)).routes.http[0].allow_from == ["::1"]
    assert (await store(teams, web(128))).routes.http[0].allow_from == []


async def test_a_rollback_restores_options_but_retains_protection(teams):
    await store(teams, web(compress=True))
    protected = web(128, sticky=True, allow_from=["::1"])
    protected.routes.http.add(hostname="shop.test", path="/admin", allow_from=["::2"])
    await store(teams, protected)
    verb = ControlLrpRequest.ROLLBACK
    await teams.call(SHOP, "LrpService/Control", process_guid="web", verb=verb, to_version=1)
    row = (await teams.call(SHOP, "LrpService/Get", process_guid="web")).desired_lrp
    assert row.definition.memory_mb == 64
    assert [(each.compress, each.sticky, each.allow_from) for each in row.routes.http] == [
        (True, False, ["::1"]),
        (False, False, ["::2"]),
    ]
    assert row.definition.routes == row.routes, "the next lrp update starts from the definition"
    assert [each.allow_from for each in (await store(teams, web(compress=True))).routes.http] == [
        []
    ]


async def test_a_stored_wildcard_path_stays_but_a_new_one_is_rejected(teams, monkeypatch):
    with pytest.raises(DomainError, match="write /v2,"):
        await store(teams, web(path="/v2/*"))
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("diegod.models.network.routes.wildcard_problem", lambda _: "")
        await store(teams, web(path="/v2/*"))
    assert (await store(teams, web(128, path="/v2/*"))).version == 2


async def test_another_domain_sees_no_options_and_a_reader_no_request_header(teams):
    reader = Principal(SHOP.cluster, Role.USER, "reader")
    await teams.call(ADMIN, "UserService/Set", name="reader", role=User.READER)
    await store(teams, web(request_headers={"X-Token": "hush"}, allow_from=["::1"]))
    [page] = await teams.call(BLOG, "LrpService/List")
    [route] = page.desired_lrps[0].routes.http
    assert {field.name for field, _ in route.ListFields()} == {"hostname", "path", "port"}
    assert "hush" in str(await teams.call(SHOP, "LrpService/Get", process_guid="web"))
    for method, fields in (
        ("LrpService/Get", {"process_guid": "web"}),
        ("LrpService/History", {"process_guid": "web"}),
        ("LrpService/List", {}),
    ):
        reply = str(await teams.call(reader, method, **fields))
        assert ("X-Token" in reply, "hush" in reply) == (True, False)


async def test_reordering_headers_is_not_a_change(teams):
    names = [f"X-{number}" for number in range(20)]
    first = await store(teams, web(response_headers=dict.fromkeys(names, "a")))
    again = await store(teams, web(response_headers=dict.fromkeys(reversed(names), "a")))
    assert again.provenance.revision == first.provenance.revision
