"""Stop signals, on event loops with and without signal handlers."""

import asyncio
import os
import signal

import pytest

from diegod.process.stop_signals import on_stop


@pytest.mark.parametrize("has_handlers", [True, False])
async def test_sigterm_calls_the_stop_callback(
    has_handlers: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    loop, stopped = asyncio.get_running_loop(), asyncio.Event()
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    if not has_handlers:

        def unsupported(*_: object) -> None:
            raise NotImplementedError

        monkeypatch.setattr(loop, "add_signal_handler", unsupported)
    try:
        on_stop(stopped.set)
        os.kill(os.getpid(), signal.SIGTERM)
        async with asyncio.timeout(5):
            await stopped.wait()
    finally:
        for number, handler in before.items():
            if has_handlers:
                loop.remove_signal_handler(number)
            signal.signal(number, handler)
