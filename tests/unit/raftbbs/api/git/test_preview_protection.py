"""A preview is never more open than its app, whatever its runner or an operator sends."""

import asyncio
from contextlib import suppress
from ipaddress import ip_address, ip_network

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.specs.apps.route_protection import serving_route
from tests.unit.raftbbs.api.git.connected import IMAGE, SHOP_APP, web
from tests.unit.raftbbs.api.teams import ADMIN
from tests.unit.raftbbs.api.test_domain_isolation import join
from tests.unit.raftbbs.bbs import refused

CLIENTS = {"office": "192.0.2.1", "home": "198.51.100.1", "other": "203.0.113.1"}
ALL = " ".join(CLIENTS)
OFFICE, HOME = {"allow_from": ["192.0.2.0/24"]}, {"allow_from": ["198.51.100.0/24"]}
BOTH = {"allow_from": OFFICE["allow_from"] + HOME["allow_from"]}
STAFF = {"basic_auth_secret": "staff"}


class Preview:
    def __init__(self, shop, task, token):
        self.shop, self.task, self.token = shop, task, token
        self.name = shop.connection.preview_branches[0].app
        self.host = f"{self.name}.previews.apps.test"

    async def release_app(self):
        token = (await self.shop.call(ADMIN, "AppService/Lock", **SHOP_APP)).app.lock.token
        release = {"app": "shop", "domain": "shop", "image": IMAGE}
        call = self.shop.call
        await call(ADMIN, "AppService/AddRelease", release=release, token=token, request_id="1")
        await call(ADMIN, "AppService/FinishRelease", **SHOP_APP, token=token, number=1)

    async def route_app(self, *routes):
        http = [{"hostname": "shop.test"} | each for each in routes]
        await self.shop.desire(ADMIN, 0, web(routes={"http": http}))

    def definition(self, options=(), **fields):
        given = {"app": self.name, "domain": "previews", "automatic_hostname": True}
        given["routes"] = {"http": [{"hostname": self.host, **dict(options)}]}
        return web(self.name, **given | fields)

    async def deploy(self, options=(), **fields):
        await self.shop.desire(self.task, self.token, self.definition(options, **fields))

    @property
    def row(self):
        with self.shop.bbs.handle.state() as state:
            return state.desired_lrp(self.name)

    def access(self, path="/"):
        """Return the clients that the route allows, followed by its password secret."""
        route = serving_route(self.row.routes, self.host, path)
        networks = [*map(ip_network, route.allow_from or ["0.0.0.0/0"])]
        names = [k for k, v in CLIENTS.items() if any(ip_address(v) in x for x in networks)]
        return " ".join([*names, route.basic_auth_secret]).strip()

    async def expect(self, root, admin=None):
        wanted = (root, root if admin is None else admin)
        with suppress(TimeoutError):
            async with asyncio.timeout(3):
                while (self.access(), self.access("/admin")) != wanted:
                    await asyncio.sleep(0.01)
        assert (self.access(), self.access("/admin")) == wanted


@pytest.fixture
async def preview(shop):
    await join(shop.bbs, "c1")
    await shop.router("apps.test")
    change = c.SetDomainAccess(domain="previews", change={"confined": True})
    await shop.bbs.done(ADMIN, set_domain_access=change)
    for domain in ("shop", "previews"):
        await shop.call(ADMIN, "SecretService/Set", domain=domain, name="staff", values={"a": b"b"})
    previews = {"patterns": ["*"], "domain": "previews", "expires_in_ms": 100_000}
    await shop.call(ADMIN, "GitService/SetPreviews", **SHOP_APP, previews=previews)
    await shop.commit()
    await shop.commit("draft")
    task, name = await shop.start("draft"), shop.connection.preview_branches[0].app
    locked = await shop.call(task, "AppService/Lock", domain="previews", name=name, create=True)
    following = asyncio.create_task(shop.follower.keep_following(shop.api))
    yield Preview(shop, task, locked.app.lock.token)
    following.cancel()
    with suppress(asyncio.CancelledError):
        await following


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize(
    ("routes", "root", "admin"),
    [
        ([], "", ""),
        ([OFFICE | STAFF], "office staff", "office staff"),
        ([{}, STAFF | {"path": "/admin"}], f"{ALL} staff", f"{ALL} staff"),
        ([HOME, OFFICE | STAFF | {"path": "/admin"}], "home", "office staff"),
        ([BOTH, OFFICE | {"hostname": "b.test"}], "office", "office"),
        ([HOME, OFFICE | {"hostname": "b.test"}], "", ""),
        ([{"path": "/admin"}], "", ALL),
    ],
)
async def test_a_preview_gets_the_protection_of_its_app(preview, is_running, routes, root, admin):
    await preview.release_app()
    if is_running:
        await preview.route_app({})
        await preview.deploy()
        assert preview.access() == ALL
    await preview.route_app(*routes)
    if is_running:
        await preview.expect(root, admin)
    await preview.deploy()
    assert (preview.access(), preview.access("/admin"), preview.row.version) == (root, admin, 1)
    assert not preview.shop.alarms()


@pytest.mark.parametrize(("options", "access"), [({}, ALL), (OFFICE, "office")])
async def test_a_preview_is_closed_until_its_app_has_a_release(preview, options, access):
    await preview.deploy()
    assert preview.access() == ""
    assert (await preview.shop.call(ADMIN, "GitService/Get", **SHOP_APP)).preview_access
    await preview.release_app()
    await preview.route_app(options)
    await preview.expect(access)


async def test_a_branch_cannot_bypass_the_protection(preview):
    await preview.release_app()
    await preview.route_app(OFFICE | STAFF)
    other = preview.shop.call(preview.task, "AppService/Get", domain="previews", name="other")
    assert (await refused(other)).reason is Reason.PERMISSION_DENIED
    await preview.deploy({"allow_from": ["0.0.0.0/0"]})
    assert (preview.access(), preview.row.automatic_hostname) == ("office staff", True)
    await preview.deploy({"protocol": "TLS"})
    assert preview.access() == ""
    await preview.deploy({"redirect_to": "shop.test"})
    assert not preview.row.automatic_hostname
    await preview.deploy(routes=None, ports=[{"container_port": 8080, "public": True}])
    assert (preview.row.automatic_hostname, preview.row.ports[0].public) == (False, False)


async def test_an_operator_can_only_restrict_a_preview_further(preview):
    await preview.release_app()
    await preview.route_app(BOTH)
    await preview.deploy()
    error = await refused(preview.shop.desire(ADMIN, 0, preview.definition()))
    assert error.reason is Reason.RESOURCE_CONFLICT
    await preview.shop.desire(ADMIN, 0, preview.definition(HOME))
    await preview.route_app(BOTH | STAFF)
    await preview.expect("home staff")
    await preview.route_app()
    await preview.expect("staff")
    await preview.route_app({})
    await preview.shop.desire(ADMIN, 0, preview.definition(routes=preview.row.routes))
    assert preview.access() == "staff"  # it had an allow-list, so it does not open to all
    await preview.shop.desire(ADMIN, 0, preview.definition())
    assert preview.access() == ALL


async def test_a_missing_secret_or_a_rollback_does_not_leave_a_preview_open(preview):
    shop = preview.shop
    await shop.add_users()
    await shop.call(ADMIN, "SecretService/Remove", domain="previews", name="staff")
    await preview.release_app()
    await preview.route_app({})
    await preview.deploy()
    await preview.deploy(routes=None, memory_mb=99)
    await preview.route_app(STAFF)
    rollback = {"process_guid": preview.name, "verb": "ROLLBACK", "to_version": 1}
    await shop.call(ADMIN, "LrpService/Control", **rollback)
    await preview.expect(f"{ALL} staff")
    assert preview.row.needs.restricted_domain == "previews"
    assert (
        "secret set staff" in (await shop.call(ADMIN, "GitService/Get", **SHOP_APP)).preview_access
    )
