"""The previews of all apps divide one memory budget, and reach no private address."""

from ipaddress import ip_address

import pytest

from diegod.cellruntime.containers.egress import reachable
from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.v1.definition_pb2 import TaskDefinition
from tests.unit.raftbbs.api.git.connected import IMAGE, SHOP_APP, web
from tests.unit.raftbbs.api.teams import ADMIN, ROUTER
from tests.unit.raftbbs.api.test_domain_isolation import join
from tests.unit.raftbbs.api.workloads.test_watch import watching
from tests.unit.raftbbs.bbs import BRAIN, C1, refused

PUBLIC = {"203.0.113.1:443", "2001:db8::1:443"}
CLUSTER = {"240.0.0.9:5432", "10.0.0.2:443"}  # a virtual IP and a router
PRIVATE = {"10.0.0.2:22", "10.0.0.7:5432", "172.16.0.1:80", "192.168.0.1:80", "100.64.0.1:80"}
PRIVATE |= {"fd00::1:80", "64:ff9b::a00:7:5432"}


@pytest.fixture
async def shop(shop):
    """The cell has 8000 MB. The apps `shop` and `blog` have previews."""
    await join(shop.bbs, "c1")
    router = c.RegisterRouter(http_ports=[80, 443], ip="10.0.0.2")
    await shop.handlers["diegod.internal.v1.RingService/RegisterRouter"](router, ROUTER)
    blog = {"domain": "shop", "name": "blog"}
    await shop.call(ADMIN, "AppService/Lock", **blog, create=True)
    await shop.call(
        ADMIN, "GitService/Connect", **blog, remote={"url": "https://forge.example.com/b"}
    )
    for domain in ("shop-previews", "blog-previews", "jail"):
        change = c.SetDomainAccess(domain=domain, change={"confined": True})
        await shop.bbs.done(ADMIN, set_domain_access=change)
        await shop.call(ADMIN, "DomainService/Upsert", domain=domain, quota={"memory_mb": 4000})
    for app in (SHOP_APP, blog):
        previews = {"patterns": ["*"], "domain": f"{app['name']}-previews", "expires_in_ms": 10**5}
        await shop.call(ADMIN, "GitService/SetPreviews", **app, previews=previews)
    return shop


async def test_the_previews_of_all_apps_divide_one_budget(shop):
    def run(name, domain, memory_mb):
        return shop.lrp(ADMIN, web(name, app="", domain=domain, memory_mb=memory_mb, instances=1))

    async def quotas():
        statuses = (await shop.call(ADMIN, "DomainService/List")).domains
        return [x.quota.memory_mb for x in statuses if x.domain.domain.endswith("previews")]

    await run("other", "jail", 3000)
    await run("a", "shop-previews", 3000)
    assert (await refused(run("b", "blog-previews", 1001))).reason is Reason.RESOURCE_EXHAUSTED
    await run("b", "blog-previews", 1000)
    assert await quotas() == [1000, 3000]
    assert (await refused(run("c", "shop-previews", 4))).reason is Reason.RESOURCE_EXHAUSTED

    await shop.call(
        ADMIN, "DomainService/Upsert", domain="blog-previews", quota={"memory_mb": 5000}
    )
    await run("c", "blog-previews", 1000)
    await shop.call(ADMIN, "DomainService/Upsert", domain="blog-previews", quota={"memory_mb": 0})
    assert await quotas() == [0, 4000]


async def allowed(shop, domain):
    """Return the destinations that the cell would open for a task of the domain."""
    definition = TaskDefinition(task_guid="t", domain=domain, rootfs=IMAGE, memory_mb=8)
    task = (await shop.call(ADMIN, "TaskService/Desire", definition=definition)).task
    place = {"task_guid": "t", "row_revision": task.provenance.revision}
    with shop.bbs.handle.state() as state:
        place["cell_incarnation"] = state.cell("c1").incarnation
    await shop.bbs.done(BRAIN, place_task=c.PlaceTask(cell_id="c1", **place))
    async with watching(shop.bbs, C1, cell_id="c1", kinds=["task"]) as watch:
        (row,) = await watch.rows()

    def is_open(text):
        host, _, port = text.rpartition(":")
        ranges = reachable(row.task.domain_egress_rules, version=ip_address(host).version)
        point = (6, int(ip_address(host)), int(port))
        return ranges is None or any(
            all(low <= x <= high for x, (low, high) in zip(point, each, strict=True))
            for each in ranges
        )

    return {*filter(is_open, PUBLIC | CLUSTER | PRIVATE)}


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ([], PUBLIC | CLUSTER),
        (
            [{"protocol": "all"}, {"destinations": ["192.168.0.1"]}],
            {*PUBLIC, *CLUSTER, "192.168.0.1:80"},
        ),
        ([{"protocol": "tcp", "ports": ["5432"]}], {"240.0.0.9:5432"}),
        ([{"destinations": ["192.168.0.0/16"]}], {"192.168.0.1:80"}),
    ],
)
async def test_a_preview_reaches_a_private_address_only_with_a_rule(shop, rules, expected):
    await shop.call(ADMIN, "DomainService/Upsert", domain="shop-previews", egress={"rules": rules})
    assert await allowed(shop, "shop-previews") == expected


async def test_another_confined_domain_reaches_private_addresses(shop):
    assert await allowed(shop, "jail") >= PRIVATE


async def test_a_backend_without_egress_rules_still_runs_previews(shop):
    docker = {
        "name": "docker",
        "default_rootfs_providers": ["docker"],
        "unsupported_options": ["egress"],
    }
    with shop.bbs.handle.state() as state:
        cell = state.cell("c1")
    cell.backends.add(**docker)
    await shop.bbs.done(C1, register_cell=c.RegisterCell(cell=cell))
    assert await allowed(shop, "shop-previews") >= PRIVATE
