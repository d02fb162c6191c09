"""Calls of Linux that a Python may lack: those of conda-forge, for one, are built for old systems.

They are asked of the running system then, and behave as those of `os` and `signal` do.
"""

import os
import signal

_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434  # the same on x86, Arm, POWER, RISC-V and s390
_MFD_CLOEXEC = 1


def pidfd_open(pid: int) -> int:
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(pid)
    return _of_libc("syscall", _PIDFD_OPEN, pid, 0)


def pidfd_send_signal(descriptor: int, number: int) -> None:
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(descriptor, number)
    else:
        _of_libc("syscall", _PIDFD_SEND_SIGNAL, descriptor, number, None, 0)


def memfd_create(name: str) -> int:
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    return _of_libc("memfd_create", name.encode(), _MFD_CLOEXEC)


def _of_libc(function: str, *arguments: int | bytes | None) -> int:
    import ctypes  # most never need it

    words = [ctypes.c_long(each) if isinstance(each, int) else each for each in arguments]
    result: int = getattr(ctypes.CDLL(None, use_errno=True), function)(*words)
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
