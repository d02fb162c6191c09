"""A small file system that a test can fill. Needs root."""

import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from tempfile import NamedTemporaryFile


def tmpfs(directory: Path, options: str) -> AbstractContextManager[Path]:
    return _mounted(directory, "-t", "tmpfs", "-o", options, "diegod")


@contextmanager
def ext4(directory: Path, size_mb: int) -> Iterator[Path]:
    """Mount a new file system with a server's defaults. Its image is a sparse file."""
    with NamedTemporaryFile(dir=directory.parent) as image:
        image.truncate(size_mb << 20)
        subprocess.run(["mkfs.ext4", "-q", image.name], check=True)
        with _mounted(directory, "-o", "loop", image.name):
            yield directory


@contextmanager
def _mounted(directory: Path, *arguments: str) -> Iterator[Path]:
    """Mount a file system for the block, and always unmount it.

    If it is still in use afterwards, the test fails and lists the processes that use it.
    """
    directory.mkdir(exist_ok=True)
    subprocess.run(["mount", *arguments, directory], check=True)
    try:
        yield directory
    finally:
        if subprocess.run(["umount", directory], check=False).returncode:
            holders = [*_holders(directory)]
            subprocess.run(["umount", "--lazy", directory], check=True)
            raise AssertionError(f"{directory} was still in use: {holders or 'for a moment'}")


@contextmanager
def sampling_free_mb(disk: Path) -> Iterator[list[int]]:
    """Yield a list that receives the free space every 10 ms."""
    free_mb, finished = list[int](), threading.Event()

    def sample() -> None:
        while not finished.wait(0.01):
            free_mb.append(shutil.disk_usage(disk).free >> 20)

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield free_mb
    finally:
        finished.set()
        thread.join()


def _holders(directory: Path) -> Iterator[str]:
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has exited
            for link in (process / "cwd", *(process / "fd").iterdir()):
                if Path(target := os.readlink(link)).is_relative_to(directory):
                    name = (process / "comm").read_text().strip()
                    yield f"{name} ({process.name}) has {target}"
