"""Snapshots, transfers and limits on real btrfs."""

import errno
import mmap
import os
import shutil
from contextlib import aclosing

import pytest

from diegod.cellruntime.volumes.btrfs.image import PoolImage
from diegod.cellruntime.volumes.btrfs.programs import run
from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.cellruntime.volumes.replication.interfaces import PoolError, PoolFullError
from diegod.cellruntime.volumes.replication.record import CopyRecord

pytestmark = pytest.mark.root

FIRST, SECOND, LATER = SnapshotId(1, 1), SnapshotId(1, 2), SnapshotId(2, 3)
MB = 1 << 20


@pytest.fixture
async def replica(new_pool):
    pool = new_pool("b")
    await pool.reserve("f", 16)
    return pool.storage("f")


async def stream(*parts):
    for part in parts:
        yield part


async def transfer(source, target, snapshot, base=None):
    await source.take_snapshot(snapshot)
    parts = [part async for part in source.send(snapshot, base)]
    await target.receive(snapshot, stream(*parts))
    return sum(map(len, parts))


async def test_transfers_stay_incremental_when_the_roles_are_exchanged(primary, replica):
    large = primary.data_path() / "large"
    large.write_bytes(content := os.urandom(3 * MB))
    os.chown(large, 999, 998)
    os.setxattr(large, "user.kind", b"table")
    assert await transfer(primary, replica, FIRST) > 3 * MB
    (primary.data_path() / "rows").write_text("2\n")
    assert await transfer(primary, replica, SECOND, FIRST) < MB

    (primary.data_path() / "rows").write_text("unreplicated\n")
    await primary.set_aside(None, "1-x")
    await primary.delete()
    await replica.create_live(SECOND)
    assert (replica.data_path() / "rows").read_text() == "2\n"
    (replica.data_path() / "above the old limit").write_bytes(os.urandom(17 * MB))
    assert await transfer(replica, primary, LATER, SECOND) < 18 * MB

    await primary.create_live(LATER)
    assert (large.read_bytes(), large.stat().st_uid) == (content, 999)
    assert os.getxattr(large, "user.kind") == b"table"
    assert (primary.data_path("1-x") / "rows").read_text() == "unreplicated\n"


async def test_each_kind_of_write_is_detected_and_a_read_is_not(primary):
    rows = primary.data_path() / "rows"
    with rows.open("r+b", buffering=0) as file, mmap.mmap(file.fileno(), 0) as mapped:
        writes = [
            lambda: mapped.write(b"a"),
            lambda: mapped.write(b"b"),
            lambda: file.write(b"c"),
            lambda: rows.chmod(0o600),
            lambda: os.setxattr(rows, "user.a", b"1"),
            lambda: rows.rename(rows.with_name("renamed")),
        ]
        for number, write in enumerate(writes):
            await primary.take_snapshot(snapshot := SnapshotId(1, number))
            rows.read_bytes()
            assert not await primary.is_changed_since(snapshot)
            write()
            assert await primary.is_changed_since(snapshot), number


async def test_a_write_that_is_recovered_after_a_power_cut_is_detected(new_pool, primary, tmp_path):
    image, rows = PoolImage(tmp_path / "a"), primary.data_path() / "rows"
    await primary.take_snapshot(FIRST)
    rows.write_text("acknowledged\n")
    await run("sync", rows)
    await run("cp", "--sparse=always", image.file, at_the_cut := tmp_path / "disk")
    await image.unmount()
    at_the_cut.replace(image.file)
    await new_pool("a").open()
    assert rows.read_text() == "acknowledged\n"
    assert await primary.is_changed_since(FIRST)


async def test_a_full_volume_rejects_writes_and_is_still_replicated(pool, primary, replica):
    large = primary.data_path() / "large"
    with pytest.raises(OSError, match=os.strerror(errno.EDQUOT)):
        large.write_bytes(os.urandom(20 * MB))
    await transfer(primary, replica, FIRST)
    await pool.maintain()
    assert 8 < pool.used_mb("f") <= 16

    await pool.reserve("f", 400)
    await primary.limit_size(400)
    large.write_bytes(os.urandom(20 * MB))
    assert shutil.disk_usage(large).free > 2 * 380 * MB


async def test_a_damaged_or_interrupted_transfer_leaves_the_last_snapshot(primary, replica):
    await transfer(primary, replica, FIRST)
    (primary.data_path() / "large").write_bytes(os.urandom(8 * MB))
    await primary.take_snapshot(SECOND)
    async with aclosing(primary.send(SECOND, FIRST)) as parts:
        start = await anext(parts)
    for damaged in (start[:9999], start[:9999] + bytes(MB), b"nonsense" * MB):
        with pytest.raises(PoolError, match="btrfs receive failed"):
            await replica.receive(SECOND, stream(damaged))
        await replica.retain_only([FIRST])
    await primary.retain_only([FIRST])  # the interrupted sender has exited
    await replica.create_live(FIRST)
    assert os.listdir(replica.data_path()) == ["rows"]


async def test_damage_on_disk_is_found(new_pool, primary, tmp_path):
    (primary.data_path() / "large").write_bytes((mark := os.urandom(32)) + os.urandom(MB))
    await primary.take_snapshot(FIRST)
    await primary.save(record := CopyRecord("data", 1, 0, "f", 16, snapshot=FIRST))
    assert await primary.is_intact(FIRST)
    with PoolImage(tmp_path / "a").file.open("r+b") as file, mmap.mmap(file.fileno(), 0) as image:
        image[image.find(mark)] ^= 1
        image.flush()
    with (primary.live.with_name("snapshots") / f"{FIRST}/data/large").open() as cached:
        os.posix_fadvise(cached.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    assert await new_pool("a").open() == [record]
    assert not await primary.is_intact(FIRST)


async def test_a_transfer_never_uses_the_space_of_a_writer(pool, primary):
    await pool.reserve("replica", 16)
    await pool.maintain()
    with (pool.directory / "filler").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(pool.directory).free - 200 * MB)
    await primary.take_snapshot(FIRST)
    with pytest.raises(PoolFullError):
        await pool.storage("replica").receive(FIRST, stream(b""))
    (primary.data_path() / "large").write_bytes(os.urandom(12 * MB))
    await pool.maintain()
    await transfer(primary, pool.storage("replica"), SECOND)


async def test_a_full_host_gets_no_pool(new_pool, tmp_path):
    with pytest.raises(PoolFullError, match="free disk space"):
        await new_pool("a", min_free_bytes=1 << 60).reserve("f", 16)
    assert os.listdir(tmp_path / "a") == []


async def test_a_named_pool_must_be_on_btrfs_and_does_not_grow(new_pool, pool, primary, replica):
    with pytest.raises(PoolError, match="is not a directory on btrfs"):
        await new_pool("c", "/proc").open()
    await run("btrfs", "subvolume", "create", directory := replica.live.parents[2] / "my pool")
    named = new_pool("c", str(directory))
    assert await named.open() == []
    with pytest.raises(PoolFullError):
        await named.reserve("f", 1000)
    await named.reserve("f", 16)
    await transfer(primary, named.storage("f"), FIRST)
    await transfer(primary, named.storage("f"), SECOND, FIRST)
    assert (await named.storage("f").contents()).snapshots == [FIRST, SECOND]


async def test_an_export_does_not_follow_later_writes(primary):
    export = await primary.create_export("task")
    (primary.data_path() / "rows").write_text("dump\n")
    await primary.fill_export("task")
    (primary.data_path() / "rows").write_text("later\n")
    assert (export / "rows").read_text() == "dump\n"
    await primary.retain_exports(lambda _: False)
    assert not export.exists()


async def test_a_link_in_place_of_the_data_is_not_followed(primary, replica, tmp_path):
    shutil.rmtree(primary.data_path())
    primary.data_path().symlink_to(tmp_path)
    await transfer(primary, replica, FIRST)
    await replica.create_live(FIRST)
    assert not os.path.lexists(replica.data_path())


async def test_the_image_is_deleted_with_its_last_copy(pool, primary, tmp_path):
    await run("btrfs", "subvolume", "create", primary.data_path() / "nested")
    await primary.take_snapshot(FIRST)
    await primary.set_aside(FIRST, "1-x")
    await pool.remove("f")
    assert os.listdir(tmp_path / "a") == []
