"""Real pools in loop-mounted files."""

import subprocess

import pytest

from diegod.cellruntime.volumes.btrfs.image import PoolImage
from diegod.cellruntime.volumes.btrfs.pool import BtrfsPool
from diegod.cellruntime.volumes.btrfs.support import host_problem


@pytest.fixture
def new_pool(tmp_path):
    if problem := host_problem(""):
        pytest.skip(f"needs btrfs ({problem})")

    def create(cell_id, setting="", min_free_bytes=0):
        return BtrfsPool(cell_id, setting, PoolImage(tmp_path / cell_id, min_free_bytes))

    yield create
    for image in tmp_path.glob("*/.pool.img"):
        if image.with_suffix("").is_mount():
            subprocess.run(["umount", "--lazy", image.with_suffix("")], check=True)
        image.unlink()


@pytest.fixture
def pool(new_pool):
    return new_pool("a")


@pytest.fixture
async def primary(pool, tmp_path):
    """The copy `f`, with a size of 16 MB and the file `rows`."""
    (plain := tmp_path / "plain/data").mkdir(parents=True)
    (plain / "rows").write_text("1\n")
    await pool.reserve("f", 16)
    storage = pool.storage("f")
    await storage.create_live(plain.parent)
    await storage.limit_size(16)
    return storage
