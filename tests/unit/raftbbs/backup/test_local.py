"""The snapshots that a member takes without settings, with a real store and a set clock."""

import asyncio
import shutil
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from diegod.config.schema import BackupSettings, BbsSettings
from diegod.internal.v1.command_pb2 import SetSetting
from diegod.models.backups.thinning import DAY_S, HOUR_S, WEEK_S
from diegod.process.live_value import LiveValue
from diegod.process.statuses import StartError
from diegod.raftbbs.backup import automatic, file, local
from diegod.raftbbs.backup.catalog import LOCAL_DIRECTORY, find_backups, find_on_node
from diegod.raftbbs.backup.local import LocalSnapshots, save_before_upgrade
from diegod.raftbbs.offline.restore import restore
from diegod.raftbbs.store.opening import open_verified
from tests.unit.raftbbs.backup.test_automatic import IDS, WallClock, _settings
from tests.unit.raftbbs.bbs import ANN, running
from tests.unit.raftbbs.store.test_migration import counters_of, lines_of, opened

MB = 1 << 20
MIDNIGHT_S = 22_000 * DAY_S


class Site:
    def __init__(self, bbs):
        self.bbs, self.clock, self.changes = bbs, WallClock(MIDNIGHT_S - local.FIRST_AFTER_S), 0
        self.live = LiveValue(BackupSettings())
        self.snapshots = LocalSnapshots(BbsSettings(), bbs.member, self.clock, self.live)
        self.directory = bbs.member.environment.path.parent / LOCAL_DIRECTORY
        self.disk_bytes = 20_000 * MB  # for the snapshots, and free

    def usage(self, path):
        used = sum(each.stat().st_size for each in self.directory.rglob("*.backup"))
        return SimpleNamespace(free=self.disk_bytes - used)

    async def at(self, *hours, changed=True):
        for hour in hours:
            if changed:
                self.changes += 1
                change = SetSetting(key="backup.keep", values=[str(self.changes)], replace=True)
                await self.bbs.done(ANN, set_setting=change)
            self.clock.at_s = MIDNIGHT_S + hour * HOUR_S
            self.snapshots.update()

    def found(self):
        return find_backups(self.directory, self.bbs.member.identity.cluster_name)

    def hours(self):
        return [(each.manifest.taken_at_s - MIDNIGHT_S) / HOUR_S for each in self.found()]

    def leave_space_for(self, count):
        size = max(each.size for each in self.found())
        self.disk_bytes = 512 * MB + int((count + 0.5) * size * 20)

    def warnings(self, *, is_problem=False):
        alarms = [each for each in self.bbs.member.own_alarms if each.kind == "backup"]
        assert all(each.is_warning != is_problem for each in alarms)
        return " ".join(each.what for each in alarms)


@pytest.fixture
async def site(tmp_path, monkeypatch):
    """The check of a snapshot takes half a second, so only other tests run it."""
    async with running(tmp_path / "data/store") as bbs:
        created = Site(bbs)
        monkeypatch.setattr(shutil, "disk_usage", created.usage)
        monkeypatch.setattr(automatic, "problems_of", lambda *arguments: [])
        yield created


async def test_snapshots_are_hourly_and_thinned_over_a_week(site):
    await site.at(-0.01)
    assert not site.directory.exists()
    await site.at(0, 0.5, 1)
    await site.at(2, changed=False)
    assert site.hours() == [0, 1]
    await site.at(*range(12, 9 * 24 + 1, 12), 9 * 24 + 1)
    assert site.hours() == [36, 60, 84, 108, 132, 156, 180, 192, 204, 216, 217]
    assert not site.warnings()


async def test_an_expensive_snapshot_is_only_daily(site):
    await site.at(0)
    site.leave_space_for(20)
    await site.at(1, 23, 24, 25)
    assert (site.hours(), site.warnings()) == ([0, 24], "")


async def test_snapshots_give_way_to_a_filling_disk(site):
    await site.at(0, 24, 25, 26, 48, 49)
    site.leave_space_for(4)
    await site.at(49.1)
    assert site.hours() == [0, 26, 48, 49]
    assert "deleted snapshots of its store from 2030-03-28" in site.warnings()
    site.leave_space_for(2)
    await site.at(49.2)
    assert site.hours() == [26, 49]
    site.disk_bytes = 500 * MB
    await site.at(49.3, 50)
    assert site.hours() == []
    assert "cannot take a local snapshot" in site.warnings()
    await site.at(51)
    assert "cannot take a local snapshot" in site.warnings(is_problem=True)
    site.disk_bytes = 20_000 * MB
    await site.at(51.1, 75)
    assert (len(site.hours()), site.warnings()) == (2, "")


async def test_a_running_member_frees_the_space_without_waiting_for_the_hour(site, monkeypatch):
    monkeypatch.setattr(local, "CHECK_EVERY_S", 0.01)
    await site.at(0)
    site.disk_bytes = site.bbs.member.free_disk_bytes = 500 * MB
    task = asyncio.create_task(site.snapshots.run())
    async with asyncio.timeout(10):
        while not site.warnings():
            await asyncio.sleep(0.01)
    task.cancel()
    assert site.hours() == []


async def test_the_newest_snapshot_can_exceed_the_share_on_a_disk_with_space(site, monkeypatch):
    await site.at(0, 1)
    monkeypatch.setattr(local, "_SHARE", 1e-9)
    await site.at(1.1)
    assert site.hours() == [1]


async def test_a_configured_directory_replaces_the_snapshots(site):
    await site.at(0)
    site.live.set(BackupSettings(directory="/mnt/backups"))
    await site.at(1, 167)
    assert site.hours() == [0]
    await site.at(168)
    assert site.hours() == []


async def test_an_encrypted_snapshot_replaces_the_plain_ones(site):
    await site.at(0, 1)
    newest = site.found()[-1]
    data = newest.path.read_bytes()[-newest.manifest.size :]
    newest.path.write_bytes(file.header(replace(newest.manifest, key_names=("first",))) + data)
    await site.at(1.1)
    assert site.hours() == [1]


async def test_the_copy_of_an_upgrade_stays_for_a_week(site):
    await site.at(0)
    save_before_upgrade(site.bbs.member.environment, MIDNIGHT_S + 1, {})
    (saved,) = site.directory.glob("before-upgrade-*/*")
    await site.at(1, 30, 167)
    assert site.bbs.member.saved_before_upgrade == str(saved)
    await site.at(WEEK_S / HOUR_S + 1)
    assert (saved.exists(), site.bbs.member.saved_before_upgrade) == (False, "")


@pytest.mark.integration
@pytest.mark.parametrize("cluster_format", [3, 7])
def test_the_store_is_saved_before_its_format_changes(tmp_path, cluster_format):
    def start(now_s):
        def save(environment):
            save_before_upgrade(environment, now_s, {})

        open_verified(store, before_upgrade=save)[0].close()

    with opened(store := tmp_path / "store", cluster_format) as environment:
        before = lines_of(environment)
    start(1)
    start(2)
    (saved,) = tmp_path.glob(f"{LOCAL_DIRECTORY}/before-upgrade-from-format-{cluster_format}/*")
    (copy := tmp_path / "copy").mkdir()
    assert file.extract(saved, copy).taken_at_s == 1
    with opened(copy) as environment:
        assert counters_of(environment).cluster_format == cluster_format
        rows = [line for line in lines_of(environment) if "row" in line]
    assert rows == [line for line in before if "row" in line] != []


def test_a_store_that_cannot_be_saved_is_not_migrated(tmp_path):
    (tmp_path / LOCAL_DIRECTORY).write_text("")
    with opened(store := tmp_path / "store", 3):
        pass
    with pytest.raises(StartError, match="cannot save the store"):
        open_verified(store, before_upgrade=lambda each: save_before_upgrade(each, 1, {}))
    with opened(store) as environment:
        assert counters_of(environment).cluster_format == 3


@pytest.mark.integration
async def test_each_restore_of_a_snapshot_starts_another_epoch(tmp_path):
    settings = _settings(tmp_path)
    async with running(store := tmp_path / "new/store") as bbs:
        site = Site(bbs)
        await site.at(0)
        name = bbs.member.identity.cluster_name
    settings = replace(settings, cluster=replace(settings.cluster, name=name))
    (snapshot,) = find_on_node(settings)
    assert snapshot.manifest.counts["change"] == 0
    for epoch in (2, 3):
        store.rename(f"{store}.old-{epoch}")
        assert restore(settings, snapshot.path, site.clock, IDS).identity.epoch == epoch
    with closing(open_verified(store)[0]) as environment:
        assert [line["row"]["values"] for line in lines_of(environment, "setting")] == [["1"]]
