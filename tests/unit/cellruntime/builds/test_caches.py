"""Cache mounts are exclusive, belong to a domain and a key, and are bounded."""

import asyncio
import os
from pathlib import Path

import pytest

from diegod.cellruntime.builds.caches import CacheLimits, TaskCaches
from diegod.cellruntime.builds.trash import Trash
from diegod.cellruntime.core.keys import TaskKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.v1.definition_pb2 import TaskDefinition
from tests.unit.cellruntime.images.test_image_copies import ManualClock


class Cell:
    def __init__(self, directory: Path) -> None:
        self.directory, self.clock = directory, ManualClock()
        self.restart()

    def restart(self, *tasks: str, boot_id: str = "1", wait_s: float = 0) -> None:
        bounds = CacheLimits(each_mb=3, total_mb=5, unused_s=100, wait_s=wait_s)
        trash = Trash(self.directory / "trash")
        self.caches = TaskCaches(self.directory / "caches", trash, self.clock, boot_id, bounds)
        self.caches.open([TaskKey(each, 1).handle for each in tasks])

    async def start(self, task: str, key: str = "k", domain: str = "shop", mb: int = 0) -> set[str]:
        """Write a file with the task's name, and return the files that the cache had before."""
        definition = TaskDefinition(domain=domain, volume_mounts=[{"path": "/c", "cache": key}])
        work = ContainerWork(TaskKey(task, 1), definition)
        await self.caches.acquire(work)
        path = self.caches.directories(work)["/c"].path
        before = set(os.listdir(path))
        (path / task).write_bytes(os.urandom((mb << 20) + 1))
        return before

    def finish(self, task: str) -> None:
        self.clock.advance(1)
        self.caches.release(TaskKey(task, 1).handle)

    def files(self) -> set[str]:
        return {path.name for path in (self.directory / "caches").rglob("*") if path.is_file()}


@pytest.fixture
def cell(tmp_path):
    return Cell(tmp_path)


async def test_one_task_of_the_domain_has_the_cache_at_a_time(cell):
    await cell.start("first")
    cell.finish("first")
    assert await cell.start("other-domain", domain="blog") == set()
    assert await cell.start("other-key", key="other") == set()
    assert await cell.start("second") == {"first"}
    assert await cell.start("concurrent") == set()
    cell.finish("second")
    cell.finish("concurrent")
    assert await cell.start("third") == {"concurrent"}


async def test_a_task_waits_for_a_cache_that_is_about_to_be_released(cell):
    cell.restart(wait_s=60)
    await cell.start("first")
    asyncio.get_running_loop().call_soon(cell.finish, "first")
    assert await cell.start("second") == {"first"}


async def test_caches_survive_a_restart_but_not_a_reboot(cell):
    await cell.start("first")
    cell.restart("first")
    assert await cell.start("first") == {"first"}
    cell.restart()
    assert await cell.start("second") == {"first"}
    cell.restart("second", boot_id="2")
    assert cell.files() == set()


async def test_idle_caches_are_evicted_by_size_age_and_disk_pressure(cell):
    await cell.start("running", "running", mb=4)
    assert await cell.caches.excess_mb(TaskKey("running", 1).handle) == 2
    for name, mb in {"oldest": 1, "older": 1, "newer": 1, "large": 3}.items():
        await cell.start(name, name, mb=mb)
        cell.finish(name)
    await cell.caches.trim()
    assert cell.files() == {"running", "older", "newer"}
    cell.clock.advance(98.5)
    await cell.caches.trim()
    await cell.caches.free_space(0)
    assert cell.files() == {"running", "newer"}
    await cell.caches.free_space(1 << 60)
    assert cell.files() == {"running"}
    assert os.listdir(cell.directory / "trash") == []
