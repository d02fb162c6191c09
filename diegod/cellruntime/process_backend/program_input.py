"""The supervisor's side of a process's standard input, which may be a terminal.

The input stays open until the agent has sent all of it. Keystrokes are written to a terminal no
faster than the terminal accepts them. The agent's side is in `attached`, and the state on disk is
in `stdin_fifo`.
"""

import fcntl
import os
import selectors
import struct
import termios

from diegod.cellruntime.process_backend.records import Launch
from diegod.cellruntime.process_backend.stdin_fifo import StdinFifo

_KEYS_BYTES = 1024


class ProgramInput:
    def __init__(self, stdin: int, writing: int) -> None:
        self.stdin = stdin  # inherited by the process
        # The terminal's master side, if any. The reader of its output closes it.
        self.terminal: int | None = None
        self._open = {stdin, writing}
        self._writing = writing
        self._keys: _Keyboard | None = None

    @classmethod
    def of(
        cls, selector: selectors.BaseSelector, fifo: StdinFifo, launch: Launch
    ) -> "ProgramInput | None":
        """Open the standard input that `launch` requests, or return None if it requests none."""
        if not launch.standard_input:
            return None
        reading, writing = fifo.open_ends()
        if launch.terminal:
            ours, theirs = os.openpty()
            os.set_blocking(ours, False)
            opened = cls(theirs, writing)
            opened.terminal, opened._keys = ours, _Keyboard(selector, reading, os.dup(ours))
        else:
            os.set_blocking(reading, True)
            opened = cls(reading, writing)
        if launch.user is not None:  # lets the process open /dev/stdin, and its terminal by name
            os.fchown(opened.stdin, launch.user.uid, -1)
        return opened

    def close_child_end(self) -> None:
        """Close the supervisor's copy of `stdin`, once the process has inherited it."""
        self._close(self.stdin)

    def end(self) -> None:
        """Close the write end, once all input has been sent."""
        self._close(self._writing)

    def resize(self, rows: int, columns: int) -> None:
        if self._keys is not None:
            self._keys.resize(rows, columns)

    def close(self) -> None:
        for each in list(self._open):
            self._close(each)
        if self._keys is not None:
            self._keys.close()

    def _close(self, descriptor: int) -> None:
        if descriptor in self._open:
            self._open.discard(descriptor)
            os.close(descriptor)


class _Keyboard:
    """Copies keystrokes from the stdin FIFO to the terminal, and buffers at most one chunk."""

    def __init__(self, selector: selectors.BaseSelector, keys: int, terminal: int) -> None:
        self._selector = selector
        self._keys = keys
        self._terminal = terminal
        self._typed = b""
        self._watched: int | None = None
        self._watch(keys)

    def resize(self, rows: int, columns: int) -> None:
        fcntl.ioctl(self._terminal, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def close(self) -> None:
        self._watch(None)
        os.close(self._keys)
        os.close(self._terminal)

    def _read(self, _: int) -> None:
        self._typed = os.read(self._keys, _KEYS_BYTES)
        self._watch(self._terminal if self._typed else None)

    def _write(self, _: int) -> None:
        try:
            self._typed = self._typed[os.write(self._terminal, self._typed) :]
        except BlockingIOError:
            return
        except OSError:  # the terminal's other side is closed
            self._typed = b""
        if not self._typed:
            self._watch(self._keys)

    def _watch(self, descriptor: int | None) -> None:
        if self._watched is not None:
            self._selector.unregister(self._watched)
        self._watched = descriptor
        if descriptor == self._keys:
            self._selector.register(descriptor, selectors.EVENT_READ, self._read)
        elif descriptor is not None:
            self._selector.register(descriptor, selectors.EVENT_WRITE, self._write)
