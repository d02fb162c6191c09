"""Sends signals to a container's main process, directly or through its init process."""

import asyncio
import re
import signal
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.oci import config_file, container_init
from diegod.oci.procfs import Process

_NAME = re.compile(r"([A-Z0-9]+)((?<=RTMIN)\+(?:[1-9]|1[0-5])|(?<=RTMAX)-(?:[1-9]|1[0-4]))?")
_INIT_READY_S = 1.0  # the init usually starts its child within a millisecond
_PAUSE_S = 0.005
#: The kernel handles these itself, so an init cannot forward them.
_NOT_FORWARDED = (signal.SIGKILL, signal.SIGSTOP)


async def send(process: Process, bundle_dir: Path, number: int) -> None:
    """Signal a container's first process. `bundle_dir` is its bundle."""
    if number not in _NOT_FORWARDED and _has_init(bundle_dir):
        await _wait_until_ready(process)
    process.signal(number)


def _has_init(bundle_dir: Path) -> bool:
    with suppress(OSError, ValueError):  # the container is being destroyed
        return container_init.has_init(config_file.process(bundle_dir))
    return False


async def _wait_until_ready(init: Process) -> None:
    """Wait until the init has started its child. The kernel drops signals sent to it earlier."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_INIT_READY_S):
            while init.alive() and not init.has_children():  # noqa: ASYNC110 (a fork has no event)
                await asyncio.sleep(_PAUSE_S)


def signal_number(name: str) -> int:
    """Return the number of a signal such as TERM, SIGTERM or RTMIN+3.

    Raise BackendError on failure.
    """
    found = _NAME.fullmatch(name.removeprefix("SIG"))
    base = getattr(signal, f"SIG{found[1]}", None) if found else None
    if found is None or not isinstance(base, signal.Signals):
        raise BackendError(f"unknown signal {name!r}")
    return base + int(found[2] or 0)
