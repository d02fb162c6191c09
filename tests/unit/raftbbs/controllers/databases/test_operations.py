"""The leader accepts one operation of a database at a time, and carries it out."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.engines.registry import engine_named
from diegod.internal.v1.command_pb2 import StoredDatabaseOperation
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases import controller, performer
from diegod.raftbbs.controllers.databases.requests import others
from diegod.raftbbs.controllers.databases.steps import tasks
from diegod.raftbbs.controllers.databases.steps.plans import PLANS
from diegod.specs.databases.descriptions import (
    described_engine,
    description_of,
    description_problems,
)
from diegod.v1.database_pb2 import DatabaseOperation as Operation
from tests.unit.raftbbs.api.teams import ADMIN, EVERY
from tests.unit.raftbbs.bbs import refused
from tests.unit.raftbbs.controllers.databases.leader import SHOP_DB
from tests.unit.raftbbs.core.databases.stored_shop import VOLUME


async def building(leader, verb="Create", **fields):
    operation = await leader.request(verb, **fields)
    return await leader.until(operation, lambda x: x.step.startswith("Building") or x.problem)


async def build_of(leader):
    (reply,) = await leader.call(ADMIN, "TaskService/List")
    while not reply.tasks:
        (reply,) = await leader.call(ADMIN, "TaskService/List")
    return reply.tasks[-1].task_guid


async def secrets(leader):
    return [each.name for each in (await leader.call(ADMIN, "SecretService/List")).secrets]


async def test_a_new_database_has_its_options_and_its_step_during_the_build(leader):
    options = {"memory_mb": 300, "settings": {"work_mem": "8MB"}, "extensions": ["vector"]}
    operation = await building(leader, definition=options, request_id="r1")

    record = await leader.record()
    assert (record.memory_mb, record.settings, record.extensions) == tuple(options.values())
    assert (record.operation.step, record.operation.by) == (operation.step, str(ADMIN))
    assert (await leader.request("Create", request_id="r1")).id == operation.id


async def test_a_second_request_waits_and_names_the_first_with_its_user(leader):
    await building(leader)
    for verb in ("Create", "Change", "Rotate", "Recover", "Remove"):
        error = await refused(leader.request(verb, EVERY))
        assert error.reason is Reason.LOCK_COLLISION
        assert f"the creation that {ADMIN} started" in error.message
    error = await refused(leader.call(EVERY, "DatabaseService/Update", **SHOP_DB, memory_mb=1))
    assert error.reason is Reason.RESOURCE_CONFLICT


async def test_a_failed_creation_leaves_only_its_cause(leader):
    operation = await building(leader)
    await leader.call(ADMIN, "TaskService/Cancel", task_guid=await build_of(leader))

    failed = await leader.ended(operation)

    assert (failed.state, failed.problem) == (Operation.FAILED, "the build was cancelled")
    assert await secrets(leader) == []
    assert failed.problem in (await refused(leader.record())).message
    with leader.teams.bbs.handle.state() as state:
        assert [each.seed for each in state.scan(StoredDatabaseOperation)] == [""]


async def test_a_deletion_cancels_a_creation_whose_later_writes_are_rejected(leader):
    creation = await building(leader)
    step = SHOP_DB | {"operation_id": creation.id, "revision": creation.revision}

    deletion = await leader.request("Remove", EVERY, delete_data=True)

    volume = {"volume": {"name": VOLUME, "domain": "default", "size_mb": 1}}
    late = await leader.teams.bbs.say(ADMIN, create_volume=volume, database_step=step)
    assert late.reason == Reason.LOCK_COLLISION
    assert (await leader.ended(deletion)).state == Operation.SUCCEEDED
    assert (await leader.ended(creation)).problem == f"it was cancelled by {EVERY}"
    assert await secrets(leader) == []


async def test_a_request_that_was_checked_before_a_change_is_not_started(leader):
    await leader.add_stopped_shop()
    checked = await leader.record()
    lease = await leader.request("Lease", kind="IMPORT")
    record = await leader.record()
    stored = SHOP_DB | {"operation": {"kind": "DELETE"}}

    for known in ((checked.revision, lease.revision), (record.revision, 0)):
        start = {"stored": stored, "record_revision": known[0], "replaced_revision": known[1]}
        late = await leader.teams.bbs.say(ADMIN, start_database_operation=start)
        assert (late.reason, await leader.record()) == (Reason.LOCK_COLLISION, record)


async def test_the_outdated_progress_of_an_earlier_leader_is_not_saved(leader):
    await leader.add_stopped_shop()
    lease = await leader.request("Lease", kind="IMPORT")
    current = await leader.request("Lease", operation_id=lease.id, progress="2 MB")

    outdated = StoredDatabaseOperation(**SHOP_DB, operation=lease)
    error = await refused(performer.save_operation(leader.teams.bbs.handle, outdated))

    assert (error.reason, (await leader.record()).operation) == (Reason.LOCK_COLLISION, current)


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"definition": {"name": "Shop"}}, Reason.INVALID_REQUEST),
        ({"definition": {"domain": "a/b"}}, Reason.INVALID_REQUEST),
        ({"definition": {"engine": "oracle"}}, Reason.INVALID_REQUEST),
        ({"definition": {"memory_mb": 1}}, Reason.INVALID_REQUEST),
        ({"definition": {"memory_mb": 9000}}, Reason.NOT_PLACED),
        ({"definition": {"size_mb": 2**32 - 1}}, Reason.INVALID_REQUEST),
        ({"definition": {"cell_id": "c9"}}, Reason.NOT_PLACED),
        ({"definition": {"replicas": 2}}, Reason.INVALID_REQUEST),
        ({"definition": {"replicas": 3}}, Reason.INVALID_REQUEST),
        ({"definition": {"settings": {"fsync": "off"}}}, Reason.INVALID_REQUEST),
        ({"definition": {"extensions": ["none"]}}, Reason.INVALID_REQUEST),
        ({"repository": {"address": "/backups"}}, Reason.INVALID_REQUEST),
        ({"plugin": {"name": "acme", "url": "{role:>999999999}"}}, Reason.INVALID_REQUEST),
        ({"expected_revision": 7}, Reason.RESOURCE_CONFLICT),
    ],
)
async def test_a_rejected_creation_leaves_nothing(leader, fields, reason):
    assert (await refused(leader.request("Create", **fields))).reason is reason
    assert await secrets(leader) == []
    assert (await refused(leader.request("Await"))).reason is Reason.RESOURCE_NOT_FOUND


async def test_updates_retain_each_other_and_lrp_update_and_lrp_stop(leader):
    await leader.add_stopped_shop()
    known = (await leader.record()).revision
    first = {"memory_mb": 512, "settings": {"jit": "off"}}
    await leader.ended(await leader.request("Change", definition=first))
    error = await refused(leader.request("Change", expected_revision=known))
    assert error.reason is Reason.RESOURCE_CONFLICT
    known = (await leader.record()).revision
    lrp = (await leader.call(ADMIN, "LrpService/Get", process_guid="shop")).desired_lrp
    lrp.definition.memory_mb, lrp.definition.environment_variables["NOTE"] = 600, "mine"
    await leader.teams.lrp(ADMIN, lrp.definition)
    record = await leader.record()
    assert record.revision > known

    change = {"settings": {"work_mem": "8MB"}, "size_mb": 4000}
    update = await leader.request("Change", definition=change, expected_revision=record.revision)

    assert (await leader.ended(update)).state == Operation.SUCCEEDED
    record = await leader.record()
    assert (record.memory_mb, record.size_mb) == (600, 4000)
    assert record.settings == first["settings"] | change["settings"]
    assert (record.operation.kind, record.last_operation.id) == (Operation.NONE, update.id)
    lrp = (await leader.call(ADMIN, "LrpService/Get", process_guid="shop")).desired_lrp
    assert (lrp.stopped, lrp.definition.environment_variables["NOTE"]) == (True, "mine")


async def test_a_removal_is_rejected_during_a_deployment_onto_the_database(leader):
    await leader.add_stopped_shop()
    binding = {"name": "db_shop_binding_site", "values": {"url": b"1"}}
    await leader.call(ADMIN, "AppService/Lock", name="site", create=True, purpose="push")
    await leader.call(ADMIN, "SecretService/Set", **binding)
    before = await leader.record()

    error = await refused(leader.request("Remove", delete_data=True))

    assert (error.reason, "push of app site" in error.message) == (Reason.RESOURCE_CONFLICT, True)
    assert await leader.record() == before


async def test_a_restore_is_joined_by_its_repetition_and_protects_its_source(leader):
    await leader.add_stopped_shop()
    restore = {"source": "shop", "definition": {"name": "copy"}, "moment": {"seconds": 1000}}
    first = await leader.request("Restore", **restore)

    assert (await leader.request("Restore", EVERY, **restore)).id == first.id
    other = leader.request("Restore", **restore | {"moment": {"seconds": 2000}})
    assert (await refused(other)).reason is Reason.RESOURCE_CONFLICT
    error = await refused(leader.request("Remove", delete_data=True))
    assert (error.reason, "as copy" in error.message) == (Reason.LOCK_COLLISION, True)
    assert (await leader.record("copy")).operation.state == Operation.RUNNING


async def test_a_cancelled_restore_waits_for_a_user(leader, monkeypatch):
    monkeypatch.setattr(performer, "STUCK_AFTER_S", 0)
    await leader.add_stopped_shop()
    restore = await leader.request("Restore", source="shop", definition={"name": "copy"})
    monkeypatch.setattr(tasks, "is_refused", lambda task: True)  # no brain rejects it here
    assert (await leader.ended(restore, "copy")).state == Operation.STUCK

    await leader.ended(await leader.request("Remove", name="copy"), "copy")

    waiting = (await leader.record("copy")).operation
    assert (waiting.kind, waiting.state) == (Operation.RESTORE, Operation.WAITING)


async def test_a_stuck_deletion_is_reported_rejects_bindings_and_can_be_cancelled(
    leader, monkeypatch
):
    monkeypatch.setattr(performer, "STUCK_AFTER_S", 0)
    await leader.add_stopped_shop()
    await leader.call(ADMIN, "LrpService/Remove", process_guid="shop")
    reader = {"rootfs": "preloaded:busybox", "action": {"run": {"path": "cat"}}, "task_guid": "t"}
    mounts = [{"path": "/data", "volume": VOLUME}]
    await leader.call(ADMIN, "TaskService/Desire", definition=reader | {"volume_mounts": mounts})

    stuck = await leader.ended(await leader.request("Remove", delete_data=True))

    assert (stuck.state, "in use by task t" in stuck.details[0]) == (Operation.STUCK, True)
    alarms = (await leader.call(ADMIN, "ClusterService/GetStatus")).bbs.known_alarms
    (alarm,) = (each for each in alarms if each.kind == "database_stuck")
    assert (stuck.problem in alarm.what, "db recover shop" in alarm.command) == (True, True)
    binding = {"name": "db_shop_binding_site", "values": {"url": b"1"}}
    for request in (leader.request("Change"), leader.call(ADMIN, "SecretService/Set", **binding)):
        assert (await refused(request)).reason is Reason.RESOURCE_CONFLICT
    assert (await leader.ended(await leader.request("Recover"))).state == Operation.SUCCEEDED
    await leader.call(ADMIN, "TaskService/Cancel", task_guid="t")
    assert (await leader.request("Await", operation_id=stuck.id)).state == Operation.FAILED
    assert not (await leader.record()).operation.kind


async def test_a_cancelled_update_leaves_no_check_of_its_repository(leader, monkeypatch):
    monkeypatch.setattr(performer, "STUCK_AFTER_S", 0)
    monkeypatch.setattr(tasks, "is_refused", lambda task: True)  # no brain rejects it here
    await leader.add_stopped_shop()
    keys = ["AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key"]
    repository = {"address": "s3:https://s3.example.com/backups", "environment": keys}
    stuck = await leader.ended(await leader.request("Change", repository=repository))
    assert (stuck.state, len(await secrets(leader))) == (Operation.STUCK, 2)

    assert (await leader.ended(await leader.request("Recover"))).state == Operation.SUCCEEDED

    (reply,) = await leader.call(ADMIN, "TaskService/List")
    assert (await secrets(leader), reply.tasks) == (["db_shop"], [])


async def test_a_rotation_waits_for_the_binding_of_a_new_password(leader, monkeypatch):
    monkeypatch.setattr(others, "running_server", lambda *_: True)  # the cell runs nothing
    await leader.add_stopped_shop()
    await leader.call(ADMIN, "LrpService/Control", process_guid="shop", verb="START")
    await leader.call(ADMIN, "SecretService/Set", name="db_shop", values={"role.write_web": b"1"})

    operation = await leader.until(await leader.request("Rotate"), lambda x: x.progress)

    assert (operation.progress, operation.step) == ("waiting for a new binding", "")


@pytest.mark.parametrize(("kind", "remains"), [("DELETE", False), ("ROTATE", True)])
async def test_an_operation_of_0_6_waits_for_a_user(leader, kind, remains):
    await leader.add_stopped_shop()
    forged = {"kind": kind, "id": 5, "state": "RUNNING"}
    await leader.call(EVERY, "DatabaseService/Update", **SHOP_DB, operation=forged)
    waiting = (await leader.record()).operation
    assert (waiting.state, waiting.id) == (Operation.WAITING, 0)

    await leader.ended(await leader.request("Change", definition={"size_mb": 4000}))

    record = await leader.record()
    assert (record.has_server, record.operation == waiting) == (True, remains)


async def test_a_lease_ends_without_its_client(leader, monkeypatch):
    monkeypatch.setattr(controller, "LEASE_S", 0.3)
    await leader.add_stopped_shop()
    lease = await leader.request("Lease", kind="IMPORT")
    assert (await refused(leader.request("Rotate"))).reason is Reason.LOCK_COLLISION
    foreign = leader.request("Lease", EVERY, operation_id=lease.id, ends=True)
    assert (await refused(foreign)).reason is Reason.RESOURCE_NOT_FOUND

    assert (await leader.ended(lease)).state == Operation.FAILED
    assert (await leader.request("Lease", operation_id=lease.id)).state == Operation.FAILED
    assert not (await leader.record()).operation.kind


def test_each_step_has_its_own_name():
    for plan in PLANS.values():
        assert len({each.__name__ for each in plan}) == len(plan)


def test_the_description_of_a_plugin_gives_the_same_engine():
    engine = engine_named("mariadb")
    description = description_of(engine, 256)
    copy = described_engine(description)
    assert ([*description_problems(description)], description_of(copy, 256)) == ([], description)
    assert copy.binding_values("shop", "r", "p") == engine.binding_values("shop", "r", "p")


@given(st.lists(st.sampled_from(["{role}", "{address}", "{", "}", "{0}", *"a:/@[]9", "://"])))
def test_any_url_of_a_plugin_is_usable_or_rejected(parts):
    description = description_of(engine_named("mariadb"), 0)
    description.url = "".join(parts)
    if not [*description_problems(description)]:
        assert described_engine(description).binding_values("host", "role", "password")["url"]
