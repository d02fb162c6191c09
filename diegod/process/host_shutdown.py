"""Detects a host shutdown, in which a stopping cell also stops its containers."""

from collections.abc import Awaitable, Callable, Sequence

from diegod.world.async_programs import run_program_async

#: Runs a program and gives what it printed; "" if it can't be run.
Ask = Callable[[Sequence[str]], Awaitable[str]]

_ANSWER_MAX_S = 5.0
_HALT, _REBOOT = "0", "6"


async def is_shutting_down(ask: Ask | None = None) -> bool:
    """What systemd says, or where there is none the run level of System V."""
    ask = ask or _printed
    state = (await ask(["systemctl", "is-system-running"])).strip()
    if state and state != "offline":  # offline: the program is there, and systemd does not run
        return state == "stopping"
    return (await ask(["runlevel"])).split()[-1:] in ([_HALT], [_REBOOT])


async def _printed(argv: Sequence[str]) -> str:
    try:
        return (await run_program_async(argv, _ANSWER_MAX_S)).text
    except OSError:
        return ""
