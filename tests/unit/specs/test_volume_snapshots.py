"""The snapshot that a restore selects, and when the user must choose."""

import json

import pytest

from diegod.specs.volume_snapshots import (
    AmbiguousSnapshotError,
    BackupSource,
    NoSnapshotError,
    choose,
    parse,
    source_index,
)
from diegod.v1.record_pb2 import Volume, VolumeFolder

VOLUME = Volume(name="data", domain="shop", folders=[VolumeFolder(folder_id="new")])
VOLUME.created_at.FromJsonString("2030-01-10T00:00:00Z")
DATA = BackupSource("shop", "data", 0, VOLUME)


def snapshots(*rows):
    """Build snapshots from rows of (day of the month, host, path, tag). The day is also the id."""

    def record(day, host, path="/volume", tag="verified"):
        time = f"2030-01-{day:02}T01:00:00.123456789+01:00"
        return {"id": f"{day:02}", "time": time, "hostname": host, "paths": [path], "tags": [tag]}

    return parse(json.dumps([record(*row) for row in rows]).encode())


def choices(found, source=DATA):
    with pytest.raises(AmbiguousSnapshotError) as caught:
        choose(found, source)
    return [each.id for each in caught.value.choices]


def test_after_a_loss_the_newest_backup_of_the_lost_volume_is_restored():
    found = snapshots(
        (2, "shop/data@old"),
        (1, "shop/data@old"),
        (3, "shop/data@old", "/volume", "unverified"),
        (4, "shop/data/1@x"),
        (5, "blog/data@y"),
        (6, "data", "/etc"),
    )
    assert choose(found, DATA).id == "02"


@pytest.mark.parametrize("lost", ["shop/data@old", "data", "shop/data@unknown"])
@pytest.mark.parametrize("new", ["shop/data@new", "data"])
def test_a_backup_of_the_new_volume_does_not_hide_those_of_the_lost_one(lost, new):
    assert choices(snapshots((1, lost), (2, lost), (11, new), (12, new))) == ["02", "12"]


def test_backups_from_before_an_upgrade_belong_to_the_same_volume():
    assert choose(snapshots((11, "data"), (12, "shop/data@new")), DATA).id == "12"
    assert choose(snapshots((1, "data"), (2, "shop/data@unknown")), DATA).id == "02"


def test_a_partial_backup_does_not_hide_a_full_one():
    full, dump = (11, "shop/data@new"), (12, "shop/data@new", "/volume/dump.sql")
    assert choices(snapshots(full, dump)) == ["11", "12"]
    assert choose(snapshots(dump), DATA).path == "dump.sql"
    assert choose(snapshots(dump, (13, "shop/data@new")), DATA).id == "13"


@pytest.mark.parametrize(
    ("row", "why"),
    [
        ((1, "shop/data@new", "/volume", "unverified"), "is not verified"),
        ((1, "shop/logs@x"), "of volume logs in domain shop. .* --from logs$"),
        ((1, "shop/data/2@x"), "--from data/2$"),
        ((1, "blog/data@x"), "in domain blog. .* --from data$"),
        ((1, "data", "/etc"), "does not contain files of a volume"),
        ((1, "data", "/volume/../etc"), "does not contain files of a volume"),
        ((2, "data"), "snapshot 01 was not found"),
    ],
)
def test_an_explicitly_selected_snapshot_is_validated(row, why):
    with pytest.raises(NoSnapshotError, match=why):
        choose(snapshots(row), DATA, "01")


def test_another_domain_s_backup_has_to_be_requested():
    found = snapshots((1, "blog/data@x"))
    with pytest.raises(NoSnapshotError, match="Domain blog has one: add --from data"):
        choose(found, DATA)
    explicit = BackupSource("shop", "data", 0, VOLUME, is_explicit=True)
    assert choose(found, explicit) == choose(found, explicit, "01") == found[0]


def test_an_instance_is_restored_from_the_same_instance_of_another_volume():
    assert source_index(snapshots((1, "shop/old@a"), (2, "shop/old/1@b")), "old", 1) == 1
    assert source_index(snapshots((1, "shop/old@a")), "old", 1) == 0


@pytest.mark.parametrize("output", [b"{", b"[1]", b'[{"id": "a"}]', b'[{"id": "a", "time": ""}]'])
def test_output_that_is_not_a_snapshot_list_is_rejected(output):
    with pytest.raises(ValueError, match=r"."):
        parse(output)


def test_a_time_selects_an_earlier_backup_and_its_own_time_is_never_ambiguous():
    found = snapshots(
        (11, "shop/data@new"), (12, "shop/data@new"), (13, "shop/data@new", "/volume/dump")
    )
    first, second, partial = (int(each.taken_at_s) for each in found)
    chosen = [choose(found, DATA, moment_s=at).id for at in (first, second - 1, second, partial)]
    assert chosen == ["11", "11", "12", "13"]
    with pytest.raises(NoSnapshotError):
        choose(found, DATA, moment_s=first - 1)
