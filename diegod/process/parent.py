"""Shuts a supervised role down cleanly when its supervisor exits.

A cell's containers keep running, and the cell recovers them at its next start.
"""

import asyncio
import ctypes
import os
import signal
import sys
from functools import cache

VARIABLE = "DIEGOD_SUPERVISOR_PID"
_PR_SET_PDEATHSIG = 1
_POLL_S = 1.0


@cache
def supervisor_pid() -> int:
    """Return the pid of the diegod supervisor that started this role, or 0 if there is none.

    The pid is removed from the environment, so that the role's children do not inherit it.
    """
    return int(os.environ.pop(VARIABLE, "0"))


def follow() -> "asyncio.Task[None] | None":
    """Arrange for SIGTERM when the supervisor exits. Call this on the role's event loop.

    Return the task that watches the supervisor, or None if this process is not supervised.
    """
    parent = supervisor_pid()
    if not parent:
        return None
    if sys.platform == "linux":
        ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
    return asyncio.create_task(_watch(parent))


async def _watch(parent: int) -> None:
    """Poll the parent's pid, and send SIGTERM to this process when the parent has exited.

    Only Linux has a parent-death signal, and the parent may exit before that signal is set up.
    """
    while os.getppid() == parent:  # noqa: ASYNC110  # there is no event to wait for
        await asyncio.sleep(_POLL_S)
    os.kill(os.getpid(), signal.SIGTERM)
