"""An operator of one domain can't take the names of another. Admins can."""

import asyncio

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Reason
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.core.schedules.slot_tasks import slot_guid
from diegod.raftbbs.store.verification import verify
from diegod.v1.cluster_pb2 import NameCollision
from diegod.v1.definition_pb2 import TaskScheduleDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import TaskSchedule
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, BOTH, EVERY, SHOP, Teams, service, two_teams
from tests.unit.raftbbs.bbs import BRAIN, a_task, refused, running


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await teams.router("apps.test", [80, 443])
        await teams.lrp(SHOP, service("ShopWeb", "shop", "shop.test/api", "*.shop.test"))
        yield teams
        verify(teams.bbs.member.environment)


async def collisions(teams):
    status = await teams.call(ADMIN, "ClusterService/GetStatus")
    return [(each.kind, each.name, list(each.holders)) for each in status.collisions]


TAKEN = [
    "shop.test/login",
    "SHOP.test",
    "www.shop.test",
    "*.shop.test/login",
    "*.test",
    "shopweb.apps.test",
    "shopweb.shop.apps.test/login",
    "*.apps.test",
    "*.shop.apps.test",
]


@pytest.mark.parametrize("route", TAKEN)
async def test_a_host_name_of_another_domain_is_rejected(teams, route):
    error = await refused(teams.lrp(BLOG, service("blog", "blog", route)))
    assert error.reason is Reason.PERMISSION_DENIED
    assert f"diegod domain hosts blog --add '{route.partition('/')[0].lower()}'" in error.message


@pytest.mark.parametrize("caller", [ADMIN, EVERY])
@pytest.mark.parametrize("route", TAKEN)
async def test_a_user_of_all_domains_may_take_any_host_name(teams, route, caller):
    assert (await teams.lrp(caller, service("blog", "blog", route))).routes.http


@pytest.mark.parametrize("route", TAKEN)
async def test_a_cluster_without_users_has_no_owners(tmp_path, route):
    async with running(tmp_path / "m1") as bbs:
        teams = Teams(bbs)
        await teams.router("apps.test")
        await teams.lrp(SHOP, service("ShopWeb", "shop", "shop.test/api", "*.shop.test"))
        assert (await teams.lrp(BLOG, service("blog", "blog", route))).routes.http
        assert await collisions(teams) == []


@pytest.mark.parametrize(
    ("caller", "domain", "route"),
    [
        (SHOP, "shop", "shop.test/login"),
        (SHOP, "shop", "www.shop.test"),
        (SHOP, "shop", "shopweb.apps.test/admin"),
        (BLOG, "blog", "blog.test"),
        (BLOG, "blog", "*.blog.apps.test"),
        (BLOG, "blog", "a.b.shop.test"),  # a wildcard matches one label
        (BLOG, "blog", "other.apps.test/x"),
        (BOTH, "blog", "shop.test/blog"),
    ],
)
async def test_own_and_free_host_names_are_accepted(teams, caller, domain, route):
    assert (await teams.lrp(caller, service("other", domain, route))).routes.http


async def test_an_automatic_name_does_not_take_another_domains_route(teams):
    await teams.lrp(SHOP, service("admin", "shop", "pay.apps.test/cards"))
    error = await refused(teams.lrp(BLOG, service("pay", "blog")))
    assert error.reason is Reason.PERMISSION_DENIED


async def test_the_catch_all_port_needs_a_grant(teams):
    blog = service("blog", "blog")
    blog.routes.tcp.add(external_port=5432)
    await teams.lrp(BLOG, blog)
    blog.routes.tcp.add(external_port=80)
    assert (await refused(teams.lrp(BLOG, blog))).reason is Reason.PERMISSION_DENIED
    await teams.call(ADMIN, "DomainService/Upsert", domain="blog", add_hostnames=["*"])
    assert len((await teams.lrp(BLOG, blog)).routes.tcp) == 2


async def test_an_admin_shares_a_host_name(teams):
    grant = {"domain": "blog", "add_hostnames": ["Shop.test"], "keep_freshness": True}
    error = await refused(teams.call(BLOG, "DomainService/Upsert", **grant))
    assert error.reason is Reason.PERMISSION_DENIED
    await teams.call(ADMIN, "DomainService/Upsert", **grant)
    await teams.call(BLOG, "DomainService/Upsert", domain="blog", ttl_s=60)  # the grant stays
    await teams.lrp(BLOG, service("blog", "blog", "shop.test/blog"))
    await teams.lrp(SHOP, service("cart", "shop", "shop.test/cart"))
    assert await collisions(teams) == []

    await teams.call(ADMIN, "DomainService/Upsert", domain="blog", remove_hostnames=["shop.test"])
    assert await collisions(teams) == [(NameCollision.HOST_NAME, "shop.test", ["blog", "shop"])]
    updated = await teams.lrp(BLOG, service("blog", "blog", "shop.test/blog", memory_mb=99))
    assert updated.version == 2


async def test_a_grant_reserves_a_name_that_has_no_route_yet(teams):
    await teams.call(ADMIN, "DomainService/Upsert", domain="shop", add_hostnames=["*.new.test"])
    await refused(teams.lrp(BLOG, service("blog", "blog", "www.new.test")))
    await teams.lrp(SHOP, service("next", "shop", "www.new.test"))


async def test_a_grant_of_an_invalid_host_name_is_rejected(teams):
    upsert = teams.call(ADMIN, "DomainService/Upsert", domain="shop", add_hostnames=["a.test/b"])
    assert [each.path for each in (await refused(upsert)).problems] == ["hostnames"]


async def test_a_host_name_is_free_once_its_last_route_is_gone(teams):
    await teams.call(SHOP, "LrpService/Remove", process_guid="ShopWeb")
    await teams.lrp(BLOG, service("shopweb", "blog", "shop.test/login"))


async def test_a_rollback_does_not_take_back_a_host_name(teams):
    await teams.lrp(BLOG, service("blog", "blog", "old.test/login", "blog.test"))
    await teams.lrp(BLOG, service("blog", "blog", "blog.test", memory_mb=99))
    await teams.lrp(SHOP, service("new", "shop", "old.test"))
    back = {"process_guid": "blog", "verb": ControlLrpRequest.ROLLBACK, "to_version": 1}
    row = (await teams.call(BLOG, "LrpService/Control", **back)).desired_lrp
    assert [each.hostname for each in row.routes.http] == ["blog.test"]


async def test_only_one_of_two_concurrent_requests_gets_the_name(teams):
    outcomes = await asyncio.gather(
        teams.lrp(SHOP, service("a", "shop", "new.test/a")),
        teams.lrp(BLOG, service("b", "blog", "new.test/b")),
        return_exceptions=True,
    )
    assert [isinstance(each, DomainError) for each in outcomes] == [False, True]


async def test_guids_of_two_domains_that_differ_in_case_need_an_admin_and_share_no_dns_name(teams):
    await teams.lrp(ADMIN, service("OrdersDB", "shop"))
    error = await refused(teams.lrp(BLOG, service("ordersdb", "blog")))
    assert error.reason is Reason.RESOURCE_CONFLICT
    await teams.lrp(ADMIN, service("ordersdb", "blog"))
    assert await collisions(teams) == []


@pytest.mark.parametrize(
    ("first", "second", "kind", "name"),
    [
        (service("a-b", "blog"), service("a_b", "blog"), "VARIABLE", "DIEGOD_SERVICE_A_B"),
        (service("a", "blog", port="b"), service("a-b", "blog"), "VARIABLE", "DIEGOD_SERVICE_A_B"),
    ],
)
async def test_names_that_collide_in_variables_are_rejected(teams, first, second, kind, name):
    await teams.lrp(ADMIN, first)
    error = await refused(teams.lrp(BLOG, second))
    assert error.reason is Reason.RESOURCE_CONFLICT
    assert name in error.message

    await teams.lrp(ADMIN, second)
    holders = [first.process_guid, second.process_guid]
    assert (NameCollision.Kind.Value(kind), name, holders) in await collisions(teams)
    second.memory_mb = 99  # its operator can still update it
    assert (await teams.lrp(BLOG, second)).version == 2


async def test_variables_of_different_domains_do_not_collide(teams):
    await teams.lrp(SHOP, service("a-b", "shop"))
    await teams.lrp(BLOG, service("a_b", "blog"))
    assert await collisions(teams) == []


@pytest.mark.parametrize("order", [1, -1])
async def test_an_lrp_does_not_hide_the_name_of_an_instance(teams, order):
    """An LRP `0` in the domain `blog` is 0.blog.internal, and so is instance 0 of an LRP `blog`."""
    first, second = [(SHOP, service("blog", "shop")), (BLOG, service("0", "blog"))][::order]
    await teams.lrp(*first)
    assert (await refused(teams.lrp(*second))).reason is Reason.RESOURCE_CONFLICT


def minutely():
    task = a_task("", domain="shop")
    return TaskScheduleDefinition(name="minutely", domain="shop", cron="* * * * *", task=task)


@pytest.mark.parametrize(
    ("guid", "is_reserved"),
    [
        ("minutely-20300101T000000Z", True),
        ("minutely-20300101T000000Z-retry1", True),
        ("minutely-20300101T000000Z-dump", True),
        ("minutely-dispatched-0123456789ab", True),
        ("minutely-by-hand", False),
        ("other-20300101T000000Z", False),
    ],
)
async def test_the_task_names_of_a_schedule_are_reserved(teams, guid, is_reserved):
    await teams.call(SHOP, "TaskScheduleService/Desire", definition=minutely())
    desire = teams.call(BLOG, "TaskService/Desire", definition=a_task(guid, domain="blog"))
    if is_reserved:
        assert (await refused(desire)).reason is Reason.RESOURCE_CONFLICT
        desire = teams.call(ADMIN, "TaskService/Desire", definition=a_task(guid))
    assert (await desire).task.task_guid == guid


async def test_a_schedule_can_dispatch_under_its_reserved_names(teams):
    await teams.call(SHOP, "TaskScheduleService/Desire", definition=minutely())
    reply = await teams.call(SHOP, "TaskScheduleService/Dispatch", name="minutely", request_id="r")
    assert reply.task.task_guid.startswith("minutely-dispatched-")


async def test_a_slot_whose_name_was_taken_before_the_schedule_existed_has_failed(teams):
    slot_ns = 1_900_000_020 * NS_PER_S
    squatter = a_task(slot_guid("minutely", slot_ns), domain="blog")
    await teams.call(BLOG, "TaskService/Desire", definition=squatter)
    row = (await teams.call(SHOP, "TaskScheduleService/Desire", definition=minutely())).schedule
    await teams.bbs.with_brain()
    for at_ns, outcome, failing in (
        (slot_ns, TaskSchedule.FAILED, ["minutely"]),
        (slot_ns + 60 * NS_PER_S, TaskSchedule.UNFINISHED, []),
    ):
        fire = c.FireSchedule(name="minutely", row_revision=row.provenance.revision, slot_ns=at_ns)
        await teams.bbs.done(BRAIN, fire_schedule=fire)
        row = (await teams.call(SHOP, "TaskScheduleService/Get", name="minutely")).schedule
        assert row.last_outcome == outcome
        assert (await teams.call(SHOP, "ClusterService/GetStatus")).failing_schedules == failing


async def test_a_router_is_recorded_once_and_removed_with_its_machine(teams):
    with teams.bbs.handle.state() as state:
        revision = state.counters().revision
    await teams.router("apps.test", [80, 443])
    with teams.bbs.handle.state() as state:
        assert state.counters().revision == revision
    await teams.bbs.done(ADMIN, remove_machine=c.RemoveMachine(node_id="r1"))
    await teams.lrp(BLOG, service("blog", "blog", "shopweb.apps.test"))


async def test_a_workload_that_names_another_domains_volume_does_not_keep_it_in_use(teams):
    await teams.call(SHOP, "VolumeService/Create", name="data", domain="shop", size_mb=1)
    mounts = [{"path": "/data", "volume": "data"}]
    await teams.lrp(BLOG, service("blog", "blog", volume_mounts=mounts))
    await teams.call(
        BLOG, "TaskService/Desire", definition=a_task(domain="blog", volume_mounts=mounts)
    )
    [status] = (await teams.call(SHOP, "VolumeService/List")).volumes
    assert (status.lrps, status.tasks) == ([], [])
    assert (await teams.call(SHOP, "VolumeService/Remove", name="data")).revision


async def test_a_rollback_does_not_take_back_the_catch_all_port(teams):
    first = service("blog", "blog")
    first.routes.tcp.add(external_port=80)
    first.routes.tcp.add(external_port=5432)
    await teams.lrp(ADMIN, first)
    await teams.lrp(ADMIN, service("blog", "blog", memory_mb=99))
    back = {"process_guid": "blog", "verb": ControlLrpRequest.ROLLBACK, "to_version": 1}
    row = (await teams.call(BLOG, "LrpService/Control", **back)).desired_lrp
    assert [each.external_port for each in row.routes.tcp] == [5432]


async def test_a_failed_update_rolls_back_to_the_routes_that_an_admin_assigned(teams):
    await teams.bbs.with_brain()
    row = await teams.lrp(ADMIN, service("blog", "blog", "shop.test/blog"))
    seen = {"process_guid": "blog", "row_revision": row.provenance.revision}
    await teams.bbs.done(BRAIN, finish_rollout=seen)
    row = await teams.lrp(BLOG, service("blog", "blog", "blog.test", memory_mb=99))
    seen["row_revision"] = row.provenance.revision
    row = (await teams.bbs.done(BRAIN, fail_rollout=seen)).desired_lrp
    assert [each.hostname for each in row.routes.http] == ["shop.test"]
