"""The BBS rejects a request that would harm a database, and no other."""

import pytest

from diegod.internal.v1.command_pb2 import EncodedSteps
from diegod.models.databases.servers import tools_version
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from tests.unit.raftbbs.core.databases.stored_shop import (
    REMOVE,
    StoredShop,
    desire,
    first_member,
    other_service,
    parts,
    rootfs,
    scale,
    server,
    with_tools,
    without_records,
)


@pytest.fixture
def shop(tmp_path):
    return StoredShop(tmp_path).create()


def changed(*cleared, **fields):
    definition = server()
    for name in cleared:
        definition.ClearField(name)
    definition.MergeFrom(LrpDefinition(**fields))
    return desire(definition)


def mount(**fields):
    return changed(
        "volume_mounts", volume_mounts=[{"path": "/data", "volume": "db_shop_default"} | fields]
    )


def is_rejected(shop, request, command):
    before = shop.board.state().counters().revision
    outcome = shop.attempt(**request)
    assert f"diegod {command} -d default" in outcome.message
    return (outcome.reason, shop.board.state().counters().revision) == ("ResourceConflict", before)


HARMFUL = {
    "another service": (desire(other_service()), "db show shop"),
    "another command": (changed(action={"run": {"path": "sleep"}}), "db show shop"),
    "no tools": (changed("volume_mounted_files"), "db show shop"),
    "no secret": (changed("secrets"), "db show shop"),
    "no volume": (changed("volume_mounts"), "db show shop"),
    "another volume": (mount(volume="other"), "db show shop"),
    "another path": (mount(path="/srv"), "db show shop"),
    "a read-only volume": (mount(read_only=True), "db show shop"),
    "a subdirectory": (mount(subpath="empty"), "db show shop"),
    "a directory for each instance": (mount(per_instance=True), "db show shop"),
    "a waiting version": (changed("secrets", depends_on=[{"lrp": "absent"}]), "db show shop"),
    "another image": (changed(rootfs="docker://postgres:18"), "db update shop"),
    "an app's image": (changed(rootfs=rootfs(9)), "db update shop"),
    "older tools": (desire(server(tools=1)), "db update shop"),
    "no instance": (scale(0), "lrp stop shop"),
    "two instances": (scale(2), "db update shop --replicas 3"),
    "three single servers": (changed(instances=3), "db update shop --replicas 3"),
    "members of an unmarked volume": (desire(server(replicas=3)), "db update shop --replicas 3"),
    "autoscaling": (changed(autoscale={"min": 1, "max": 2}), "lrp stop shop"),
    "one on each cell": (changed(mode="GLOBAL"), "lrp stop shop"),
}


def test_a_harmful_request_is_rejected_with_its_command(shop):
    shop.build_image(9, app="web")
    for name, (request, command) in HARMFUL.items():
        assert is_rejected(shop, request, command), name


def test_other_changes_and_the_documented_commands_work(shop):
    shop.build_image(2)
    for request in (
        changed(memory_mb=900, cpu_weight=5, environment_variables={"NOTE": "mine"}),
        changed(volume_mounted_files=[{"path": "/etc/words", "content": "mine"}]),
        changed(volume_mounts=[{"path": "/exports", "volume": "exports"}]),
        changed(ports=[{"container_port": 5432}], aliases=["postgres"]),
        desire(server(image=2)),
        desire(first_member()),
        scale(1),
        {"move_volume": {"name": "db_shop_default", "cell_id": "c1"}},
    ):
        shop.do(**request)
    for verb in ("ROLLBACK", "RESTART", "STOP", "START"):
        assert not shop.control(verb).reason, verb


def test_older_tools_return_neither_by_a_rollback_nor_after_a_removal(shop):
    shop.do(**desire(server(tools=3)))
    rollback = {"control_lrp": {"process_guid": "shop", "verb": "ROLLBACK"}}
    assert is_rejected(shop, rollback, "db update shop")
    shop.do(**REMOVE)
    assert is_rejected(shop, desire(server()), "db create shop")
    assert is_rejected(shop, desire(other_service()), "db show shop")
    shop.do(**desire(server(tools=3)))


def test_any_tools_can_start_on_a_new_volume(shop):
    shop.do(**REMOVE)
    shop.do(remove_volume={"name": "db_shop_default"})
    shop.do(**desire(server(tools=1)))
    assert shop.record.tools_version == 1


def test_a_client_with_older_tools_stores_the_trial_again_without_effect(shop):
    trial = parts().trial
    row = {"name": trial.name, "domain": "default"}

    def stored_version(version):
        task = with_tools(trial.task, version).SerializeToString()
        shop.do(desire_schedule={"schedule": row, "task_definition": task})
        stored = shop.board.state().schedule_task_definition(trial.name)
        return tools_version(TaskDefinition.FromString(stored))

    assert [*map(stored_version, (1, 2, 1, 3))] == [1, 2, 2, 3]
    steps = EncodedSteps(definitions=[b"\xff"]).SerializeToString()  # it is no TaskDefinition
    shop.do(desire_schedule={"schedule": row | {"steps": [{}]}, "task_definition": steps})


def test_the_server_remains_while_an_app_is_bound(shop):
    shop.set_secret("url", name="db_shop_binding_gone")
    shop.bind("web")
    assert is_rejected(shop, REMOVE, "db unbind shop web")
    shop.do(remove_app={"domain": "default", "name": "web", "force": True})
    shop.do(**REMOVE)


def test_the_same_name_is_free_in_another_domain(shop):
    other = other_service()
    other.process_guid, other.name, other.domain = "shop-2", "shop", "blog"
    shop.do(**desire(other))
    assert shop.record.has_server


def test_a_fault_from_0_5_blocks_no_other_change(tmp_path):
    with without_records():
        shop = StoredShop(tmp_path).create(tools=1)
        shop.do(**scale(2))
    shop.add_missing_records()
    assert not shop.control("RESTART").reason
    assert is_rejected(shop, scale(3), "lrp stop shop")
    shop.do(**scale(1))


def test_a_server_whose_command_was_changed_in_0_5_is_still_protected(tmp_path):
    with without_records():
        shop = StoredShop(tmp_path).create()
        shop.do(**changed(action={"run": {"path": "wrapper"}}))
    shop.add_missing_records()
    shop.do(**changed(action={"run": {"path": "wrapper"}}, memory_mb=900))
    assert is_rejected(shop, desire(other_service()), "db show shop")
    assert is_rejected(shop, scale(2), "lrp stop shop")


def test_a_service_that_got_the_name_in_0_5_still_works(tmp_path):
    with without_records():
        shop = StoredShop(tmp_path).create(tools=1)
        shop.bind("web")
        shop.do(**desire(other_service()))
    shop.add_missing_records()
    shop.do(**scale(5))
    shop.do(**REMOVE)
    shop.do(**desire(server()))
    assert shop.record.has_server
