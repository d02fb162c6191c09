"""An engine without an archive is restored from a backup. The test acts as the cell."""

import asyncio
from dataclasses import replace

import pytest

from diegod.database_tools.layout import RESTORING_KEY
from diegod.engines.registry import engine_named
from diegod.engines.valkey import VALKEY
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.controllers.databases.steps.backup_restores import own_backups
from diegod.rpc.methods.resources import VolumeApi
from diegod.specs.databases.descriptions import description_of
from diegod.v1.database_pb2 import DatabaseOperation as Operation
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import ListVolumeBackupsReply, VolumeBackup
from tests.unit.raftbbs.api.teams import ADMIN
from tests.unit.raftbbs.bbs import C1, refused
from tests.unit.raftbbs.core.databases.stored_shop import VOLUME

COPY = "db_copy_default"


def backup(at_s, **fields):
    fields = {"cell_id": "c1", "consistent": True} | fields
    return VolumeBackup(id=f"{at_s:x}", taken_at={"seconds": at_s, "nanos": 5}, **fields)


def answer(leader, method, reply):
    async def handler(request, caller):
        assert request.name == VOLUME
        if isinstance(reply, DomainError):
            raise reply
        yield reply

    leader.controller.around.api[method.name] = handler


@pytest.fixture
async def shop(leader):
    await leader.add_stopped_shop(engine=VALKEY)
    listed = ListVolumeBackupsReply(backups=[backup(1000), backup(2000), backup(3000)])
    answer(leader, VolumeApi.LIST_BACKUPS, listed)
    answer(leader, VolumeApi.BACK_UP, backup(4000))
    return leader


def restore(leader, at_s=0, definition=(), **fields):
    fields |= {"moment": {"seconds": at_s}} if at_s else {}
    definition = {"name": "copy", **dict(definition)}
    return leader.request("Restore", source="shop", definition=definition, **fields)


async def refilling(leader):
    """Return the directory of the copy, once it awaits its files."""
    async with asyncio.timeout(10):
        while True:
            with leader.teams.bbs.handle.state() as state:
                if folders := (state.volume(COPY) or Volume()).folders:
                    return folders[0]
            await asyncio.sleep(0.01)


async def report(leader, **fields):
    move = (await refilling(leader)).move
    await leader.teams.bbs.done(C1, report_refill={"name": COPY, "move": move, **fields})


async def left(leader):
    volumes = (await leader.call(ADMIN, "VolumeService/List")).volumes
    secrets = (await leader.call(ADMIN, "SecretService/List")).secrets
    return [x.volume.name for x in volumes] + [x.name for x in secrets]


@pytest.mark.parametrize(("at_s", "chosen_s"), [(2999, 2000), (2000, 2000), (0, 4000)])
async def test_the_newest_earlier_backup_fills_the_volume_before_a_server_starts(
    shop, at_s, chosen_s
):
    operation = await restore(shop, at_s)
    refill = (await refilling(shop)).refill
    assert (refill.snapshot_id, refill.source, refill.cell_id) == (f"{chosen_s:x}", VOLUME, "c1")
    assert not (await shop.record("copy")).has_server

    await report(shop, folder_id="filled")

    operation = await shop.until(operation, lambda x: x.step == "Starting copy", "copy")
    assert (operation.restored_at.seconds, operation.restored_at.nanos) == (chosen_s, 0)
    with shop.teams.bbs.handle.state() as state:
        values = state.secret("default", "db_copy").versions[-1].values
    assert (RESTORING_KEY in values, values["role.diegod"] == b"old") == (False, False)


@pytest.mark.parametrize(
    ("at_s", "method", "reply", "text"),
    [
        (999, None, None, "--to 1970-01-01T00:16:40Z"),
        (999, VolumeApi.LIST_BACKUPS, ListVolumeBackupsReply(), "omit --to"),
        (999, VolumeApi.LIST_BACKUPS, DomainError(Reason.FAILED, "no restic"), "no restic"),
        (0, VolumeApi.BACK_UP, DomainError(Reason.FAILED, "the disk is full"), "--to now"),
    ],
)
async def test_without_a_backup_nothing_is_created(shop, at_s, method, reply, text):
    before = await left(shop)
    if method:
        answer(shop, method, reply)
    ended = await shop.ended(await restore(shop, at_s), "copy")
    assert ended.state == Operation.FAILED
    assert text in " ".join([ended.problem, *ended.details])
    assert await left(shop) == before


async def test_a_failed_refill_leaves_no_database(shop):
    before, operation = await left(shop), await restore(shop, 2000)
    await report(shop, problem="the disk is full")
    ended = await shop.ended(operation, "copy")
    assert (ended.state, "the disk is full" in ended.problem) == (Operation.FAILED, True)
    assert await left(shop) == before


async def test_a_local_backup_is_not_restored_on_another_cell(shop):
    answer(shop, VolumeApi.BACK_UP, backup(4000, cell_id="c0"))
    ended = await shop.ended(await restore(shop, definition={"cell_id": "c1"}), "copy")
    assert (ended.state, "is on cell c0" in ended.problem) == (Operation.FAILED, True)


async def test_an_incomplete_list_and_an_inconsistent_backup_are_reported(shop):
    listed = ListVolumeBackupsReply(backups=[backup(1000, consistent=False)], problems=["S3 hangs"])
    answer(shop, VolumeApi.LIST_BACKUPS, listed)
    operation = await restore(shop, 2000)
    operation = await shop.until(operation, lambda x: x.step.startswith("Restoring"), "copy")
    first, second = (x.text for x in operation.messages if x.level == x.WARNING)
    assert ("S3 hangs" in first, "not crash-consistent" in second) == (True, True)


async def test_data_in_memory_does_not_silently_get_less(shop):
    await shop.call(ADMIN, "DomainService/Upsert", domain="default", quota={"memory_mb": 200})
    error = await refused(restore(shop))
    assert "add -m" in str(error.problems[-1])
    await restore(shop, definition={"memory_mb": 128})


async def test_a_leader_without_the_plugin_uses_the_description_of_the_client(leader):
    engine = replace(engine_named("mariadb"), name="acme")
    await leader.add_stopped_shop(engine=engine)
    answer(leader, VolumeApi.BACK_UP, backup(4000))

    assert "lacks that engine" in (await refused(restore(leader))).message
    await restore(leader, plugin=description_of(engine, 0))
    await report(leader, folder_id="filled")


def test_only_the_backups_of_this_volume_count():
    recorded = {"snapshot_id": "ee", "taken_at": {"seconds": 900}, "cluster_id": "ours"}
    folder = {"folder_id": "now", "backup": recorded}
    volume = Volume(created_at={"seconds": 500}, folders=[folder])

    def offsite(at_s, generation, cluster_id):
        return backup(at_s, cell_id="", generation=generation, cluster_id=cluster_id)

    own = [offsite(499, "now", "rebuilt"), offsite(600, "replaced", "ours"), backup(700)]
    others = [offsite(400, "namesake", "ours"), offsite(800, "foreign", "theirs")]
    assert own_backups(volume, [*own, *others], is_complete=True) == own
    assert [x.id for x in own_backups(volume, own[2:], is_complete=False)] == [own[2].id, "ee"]
