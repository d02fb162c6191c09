"""Retention never deletes what a restore needs, and a restore selects the right backup."""

import random

import pytest

from diegod.models.backups.policy import BackupPolicy
from diegod.raftbbs.backup.file import BackupRefused
from diegod.raftbbs.offsite.inventory import BackupInventory
from diegod.restic.runner import ResticSnapshot


def backup(name, at, origin, *tags):
    return ResticSnapshot(name, at, ["store", f"origin={origin}", *tags])


@pytest.mark.parametrize("seed", range(10))
def test_clusters_with_wrong_clocks_share_a_repository(seed):
    randomness, snapshots, last = random.Random(seed), [], {}
    for step in range(60):
        origin, at = randomness.choice(["a/0", "a/1", "b/1"]), randomness.uniform(0, 1e8)
        snapshots.append(ResticSnapshot(f"i{step}", at, ["images", f"origin={origin}"]))
        images = randomness.choices([each for each in snapshots if "images" in each.tags], k=2)
        last[origin] = backup(f"b{step}", at, origin, *(f"needs={each.id}" for each in images))
        snapshots.append(last[origin])

        policy = BackupPolicy(keep=1, keep_weekly=0)
        expired = BackupInventory(snapshots).expired(origin, policy, f"b{step}")
        assert all(each.value("origin") == origin for each in snapshots if each.id in expired)
        snapshots = [each for each in snapshots if each.id not in expired]
        inventory = BackupInventory(snapshots)
        assert all(each in inventory.backups for each in last.values())
        assert all(map(inventory.images_of, inventory.backups))
        assert len(inventory.backups) <= 6
    assert len(snapshots) < 24


def test_nothing_expires_if_the_new_backup_is_not_listed():
    inventory = BackupInventory([backup("1", 1, "a/0"), backup("2", 2, "a/0")])
    assert inventory.expired("a/0", BackupPolicy(keep=1, keep_weekly=0), "3") == []


def selected(*origins):
    backups = [backup(str(at), at, origin) for at, origin in enumerate(origins)]
    return BackupInventory(backups).select().id


def test_the_backup_of_a_concurrent_drill_is_not_the_default():
    assert selected("a/0", "b/1", "b/1") == "2"
    assert selected("a/0", "b/1", "a/0") == "2"
    with pytest.raises(BackupRefused, match=r"--backup 2 .* --backup 3"):
        selected("a/0", "b/1", "a/0", "b/1")


def test_a_backup_from_the_future_does_not_hide_later_ones():
    backups = [backup("new", 5, "a/0", "revision=20"), backup("old", 999, "a/0", "revision=9")]
    assert BackupInventory(backups).select().id == "new"
