"""A deleted database returns with its options and its secret, and only for its own domain."""

from diegod.models.errors import Reason
from diegod.raftbbs.api.resources.unused_images import unused_digests
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, EVERY
from tests.unit.raftbbs.bbs import C1, refused
from tests.unit.raftbbs.core.databases.stored_shop import VOLUME

FAR_FUTURE = 4e9


async def remove_server(leader):
    await leader.add_stopped_shop()
    await leader.call(ADMIN, "LrpService/Remove", process_guid="shop")


async def delete_shop(leader):
    await remove_server(leader)
    await leader.ended(await leader.request("Remove", EVERY, delete_data=True))
    (deleted,) = await listed(leader)
    return deleted


async def listed(leader, user=EVERY):
    return (await leader.call(user, "VolumeService/List", with_deleted=True)).deleted


async def warnings(leader, user=EVERY):
    alarms = (await leader.call(user, "ClusterService/GetStatus", stale=True)).bbs.known_alarms
    return [each for each in alarms if each.kind == "purged"]


async def test_it_starts_under_a_new_name_with_its_image_and_its_password(leader):
    deleted = await delete_shop(leader)
    async with leader.teams.bbs.handle.snapshot() as state:
        assert not await unused_digests(state, FAR_FUTURE)

    operation = await leader.request("Undelete", EVERY, name="old", deleted_name="shop")
    await leader.until(operation, lambda x: x.progress or x.problem, "old")

    record = await leader.record("old")
    assert (record.has_server, record.memory_mb, record.size_mb) == (True, 256, 2048)
    assert record.image.rootfs == deleted.database.image.rootfs
    with leader.teams.bbs.handle.state() as state:
        assert state.secret("default", "db_old").versions[-1].values["role.diegod"] == b"old"
        assert state.volume("db_old_default").volume_id == deleted.volume.volume_id
    assert not await listed(leader)


async def test_without_its_files_it_gets_no_empty_server(leader):
    await remove_server(leader)
    lost = {"name": VOLUME, "work_domain": "default", "folder_id": "f", "lost": True}
    await leader.teams.bbs.done(C1, use_volume=lost)
    await leader.call(ADMIN, "VolumeService/Remove", name=VOLUME, accept_loss=True)
    await leader.call(ADMIN, "SecretService/Remove", name="db_shop")

    operation = await leader.ended(await leader.request("Undelete"))

    assert (operation.state, (await leader.record()).has_server) == (operation.SUCCEEDED, False)


async def test_other_domains_see_nothing_and_only_an_admin_purges(leader):
    deleted = await delete_shop(leader)
    named = {"name": VOLUME, "id": deleted.id}
    assert not await listed(leader, BLOG)
    for request in (
        leader.request("Undelete", BLOG),
        leader.call(EVERY, "VolumeService/Purge", **named),
        leader.call(EVERY, "DiskService/Prune", kinds=["SET_ASIDE_VOLUMES"]),
    ):
        assert (await refused(request)).reason is Reason.PERMISSION_DENIED

    await leader.call(ADMIN, "VolumeService/Purge", **named)

    assert (len(await warnings(leader)), await warnings(leader, BLOG)) == (1, [])
    assert (await refused(leader.request("Undelete"))).reason is Reason.RESOURCE_NOT_FOUND
    replies = await leader.call(ADMIN, "AuditService/List")
    assert "purge_deleted_data" in str(replies)
