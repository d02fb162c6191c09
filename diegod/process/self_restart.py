"""Restarts this process in place, so that it needs no service manager and has no restart delay."""

import asyncio
import logging
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

_REAP_EVERY_S = 0.25


def restart_in_place() -> NoReturn:
    logging.shutdown()
    sys.stderr.flush()
    for name in os.listdir("/dev/fd"):
        if int(name) > sys.stderr.fileno():
            with suppress(OSError):  # gRPC opens some descriptors without close-on-exec
                os.set_inheritable(int(name), False)
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606


def inherited_children() -> set[int]:
    """Return the pids of the child processes that were started before this process restarted.

    Call this before starting any new child process.
    """
    try:
        return set(map(int, Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()))
    except OSError:
        return set()


async def reap(children: set[int]) -> None:
    """Reap these children when they exit, so that they do not remain as zombies."""
    while children := {pid for pid in children if _is_running(pid)}:  # noqa: ASYNC110
        await asyncio.sleep(_REAP_EVERY_S)


def _is_running(pid: int) -> bool:
    try:
        return os.waitpid(pid, os.WNOHANG)[0] == 0
    except ChildProcessError:
        return False
