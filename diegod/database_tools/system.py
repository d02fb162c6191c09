"""The clock, processes and files of a database's container. It has the role of `diegod.world`."""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, NoReturn

now, monotonic, sleep = time.time, time.monotonic, time.sleep


class DatabaseToolError(Exception):
    """A failure whose message is for the user."""


class ReportedError(DatabaseToolError):
    """A failure to start, with the fields of a `DatabaseReport` that describe it."""

    def __init__(self, message: str, fields: dict[str, object]) -> None:
        super().__init__(message)
        self.fields = fields


def run(*argv: str, given: str = "", timeout_s: float | None = 60) -> str:
    """Return a program's output. Raises DatabaseToolError with its error output."""
    try:
        done = subprocess.run(
            argv,
            input=given,
            capture_output=True,
            errors="replace",
            timeout=timeout_s,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise DatabaseToolError(f"{argv[0]} timed out after {timeout_s:g} s") from None
    if done.returncode:
        why = done.stderr.strip() or done.stdout.strip()
        raise DatabaseToolError(why or f"{argv[0]} exited with status {done.returncode}")
    return done.stdout


def start(*argv: str) -> "subprocess.Popen[bytes]":
    """Start a server, whose output goes to the container's log."""
    return subprocess.Popen(argv, stdin=subprocess.DEVNULL)


def start_piped(*argv: str, errors: IO[bytes] | None = None) -> "subprocess.Popen[bytes]":
    """Start a process with pipes. Its error output goes to `errors`, or else to its output."""
    pipe, stderr = subprocess.PIPE, errors or subprocess.STDOUT
    return subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=stderr, start_new_session=True)


def log(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def warn(text: str) -> None:
    """Send a warning to the user of `db import`."""
    sys.stdout.write(" ".join(text.split()) + "\n")
    sys.stdout.flush()


def timestamp(seconds: float) -> str:
    """Return the JSON form of a protobuf Timestamp."""
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}Z"


def write_file(path: str, text: str) -> None:
    """Replace a file atomically and durably."""
    with Path(f"{path}.new").open("w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    rename(f"{path}.new", path)


def rename(source: str, target: str) -> None:
    """Rename durably."""
    Path(source).replace(target)
    directory = os.open(Path(target).parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def memory_limit_mb() -> int:
    """Return the container's limit, or its reservation if it has no limit."""
    for name in ("memory.max", "memory/memory.limit_in_bytes"):
        with suppress(OSError, ValueError):
            if (limit := int(Path("/sys/fs/cgroup", name).read_text("utf-8"))) < 1 << 50:
                return limit >> 20
    return int(os.environ["DATABASE_MEMORY_MB"])


def run_main(main: Callable[..., int | None]) -> NoReturn:
    """Call a program's function with its arguments, and exit. New files are private."""
    os.umask(0o077)
    try:
        sys.exit(main(*sys.argv[1:]))
    except (DatabaseToolError, OSError) as error:
        sys.exit(f"error: {error}")
