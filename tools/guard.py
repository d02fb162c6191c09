"""`python -m tools.guard COMMAND…` runs a command, and then removes its leftovers.

SIGINT, SIGTERM and SIGHUP all reach the command as one SIGINT, so that it can clean up. A second
signal, or the end of the grace period, kills it. This module needs only the standard library,
because it also runs the installation.
"""

import ctypes
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from types import FrameType
from typing import Self

from tools.sweep import Sweep

GRACE_S = 60
_PR_SET_CHILD_SUBREAPER = 36
#: make passes SIGTERM on, so a signal to the whole process group arrives twice.
_SAME_SIGNAL_S = 1.0
_NOT_FOUND = 127


class Guard:
    """Commands get `directory` as TMPDIR. `interruption` is the exit status for a signal, or 0."""

    def __enter__(self) -> Self:
        self.interruption = 0
        self._interrupted_at = 0.0
        self._child: subprocess.Popen[bytes] | None = None
        numbers = [signal.SIGINT, signal.SIGTERM]
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as under nohup
            numbers.append(signal.SIGHUP)
        self._handlers = {each: signal.signal(each, self._interrupt) for each in numbers}
        self._handlers[signal.SIGALRM] = signal.signal(signal.SIGALRM, self._kill)
        if sys.platform == "linux":  # daemons and containers remain descendants of this process
            ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        # The path is short, because that of a socket has at most 107 bytes.
        self.directory = Path(tempfile.mkdtemp(prefix="diegod-", dir="/tmp"))
        self.directory.chmod(0o1777)
        self._sweep = Sweep(self.directory)
        return self

    def __exit__(self, *_: object) -> None:
        signal.alarm(0)
        remaining = self._sweep.run()
        if os.geteuid() != 0:  # some tests create directories that only root could empty
            subprocess.run(["chmod", "-Rf", "u+rwX", self.directory], check=False)
        shutil.rmtree(self.directory, ignore_errors=True)
        for number, handler in self._handlers.items():
            signal.signal(number, handler)
        if self.interruption:
            for line in remaining:
                _report(f"not removed, because another run or cluster may use it: {line}")

    def run(self, command: Sequence[str]) -> int:
        """Return the command's exit status, as a shell reports it."""
        if self.interruption:
            return self.interruption
        environment = {**os.environ, "TMPDIR": str(self.directory)}
        try:
            # In its own session, the command does not receive a second Ctrl-C while it cleans up.
            child = self._child = subprocess.Popen(command, env=environment, start_new_session=True)
        except FileNotFoundError:
            _report(f"{command[0]}: command not found")
            return _NOT_FOUND
        if self.interruption:  # the signal arrived during the start
            self._signal_child(signal.SIGINT)
        while child.returncode is None:
            pid, status = os.wait()  # also reaps the orphans
            if pid == child.pid:
                child.returncode = os.waitstatus_to_exitcode(status)
        return child.returncode if child.returncode >= 0 else 128 - child.returncode

    def _interrupt(self, number: int, _: FrameType | None) -> None:
        if not self.interruption:
            self.interruption, self._interrupted_at = 128 + number, time.monotonic()
            self._signal_child(signal.SIGINT)
            signal.alarm(GRACE_S)
            _report(f"\nCleaning up, for at most {GRACE_S} s. Press Ctrl-C again to speed that up.")
        elif time.monotonic() > self._interrupted_at + _SAME_SIGNAL_S:
            self._kill()

    def _kill(self, *_: object) -> None:
        self._signal_child(signal.SIGKILL)

    def _signal_child(self, number: int) -> None:
        if self._child is not None and self._child.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(self._child.pid, number)


def _report(line: str) -> None:
    with suppress(OSError):  # the terminal or the pipe is closed
        os.write(2, f"{line}\n".encode())


def main(command: Sequence[str]) -> int:
    with Guard() as guard:
        status = guard.run(command)
    return guard.interruption or status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
