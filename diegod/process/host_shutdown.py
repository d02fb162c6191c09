"""Detects whether the host is shutting down. If it is, a stopping cell stops its containers too."""

from collections.abc import Awaitable, Callable, Sequence

from diegod.world.async_programs import run_program_async

#: Runs a command and returns its output, or "" if it cannot be run.
RunCommand = Callable[[Sequence[str]], Awaitable[str]]

_TIMEOUT_S = 5.0
_HALT, _REBOOT = "0", "6"


async def is_shutting_down(run: RunCommand | None = None) -> bool:
    """Return whether the host is shutting down, according to systemd or the System V run level."""
    run = run or _read_output
    state = (await run(["systemctl", "is-system-running"])).strip()
    if state and state != "offline":  # offline: systemctl is installed, but systemd is not running
        return state == "stopping"
    return (await run(["runlevel"])).split()[-1:] in ([_HALT], [_REBOOT])


async def _read_output(argv: Sequence[str]) -> str:
    try:
        return (await run_program_async(argv, _TIMEOUT_S)).text
    except OSError:
        return ""
