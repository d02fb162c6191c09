"""Loads a Windows DLL, only from the system directory, and declares its function prototypes.

The caller must free each string that a service returns, with the function that its documentation
specifies.
"""

import ctypes
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from diegod.contracts.backend import BackendError
from diegod_windows_hcs.results import HostServiceError, parse_detail

#: ctypes as Any, because type checkers on other platforms lack its Windows-only names.
windows: Any = ctypes

_SYSTEM32_ONLY = 0x00000800  # LOAD_LIBRARY_SEARCH_SYSTEM32

HRESULT = ctypes.c_uint32  # not ctypes.HRESULT, which raises errors without our messages
HANDLE = ctypes.c_void_p
DWORD = ctypes.c_uint32
TEXT = ctypes.c_wchar_p
ALLOCATED_TEXT = ctypes.c_void_p  # TEXT would lose the address that must be freed

Prototypes = Mapping[str, tuple[Any, Sequence[Any]]]


class Guid(ctypes.Structure):
    _fields_ = (
        ("first", ctypes.c_uint32),
        ("second", ctypes.c_uint16),
        ("third", ctypes.c_uint16),
        ("rest", ctypes.c_ubyte * 8),
    )

    @classmethod
    def of(cls, text: str) -> "Guid":
        first, second, third, *rest = text.split("-")
        numbers = (int(part, 16) for part in (first, second, third))
        return cls(*numbers, (ctypes.c_ubyte * 8)(*bytes.fromhex("".join(rest))))

    @property
    def text(self) -> str:
        rest = bytes(self.rest).hex()
        return f"{self.first:08x}-{self.second:04x}-{self.third:04x}-{rest[:4]}-{rest[4:]}"


def load(name: str, prototypes: Prototypes) -> Any:
    """Load a DLL. `prototypes` has the result and argument types of each function used."""
    try:
        library = windows.WinDLL(name, winmode=_SYSTEM32_ONLY, use_last_error=True)
        for function, (result, arguments) in prototypes.items():
            found = getattr(library, function)
            found.restype, found.argtypes = result, arguments
    except (OSError, AttributeError) as error:
        raise BackendError(
            f"cannot load {name} ({error}). It requires Windows Server 2019 or later with the"
            " Containers feature: Enable-WindowsOptionalFeature -Online -FeatureName Containers"
        ) from None
    return library


def consume_text(text: ctypes.c_void_p, free: Callable[[ctypes.c_void_p], object]) -> str:
    """Return a string that a service allocated, and free it."""
    if not text.value:
        return ""
    try:
        return ctypes.wstring_at(text.value)
    finally:
        free(text)


def failed(code: int) -> bool:
    return bool(code & 0x80000000)


def check(what: str, code: int, result: str = "") -> None:
    """Raise HostServiceError if the HRESULT is a failure."""
    if failed(code):
        raise HostServiceError(what, code, parse_detail(result))


def to_json(document: Mapping[str, Any]) -> str:
    return json.dumps(document)
