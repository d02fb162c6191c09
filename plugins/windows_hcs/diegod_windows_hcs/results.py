"""Converts the HRESULTs and result documents of the host services to one-line messages.

This module does no I/O. The calls to the services are in `dll`.
"""

import json
from collections.abc import Mapping
from typing import Any

from diegod.contracts.backend import BackendError, ProgramNotExecutable, ProgramNotFound

SYSTEM_NOT_FOUND = 0x8037010E
SYSTEM_ALREADY_EXISTS = 0x8037010F
SYSTEM_ALREADY_STOPPED = 0x80370110
OPERATION_TIMEOUT = 0x80370118
PROCESS_ALREADY_STOPPED = 0x8037011F
INVALID_STATE = 0x80370105
ELEMENT_NOT_FOUND = 0x80070490
_ACCESS_DENIED = 0x80070005

#: Messages for the Host Compute Service's error codes, which WinError.h defines.
_MESSAGES: Mapping[int, str] = {
    0x80370100: "the container exited while it was starting",
    0x80370101: "the image requires a different Windows version from this host's",
    0x80370102: "a required Windows feature is missing. Run: Enable-WindowsOptionalFeature -Online"
    " -FeatureName Containers",
    INVALID_STATE: "the operation is not valid in the container's current state",
    0x80370106: "the container exited unexpectedly",
    0x80370107: "the container was forcibly terminated",
    0x80370109: "the container did not respond in time",
    0x8037010D: "the service rejected the request document as invalid",
    SYSTEM_NOT_FOUND: "the container does not exist",
    SYSTEM_ALREADY_EXISTS: "the container already exists",
    SYSTEM_ALREADY_STOPPED: "the container is not running",
    0x80370112: "a layer of the image has an unknown format",
    0x80370114: "the service is not available. Check it with: Get-Service vmcompute",
    0x80370117: "the operation is still in progress",
    OPERATION_TIMEOUT: "the service did not respond in time",
    0x8037011B: "the operation requires administrator rights",
    0x8037011E: "the service disconnected. Check it with: Get-Service vmcompute",
    PROCESS_ALREADY_STOPPED: "the process has already exited",
    _ACCESS_DENIED: "access is denied",
    ELEMENT_NOT_FOUND: "not found",
    0x803B0001: "the network does not exist",
    0x803B0002: "the endpoint does not exist",
    0x803B0013: "the port is already in use",
}

#: vmcompute.dll returns the codes above with the old prefix.
_OLD_FORM, _NEW_FORM = 0xC0370000, 0x80370000

#: Errors of CreateProcess in the container that are caused by the command.
_NOT_FOUND = frozenset({0x80070002, 0x80070003, 0x8007007B})
_NOT_EXECUTABLE = frozenset({_ACCESS_DENIED, 0x800700C1, 0x800700D8, 0x800700BF})
_NO_DIRECTORY = 0x8007010B
_NO_USER = frozenset({0x80070525, 0x80070534, 0x8007052E, 0x8007051F})

#: Errors that leave the outcome unknown: the operation may have happened, or may still happen.
UNKNOWN = frozenset({0x80370109, 0x8037010A, 0x80370117, OPERATION_TIMEOUT, 0x8037011E})
#: ERROR_NOT_READY and ERROR_DEVICE_NOT_CONNECTED: a layer's disk is not attached yet.
DISK_NOT_READY = frozenset({0x80070015, 0x8007048F})
#: Errors that mean that the resource to remove does not exist.
ABSENT = frozenset({SYSTEM_NOT_FOUND, ELEMENT_NOT_FOUND, 0x80070002, 0x803B0001, 0x803B0002})
#: Errors that mean that the container or process to stop has already stopped.
ENDED = frozenset({SYSTEM_NOT_FOUND, SYSTEM_ALREADY_STOPPED, PROCESS_ALREADY_STOPPED})


class HostServiceError(BackendError):
    """A call to a host service failed."""

    def __init__(self, what: str, code: int, detail: str = "") -> None:
        self.code = normalize(code)
        self.detail = detail
        super().__init__(f"{what}: {format_error(self.code, detail)}")


def normalize(code: int) -> int:
    """Return an HRESULT as an unsigned number, with the old HCS prefix replaced by the new one."""
    code &= 0xFFFFFFFF
    return code - _OLD_FORM + _NEW_FORM if code & 0xFFFF0000 == _OLD_FORM else code


def format_error(code: int, detail: str = "") -> str:
    """Return a one-line message. It always includes the code, so that users can look it up."""
    known = _MESSAGES.get(code, "")
    one_line = " ".join(detail.split())
    message = (
        "; ".join(part for part in (known, one_line) if part) or "the service reported no reason"
    )
    return f"{message} (0x{code:08X})"


def parse_detail(document: str) -> str:
    """Return the message in an HCS `ResultError` or an HCN error record."""
    try:
        parsed: Any = json.loads(document) if document else None
    except ValueError:
        return document
    if not isinstance(parsed, dict):
        return ""
    if "Error" in parsed and isinstance(parsed["Error"], str):  # an HCN error record
        return str(parsed["Error"])
    events = [str(event.get("Message", "")) for event in parsed.get("ErrorEvents") or ()]
    return "; ".join(dict.fromkeys(filter(None, [str(parsed.get("ErrorMessage") or ""), *events])))


def start_error(error: HostServiceError, program: str, user: str, directory: str) -> BackendError:
    """Convert a failed start to an error that names the executable, user or directory at fault."""
    if error.code in _NOT_FOUND:
        return ProgramNotFound(f"cannot run {program}: not found in the container")
    if error.code in _NOT_EXECUTABLE:
        return ProgramNotExecutable(f"cannot run {program}: {format_error(error.code)}")
    if error.code in _NO_USER:
        return BackendError(f"user {user} does not exist in the container")
    if error.code == _NO_DIRECTORY:
        return BackendError(f"working directory {directory} does not exist in the container")
    return error
