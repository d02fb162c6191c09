"""Prevents backups and restores from taking the disk space that a server needs."""

import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from diegod.database_tools import system
from diegod.database_tools.layout import RUNTIME
from diegod.database_tools.pgbackrest import failure_of
from diegod.database_tools.system import DatabaseToolError

_ERRORS = f"{RUNTIME}/guarded.log"


class DiskSpaceError(DatabaseToolError):
    pass


def reserve_bytes(path: str) -> int:
    return min(shutil.disk_usage(path).total // 10, 1 << 30)


def require_space(path: str, size_bytes: int = 0) -> None:
    free, needed = shutil.disk_usage(path).free, size_bytes + reserve_bytes(path)
    if free < needed:
        raise DiskSpaceError(
            f"too little disk space: {needed >> 20} MB are needed, and {free >> 20} MB are free"
        )


@contextmanager
def guarded(path: str, argv: list[str], is_ready: Callable[[], bool]) -> Iterator[None]:
    """Run a process until it is ready or succeeds. Stop it if the disk of `path` is nearly full."""
    process = system.start("sh", "-c", f'exec "$@" 2>{_ERRORS}', "sh", *argv)
    try:
        while process.poll() is None and not is_ready():
            require_space(path)
            system.sleep(0.1)
        if process.returncode:
            output = Path(_ERRORS).read_text("utf-8", "replace").strip()
            raise failure_of(output or f"{argv[0]} exited with status {process.returncode}")
        yield
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()


def run_guarded(path: str, *argv: str) -> None:
    with guarded(path, list(argv), lambda: False):
        pass
