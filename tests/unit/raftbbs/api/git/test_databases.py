"""Only a preview starts operations, for its own databases, and its removal leaves nothing."""

import pytest

from diegod.engines.postgres import POSTGRES
from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Reason
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.record_pb2 import Volume
from tests.unit.raftbbs.api.database_controller import controlled_databases, requests_about
from tests.unit.raftbbs.api.git.connected import SHOP_APP
from tests.unit.raftbbs.api.git.test_guard import is_denied
from tests.unit.raftbbs.api.teams import ADMIN
from tests.unit.raftbbs.api.test_domain_isolation import join
from tests.unit.raftbbs.bbs import refused

PREVIEWS = "previews"


@pytest.fixture(autouse=True)
async def databases(shop):
    await shop.add_users()
    async with controlled_databases(shop) as databases:
        yield databases


@pytest.fixture
async def preview(shop):
    """The principal of a preview's deployment. An admin has enabled the previews."""
    await join(shop.bbs, "c1")
    change = c.SetDomainAccess(domain=PREVIEWS, change={"confined": True})
    await shop.bbs.done(ADMIN, set_domain_access=change)
    previews = {"patterns": ["*"], "domain": PREVIEWS, "expires_in_ms": 100_000}
    await shop.call(ADMIN, "GitService/SetPreviews", **SHOP_APP, previews=previews)
    await shop.commit()
    await shop.commit("draft")
    return await shop.start("draft")


@pytest.fixture
def own(shop, preview):
    return {"domain": PREVIEWS, "name": f"postgres-{shop.connection.preview_branches[0].app}"}


def create(shop, caller, definition, **fields):
    return shop.call(caller, "DatabaseService/Create", definition=definition, **fields)


async def allowed(shop, caller, domain, name):
    """Return the methods that the guard lets pass."""
    found = set()
    for verb, fields in requests_about(domain, name).items():
        try:
            await shop.call(caller, f"DatabaseService/{verb}", **fields)
        except DomainError as error:
            if error.reason is Reason.PERMISSION_DENIED:
                continue
        found.add(verb)
    return found


async def remove_preview(shop):
    await shop.call(ADMIN, "AppService/Remove", **SHOP_APP)
    for _ in range(3):
        await shop.advance()
    return await remaining(shop)


async def remaining(shop):
    """Return the names of the records in the domain of the previews."""
    with shop.bbs.handle.state() as state:
        rows = (
            *state.scan(Volume),
            *(x for _, x in state.tables.desired_lrps.scan(state.transaction)),
        )
        names = [x.name for x in rows if x.domain == PREVIEWS and not x.removing]
    names += (
        x.name for x in (await shop.call(ADMIN, "SecretService/List", domain=PREVIEWS)).secrets
    )
    listed = await shop.call(ADMIN, "DatabaseService/List", domain=PREVIEWS)
    return names + [each.name for each in listed.databases]


async def test_a_production_deployment_only_reads_the_records_of_its_domain(shop):
    await create(shop, ADMIN, {"domain": "shop", "name": "shop-db"})
    task, _ = await shop.deployment()
    assert await allowed(shop, task, "shop", "shop-db") == {"Get"}
    assert await allowed(shop, task, "shop", "new") == {"Get"}
    assert await allowed(shop, task, "blog", "shop-db") == set()


async def test_a_preview_creates_and_changes_only_its_own_databases(shop, preview, own):
    of_admin = own | {"name": f"x{own['name']}"}
    for each in (of_admin, own | {"domain": "shop"}):
        await create(shop, ADMIN, each)
    assert await allowed(shop, preview, **of_admin) == {"Get"}
    assert await allowed(shop, preview, PREVIEWS, "unrelated") == {"Get"}
    assert await allowed(shop, preview, "shop", own["name"]) == set()

    assert await is_denied(create(shop, preview, own | {"replicas": 3}))
    assert await is_denied(create(shop, preview, own | {"cell_id": "c1"}))
    assert await is_denied(create(shop, preview, own, repository={"address": "s3://bucket"}))
    assert not shop.connection.preview_branches[0].owned
    await create(shop, preview, own)
    assert await allowed(shop, preview, **own) == {"Get", "Await", "Create", "Change", "Update"}


async def test_a_preview_gains_nothing_from_the_admin_who_enabled_it(shop, databases, preview, own):
    await create(shop, preview, own)
    assert (await databases.build(**own)).needs.restricted_domain == PREVIEWS
    await databases.finish_build(**own)
    server = await databases.server(**own)
    assert server.needs.restricted_domain == PREVIEWS
    assert server.needs.resources.memory_mb == POSTGRES.memory_mb_min
    [page] = await shop.call(ADMIN, "TaskScheduleService/List")
    assert not page.schedules
    entries = (await shop.call(ADMIN, "AuditService/List")).entries
    [started] = (each for each in entries if each.command == "create_database")
    assert (started.by, started.credential_id) == (str(ADMIN), preview.credential_id)


async def test_only_the_volumes_of_a_preview_are_disposable(shop, databases, preview, own):
    await create(shop, preview, own)
    await databases.build(**own)
    await databases.finish_build(**own)
    await databases.server(**own)
    for caller, name in ((preview, f"{own['name']}-files"), (ADMIN, "shared")):
        await shop.call(caller, "VolumeService/Create", name=name, domain=PREVIEWS, size_mb=1)
    with shop.bbs.handle.state() as state:
        assert [each.disposable for each in state.scan(Volume)] == [True, True, False]


@pytest.mark.parametrize("step", ["build", "start"])
async def test_a_preview_is_removed_during_an_operation(shop, databases, preview, own, step):
    await create(shop, preview, own)
    await databases.build(**own)
    if step == "start":
        await databases.finish_build(**own)
        await databases.server(**own)
    assert await remove_preview(shop) == []
    assert (await databases.ended(**own)).state == DatabaseOperation.FAILED
    assert await remaining(shop) == []


async def test_a_preview_repeats_a_failed_creation_and_is_removed(shop, databases, preview, own):
    for _ in range(2):
        await create(shop, preview, own)
        await databases.finish_build(**own, failure="no mirror")
        assert "no mirror" in (await databases.ended(**own)).problem
    reply = await shop.call(preview, "DatabaseService/Await", **own)
    assert reply.operation.state == DatabaseOperation.FAILED
    assert await remove_preview(shop) == []


async def test_a_preview_finishes_a_creation_of_the_previous_runner(shop, databases, preview, own):
    """For 0.6 only: its runner starts with the secret, and claims each part as it creates it."""
    secret = {
        "name": f"db_{own['name']}",
        "values": {POSTGRES.data_format: b"1", "role.diegod": b"x"},
    }
    await shop.call(preview, "SecretService/Set", domain=PREVIEWS, **secret)
    await shop.call(preview, "DatabaseService/Update", **own, memory_mb=200)
    await create(shop, preview, own)
    await databases.finish_build(**own)
    assert (await databases.server(**own)).needs.resources.memory_mb == 200
    error = await refused(shop.call(preview, "DatabaseService/Update", **own, memory_mb=300))
    assert error.reason is Reason.RESOURCE_CONFLICT
    assert (await shop.call(preview, "DatabaseService/Get", **own)).database.is_preview
    assert await remove_preview(shop) == []
