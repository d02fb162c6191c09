"""Runs Windows programs under Wine, with all files in one directory (see tools/windows.sh).

python -m tests.windows.wine PROGRAM [ARGUMENT…]
"""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread

ROOT = Path(__file__).parents[2]
HOME = ROOT / ".cache" / "windows"
PYTHON = HOME / "python" / "python.exe"
IMAGE = HOME / "image"
STANDIN = ROOT / "plugins" / "windows_hcs" / "tests" / "standin" / "service.py"

_WINE = Path("/usr/lib/wine")
#: Disable Wine's browser, .NET and menus, and use the C runtime that ships with Python.
_DLLS = "mscoree=d;mshtml=d;winemenubuilder.exe=d;ucrtbase=n,b"
_READY_S = 60.0
#: Debian's Wine has no preloader that reserves the address 0x7ffe0000, which Windows needs. With a
#: randomly placed heap, about one process in 7,000 finds it in use and fails to start.
_FIXED_ADDRESSES = ("setarch", "--addr-no-randomize")


def windows_path(path: Path) -> str:
    return "Z:" + str(path).replace("/", "\\")


def _environment(more: Mapping[str, str]) -> dict[str, str]:
    kept = {name: value for name, value in os.environ.items() if name != "DISPLAY"}
    wine = {"WINEPREFIX": str(HOME / "prefix"), "WINEARCH": "win64", "WINEDEBUG": "-all"}
    return {**kept, **wine, "WINEDLLOVERRIDES": _DLLS, **more}


class WindowsProgram:
    """A running Windows process and its output.

    It writes to a pipe, because Python under Wine cannot use host files as its standard streams.
    """

    def __init__(self, argv: Sequence[str], **more: str) -> None:
        self._process = subprocess.Popen(
            [*_FIXED_ADDRESSES, str(_WINE / "wine64"), *argv],
            cwd=HOME / "prefix" / "drive_c" if (HOME / "prefix").exists() else HOME,
            env=_environment(more),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            # Linux divides the CPUs among sessions, and all workers of pytest are in one.
            start_new_session=True,
        )
        self._said = bytearray()
        self._reader = Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self._process.stdout is not None
        while data := os.read(self._process.stdout.fileno(), 65536):
            self._said += data

    @property
    def said(self) -> str:
        return self._said.decode(errors="replace").replace("\r\n", "\n")

    @property
    def runs(self) -> bool:
        return self._process.poll() is None

    def status(self, timeout_s: float) -> int:
        """Wait for the exit status. Remaining child processes may keep the output pipe open."""
        status = self._process.wait(timeout_s)
        self._reader.join(1.0)
        return status

    def kill(self) -> None:
        """Kill the process, to simulate a crash."""
        self._process.kill()
        self._process.wait()


def python(*arguments: str, **more: str) -> WindowsProgram:
    return WindowsProgram([str(PYTHON), "-u", *arguments], **more)


@contextmanager
def windows() -> Iterator[None]:
    """Run Wine during the block. Afterwards, stop all Windows processes of its directory."""
    try:
        yield
    finally:
        server = str(_WINE / "wineserver")
        subprocess.run([server, "--kill"], env=_environment({}), check=False)
        subprocess.run([server, "--wait"], env=_environment({}), check=False, timeout=_READY_S)
        _end_the_rest()


def _end_the_rest() -> None:
    """Kill processes that started during the Wine server's shutdown, and so would keep running."""
    mark = f"WINEPREFIX={HOME / 'prefix'}".encode()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has exited
            if mark in (process / "environ").read_bytes().split(b"\0"):
                os.kill(int(process.name), signal.SIGKILL)


if __name__ == "__main__":
    with windows():
        started = WindowsProgram(sys.argv[1:])
        status = started.status(_READY_S)
        print(started.said, end="")
        sys.exit(status)
