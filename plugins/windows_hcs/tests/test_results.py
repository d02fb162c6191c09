"""Error messages for Windows service failures, and conversion of exit codes."""

import json

import pytest
from diegod_windows_hcs.exits import exit_from_code
from diegod_windows_hcs.results import SYSTEM_NOT_FOUND, HostServiceError, parse_detail, start_error

from diegod.contracts.backend import BackendError, Exit, ProgramNotExecutable, ProgramNotFound


def test_error_message_is_one_line_with_the_code() -> None:
    result = {
        "Error": -2143878899,
        "ErrorMessage": "Bad document.\r\n",
        "ErrorEvents": [{"Message": "Field X"}, {"Message": "Field X"}, {"Provider": "none"}],
    }
    error = HostServiceError("creating container a", 0x8037010D, parse_detail(json.dumps(result)))
    assert str(error) == (
        "creating container a: the service rejected the request document as invalid;"
        " Bad document. ; Field X (0x8037010D)"
    )


@pytest.mark.parametrize("code", [0x8037010E, 0xC037010E, -2143878898])
def test_all_forms_of_an_hresult_are_normalized(code: int) -> None:
    assert HostServiceError("x", code).code == SYSTEM_NOT_FOUND


@pytest.mark.parametrize(
    ("document", "detail"),
    [
        ("", ""),
        ("null", ""),
        ("no document", "no document"),
        ('{"Success":false,"Error":"The port is in use. ","ErrorCode":1}', "The port is in use. "),
        ('{"ErrorMessage":null,"ErrorEvents":null}', ""),
    ],
)
def test_detail_is_extracted_from_an_error_document(document: str, detail: str) -> None:
    assert parse_detail(document) == detail


def test_unknown_code_is_reported_in_hex() -> None:
    assert str(HostServiceError("x", 0x80131234)) == (
        "x: the service reported no reason (0x80131234)"
    )


@pytest.mark.parametrize(
    ("code", "kind", "message"),
    [
        (0x80070002, ProgramNotFound, "cannot run prog: not found in the container"),
        (0x80070003, ProgramNotFound, "cannot run prog: not found in the container"),
        (0x800700C1, ProgramNotExecutable, "cannot run prog"),
        (0x80070005, ProgramNotExecutable, "cannot run prog: access is denied"),
        (0x80070525, BackendError, "user me does not exist in the container"),
        (0x8007010B, BackendError, "working directory C:\\\\x does not exist in the container"),
        (0x80370110, HostServiceError, "the container is not running"),
    ],
)
def test_failed_start_is_converted_to_a_specific_error(
    code: int, kind: type[BackendError], message: str
) -> None:
    found = start_error(HostServiceError("the program", code), "prog", "me", "C:\\x")
    assert type(found) is kind
    with pytest.raises(kind, match=message):
        raise found


@pytest.mark.parametrize(
    ("code", "signal", "status"),
    [
        (0, "", 0),
        (255, "", 255),
        (256, "", 255),  # must not wrap to 0
        (0xFFFFFFFF, "", 255),
        (0xC0000005, "", 139),
        (0xC000013A, "", 130),
        (0xC000013A, "TERM", 143),
        (1067, "KILL", 137),
        (9, "TERM", 9),  # the process handled the signal
    ],
)
def test_exit_code_is_converted_to_a_status_from_0_to_255(
    code: int, signal: str, status: int
) -> None:
    assert exit_from_code(code, signal) == Exit(status)
