"""Parses the short forms of routes and their options, which flags and Compose files share. Pure.

Each parser raises ValueError with a message for the user. Validation checks the limits afterwards.
"""

import re
from collections.abc import Callable

from diegod.models.hints.units import exact_number_for, number_for
from diegod.models.network.host_names import split_route
from diegod.models.validation.field_rules import shortened
from diegod.v1.definition_pb2 import HttpRoute, RateLimit

_OFF = ("0", "0s", "off")
_ROUTE = re.compile(r"([^/=][^=]*)(?:=([0-9]{1,9}))?")
_RATE = re.compile(r"([0-9]{1,9})(?:/(.+))?")
_ERROR_PAGE = re.compile(r"([0-9]{3}(?:,[0-9]{3})*)=(.+)", re.DOTALL)
_UINT32_MAX = 2**32 - 1
_UINT64_MAX = 2**64 - 1


def route(text: str) -> HttpRoute:
    """Parse `HOST[/PATH][=PORT]`, which may start with a scheme."""
    if not (found := _ROUTE.fullmatch(text)):
        raise ValueError(f'"{shortened(text)}" is not HOST[/PATH][=PORT]')
    host, path = split_route(found[1])
    return HttpRoute(hostname=host, path=path, port=int(found[2] or 0))


def duration_ms(text: str) -> int:
    """Parse `30s`, `1h30m` or `365d`. `0` and `off` are 0."""
    found = 0 if text in _OFF else number_for("_ms", text)
    if found is None:
        raise ValueError(f'"{shortened(text)}" is not a duration, such as 30s, 5m or 365d')
    return min(found, _UINT64_MAX)


def size_mb(text: str) -> int:
    """Parse `10`, `10m` or `1g`, which must be whole megabytes. `0` and `off` are 0."""
    is_number = re.fullmatch(r"[0-9]{1,12}", text)
    found = 0 if text in _OFF else int(text) if is_number else exact_number_for("_mb", text)
    if found is None:
        raise ValueError(f'"{shortened(text)}" is not a size, such as 10 (MB) or 1g')
    if found != int(found):
        raise ValueError(
            f'"{shortened(text)}" is not a whole number of megabytes, such as 1m or 10m'
        )
    return min(int(found), _UINT32_MAX)


def rate_limit(text: str) -> RateLimit:
    """Parse `100/1m`, `100/m` or `100`, which is per second."""
    if found := _RATE.fullmatch(text):
        period = found[2] or "1s"
        if period_ms := number_for("_ms", f"1{period}" if period.isalpha() else period):
            return RateLimit(requests=int(found[1]), period_ms=min(period_ms, _UINT64_MAX))
    raise ValueError(f'"{shortened(text)}" is not REQUESTS/PERIOD, such as 10/s or 100/5m')


def header(text: str) -> tuple[str, str]:
    """Parse `Name: value`. The error does not quote the text, which may contain a secret."""
    name, colon, value = text.partition(":")
    if not colon:
        raise ValueError("expected 'Name: value', or 'Name:' to remove the header")
    return name, value.strip(" \t")


def protocol(text: str) -> HttpRoute.Protocol.ValueType:
    """Parse `http1`, `http2` or `tls`, or a name that other proxies use for one of them."""
    name = {"http": "http1", "h2c": "http2", "grpc": "http2"}.get(text.lower(), text).upper()
    if name not in HttpRoute.Protocol.keys():  # noqa: SIM118 - it is not a mapping
        raise ValueError(f'"{shortened(text)}" is not http1, http2 or tls')
    return HttpRoute.Protocol.Value(name)


def error_pages(text: str, read_page: Callable[[str], str]) -> dict[int, str]:
    """Parse `502,503=FILE`. `read_page` returns the content of the file."""
    if not (found := _ERROR_PAGE.fullmatch(text)):
        raise ValueError(f'"{shortened(text)}" is not STATUS=FILE, such as 503=down.html')
    return dict.fromkeys(map(int, found[1].split(",")), read_page(found[2]))
