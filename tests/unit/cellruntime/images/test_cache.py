"""A cell's image cache and its eviction order."""

import asyncio
import json
import os
from pathlib import Path

import pytest

from diegod.cellruntime.images import cache as cache_module
from diegod.cellruntime.images.cache import BASE_NAME, ImageCache, ImageRecord
from diegod.cellruntime.images.image import Image

MIB = 1 << 20


class Clock:
    """A clock that advances one second each time it is read."""

    def __init__(self) -> None:
        self._now = 1000.0

    def wall(self) -> float:
        self._now += 1
        return self._now

    monotonic = boottime = wall


class Shelf:
    """A 10 MiB cache with fake images."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.clock = Clock()

    async def opened(self, boot_id: str = "first") -> ImageCache:
        self.cache = ImageCache(self.folder, 10 * MIB, self.clock, asyncio.to_thread, boot_id)
        await self.cache.open()
        return self.cache

    async def add(self, letter: str, size_mib: int, *blobs: str) -> Image:
        made = self.folder / "work" / letter
        (made / "rootfs").mkdir(parents=True)
        (made / "config.json").write_text(json.dumps({"config": {"Cmd": [letter]}}))
        image = self.cache.add(made, digest(letter), ImageRecord(size_mib * MIB, blobs))
        self.cache.hold("first", image)
        self.cache.release("first")
        return image

    def blob(self, letter: str, size_mib: int) -> str:
        folder = self.folder / "blobs/sha256"
        folder.mkdir(exist_ok=True)
        (folder / (letter * 64)).write_bytes(bytes(size_mib * MIB))
        return letter * 64

    def blobs(self) -> list[str]:
        return sorted(path.name[0] for path in (self.folder / "blobs/sha256").iterdir())


def digest(letter: str) -> str:
    return f"sha256:{letter * 64}"


@pytest.fixture
def shelf(tmp_path: Path) -> Shelf:
    return Shelf(tmp_path / "images")


async def test_only_unused_images_are_evicted_in_lru_order(shelf: Shelf) -> None:
    cache = await shelf.opened()
    held = await shelf.add("a", 4)
    cache.hold("web-0", held)
    for letter in "bcd":
        await shelf.add(letter, 3)
    again = cache.find(digest("b"))
    assert again
    cache.hold("job", again)
    cache.release("job")
    await cache.trim()
    assert [letter for letter in "abcd" if cache.find(digest(letter))] == ["a", "b", "d"]
    assert held.root.is_dir()
    assert not list(cache.work.iterdir())


async def test_a_layer_is_deleted_with_the_last_image_that_uses_it(shelf: Shelf) -> None:
    cache = await shelf.opened()
    shared, own, kept = shelf.blob("1", 1), shelf.blob("2", 1), shelf.blob("3", 1)
    await shelf.add("a", 6, shared, own)
    await shelf.add("b", 3, shared, kept)
    await cache.trim()
    assert cache.find(digest("a")) is None
    assert shelf.blobs() == ["1", "3"]


async def test_leftovers_of_an_unfinished_pull_are_evicted_before_any_image(shelf: Shelf) -> None:
    cache = await shelf.opened()
    awaited, _ = shelf.blob("1", 5), shelf.blob("2", 5)
    await shelf.add("a", 4)
    await cache.trim(wanted=[awaited])
    assert shelf.blobs() == ["1"]
    assert cache.find(digest("a"))


async def test_nothing_is_evicted_while_the_cache_has_space(shelf: Shelf) -> None:
    cache = await shelf.opened()
    shelf.blob("1", 1)
    await shelf.add("a", 8)
    await cache.trim()
    assert shelf.blobs() == ["1"]
    assert cache.find(digest("a"))


async def test_images_and_their_holders_survive_an_agent_restart(shelf: Shelf) -> None:
    cache = await shelf.opened()
    image = await shelf.add("a", 9)
    cache.alias(digest("f"), image)
    cache.hold("web-0", image)
    await shelf.add("b", 9)
    (cache.work / "half").mkdir()
    cache = await shelf.opened()
    assert cache.find(digest("f")) == image
    assert image.config.arguments == ("a",)
    assert list(cache.holders()) == ["web-0"]
    assert not list(cache.work.iterdir())
    await cache.trim()
    assert cache.find(digest("a"))
    assert not cache.find(digest("b"))


async def test_an_unreadable_image_record_is_ignored(shelf: Shelf) -> None:
    await shelf.opened()
    await shelf.add("a", 1)
    (shelf.folder / "ready" / ("a" * 64) / "record.json").write_text("{")
    cache = await shelf.opened()
    assert cache.find(digest("a")) is None
    assert await shelf.add("a", 1) == cache.find(digest("a"))


async def test_data_not_synced_before_a_machine_crash_is_removed(shelf: Shelf) -> None:
    """Such files may look complete but contain holes."""
    cache = await shelf.opened()
    await shelf.add("a", 1)
    await cache.settle()
    await shelf.add("b", 1)
    cache = await shelf.opened()
    assert cache.find(digest("b"))
    cache = await shelf.opened(boot_id="second")
    assert cache.find(digest("a"))
    assert not cache.find(digest("b"))


async def test_an_image_is_removed_on_request_unless_it_is_in_use(tmp_path: Path) -> None:
    shelf = Shelf(tmp_path)
    cache = await shelf.opened()
    shared, own, kept = (shelf.blob(letter, 1) for letter in "xyz")
    await shelf.add("a", 1, shared, own)
    image = await shelf.add("b", 1, shared, kept)
    cache.hold("l-1", image)
    await cache.remove([digest("a"), digest("b"), digest("c")])
    assert cache.find(digest("a")) is None
    assert [(each.digest, each.holders) for each in cache.images()] == [(digest("b"), ["l-1"])]
    assert shelf.blobs() == ["x", "z"]
    cache.release("l-1")
    await cache.remove([digest("b")], wanted=[kept])
    assert (cache.images(), shelf.blobs()) == ([], ["z"])


async def test_an_image_retains_the_names_by_which_it_was_requested(tmp_path: Path) -> None:
    shelf = Shelf(tmp_path)
    cache = await shelf.opened()
    await shelf.add("a", 1)
    made = tmp_path / "work/named"
    (made / "rootfs").mkdir(parents=True)
    (made / "config.json").write_text("{}")
    image = cache.add(made, digest("b"), ImageRecord(MIB, (), "docker://app:1"))
    for name in ("docker://app:1", "docker://app:2", "docker://app:2"):
        cache.add_name(image, name)
    again = await shelf.opened()
    assert {each.digest[7]: each.name for each in again.images()} == {
        "a": "",
        "b": "docker://app:1",
    }
    names = {each.digest[7]: each.names for each in again.images()}
    assert names == {"a": (), "b": ("docker://app:1", "docker://app:2")}


async def test_a_blob_that_a_stored_image_links_to_frees_no_space(
    shelf: Shelf, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cache = await shelf.opened()
    for letter in "abc":
        await shelf.add(letter, 1, name := shelf.blob(letter, 1))
        os.link(cache.blobs / "sha256" / name, tmp_path / name)
    monkeypatch.setattr(cache_module, "free_bytes", lambda _: 0)
    await cache.trim(2 * MIB)
    assert [each.digest for each in cache.images()] == [digest("c")]


@pytest.mark.parametrize(("free_bytes", "left"), [(0, "bdef"), (1 << 50, "abcdefg")])
async def test_superseded_images_are_evicted_before_the_disk_is_full(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch, free_bytes: int, left: str
) -> None:
    cache, names = await shelf.opened(), ["python"] * 4 + ["app", "nginx", BASE_NAME]
    for number, (letter, name) in enumerate(zip("abcdefg", names, strict=True)):
        (made := cache.work / letter).mkdir()
        (made / "config.json").write_text("{}")
        rootfs = name if name == BASE_NAME else f"docker://{name}@{digest(letter)}"
        record = ImageRecord(MIB, (), rootfs, base="b" * 64 if name == "app" else "")
        image = cache.add(made, digest(letter), record)
        os.utime(image.root.with_name("record.json"), (number, number))
    cache = await shelf.opened()
    monkeypatch.setattr(cache_module, "free_bytes", lambda _: free_bytes)
    await cache.evict_superseded(())
    assert sorted(each.digest for each in cache.images()) == [*map(digest, left)]


async def test_blobs_of_an_interrupted_pull_remain_until_their_space_is_needed(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch
) -> None:
    cache = await shelf.opened()
    await shelf.add("a", 1, shelf.blob("1", 1))
    shelf.blob("2", 1)
    monkeypatch.setattr(cache_module, "free_bytes", lambda _: 0)
    await cache.evict_superseded(())
    assert (cache.images(), shelf.blobs()) == ([], ["2"])
    await cache.trim(MIB)
    assert shelf.blobs() == []
