"""A database's record follows its parts, whichever client or release has written them."""

from contextlib import nullcontext

import pytest

from diegod.database_tools.layout import REPOSITORY_KEY, RESTORING_KEY
from diegod.engines.postgres import POSTGRES
from diegod.raftbbs.core.databases.effects import missing_records
from diegod.specs.databases.credentials import Binding
from diegod.status.database_notes import finishing_command
from diegod.v1.audit_pb2 import AuditEntry
from diegod.v1.database_pb2 import Database
from tests.unit.raftbbs.core.databases.stored_shop import (
    MARK_MEMBERS,
    REMOVE,
    SHOP,
    VOLUME,
    StoredShop,
    desire,
    first_member,
    other_service,
    rootfs,
    server,
    without_records,
)
from tests.unit.raftbbs.core.replica_board import BEGIN, SECOND

DELETE_VOLUME = {"remove_volume": {"name": VOLUME}}
DELETE_SECRET = {"remove_secret": SHOP | {"name": "db_shop"}}


@pytest.fixture
def shop(tmp_path):
    return StoredShop(tmp_path)


def test_the_record_follows_the_steps_of_a_client_of_0_5(shop):
    shop.set_secret()
    assert (shop.record.engine, shop.operation) == ("postgres", "CREATE")
    assert shop.record.operation.by == "user/ann"
    shop.create_volume()
    shop.build_image()
    shop.board.later(60)
    shop.do(**desire(server(tools=1, memory_mb=700)))
    built_at = {"seconds": BEGIN // SECOND}
    image = {"rootfs": rootfs(1), "version": "17.6", "packages": "packages-1"}
    assert shop.record == Database(
        **SHOP,
        engine="postgres",
        data_format=POSTGRES.data_format,
        memory_mb=700,
        size_mb=2048,
        replicas=1,
        tools_version=1,
        image=image | {"checked_at": built_at},
        created_at=built_at,
        has_server=True,
        revision=shop.board.state().counters().revision,
    )

    shop.fill_volume()
    shop.do(**REMOVE)
    assert (shop.record.has_server, shop.record.memory_mb, shop.operation) == (False, 700, "NONE")
    shop.do(**DELETE_VOLUME)
    assert shop.operation == "DELETE"
    shop.do(**DELETE_SECRET)
    assert shop.record is None


@pytest.mark.parametrize("release", [without_records, nullcontext])
def test_volume_rm_is_no_reason_to_delete_the_key_of_an_archive(shop, release):
    with release():
        shop.create().set_secret(REPOSITORY_KEY)
        shop.do(**REMOVE)
        shop.do(**DELETE_VOLUME)
    shop.add_missing_records()
    assert shop.operation == "NONE"


def test_the_record_is_removed_with_a_secret_that_has_lost_its_keys(shop):
    shop.create().set_secret("other", removed=[POSTGRES.data_format])
    shop.do(**REMOVE)
    shop.do(**DELETE_SECRET)
    assert shop.record is None


def test_the_record_follows_lrp_update_and_a_rollback_by_the_brain(shop):
    shop.create(tools=1, memory_mb=256)
    before = shop.record
    shop.board.later(60)
    shop.build_image(2)
    shop.do(**desire(server(image=2, memory_mb=512)))
    assert (shop.record.memory_mb, shop.record.tools_version) == (512, 2)
    assert shop.record.image.checked_at.seconds == before.image.checked_at.seconds + 60
    updated = shop.record.revision
    shop.as_brain("fail_rollout")
    assert before.revision < updated < shop.record.revision
    before.revision = shop.record.revision
    assert shop.record == before


def test_a_restore_is_unfinished_until_it_has_a_server(shop):
    shop.set_secret(POSTGRES.data_format, RESTORING_KEY)
    assert shop.operation == "RESTORE"
    shop.update(operation={"kind": "RESTORE", "source": "old"}, memory_mb=300)
    shop.create_volume()
    shop.fill_volume()
    shop.do(**DELETE_VOLUME)  # it starts again
    assert (shop.operation, shop.record.operation.source) == ("RESTORE", "old")
    shop.set_secret(removed=[RESTORING_KEY])
    assert (shop.operation, shop.record.memory_mb) == ("CREATE", 300)
    shop.do(**desire(server()))
    assert shop.operation == "NONE"


def test_a_conversion_is_unfinished_until_it_has_three_members(shop):
    shop.create()
    shop.do(**desire(first_member()))
    assert (shop.operation, shop.record.replicas) == ("CONVERT", 3)
    shop.as_brain("fail_rollout")
    assert (shop.operation, shop.record.replicas) == ("CONVERT", 1)
    shop.update(operation={})
    assert shop.operation == "NONE"

    shop.update(operation={"kind": "CONVERT", "memory_mb": 900})
    shop.do(**desire(first_member()))
    shop.do(**MARK_MEMBERS)
    assert shop.record.operation.memory_mb == 900
    shop.update(operation={})
    assert shop.operation == "CONVERT"
    shop.do(**desire(server(replicas=3)))
    assert (shop.operation, shop.record.replicas) == ("NONE", 3)


def test_a_database_that_is_removed_during_its_conversion_is_a_single_server(shop):
    shop.create().do(**desire(first_member()))
    shop.do(**REMOVE)
    assert (shop.operation, shop.record.replicas) == ("NONE", 1)


def test_a_recovery_and_a_removal_finish_with_their_last_step(shop):
    shop.create().update(operation={"kind": "RECOVER"})
    shop.control("STOP")
    assert shop.operation == "RECOVER"
    shop.control("START")
    assert shop.operation == "NONE"
    shop.update(operation={"kind": "REMOVE"})
    assert shop.operation == "REMOVE"
    shop.do(**REMOVE)
    assert shop.operation == "NONE"


def test_a_late_request_of_a_concurrent_creation_changes_nothing(shop):
    before = shop.create().record
    shop.update(operation={"kind": "CREATE"}, memory_mb=128, size_mb=1, replicas=3)
    assert shop.record == before
    assert shop.attempt(update_database=SHOP | {"name": "other"}).reason == "ResourceNotFound"


@pytest.mark.parametrize(
    ("packages", "built_s", "expected_s"),
    [
        ("packages-1", 50, 50),
        ("packages-2", 50, 0),
        ("packages-1", 10**6, 60),
        ("packages-1", -5, 0),
    ],
)
def test_a_build_with_the_same_packages_renews_the_image(shop, packages, built_s, expected_s):
    start_s = shop.create().record.image.checked_at.seconds
    shop.board.later(60)
    shop.update(same_packages={"packages": packages, "checked_at": {"seconds": start_s + built_s}})
    assert shop.record.image.checked_at.seconds == start_s + expected_s


@pytest.mark.parametrize(
    ("name", "key"), [("db_shop", "url"), ("db_shop_binding_a", POSTGRES.data_format)]
)
def test_another_secret_is_no_database(shop, name, key):
    shop.set_secret(key, name=name)
    shop.do(**desire(other_service()))
    assert not [*shop.board.state().scan(Database)]


def test_the_audit_log_names_the_part_that_a_request_has_changed(shop):
    shop.create().do(**REMOVE)
    shop.do(**DELETE_SECRET)
    state = shop.board.state()
    entries = (AuditEntry.FromString(x) for _, x in state.transaction.scan(state.tables.audits))
    assert {x.command: x.names[0] for x in entries if x.command != "keep_image"} == {
        "save_secret": "default/db_shop",
        "create_volume": VOLUME,
        "desire_lrp": "shop",
        "remove_lrp": "shop",
        "remove_secret": "default/db_shop",
    }


def running(shop):
    shop.create(tools=1, memory_mb=700)


def removed(shop):
    running(shop)
    shop.set_secret("memory.700")
    shop.do(**REMOVE)


def converting(shop):
    running(shop)
    shop.do(**desire(first_member(tools=1, memory_mb=700)))


def replicated(shop):
    running(shop)
    shop.do(**MARK_MEMBERS)
    shop.do(**desire(server(tools=1, memory_mb=700, replicas=3)))


def removed_members(shop):
    replicated(shop)
    shop.set_secret("memory.700")
    shop.do(**REMOVE)


def half_deleted(shop):
    removed(shop)
    shop.do(**DELETE_VOLUME)


def half_created(shop):
    shop.set_secret()
    shop.create_volume()


def half_restored(shop):
    shop.set_secret(POSTGRES.data_format, RESTORING_KEY)
    shop.create_volume()
    shop.fill_volume()


def replaced(shop):
    running(shop)
    shop.do(**desire(other_service()))


@pytest.mark.parametrize(
    ("steps", "has_server", "memory_mb", "replicas", "operation"),
    [
        (running, True, 700, 1, "NONE"),
        (removed, False, 700, 1, "NONE"),
        (converting, True, 700, 3, "CONVERT"),
        (replicated, True, 700, 3, "NONE"),
        (removed_members, False, 700, 3, "NONE"),
        (half_deleted, False, 700, 1, "DELETE"),
        (half_created, False, 0, 1, "CREATE"),
        (half_restored, False, 0, 1, "RESTORE"),
        (replaced, False, 0, 1, "NONE"),
    ],
)
def test_a_database_of_0_5_gets_its_record(shop, steps, has_server, memory_mb, replicas, operation):
    with without_records():
        steps(shop)
    assert shop.record is None

    shop.add_missing_records()

    record = shop.record
    assert (record.has_server, record.memory_mb, record.replicas) == (
        has_server,
        memory_mb,
        replicas,
    )
    assert (shop.operation, record.size_mb, record.tools_version) == (
        operation,
        2048,
        int(has_server),
    )
    assert not [*missing_records(shop.board.state(), shop.board.at_ns)]


def test_the_settings_follow_the_server_and_outlast_it(shop):
    configuration = {
        "settings": {"search_path": "a=b, c", "work_mem": "8MB"},
        "extensions": ["cube"],
    }
    shop.create(**configuration)
    shop.update(configuration={"settings": {"late": "1"}})
    shop.do(**desire(server(settings={"huge_pages": "on"})))
    assert (shop.record.settings, shop.record.extensions) == ({"huge_pages": "on"}, [])
    assert not shop.control("ROLLBACK").reason
    shop.do(**REMOVE)
    assert {"settings": shop.record.settings, "extensions": shop.record.extensions} == configuration


def test_a_replacement_of_three_members_is_unfinished_until_its_conversion(shop):
    shop.build_image()
    shop.set_secret(POSTGRES.data_format, RESTORING_KEY)
    restore = {"kind": "RESTORE", "source": "old", "is_replacement": True, "memory_mb": 400}
    shop.update(operation=restore)
    shop.create_volume()
    shop.fill_volume()
    assert "--as shop --replacement" in finishing_command(shop.record)
    shop.set_secret(removed=[RESTORING_KEY])
    assert shop.operation == "CREATE"
    shop.do(**desire(server()))
    assert "--replicas 3 -m 400" in finishing_command(shop.record)


def test_a_rotation_is_unfinished_until_its_client_clears_it(shop):
    shop.create().update(operation={"kind": "ROTATE"})
    shop.set_secret("role.app_site")
    assert not shop.control("RESTART").reason
    assert finishing_command(shop.record) == "diegod db rotate shop -d default"


def test_the_binding_of_a_task_prevents_the_removal(shop):
    shop.create().set_secret("url", name=Binding("shop", "nightly_report", "read_").secret)
    assert "bound to nightly_report" in shop.attempt(**REMOVE).message
