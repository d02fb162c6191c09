"""Switches the Windows console to raw mode, in which it behaves like a Unix terminal."""

import ctypes
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

_COOKED_INPUT = 0x0007  # ENABLE_PROCESSED_INPUT, ENABLE_LINE_INPUT and ENABLE_ECHO_INPUT
_ESCAPE_INPUT = 0x0200  # ENABLE_VIRTUAL_TERMINAL_INPUT
_ESCAPE_OUTPUT = 0x0004  # ENABLE_VIRTUAL_TERMINAL_PROCESSING
_UTF_8 = 65001


@contextmanager
def raw_console() -> Iterator[None]:
    if sys.platform != "win32":
        raise OSError("only Windows has this console")
    import msvcrt

    kernel = ctypes.WinDLL("kernel32")
    with ExitStack() as undo:
        for descriptor, added, removed in (
            (0, _ESCAPE_INPUT, _COOKED_INPUT),
            (1, _ESCAPE_OUTPUT, 0),
        ):
            handle, mode = ctypes.c_void_p(msvcrt.get_osfhandle(descriptor)), ctypes.c_ulong()
            if kernel.GetConsoleMode(handle, ctypes.byref(mode)):  # it fails if redirected
                undo.callback(kernel.SetConsoleMode, handle, mode.value)
                kernel.SetConsoleMode(handle, mode.value & ~removed | added)
        undo.callback(kernel.SetConsoleCP, kernel.GetConsoleCP())
        undo.callback(kernel.SetConsoleOutputCP, kernel.GetConsoleOutputCP())
        kernel.SetConsoleCP(_UTF_8)
        kernel.SetConsoleOutputCP(_UTF_8)
        yield
