"""Wraps kernel32 and ntdll: overlapped pipe reads, process identity and mutexes."""

import ctypes
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from diegod.contracts.backend import BackendError
from diegod_windows_hcs.dll.library import DWORD, HANDLE, TEXT, load, windows

_BOOL = ctypes.c_int32
_POINTER = ctypes.c_void_p

_kernel32 = load(
    "kernel32.dll",
    {
        "CloseHandle": (_BOOL, [HANDLE]),
        "LocalFree": (_POINTER, [_POINTER]),
        "CreateEventW": (HANDLE, [_POINTER, _BOOL, _BOOL, TEXT]),
        "CreateMutexW": (HANDLE, [_POINTER, _BOOL, TEXT]),
        "ReleaseMutex": (_BOOL, [HANDLE]),
        "WaitForSingleObject": (DWORD, [HANDLE, DWORD]),
        "ReadFile": (_BOOL, [HANDLE, _POINTER, DWORD, _POINTER, _POINTER]),
        "PeekNamedPipe": (_BOOL, [HANDLE, _POINTER, DWORD, _POINTER, _POINTER, _POINTER]),
        "GetOverlappedResult": (_BOOL, [HANDLE, _POINTER, _POINTER, _BOOL]),
        "CancelIoEx": (_BOOL, [HANDLE, _POINTER]),
        "OpenProcess": (HANDLE, [DWORD, _BOOL, DWORD]),
        "TerminateProcess": (_BOOL, [HANDLE, ctypes.c_uint32]),
        "GetProcessTimes": (_BOOL, [HANDLE, _POINTER, _POINTER, _POINTER, _POINTER]),
        "RegisterWaitForSingleObject": (
            _BOOL,
            [_POINTER, HANDLE, _POINTER, _POINTER, DWORD, ctypes.c_uint32],
        ),
        "UnregisterWaitEx": (_BOOL, [HANDLE, HANDLE]),
    },
)
_ntdll = load(
    "ntdll.dll",
    {"NtQuerySystemInformation": (ctypes.c_int32, [DWORD, _POINTER, DWORD, _POINTER])},
)

INVALID_HANDLE = _POINTER(-1).value
_FOR_EVER = 0xFFFFFFFF
_SIGNALLED, _ABANDONED = 0, 0x80
_IO_PENDING = 997
_ABORTED = 995
#: ReadFile errors that mean that the other end is closed.
_AT_END = frozenset({38, 109, 232, 233})
_CHUNK_BYTES = 65536

_SYNCHRONIZE, _TERMINATE, _QUERY_LIMITED = 0x00100000, 0x0001, 0x1000
_ONLY_ONCE = 0x00000008  # WT_EXECUTEONLYONCE
_TIME_OF_DAY = 3  # SystemTimeOfDayInformation


def free(text: ctypes.c_void_p) -> None:
    _kernel32.LocalFree(text)


def close(handle: int | None) -> None:
    if handle and handle != INVALID_HANDLE:
        _kernel32.CloseHandle(handle)


def _error() -> int:
    number: int = windows.get_last_error()
    return number


class _Overlapped(ctypes.Structure):
    _fields_ = (
        ("internal", ctypes.c_size_t),
        ("internal_high", ctypes.c_size_t),
        ("offset", DWORD),
        ("offset_high", DWORD),
        ("event", HANDLE),
    )


class Pipe:
    """The read end of a pipe that was opened for overlapped I/O. This object owns the handle."""

    def __init__(self, handle: int | None) -> None:
        self._handle = None if handle == INVALID_HANDLE else handle
        self._event = _kernel32.CreateEventW(None, True, False, None)
        self._lock = threading.Lock()
        self._is_finishing = False

    def read(self) -> bytes:
        """Block until data is available and return it. Return b"" at EOF."""
        buffer = ctypes.create_string_buffer(_CHUNK_BYTES)
        while self._handle is not None:
            pending, count = _Overlapped(event=self._event), DWORD(0)
            with self._lock:  # otherwise `finish` could run between the check and the read
                if self._is_finishing and not self._available():
                    break
                done = _kernel32.ReadFile(
                    self._handle, buffer, len(buffer), None, ctypes.byref(pending)
                )
                error = 0 if done else _error()
            if error in (0, _IO_PENDING):
                done = _kernel32.GetOverlappedResult(
                    self._handle, ctypes.byref(pending), ctypes.byref(count), True
                )
                error = 0 if done else _error()
            if error == 0:
                return buffer.raw[: count.value]
            if error in _AT_END:
                break
            if error != _ABORTED:  # aborted by `finish`, but data may remain
                raise BackendError(f"cannot read the container's output: error {error}")
        return b""

    def _available(self) -> int:
        count = DWORD(0)
        _kernel32.PeekNamedPipe(self._handle, None, 0, None, ctypes.byref(count), None)
        return count.value

    def finish(self) -> None:
        """Make `read` return EOF once it has returned the data that is available now."""
        with self._lock:
            self._is_finishing = True
            if self._handle is not None:
                _kernel32.CancelIoEx(self._handle, None)

    def close(self) -> None:
        """Close the pipe. No thread may be reading from it."""
        close(self._handle)
        close(self._event)
        self._handle = self._event = None


@contextmanager
def host_mutex(name: str, timeout_s: float) -> Iterator[None]:
    """Hold a host-wide mutex. Windows releases it if its owner dies."""
    mutex = _kernel32.CreateMutexW(None, False, f"Global\\{name}")
    if not mutex:
        raise BackendError(f"cannot create mutex {name}: error {_error()}")
    try:
        waited = _kernel32.WaitForSingleObject(mutex, int(timeout_s * 1000))
        if waited not in (_SIGNALLED, _ABANDONED):
            raise BackendError(
                f"timed out after {timeout_s:g} s waiting for another operation on {name}"
            )
        try:
            yield
        finally:
            _kernel32.ReleaseMutex(mutex)
    finally:
        close(mutex)


@dataclass(frozen=True)
class WindowsProcess:
    """A host process, identified by pid and start time because pids are reused."""

    pid: int
    started: int

    @classmethod
    def find(cls, pid: int) -> "WindowsProcess | None":
        """Return the process with this pid, or None if it does not exist or has exited."""
        handle = _kernel32.OpenProcess(_SYNCHRONIZE | _QUERY_LIMITED, False, pid)
        if not handle:
            return None
        try:
            if _kernel32.WaitForSingleObject(handle, 0) == _SIGNALLED:
                return None
            return cls(pid, _started(handle))
        finally:
            close(handle)

    def runs(self) -> bool:
        return WindowsProcess.find(self.pid) == self

    def wait_exited(self, timeout_s: float) -> bool:
        """Wait for at most `timeout_s`, and return whether the process has exited."""
        handle = self._open(_SYNCHRONIZE)
        try:
            waited = handle and _kernel32.WaitForSingleObject(handle, int(timeout_s * 1000))
            return waited in (None, _SIGNALLED)
        finally:
            close(handle)

    def kill(self) -> None:
        handle = self._open(_TERMINATE)
        if handle:
            _kernel32.TerminateProcess(handle, 1)
        close(handle)

    def _open(self, access: int) -> int | None:
        """Return a handle to the process, or None if it is gone."""
        handle: int | None = _kernel32.OpenProcess(access | _QUERY_LIMITED, False, self.pid)
        if handle and _started(handle) != self.started:
            close(handle)
            return None
        return handle

    def on_exit(self, notify: Callable[[], None]) -> Callable[[], None]:
        """Call `notify` on a Windows thread when the process exits.

        Return a function that unregisters it. After that, `notify` is never called.
        """
        handle = self._open(_SYNCHRONIZE)
        if not handle:
            notify()
            return lambda: None
        callback = _WAIT_CALLBACK(lambda _context, _timed_out: notify())
        wait = HANDLE()
        if not _kernel32.RegisterWaitForSingleObject(
            ctypes.byref(wait), handle, callback, None, _FOR_EVER, _ONLY_ONCE
        ):
            close(handle)
            raise BackendError(f"cannot wait for process {self.pid}: error {_error()}")

        def unregister() -> None:
            # With INVALID_HANDLE, this waits for running callbacks. Only then may ours be freed.
            _kernel32.UnregisterWaitEx(wait, INVALID_HANDLE)
            close(handle)
            del kept[:]

        kept: list[Any] = [callback]
        return unregister


_WAIT_CALLBACK = windows.WINFUNCTYPE(None, _POINTER, ctypes.c_ubyte)


def _started(handle: int) -> int:
    times = [ctypes.c_uint64() for _ in range(4)]
    if not _kernel32.GetProcessTimes(handle, *(ctypes.byref(time) for time in times)):
        return 0
    return times[0].value


def boot_id() -> str:
    """Return the host's boot time, corrected so that later clock changes do not affect it."""
    info = (ctypes.c_int64 * 6)()  # BootTime, CurrentTime, time zone, …, BootTimeBias, …
    _ntdll.NtQuerySystemInformation(_TIME_OF_DAY, info, ctypes.sizeof(info), None)
    return str(info[0] - info[4])
