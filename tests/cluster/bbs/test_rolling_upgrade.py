"""Mixes members, a brain and a cell of 0.6 with current ones. No member is quarantined.

While an old member remains, current members must apply every command exactly as it does, or their
state hashes differ. The test therefore sends many kinds of commands, through an old and through a
current leader. If you change a rule of the state machine, add its command to `_use`.
"""

import asyncio
import shutil

import pytest

from diegod.client import Client
from diegod.client.tasks import task_definition
from diegod.engines.postgres import POSTGRES
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.models.databases.names import binding_secret, secret_name, volume_name
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.environment import STORE_DIRECTORY
from diegod.raftbbs.store.quarantine import MARK_FILE
from diegod.raftbbs.store.state import COMPARED_EVERY
from diegod.rpc.methods.resources import DatabaseApi
from diegod.v1.app_pb2 import Release
from diegod.v1.database_pb2 import DatabaseOperation, RemoveDatabaseRequest, UpdateDatabaseRequest
from diegod.v1.definition_pb2 import (
    DomainQuota,
    LrpDefinition,
    TaskScheduleDefinition,
)
from diegod.v1.imported_image_pb2 import KeepImageRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import Volume
from tests.cluster.mixed import MEMBERS, NEW, OLD, founded_by
from tests.packages.releases import PREVIOUS_RELEASE

pytestmark = pytest.mark.long

OTHERS = {"brain-1": "brain", "cell-old": "cell", "cell-new": "cell"}
BUSYBOX = "preloaded:busybox"


@pytest.fixture
def mixed(tmp_path):
    settings = {"bbs": {"log_kept_entries": 100}, "cell": {"exec_domains": ["shop", "blog"]}}
    with founded_by(PREVIOUS_RELEASE, tmp_path, OTHERS, **settings) as made:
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


async def _use(mixed, name):
    """Send the commands of users, of both cells and of the brain."""
    async with _as(mixed, "shop") as shop, _as(mixed, "blog") as blog:
        await _use_routes(shop, blog, name)
        keep = KeepImageRequest(name=name, digest=f"sha256:{'1' * 64}", cell_id="cell-new")
        await shop.connection.cluster.call("diegod.v1.ImportedImageService/Keep", keep, 30.0)
        task = task_definition("", rootfs=BUSYBOX, argv=["true"], domain="shop")
        await shop.schedules.desire(TaskScheduleDefinition(name=name, domain="shop", task=task))
        await shop.secrets.set(name, {"key": b"value"}, domain="shop")
    async with mixed.site.client(timeout_s=30.0) as admin:
        await admin.domains.set_quota("blog", DomainQuota(max_priority=60))
        await admin.users.set("former", "reader")
        await admin.users.remove("former")
        await admin.volumes.create(name, 1, origin=Volume.ANONYMOUS)
        for cell_id in ("cell-old", "cell-new"):
            await _run_workloads(admin, f"{name}-{cell_id}", cell_id)
        await _deploy_app(admin, f"{name}-site")
        await _write_database_parts(admin, name)


async def _use_routes(shop, blog, name):
    await shop.lrps.desire(_service(name, "shop", f"{name}.test"), by_name=True)
    with pytest.raises(DomainError) as taken:
        await blog.lrps.desire(_service(name, "blog", f"{name}.test", "/login"), by_name=True)
    assert taken.value.reason is Reason.PERMISSION_DENIED
    lrp = _service(f"{name}-blog", "blog", f"other-{name}.test")
    await blog.lrps.desire(lrp)
    lrp.memory_mb = 99
    await blog.lrps.desire(lrp)
    await blog.lrps.control(lrp.process_guid, ControlLrpRequest.ROLLBACK, to_version=1)
    lrp.depends_on.add(task="missing")
    await blog.lrps.desire(lrp)


async def _run_workloads(client, name, cell_id):
    """Run a task, an array, a worker with a health check, and an LRP that crashes."""
    job = task_definition(name, rootfs=BUSYBOX, argv=["true"])
    job.placement.cell_id = cell_id
    await client.tasks.desire(job)
    assert not (await client.tasks.wait(job.task_guid)).failed
    await client.tasks.run(rootfs=BUSYBOX, argv=["true"], array="1-2")
    for program, is_done in (("sleep", "routable"), ("false", "crash_count")):
        lrp = LrpDefinition(process_guid=f"{name}-{program}", rootfs=BUSYBOX, instances=1)
        lrp.action.run.path, lrp.placement.cell_id = program, cell_id
        lrp.action.run.args.append("600")
        lrp.check_definition.checks.add().command_check.path = "true"
        await client.lrps.desire(lrp)
        async with asyncio.timeout(30):
            while not any(
                getattr(each, is_done)
                for each in await client.lrps.instances(process_guid=lrp.process_guid)
            ):
                await asyncio.sleep(0.1)
        await client.lrps.scale(lrp.process_guid, 0)


async def _deploy_app(client, name):
    async with client.apps.locked(name, create=True) as lock:
        release = await lock.add_release(Release(image=BUSYBOX))
        job = task_definition(f"{name}-release", rootfs=BUSYBOX, argv=["true"])
        job.app, job.placement.cell_id = name, "cell-old"
        await client.tasks.desire(job, app_lock_token=lock.token)
        assert not (await client.tasks.wait(job.task_guid)).failed
        await lock.finish_release(release.number)
    await client.apps.remove(name)


async def _write_database_parts(client, name):
    """Send what a client of 0.6 sends for a creation, a change and an interrupted deletion."""
    volume, cluster = volume_name("default", name), client.connection.cluster

    async def update(**fields):
        request = UpdateDatabaseRequest(name=name, **fields)
        await DatabaseApi.UPDATE.call(cluster, request, 30.0)

    await client.secrets.set(secret_name(name), {POSTGRES.data_format: b"1"})
    await update(memory_mb=200, size_mb=1, configuration={"settings": {"work_mem": "9MB"}})
    await update(operation={"kind": "RESTORE", "source": "other", "moment": {}, "memory_mb": 300})
    await client.volumes.create(volume, 2)
    await client.secrets.set(binding_secret(name, "site"), {"url": b"url"})
    await update(operation={"kind": "DELETE"})
    await client.volumes.remove(volume)


async def _start_operation(mixed):
    async with mixed.site.client(mixed.site.nodes[NEW[0]].address, timeout_s=30.0) as admin:
        return await admin.databases.start(RemoveDatabaseRequest(name="first", delete_data=True))


async def _finish_one_deletion(mixed):
    """The others wait for a user."""
    started = await _start_operation(mixed)
    async with mixed.site.client(timeout_s=30.0) as admin:
        *_, last = [each async for each in admin.databases.watch("first", started.id)]
        assert last.state == DatabaseOperation.SUCCEEDED
        left = [(x.name, x.operation.kind, x.operation.state) for x in await admin.databases.list()]
    assert left == [(x, last.DELETE, last.WAITING) for x in ("second", "third")]


async def _desire_field_of_format_8(mixed):
    lrp = _service("quiet", "default", "quiet.test")
    lrp.container.discard_output = True
    async with mixed.site.client(timeout_s=30.0) as admin:
        await admin.lrps.desire(lrp)


async def _lead(mixed, leader):
    async with mixed.site.client(timeout_s=30.0) as admin:
        if await mixed.leader() != leader:
            await admin.members.transfer(leader)
    assert await mixed.leader() == leader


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
async def test_an_upgrade_from_the_previous_release_quarantines_no_member(mixed):
    await mixed.await_format(OLDEST_FORMAT, *MEMBERS)
    async with mixed.site.client(timeout_s=30.0) as admin:
        for team in ("shop", "blog"):
            await admin.users.set(team, "operator", [team])
    for id_ in NEW:
        mixed.upgrade(id_)

    for leader, name in ((NEW[0], "first"), (OLD, "second")):
        await _lead(mixed, leader)
        await _use(mixed, name)
        with pytest.raises(DomainError, match="need cluster format 8"):
            await _desire_field_of_format_8(mixed)
    await _lead(mixed, NEW[0])
    with pytest.raises(DomainError, match="diegod upgrade run"):
        await _start_operation(mixed)

    # The previous release opens a store that has the table of operations, and stays in step.
    mixed.upgrade(NEW[1], mixed.release)
    await _lead(mixed, OLD)
    await _compare_states(mixed)
    del mixed.processes.releases[NEW[1]]

    # The old leader has compacted its log by now, so it sends a snapshot to a joining member.
    mixed.processes.kill(NEW[1])
    shutil.rmtree(mixed.site.nodes[NEW[1]].data / STORE_DIRECTORY)
    mixed.join(NEW[1], "--replace").succeeded()
    mixed.processes.start(NEW[1])
    await mixed.await_voters(3)
    await mixed.await_format(OLDEST_FORMAT, *MEMBERS)

    mixed.upgrade(OLD)
    await mixed.await_format(CLUSTER_FORMAT, *MEMBERS)
    await _use(mixed, "third")  # with the old brain and the old cell
    await _finish_one_deletion(mixed)
    await _compare_states(mixed)
