"""The private copy equals its source after any changes, and contains nothing from outside."""

import os
import random
import shutil
import stat
import time
from contextlib import suppress
from pathlib import Path

import pytest

from diegod.cellruntime.volumes.backups.mirror import DirectoryMirror

EVERYTHING_SETTLED = 1 << 62


@pytest.fixture
def mirror(tmp_path: Path) -> DirectoryMirror:
    (tmp_path / "source").mkdir()
    return DirectoryMirror(tmp_path / "source", tmp_path / "copy")


def described(root: Path) -> dict[Path, tuple]:
    found = {}
    entries = (Path(at, name) for at, dirs, files in os.walk(root) for name in (*dirs, *files))
    for path in (root, *entries):
        info = path.lstat()
        content = path.readlink() if path.is_symlink() else None
        if stat.S_ISREG(info.st_mode):
            content = path.read_bytes(), info.st_nlink
        found[path.relative_to(root)] = info.st_mode, info.st_uid, info.st_mtime_ns, content
    return found


def change(root: Path, chance: random.Random) -> None:
    a, b = (root.joinpath(*chance.choices("xy\udcff", k=chance.randint(1, 2))) for _ in "ab")
    changes = (
        lambda: a.is_fifo() or a.write_bytes(chance.randbytes(chance.choice((0, 9, 300_000)))),
        lambda: os.truncate(a, chance.choice((3, 600_000))),
        lambda: a.symlink_to("missing/target"),
        lambda: a.hardlink_to(b),
        lambda: a.rename(b),
        lambda: a.chmod(chance.choice((0o700, 0o2755))),
        lambda: os.mkfifo(a),
        lambda: shutil.rmtree(a) if a.is_dir() else a.unlink(),
        a.mkdir,
    )
    with suppress(OSError):
        chance.choice(changes)()


@pytest.mark.parametrize("seed", range(5))
def test_the_copy_follows_random_changes(mirror, seed):
    chance = random.Random(seed)
    for _ in range(80):
        for _ in range(4):
            change(mirror.source, chance)
        mirror.update(time.time_ns() - 20_000_000)
        assert described(mirror.target) == described(mirror.source)


def test_only_changed_and_recent_files_are_read_again(mirror):
    (mirror.source / "a").write_text("1")
    assert [mirror.update(0), mirror.update(EVERYTHING_SETTLED)] == [2, 2]
    assert mirror.update(EVERYTHING_SETTLED) == 0
    (mirror.source / "a").write_text("22")
    assert mirror.update(EVERYTHING_SETTLED) == 1


def test_a_directory_that_becomes_a_link_during_a_pass_is_not_followed(mirror, tmp_path):
    inner, outside = mirror.source / "inner", tmp_path / "outside"
    for directory in (inner, outside):
        directory.mkdir()
        (directory / "file").write_text(directory.name)

    def replace_by_link() -> None:
        if (mirror.target / "inner").exists() and not inner.is_symlink():
            inner.rename(tmp_path / "moved")
            inner.symlink_to(outside)

    mirror.update(0, replace_by_link)
    assert (mirror.target / "inner/file").read_text() == "inner"
    mirror.update(0)
    inner.unlink()
    (tmp_path / "moved").rename(inner)
    mirror.update(0)
    assert (outside / "file").read_text() == "outside"


def test_a_sparse_file_stays_sparse(mirror):
    with (mirror.source / "disk").open("wb") as file:
        file.seek(64 << 20)
        file.write(b"end")
    mirror.update(0)
    copy = (mirror.target / "disk").stat()
    assert (copy.st_size, copy.st_blocks < 2048) == ((64 << 20) + 3, True)


def test_the_copy_does_not_use_the_reserved_disk_space(mirror):
    (mirror.source / "file").write_text("data")
    with pytest.raises(OSError, match="No space left"):
        DirectoryMirror(mirror.source, mirror.target, reserve_bytes=1 << 60).update(0)
