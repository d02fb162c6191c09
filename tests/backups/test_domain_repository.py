"""A cell's off-site backups of a volume, with a real restic."""

import os
from pathlib import Path

import pytest

from diegod.cellruntime.volumes.backups.mirror import DirectoryMirror
from diegod.cellruntime.volumes.backups.repository import DomainRepositories
from diegod.cellruntime.volumes.backups.snapshots import TOP
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryReply
from diegod.models.backups.volumes import VolumeBackupError
from diegod.restic.runner import Restic
from diegod.v1.record_pb2 import Volume, VolumeFolder
from tests.backups.restic_files import create_repository

pytestmark = [pytest.mark.long, pytest.mark.root]

VOLUME, FOLDER = Volume(name="data", domain="shop"), VolumeFolder(folder_id="g")


@pytest.fixture
def repositories(tmp_path: Path) -> DomainRepositories:
    async def request(_) -> OpenVolumeRepositoryReply:
        at = {"address": str(tmp_path / "domain-shop"), "password": "pw"}
        return OpenVolumeRepositoryReply(repository=at, cluster_id="prod", keep=1, is_granted=True)

    create_repository(tmp_path / "domain-shop", "pw")
    for name in ("data", "copy"):
        (tmp_path / name).mkdir()
    return DomainRepositories(request, tmp_path / "cache", 0)


async def back_up(repositories: DomainRepositories, directory: Path, text: str) -> str:
    (directory / "data/rows").write_text(text)
    DirectoryMirror(directory / "data", directory / "copy" / TOP).update(0)
    repository = await repositories.open("shop")
    return await repository.store("data", FOLDER, directory / "copy", consistent=True)


async def test_the_newest_backup_survives_retention_with_its_attributes(repositories, tmp_path):
    data = tmp_path / "data"
    await back_up(repositories, tmp_path, "old")
    (data / "hard").hardlink_to(data / "rows")
    (data / "soft").symlink_to("/nowhere")
    (data / "\udcff\n").mkdir()
    os.mkfifo(data / "pipe")
    os.chown(data, 999, 998)
    data.chmod(0o2750)
    new_id = await back_up(repositories, tmp_path, "new")
    repository = await repositories.open("shop")
    await repository.remove_expired("data", 0, new_id)
    assert [each.id[:8] for each in await repository.backups("data", 0)] == [new_id]
    files = await repositories.restore(VOLUME, FOLDER, tmp_path / "scratch")
    assert sorted(os.listdir(files)) == sorted(os.listdir(data))
    assert (files.stat().st_mode, files.stat().st_uid) == (data.stat().st_mode, 999)
    assert ((files / "hard").read_text(), (files / "rows").stat().st_nlink) == ("new", 2)


async def test_the_snapshot_of_an_interrupted_backup_is_skipped(repositories, tmp_path):
    await back_up(repositories, tmp_path, "complete")
    restic = Restic((await repositories.open("shop")).access.repository)
    [complete] = await restic.snapshots()
    (tmp_path / "copy" / TOP / "rows").unlink()
    await restic.back_up(tmp_path / "copy", complete.tags, "--host=data/0")
    files = await repositories.restore(VOLUME, FOLDER, tmp_path / "scratch")
    assert (files / "rows").read_text() == "complete"
    repositories.reserve_bytes = 1 << 60
    with pytest.raises(VolumeBackupError, match="free disk space"):
        await repositories.restore(VOLUME, FOLDER, tmp_path / "scratch")
