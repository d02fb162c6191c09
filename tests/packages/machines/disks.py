"""Handles the loop-mounted file systems in /var/lib/diegod when a machine loses power."""

import fcntl
import os
import struct
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.cluster.waiting import until

DATA = "/var/lib/diegod"

_LOOP_MAJOR = 7
_EXT4_IOC_SHUTDOWN = 0x8004587D
_EXT4_GOING_FLAGS_NOLOGFLUSH = 2


@contextmanager
def releasing_loop_devices(pid: int) -> Iterator[None]:
    """Wait after the block until the devices are detached, so that no image is mounted twice."""
    counters = [Path("/sys/block", name, "diskseq") for name in _loop_mounts(pid)]
    before = {each: each.read_text() for each in counters}
    yield
    until(
        "the machine's loop devices are detached",
        lambda: all(each.read_text() != value for each, value in before.items()),
        120,
    )


@contextmanager
def losing_unsynced_writes(pid: int) -> Iterator[None]:
    """Discard the data disk's page cache and uncommitted journal after the block."""
    # The open namespace postpones all unmounts, which would write everything to the disk.
    with open(f"/proc/{pid}/ns/mnt"), ExitStack() as cleanup:
        disk = open_data_disk(pid)
        cleanup.callback(os.close, disk)
        yield
        flags = struct.pack("I", _EXT4_GOING_FLAGS_NOLOGFLUSH)
        fcntl.ioctl(disk, _EXT4_IOC_SHUTDOWN, flags)


def open_data_disk(pid: int) -> int:
    """Return a descriptor of the machine's own file system, and never of one of the host."""
    assert DATA in _loop_mounts(pid).values(), "the machine has no data disk: boot it with data_mb"
    disk = os.open(f"/proc/{pid}/root{DATA}", os.O_DIRECTORY)
    assert os.major(os.fstat(disk).st_dev) == _LOOP_MAJOR
    return disk


def _loop_mounts(pid: int) -> dict[str, str]:
    """Return a mount point for each device. Bind mounts of the host's directories are omitted."""
    try:
        lines = Path(f"/proc/{pid}/mountinfo").read_text().splitlines()
    except OSError:  # the machine has just exited
        return {}
    mounts: dict[str, str] = {}
    for _, _, _, root, target, *_, source, _ in map(str.split, lines):
        if root == "/" and target.startswith(DATA) and source.startswith("/dev/loop"):
            mounts.setdefault(Path(source).name, target)
    return mounts
