"""Handles stop signals: SIGTERM and SIGINT, or Ctrl-C and Ctrl-Break on Windows."""

import asyncio
import signal
from collections.abc import Callable


def on_stop(callback: Callable[[], None]) -> None:
    """Call `callback` on each stop signal, replacing other handlers. It needs a running loop."""
    loop = asyncio.get_running_loop()
    for name in ("SIGTERM", "SIGINT", "SIGBREAK"):
        number = getattr(signal, name, None)
        if number is None:
            continue
        try:
            loop.add_signal_handler(number, callback)
        except NotImplementedError:  # the Windows event loop has no signal handlers
            signal.signal(number, lambda *_: loop.call_soon_threadsafe(callback))
