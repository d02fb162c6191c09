"""The permissions for a database's operation are checked at its request. Its steps gain none."""

import pytest

from diegod.models.errors import Reason
from diegod.raftbbs.api.auth.redaction import without_secrets
from diegod.rpc.methods.resources import DatabaseApi
from diegod.security.identity import Principal, Role
from diegod.specs.databases.configuration import lost_settings_warning
from diegod.v1.database_pb2 import Database, DatabaseOperation
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.api.database_controller import controlled_databases, requests_about
from tests.unit.raftbbs.api.git.connected import connected_shop
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP
from tests.unit.raftbbs.bbs import CLUSTER, a_task, refused

READER = Principal(CLUSTER, Role.USER, "shop-reader")
ORDERS = {"domain": "shop", "name": "orders"}
READS = {"Get", "Await"}


@pytest.fixture
async def shop(tmp_path):
    async with connected_shop(tmp_path / "store") as shop:
        await shop.add_users()
        await shop.call(ADMIN, "UserService/Set", name=READER.id, role="READER", domains=["shop"])
        yield shop


@pytest.fixture(autouse=True)
async def databases(shop):
    async with controlled_databases(shop) as databases:
        yield databases


async def create(shop, caller=SHOP, **options):
    reply = await shop.call(caller, "DatabaseService/Create", definition=ORDERS | options)
    return reply.operation


async def audit(shop, after=0):
    return await shop.call(ADMIN, "AuditService/List", after_revision=after)


async def test_readers_and_other_domains_start_no_operation(shop, databases):
    await create(shop)
    await databases.build(**ORDERS)
    before, requests = await audit(shop), requests_about(**ORDERS)
    assert {*requests, "List"} == {x.title() for x in vars(DatabaseApi) if x.isupper()}
    for verb, fields in requests.items():
        for caller in (BLOG, READER):
            call = shop.call(caller, f"DatabaseService/{verb}", **fields)
            if caller == READER and verb in READS:
                assert "orders" in str(await call)
            else:
                assert (await refused(call)).reason is Reason.PERMISSION_DENIED, (caller, verb)
    assert (await audit(shop)).entries == before.entries


async def test_a_reader_sees_no_custom_setting_and_no_output(shop, databases):
    async def shown(caller):
        calls = (shop.call(caller, f"DatabaseService/{each}", **ORDERS) for each in READS)
        return [str(await x) for x in (*calls, shop.call(caller, "DatabaseService/List"))]

    await create(shop, settings={"app.jwt_secret": "hush"})
    assert all("hush" in each for each in await shown(SHOP))
    assert all("hush" not in each and "app.jwt_secret" in each for each in await shown(READER))

    await databases.finish_build(**ORDERS, failure="crashed; last output: hush")
    assert "hush" in (await databases.ended(**ORDERS)).problem
    assert "hush" not in str(await shop.call(READER, "DatabaseService/Await", **ORDERS))
    error = await refused(shop.call(READER, "DatabaseService/Get", **ORDERS))
    assert "crashed" in error.message
    assert "hush" not in error.message


def test_a_reader_sees_the_steps_without_the_warnings_and_details():
    warning = lost_settings_warning("orders", Database(name="copy"), "app.jwt_secret=hush", "")
    assert "hush" in warning
    messages = [{"level": "STEP", "text": "Starting copy"}, {"level": "WARNING", "text": warning}]
    shown = without_secrets(DatabaseOperation(messages=messages, details=["row (hush)"]))
    assert "hush" not in str(shown)
    assert shown.messages[0].text == "Starting copy"


async def test_the_audit_log_names_the_operation_and_the_user_of_each_step(shop, databases):
    start = (await audit(shop)).revision
    await create(shop)
    await databases.build(**ORDERS)
    await shop.call(ADMIN, "DatabaseService/Remove", **ORDERS, delete_data=True, cause="a typo")
    assert (await databases.ended(**ORDERS)).state == DatabaseOperation.SUCCEEDED

    entries = (await audit(shop, start)).entries
    assert [(x.by, x.command, x.cause) for x in entries] == [
        (str(SHOP), "create_database", ""),
        (str(SHOP), "desire_task", "the creation of database orders"),
        (str(ADMIN), "delete_database", "a typo"),
        (str(ADMIN), "remove_secret", "the deletion of database orders"),
    ]
    assert entries[0].names == entries[2].names == ["shop/orders"]


@pytest.mark.parametrize(("caller", "limit"), [(SHOP, "shop"), (ADMIN, "")])
async def test_the_workloads_have_the_restrictions_of_the_user(shop, databases, caller, limit):
    await create(shop, caller)
    assert (await databases.build(**ORDERS)).needs.restricted_domain == limit
    await databases.finish_build(**ORDERS)
    assert (await databases.server(**ORDERS)).needs.restricted_domain == limit


@pytest.mark.parametrize(
    ("verb", "fields"),
    [
        ("Remove", {}),
        ("Set", {"role": User.READER}),
        ("Set", {"role": User.OPERATOR, "domains": ["blog"]}),
    ],
    ids=["removed", "reader", "other domain"],
)
async def test_an_operation_outlasts_the_access_of_its_user(shop, databases, verb, fields):
    await create(shop)
    await databases.build(**ORDERS)
    await shop.call(ADMIN, f"UserService/{verb}", name=SHOP.id, **fields)
    await databases.finish_build(**ORDERS)
    assert (await databases.server(**ORDERS)).needs.restricted_domain == "shop"
    error = await refused(shop.call(SHOP, "DatabaseService/Remove", **ORDERS, delete_data=True))
    assert error.reason is Reason.PERMISSION_DENIED


async def test_a_step_changes_no_record_of_another_domain(shop, databases):
    """The names of schedules are cluster-wide."""
    name, task = (
        "trial_db_orders_shop",
        a_task("", domain="blog", rootfs="docker://a@sha256:" + "0" * 64),
    )
    definition = {"name": name, "domain": "blog", "task": task}
    stored = (await shop.call(BLOG, "TaskScheduleService/Desire", definition=definition)).schedule
    await create(shop)
    await databases.finish_build(**ORDERS)
    assert (await databases.ended(**ORDERS)).reason == Reason.PERMISSION_DENIED
    found = (await shop.call(BLOG, "TaskScheduleService/Get", name=name)).schedule
    assert found.provenance == stored.provenance


@pytest.mark.parametrize("verb", sorted(READS))
@pytest.mark.parametrize("field", ORDERS)
async def test_a_long_name_is_not_found(shop, verb, field):
    error = await refused(
        shop.call(ADMIN, f"DatabaseService/{verb}", **ORDERS | {field: "x" * 999})
    )
    assert error.reason is Reason.RESOURCE_NOT_FOUND
