"""The schedule, the retention and the choice of a volume's off-site backups."""

import pytest

from diegod.models.backups.policy import BackupPolicy
from diegod.models.backups.volumes import VolumeBackupError, choose, due_at, expired
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup


def backup(number: int, **fields) -> VolumeBackup:
    usual = {"cluster_id": "prod", "generation": "g", "consistent": True, "file_bytes": 9}
    return VolumeBackup(id=str(number), taken_at={"seconds": number}, **usual | fields)


@pytest.mark.parametrize(
    ("state", "due_s"),
    [
        ({}, 300),
        ({"destination_id": "here", "taken_at": {"seconds": 1000}}, 4600),
        ({"destination_id": "previous", "taken_at": {"seconds": 1000}}, 300),
        ({"problem": "unreachable", "attempted_at": {"seconds": 1000}}, 1600),
    ],
)
def test_due_time_depends_on_the_last_backup_and_destination(state, due_s):
    assert due_at(VolumeFolder(backup=state), "here", BackupPolicy(every_h=1)) == due_s


@pytest.mark.parametrize(
    "other", [{"cluster_id": "copy"}, {"generation": "h"}, {"consistent": False}, {"file_bytes": 0}]
)
def test_retention_counts_backups_separately_by_cluster_generation_and_consistency(other):
    backups = [backup(1), backup(2, **other), backup(3, **other)]
    assert expired(backups, "3", BackupPolicy(keep=1, keep_weekly=0)) == ["2"]


def test_restore_ignores_backups_of_other_generations_and_other_clusters():
    folder = VolumeFolder(folder_id="g", backup={"cluster_id": "prod", "snapshot_id": "1"})
    backups = [backup(1), backup(2), backup(3, cluster_id="rehearsal"), backup(4, generation="h")]
    assert choose(backups, Volume(name="data"), folder, "rebuilt").id == "2"
    folder.refill.snapshot_id = "4"
    assert choose(backups, Volume(name="data"), folder, "rebuilt").id == "4"


@pytest.mark.parametrize(
    "backups", [[], [backup(1, generation="h")], [backup(1), backup(2, consistent=False)]]
)
def test_restore_without_a_safe_backup_fails_and_suggests_the_recover_command(backups):
    with pytest.raises(VolumeBackupError, match="diegod volume recover data --index 2 --empty"):
        choose(backups, Volume(name="data"), VolumeFolder(folder_id="g", index=2), "prod")
