"""Validates the host, headers and statuses of an HTTP check. No message quotes a header's value."""

import re
from collections.abc import Iterator

from diegod.models import limits
from diegod.models.definitions.http_statuses import status_range
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import HttpCheck

_HOST = re.compile(r"(?:[A-Za-z0-9_.-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\])(?::[0-9]{1,5})?")
_HEADER_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]{1,128}")
_HEADER_VALUE = re.compile(r"[ -~]*")
_OWN_HEADERS = ("connection", "content-length", "transfer-encoding", "upgrade")
#: The placeholder that `lrp show` prints instead of a value.
_REDACTED = "(hidden)"


def http_check_options(path: str, check: HttpCheck) -> Iterator[Problem]:
    if check.host and not _HOST.fullmatch(check.host):
        yield Problem(f"{path}.host", "must be a host name, such as shop.example.com")
    yield from _headers(f"{path}.headers", check)
    if len(check.statuses) > limits.CHECK_STATUSES_MAX:
        allowed = f"at most {limits.CHECK_STATUSES_MAX} are allowed"
        yield Problem(f"{path}.statuses", f"{len(check.statuses)} entries, {allowed}")
        return
    for number, text in enumerate(check.statuses):
        if not status_range(text):
            why = "must be a status from 200 to 599, or a range such as 200-399"
            yield Problem(f"{path}.statuses[{number}]", why)


def _headers(path: str, check: HttpCheck) -> Iterator[Problem]:
    if len(check.headers) > limits.CHECK_HEADERS_MAX:
        allowed = f"at most {limits.CHECK_HEADERS_MAX} are allowed"
        yield Problem(path, f"{len(check.headers)} headers, {allowed}")
        return
    seen: dict[str, str] = {}
    for name, value in sorted(check.headers.items()):
        here = f"{path}.{rules.shortened(name)}"
        if not _HEADER_NAME.fullmatch(name):
            yield Problem(here, "is not a valid header name, such as X-Forwarded-Proto")
        elif name.lower() == "host":
            yield Problem(here, "cannot be set here: use `host`, or --check-host")
        elif name.lower() in _OWN_HEADERS:
            yield Problem(here, "cannot be set, because the check manages this header")
        elif seen.setdefault(name.lower(), name) != name:
            yield Problem(here, f"is already set as {seen[name.lower()]}")
        if not _HEADER_VALUE.fullmatch(value):
            yield Problem(here, "the value may contain only printable ASCII characters")
        elif value == _REDACTED:
            yield Problem(here, f"is the placeholder {_REDACTED}: specify the real value")
        yield from rules.at_most_bytes(here, value, limits.HEADER_BYTES_MAX)
