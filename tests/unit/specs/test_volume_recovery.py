"""The choice of a volume's backup by its time."""

import pytest

from diegod.models.deploy_errors import DeployError
from diegod.models.timestamps import stamp
from diegod.specs.volume_recovery import choose_automatic, newest_before
from diegod.specs.volume_snapshots import BackupSource
from diegod.v1.record_pb2 import Volume, VolumeBackupState, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup


def backup(name: str, at_s: float, *, consistent: bool = True, cell: str = "") -> VolumeBackup:
    taken_at = stamp(int(at_s * 1e9))
    return VolumeBackup(id=name, taken_at=taken_at, consistent=consistent, cell_id=cell)


BACKUPS = [
    backup("torn-first", 50.5, consistent=False),
    backup("local", 100.9, cell="cell-1"),
    backup("off-site", 100.9),
    backup("later", 200.1),
    backup("torn-last", 300.5, consistent=False),
]


@pytest.mark.parametrize(
    ("moment_s", "expected"),
    [
        (49.9, None),
        (99.9, "torn-first"),
        (100, "local"),
        (199.9, "local"),
        (200, "later"),
        (300, "torn-last"),
        (301, "later"),
        (None, "later"),
    ],
)
def test_a_time_selects_the_newest_earlier_backup(moment_s, expected):
    for backups in (BACKUPS, BACKUPS[::-1]):
        found = newest_before(backups, moment_s)
        assert (found and found.id) == expected


def choose(backups, *, offsite="", wanted_id="", moment_s=None, cell_id="cell-1"):
    folder = VolumeFolder(backup=VolumeBackupState(snapshot_id=offsite, cluster_id="own"))
    source = BackupSource("shop", "data", 0, Volume(folders=[folder]))
    chosen, newer = choose_automatic(backups, source, wanted_id, moment_s, cell_id)
    return chosen.id, newer and newer.id


def test_the_default_is_the_newest_offsite_backup_and_never_silently_a_local_one():
    local = [backup("l1", 200, cell="cell-1"), backup("l2", 300, cell="cell-1", consistent=False)]
    backups = [backup("o1", 100), *local]
    assert choose(backups, offsite="o1") == ("o1", "l1")
    assert choose(backups, offsite="o1", moment_s=999) == ("l1", None)
    assert choose(backups) == ("l1", None)  # o1 is of earlier data
    with pytest.raises(DeployError, match="no backup o1"):
        choose(local, offsite="o1")
    with pytest.raises(DeployError, match="several backups"):
        choose(backups, wanted_id="l")
    with pytest.raises(DeployError, match="no current crash-consistent"):
        choose(local[1:])


def test_a_local_backup_on_the_former_cell_is_restored_only_there():
    backups = [backup("o1", 100), backup("l1", 100, cell="old"), backup("l2", 200, cell="old")]
    assert choose(backups, moment_s=150) == ("o1", None)
    assert choose(backups, moment_s=250, cell_id="") == ("l2", None)
    with pytest.raises(DeployError, match="--as NEW --snapshot l2"):
        choose(backups, moment_s=250)


def test_a_time_selects_a_backup_from_before_a_rebuild_but_not_that_of_a_drill():
    backups = [backup("lost", 100), backup("own", 200), backup("drill", 300)]
    for each in backups:
        each.cluster_id = each.id
    assert [choose(backups, moment_s=at)[0] for at in (150, 350)] == ["lost", "own"]
