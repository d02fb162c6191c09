"""Mixes members, a brain and a cell of format 3 with current ones. No member is quarantined.

While an old member remains, current members must apply every command exactly as it does, or their
state hashes differ. The test therefore sends the commands whose rules changed in cluster format 4,
through an old and through a current leader. If you change `apply`, add the affected commands to
`_use`.
"""

import asyncio

import pytest

from diegod.client import Client
from diegod.client.tasks import task_definition
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.quarantine import MARK_FILE
from diegod.raftbbs.store.state import COMPARED_EVERY
from diegod.v1.app_pb2 import Release
from diegod.v1.definition_pb2 import (
    ContainerOptions,
    CrashPolicy,
    DomainQuota,
    LrpDefinition,
    TaskScheduleDefinition,
)
from diegod.v1.disk_pb2 import DiskPart
from diegod.v1.imported_image_pb2 import KeepImageRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import Volume
from tests.cluster.mixed import MEMBERS, NEW, OLD, founded_by

pytestmark = pytest.mark.long

OTHERS = {"brain-1": "brain", "cell-old": "cell", "cell-new": "cell"}
BUSYBOX = "preloaded:busybox"


@pytest.fixture
def mixed(tmp_path):
    with founded_by(3, tmp_path, OTHERS) as made:
        del made.processes.releases["cell-new"]
        made.processes.start(*OTHERS)
        for team in ("shop", "blog"):
            made.site.issue("user", team, made.site.folder / team)
        yield made


def _as(mixed, user):
    return Client(mixed.site.endpoints(), mixed.site.folder / user, timeout_s=30.0)


def _service(guid, domain, hostname, path="/"):
    lrp = LrpDefinition(process_guid=guid, domain=domain, rootfs=BUSYBOX, instances=0)
    lrp.action.run.path = "true"
    lrp.ports.add(container_port=80)
    lrp.routes.http.add(hostname=hostname, path=path)
    return lrp


async def _import(client, name, digit):
    keep = KeepImageRequest(name=name, digest=f"sha256:{digit * 64}", cell_id="cell-new")
    await client.connection.cluster.call("diegod.v1.ImportedImageService/Keep", keep, 30.0)


async def _use(mixed, name):
    """Let blog reuse shop's names, as format 3 allows, and run an operator's task on each cell."""
    async with _as(mixed, "shop") as shop, _as(mixed, "blog") as blog:
        await shop.lrps.desire(_service(name.upper(), "shop", f"{name}.test"))
        await blog.lrps.desire(_service(name, "blog", f"{name}.test", "/login"))
        moved = _service(name, "blog", f"other-{name}.test")
        moved.memory_mb = 99
        moved.depends_on.add(task="missing")  # from format 4 on, this version would wait
        await blog.lrps.desire(moved, by_name=True)
        await blog.lrps.control(name, ControlLrpRequest.ROLLBACK, to_version=1)
        await _import(shop, name, "1")
        await _import(blog, name, "2")
        task = task_definition("", rootfs=BUSYBOX, argv=["true"], domain="shop")
        await shop.schedules.desire(TaskScheduleDefinition(name=name, domain="shop", task=task))
        await shop.domains.upsert("shop", 60)
        for cell_id in ("cell-old", "cell-new"):
            job = task_definition(
                f"{name}-20300101T000000Z-{cell_id}", rootfs=BUSYBOX, argv=["true"], domain="blog"
            )
            job.placement.cell_id, job.priority, job.container.init = cell_id, 100, False
            await blog.tasks.desire(job)
            assert not (await blog.tasks.wait(job.task_guid)).failed


async def _start_worker(client, name):
    """Start a worker on the current cell.

    That cell reports the address of a starting instance, which format 3 rejects.
    """
    lrp = LrpDefinition(process_guid=f"{name}-worker", rootfs=BUSYBOX, instances=1)
    lrp.action.run.path, lrp.placement.cell_id = "sleep", "cell-new"
    lrp.action.run.args.append("600")
    lrp.check_definition.checks.add().command_check.path = "true"
    await client.lrps.desire(lrp)
    async with asyncio.timeout(30):
        while not any(
            each.routable for each in await client.lrps.instances(process_guid=lrp.process_guid)
        ):
            await asyncio.sleep(0.1)


async def _use_compose_commands(client, name):
    """Make a current client and cell send fields that format 3 does not store."""
    for origin in (Volume.ANONYMOUS, Volume.BIND_MOUNT):
        await client.volumes.create(name, 1, origin=origin, placed_with="other")
    lrp = _service(f"{name}-host", "default", f"{name}-host.test")
    lrp.volume_mounts.add(path="/data", host_folder="/srv/data")
    lrp.container.add_capabilities.append("NET_ADMIN")
    lrp.depends_on.add(task="missing")
    await client.lrps.desire(lrp)
    await client.lrps.control(lrp.process_guid, ControlLrpRequest.RESTART, after_dependencies=True)
    once = LrpDefinition(process_guid=f"{name}-once", rootfs=BUSYBOX, instances=1)
    once.action.run.path, once.placement.cell_id = "true", "cell-new"
    once.crash_policy.max_restarts = 1
    await client.lrps.desire(once)
    async with asyncio.timeout(30):
        while not any(
            each.crash_count for each in await client.lrps.instances(process_guid=once.process_guid)
        ):
            await asyncio.sleep(0.1)
    await client.lrps.control(once.process_guid, ControlLrpRequest.START)


async def _check_newer_fields_are_rejected(client):
    """Check that format 4 fields are rejected.

    The old brain would place such workloads on the old cell, which ignores the fields.
    """
    lrps = [_service("db", "default", "db.test") for _ in range(4)]
    lrps[0].crash_policy.on_success = CrashPolicy.FINISH
    lrps[1].container.sysctls["net.core.somaxconn"] = "1024"
    lrps[2].depends_on.add(lrp="other", optional=True)
    lrps[3].update.max_crashes = 5
    lrps.append(_service("db", "default", "db.test"))
    lrps[-1].routes.http[0].allow_from.append("192.0.2.0/24")
    lrps.append(_service("db", "default", "db.test"))
    lrps[-1].app = "db"
    for lrp in lrps:
        with pytest.raises(DomainError, match="need cluster format 4"):
            await client.lrps.desire(lrp)
    task = task_definition("", rootfs=BUSYBOX, argv=["true"])
    task.volume_mounts.add(path="/data", volume="first", subpath="part")
    with pytest.raises(DomainError, match="subpaths need cluster format 4"):
        await client.schedules.desire(TaskScheduleDefinition(name="late", task=task))
    with pytest.raises(DomainError, match="cluster format 4"):
        await client.volumes.recover("first")
    build = task_definition("build", rootfs=BUSYBOX, argv=["true"])
    build.output_image.directory, build.output_image.oci_layout = "/out", True
    with pytest.raises(DomainError, match="output_image need cluster format 4"):
        await client.tasks.desire(build)


async def _check_traffic_changes_are_rejected(client):
    """Check that traffic changes are rejected.

    The old member supports neither the command nor the abandoned canaries of a rollout.
    """
    lrp = _service("db", "default", "db.test")
    lrp.update.canaries, lrp.update.canary_percent = 1, 5
    for request in (client.lrps.desire(lrp), client.lrps.move_routes(lrp.routes, "first")):
        with pytest.raises(DomainError, match="cluster format 4"):
            await request


async def _check_apps_are_rejected(client, name):
    """Check that apps are rejected. The old member ignores a token, so current members must too."""
    with pytest.raises(DomainError, match="apps need cluster format 4"):
        await _deploy_app(client)
    await client.lrps.scale(f"{name}-once", 0, app_lock_token=7)


async def _deploy_app(client):
    """Deploy an app. The old brain receives its row, and the old cell runs its task."""
    async with client.apps.locked("site", create=True) as lock:
        release = await lock.add_release(Release(image=BUSYBOX))
        job = task_definition("site-release", rootfs=BUSYBOX, argv=["true"])
        job.app, job.placement.cell_id = "site", "cell-old"
        await client.tasks.desire(job, app_lock_token=lock.token)
        assert not (await client.tasks.wait(job.task_guid)).failed
        await lock.finish_release(release.number)
        with pytest.raises(DomainError, match="upgrade every brain"):
            await lock.update(expires_in_ms=1000)
    job.task_guid, job.placement.cell_id = "site-pending", "missing"
    await client.tasks.desire(job)
    await client.apps.remove("site")
    assert await client.apps.list() == []


async def _virtual_addresses(client):
    return [row.virtual_address for row in await client.lrps.list() if not row.ports]


async def _check_standbys_are_rejected(client, cause):
    lrp = _service("db", "default", "db.test")
    lrp.update.allow_standbys = True
    with pytest.raises(DomainError) as rejected:
        await client.lrps.desire(lrp)
    [problem] = rejected.value.problems
    assert (problem.path, cause in problem.message) == ("update.allow_standbys", True)


async def _check_fields_of_the_brain_are_rejected(client):
    """Check that fields that need a current brain are rejected.

    The old brain would restart a finished instance, and ignore the other fields during placement.
    """
    lrps = {
        path: _service("db", "default", "db.test")
        for path in ("crash_policy.on_success", "container.network_of", "published_ports")
    }
    finishing, guest, published = lrps.values()
    finishing.crash_policy.on_success = CrashPolicy.FINISH
    guest.container.network_mode, guest.container.network_of = ContainerOptions.SHARED, "vpn"
    guest.ClearField("ports")
    guest.ClearField("routes")
    published.published_ports.add(host_port=15432, container_port=5432)
    for path, lrp in lrps.items():
        with pytest.raises(DomainError, match="upgrade every brain") as rejected:
            await client.lrps.desire(lrp)
        assert [problem.path for problem in rejected.value.problems] == [path]


async def _check_isolation_is_rejected(client, obstacle):
    with pytest.raises(DomainError, match=obstacle) as rejected:
        await client.domains.isolate("shop")
    assert rejected.value.reason is Reason.INVALID_STATE_TRANSITION


async def _check_credentials_are_rejected(client):
    with pytest.raises(DomainError, match="credentials need cluster format 4"):
        await client.credentials.create("shop", ttl_s=3600)
    await client.users.set("former", "reader")
    await client.users.remove("former")  # from format 4 on, this also revokes credentials


async def _check_maintenance_is_rejected(client):
    with pytest.raises(DomainError, match="upgrade every BBS member") as rejected:
        await client.domains.set_maintenance("shop", "shop.example.com", enabled=True)
    assert rejected.value.reason is Reason.INVALID_STATE_TRANSITION


async def _check_names_are_rejected(client, cause):
    """Check that networks and a second LRP named `first` require every node to be upgraded.

    An existing name still resolves to its LRP.
    """
    with_network = _service("db", "default", "db.test")
    with_network.networks.append("back")
    for lrp in (_service("first", "default", "db.test"), with_network):
        with pytest.raises(DomainError) as rejected:
            await client.lrps.desire(lrp, by_name=True)
        assert cause in rejected.value.message
    assert (await client.lrps.get("first", in_domain="blog")).desired_lrp.process_guid == "first"


async def _compare_states(mixed):
    """Write until the members compare their hashes. All of them must have the same one."""
    async with mixed.site.client(timeout_s=30.0) as client:
        begun = (await client.bbs_status()).applied_index
        for _ in range(COMPARED_EVERY - begun % COMPARED_EVERY + 10):
            await client.domains.upsert("filler")
    hashes = set()
    for id_ in MEMBERS:
        async with mixed.site.client(mixed.site.nodes[id_].address, timeout_s=30.0) as client:
            await client.domains.list()  # linearizable: it has caught up
            status = await client.bbs_status()
        hashes.add((status.hash_index, status.hash))
    [(index, _)] = hashes
    assert index > begun
    assert [id_ for id_ in MEMBERS if [*mixed.site.nodes[id_].data.rglob(MARK_FILE)]] == []


@pytest.mark.timeout(400)
@pytest.mark.ci
async def test_an_upgrade_from_format_3_quarantines_no_member(mixed):
    async with mixed.site.client(timeout_s=30.0) as admin:
        while await mixed.cluster_format(OLD) < 3:
            await asyncio.sleep(0.1)
        for team in ("shop", "blog"):
            await admin.users.set(team, "operator", [team])
    for id_ in NEW:
        mixed.upgrade(id_)

    for leader, name in ((OLD, "first"), (NEW[0], "second")):
        async with mixed.site.client(timeout_s=30.0) as admin:
            if await mixed.leader() != leader:
                await admin.members.transfer(leader)
        assert await mixed.leader() == leader
        await _use(mixed, name)
        async with mixed.site.client(timeout_s=30.0) as admin:
            await _start_worker(admin, name)
            await _use_compose_commands(admin, name)
            await _check_apps_are_rejected(admin, name)
            assert not any(await _virtual_addresses(admin))
    async with mixed.site.client(mixed.site.nodes[NEW[0]].address) as admin:
        with pytest.raises(DomainError) as too_new:
            await admin.domains.set_quota("blog", DomainQuota(max_priority=60))
        await _check_isolation_is_rejected(admin, "upgrade every BBS member")
        await _check_credentials_are_rejected(admin)
        await _check_maintenance_is_rejected(admin)
        await _check_standbys_are_rejected(admin, "upgrade every BBS member")
        await _check_names_are_rejected(admin, "upgrade every BBS member")
        await _check_newer_fields_are_rejected(admin)
        await _check_traffic_changes_are_rejected(admin)
        for cells in (await admin.disks.measure(), await admin.disks.prune([DiskPart.IMAGES])):
            assert [each.cell_id for each in cells if each.error] == ["cell-old"]
        with pytest.raises(DomainError, match="task arrays need cluster format 4"):
            await admin.tasks.run(rootfs="preloaded:busybox", argv=["true"], array="1-3")
    assert too_new.value.reason is Reason.INVALID_REQUEST
    await _compare_states(mixed)
    assert {await mixed.cluster_format(id_) for id_ in MEMBERS} == {3}

    mixed.upgrade(OLD)
    async with asyncio.timeout(30):
        while {await mixed.cluster_format(id_) for id_ in MEMBERS} != {CLUSTER_FORMAT}:
            await asyncio.sleep(0.1)
    async with mixed.site.client(timeout_s=30.0) as admin, _as(mixed, "blog") as blog:
        reported = {each.name for each in (await admin.status()).collisions}
        assert reported == {"first.test", "second.test"}
        with pytest.raises(DomainError) as on_host:  # neither cell names blog in exec_domains
            await blog.tasks.desire(
                task_definition("late", rootfs=BUSYBOX, argv=["true"], domain="blog")
            )
        assert on_host.value.reason is Reason.PERMISSION_DENIED
        # The old brain still places an admin's workloads on the old cell.
        job = task_definition("of-admin", rootfs=BUSYBOX, argv=["true"])
        job.placement.cell_id = "cell-old"
        await admin.tasks.desire(job)
        assert not (await admin.tasks.wait(job.task_guid)).failed
        await _check_isolation_is_rejected(admin, "cell-old")
        await _check_standbys_are_rejected(admin, "upgrade every brain")
        await _check_fields_of_the_brain_are_rejected(admin)
        await _check_names_are_rejected(admin, "cell cell-old runs")
        await _deploy_app(admin)
        async with asyncio.timeout(30):
            while not all(await _virtual_addresses(admin)):
                await asyncio.sleep(0.1)
    await _compare_states(mixed)
