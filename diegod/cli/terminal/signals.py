"""Handles signals on the event loop, including on Windows, whose loop does not support that."""

import asyncio
import signal
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager


@contextmanager
def handle_signals(
    names: Iterable[str], handler: Callable[[signal.Signals], None]
) -> Iterator[None]:
    """Skip the signals that this system lacks. Only the main thread can handle any."""
    loop = asyncio.get_running_loop()
    is_main = threading.current_thread() is threading.main_thread()

    def schedule(number: int, frame: object) -> None:
        loop.call_soon_threadsafe(handler, signal.Signals(number))

    with ExitStack() as undo:
        for number in (signal.Signals[name] for name in names if is_main and hasattr(signal, name)):
            try:
                loop.add_signal_handler(number, handler, number)
            except NotImplementedError:
                undo.callback(signal.signal, number, signal.signal(number, schedule))
            else:
                undo.callback(loop.remove_signal_handler, number)
        yield
