"""Every way in which diegod copies a volume preserves the same sample file tree."""

import os
import subprocess
from hashlib import sha256

import pytest

from diegod.cellruntime.volumes.archive import Extraction, pack
from diegod.cellruntime.volumes.backups.mirror import DirectoryMirror
from diegod.cellruntime.volumes.backups.repository import DomainRepositories
from diegod.cellruntime.volumes.backups.snapshots import TOP
from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryReply
from diegod.restic.runner import Restic
from diegod.v1.backup_pb2 import BackupDestination
from diegod.v1.record_pb2 import Volume, VolumeFolder
from tests.awkward_tree import MB, create_tree, data_ranges, describe_tree
from tests.backups.restic_files import create_repository
from tests.unit.cellruntime.volumes.btrfs.conftest import new_pool  # noqa: F401

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.ci]
FIRST, SECOND = SnapshotId(1, 1), SnapshotId(1, 2)


@pytest.fixture
def tree(tmp_path):
    create_tree(root := tmp_path / "plain/data")
    return root


async def test_moving_a_plain_volume_preserves_its_files(tree, tmp_path):
    (target := tmp_path / "target").mkdir()
    stream = b"".join([piece async for piece in pack(tree)])
    extraction = await Extraction.start(target)
    try:
        await extraction.add(stream)
        await extraction.finish(sha256(stream).digest())
    finally:
        await extraction.close()
    assert describe_tree(target) == describe_tree(tree)


async def test_automatic_backup_and_restore_preserve_the_files(tree, tmp_path, restic_root):
    async def request(_):
        at = {"address": str(tmp_path / "domain-shop"), "password": "pw"}
        return OpenVolumeRepositoryReply(repository=at, cluster_id="prod")

    create_repository(tmp_path / "domain-shop", "pw")
    (copy := tmp_path / "copy").mkdir()
    DirectoryMirror(tree, copy / TOP).update(0)
    assert describe_tree(copy / TOP) == describe_tree(tree)
    repositories, folder = DomainRepositories(request, tmp_path / "cache", 0), VolumeFolder()
    await (await repositories.open("shop")).store("data", folder, copy, consistent=True)
    files = await repositories.restore(Volume(name="data"), folder, tmp_path / "scratch")
    assert describe_tree(files) == describe_tree(tree)


async def test_backup_to_the_volumes_own_repository_preserves_the_files(site):
    """restic restores only large holes, and only from version 0.15 on."""
    source, target = site.create(), site.create("other")
    create_tree(source.path)
    site.backup(source).succeeded()
    site.restore(target, site.snapshots()[0]).succeeded()
    assert describe_tree(target.path, holes=False) == describe_tree(source.path, holes=False)
    if await Restic(BackupDestination()).version() >= (0, 15):
        assert sum(end - start for start, end in data_ranges(target.path / "sparse")) < 2 * MB


async def test_conversion_replication_failover_and_export_preserve_the_files(tree, new_pool):  # noqa: F811
    pools = new_pool("a"), new_pool("b")
    for pool in pools:
        await pool.reserve("f", 100)
    primary, replica = (pool.storage("f") for pool in pools)
    await primary.create_live(tree.parent)
    live = primary.data_path()
    assert describe_tree(live) == describe_tree(tree)
    (live / "table").write_bytes(os.urandom(20 * MB))
    await primary.take_snapshot(FIRST)
    await replica.receive(FIRST, primary.send(FIRST, None))

    subprocess.run(["fallocate", "-p", "-o", "8192", "-l", "18M", live / "table"], check=True)
    os.truncate(live / "table", 60 * MB)
    await primary.take_snapshot(SECOND)
    await replica.receive(SECOND, primary.send(SECOND, FIRST))
    await replica.create_live(SECOND)
    assert describe_tree(replica.data_path()) == describe_tree(live)
    export = await replica.create_export("backup")
    await replica.fill_export("backup")
    assert describe_tree(export) == describe_tree(live)
