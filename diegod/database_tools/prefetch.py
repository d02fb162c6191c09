"""Downloads WAL ahead of a replay, with several connections."""

import fcntl
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from diegod.database_tools import pgbackrest

_DIRECTORY = "prefetched-wal"
_QUEUE_BYTES_MAX = 512 << 20
#: Each is a process with about 10 MB of memory. Some SFTP servers allow only ten connections.
_CONNECTIONS = 4


@contextmanager
def prefetch_options(parent: Path) -> Iterator[str]:
    """Yield the options of `archive-get`. The queue is below `parent` until the block ends."""
    queue = parent / _DIRECTORY
    shutil.rmtree(queue, ignore_errors=True)
    if not pgbackrest.own_address():
        yield ""
        return
    size = min(_QUEUE_BYTES_MAX, shutil.disk_usage(parent).free // 16)
    try:
        yield (
            f"--archive-async --spool-path={queue} --archive-get-queue-max={size} "
            f"--process-max={_CONNECTIONS} --archive-timeout=120 --job-retry=0"
        )
    finally:
        for path in Path(pgbackrest.LOCK_DIRECTORY).glob("*-archive*.lock"):
            with suppress(FileNotFoundError), path.open() as lock:
                fcntl.flock(lock, fcntl.LOCK_SH)  # the last downloads can outlive the replay
        shutil.rmtree(queue, ignore_errors=True)
