"""Runs a program that cannot open netlink sockets, and so does not notice new network interfaces.

Chromium aborts its requests whenever a container of any test starts on this machine.
"""

import ctypes
import errno
import os
import platform
import socket
import struct
import sys

_SOCKET_CALL = {"x86_64": 41, "aarch64": 198}[platform.machine()]
_LOAD, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x15, 0x06
_FAIL, _ALLOW = 0x0005_0000, 0x7FFF_0000
_NO_NEW_PRIVS, _SET_SECCOMP, _FILTER = 38, 22, 2
_PROGRAM = (
    (_LOAD, 0, 0, 0),  # the number of the system call
    (_JUMP_IF_EQUAL, 0, 3, _SOCKET_CALL),
    (_LOAD, 0, 0, 16),  # its first argument
    (_JUMP_IF_EQUAL, 0, 1, socket.AF_NETLINK),
    (_RETURN, 0, 0, _FAIL | errno.EAFNOSUPPORT),
    (_RETURN, 0, 0, _ALLOW),
)

if __name__ == "__main__":
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in _PROGRAM))
    prctl = ctypes.CDLL(None).prctl
    assert prctl(_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
    assert (
        prctl(_SET_SECCOMP, _FILTER, struct.pack("HP", len(_PROGRAM), ctypes.addressof(code))) == 0
    )
    os.execv(sys.argv[1], sys.argv[1:])
