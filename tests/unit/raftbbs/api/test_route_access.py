"""Basic authentication and maintenance mode, from a real BBS member to a route table."""

import asyncio
from pathlib import Path

from diegod.contracts.routes import MaintenanceMode
from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1 import ring_pb2 as ring
from diegod.models.definitions.features import DASHBOARD_ROUTE, ROUTER_FEATURES
from diegod.models.errors import Reason
from diegod.models.network.service_directory import ServiceDirectory
from diegod.models.validation.secret_rules import CERTIFICATES
from diegod.router.table import RouteTables
from diegod.security.identity import Principal
from diegod.v1.definition_pb2 import LrpDefinition
from tests.unit.models.network.password_hashes import APR1
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, ROUTER, SHOP, Teams, service, two_teams
from tests.unit.raftbbs.bbs import C1, C2, refused

_RING = "diegod.internal.v1.RingService"


def protected(domain: str = "shop", secret: str = "staff") -> LrpDefinition:
    definition = service(f"{domain[:4]}-web", domain, f"{domain[:4]}.test")
    definition.routes.http[0].basic_auth_secret = secret
    return definition


async def set_secret(teams: Teams, name: str = "staff", domain: str = "shop", **values: str):
    encoded = {key: value.encode() for key, value in values.items()}
    return await teams.call(ADMIN, "SecretService/Set", domain=domain, name=name, values=encoded)


async def read(teams: Teams, caller: Principal = ROUTER, **wanted: str) -> list[ring.RouteUsers]:
    request = ring.ReadRouteUsersRequest()
    request.wanted.add(**{"process_guid": "shop-web", "secret": "staff", **wanted})
    return list((await teams.handlers[f"{_RING}/ReadRouteUsers"](request, caller)).secrets)


async def test_routers_get_only_hashes_of_the_secrets_that_routes_name(tmp_path: Path) -> None:
    async with two_teams(tmp_path / "m1") as teams:
        await set_secret(teams, ann="open sesame")
        await set_secret(teams, "database", password="open sesame")
        await teams.lrp(SHOP, protected())
        [first] = await read(teams)
        assert [each.name for each in first.users] == ["ann"]
        assert b"sesame" not in first.SerializeToString()
        assert await read(teams, known_version=first.version) == []
        assert await read(teams, secret="database") == []
        for guid in ("", "other", "x" * 2000):
            assert await read(teams, process_guid=guid) == []
        await set_secret(teams, bob="x")
        [second] = await read(teams, known_version=first.version)
        assert [each.name for each in second.users] == ["ann", "bob"]
        await teams.handlers[f"{_RING}/RegisterRouter"](c.RegisterRouter(), C1)
        assert await read(teams, C1) == [second]
        assert (await refused(read(teams, C2))).reason is Reason.PERMISSION_DENIED


async def test_a_route_needs_a_usable_secret_of_its_own_domain(tmp_path: Path) -> None:
    async with two_teams(tmp_path / "m1") as teams:
        await set_secret(teams, ann="x")
        await set_secret(teams, "old", htpasswd=f"ann:{APR1}")
        await set_secret(teams, domain=CERTIFICATES, key="x")
        for caller, definition in (
            *((BLOG, protected("blog")), (SHOP, protected(secret="old"))),
            (ADMIN, protected(CERTIFICATES)),
        ):
            error = await refused(teams.lrp(caller, definition))
            assert [each.path for each in error.problems] == ["routes.http[0].basic_auth_secret"]


async def test_a_secret_in_use_cannot_be_removed_or_broken(tmp_path: Path) -> None:
    async with two_teams(tmp_path / "m1") as teams:
        await set_secret(teams, ann="x")
        await teams.lrp(SHOP, protected())
        before = await read(teams)
        error = await refused(teams.call(SHOP, "SecretService/Remove", domain="shop", name="staff"))
        assert error.reason is Reason.RESOURCE_CONFLICT
        assert (await refused(set_secret(teams, bob=APR1))).reason is Reason.INVALID_REQUEST
        assert await read(teams) == before
        await teams.bbs.done(ADMIN, remove_secret=c.RemoveSecret(domain="shop", name="staff"))
        [missing] = await read(teams, known_version=before[0].version)
        assert missing.problem
        assert not missing.users


async def test_maintenance_reaches_routers_and_only_closes_its_domain(tmp_path: Path) -> None:
    async def turn(caller: Principal, **fields):
        given = {"domain": "shop", "hostname": "A.test", **fields}
        return await teams.call(caller, "DomainService/SetMaintenance", **given)

    def watch(directory: ServiceDirectory):
        request = ring.WatchServicesRequest(
            from_revision=directory.revision, features=[*ROUTER_FEATURES, DASHBOARD_ROUTE]
        )
        return teams.handlers[f"{_RING}/WatchServices"](request, ROUTER)

    async def modes(directory: ServiceDirectory, stream) -> dict[str, MaintenanceMode | None]:
        while not directory.take(await anext(stream)):
            pass
        table = RouteTables(str).table(directory)
        return {each.path: each.options.maintenance for each in table.http}

    async with two_teams(tmp_path / "m1") as teams, asyncio.timeout(30):
        await teams.lrp(ADMIN, service("web", "shop", "a.test"))
        await teams.lrp(ADMIN, service("posts", "blog", "a.test/blog"))
        assert (await refused(turn(BLOG, enabled=True))).reason is Reason.PERMISSION_DENIED
        for fields in ({"allow_from": ["a b"]}, {"path": "x"}, {"hostname": "a b"}):
            error = await refused(turn(SHOP, enabled=True, **fields))
            assert error.reason is Reason.INVALID_REQUEST
        running, restarted = ServiceDirectory(), ServiceDirectory()
        live = watch(running)
        assert await modes(running, live) == {"/": None, "/blog": None}
        await turn(SHOP, enabled=True, allow_from=["192.0.2.1"])
        closed = {"/": MaintenanceMode(("192.0.2.1",)), "/blog": None}
        assert await modes(running, live) == closed
        snapshot = watch(restarted)
        assert await modes(restarted, snapshot) == closed
        for method in ("DomainService/List", "ClusterService/GetStatus"):
            shown = str(await teams.call(BLOG, method))
            assert "a.test" in shown
            assert "192.0.2.1" not in shown
        await turn(SHOP)
        resumed = watch(restarted)
        assert await modes(restarted, resumed) == {"/": None, "/blog": None}
        assert await modes(running, live) == {"/": None, "/blog": None}
        for stream in (live, snapshot, resumed):
            await stream.aclose()
        audit = (await teams.call(ADMIN, "AuditService/List", user=SHOP.id)).entries
        assert [e.cause for e in audit] == [f"maintenance {e} for a.test" for e in ("on", "off")]
