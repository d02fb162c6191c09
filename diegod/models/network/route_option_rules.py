"""Validates the options of HTTP routes.

No error message quotes the value of a header, because the value may be a secret.
"""

import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.network.host_names import hostname_problems
from diegod.models.network.route_options import option_fields
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import HttpRoute, RateLimit

#: The statuses that a router itself may respond with, after it has selected the route.
ERROR_PAGE_STATUSES = (401, 403, 408, 413, 429, 500, 502, 503, 504)

#: The options that need no access to the decrypted requests.
_TLS_OPTIONS = ("protocol", "allow_from")
_TOKEN = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_CONTROL_CHARACTER = re.compile(r"[\x00-\x1f\x7f-\x9f]")
_NETWORK = re.compile(r"[0-9A-Fa-f:.]+(?:/(?:0|[1-9][0-9]{0,2}))?")
#: These delimit a message or apply to one connection, so the router manages them.
_CONNECTION_HEADERS = frozenset(
    {
        *("connection", "content-length", "http2-settings", "keep-alive", "proxy-connection"),
        *("te", "trailer", "transfer-encoding", "upgrade"),
    }
)
#: The placeholder that the BBS shows to the role `reader` instead of a request header's value.
_REDACTED = "(hidden)"


def option_problems(place: str, route: HttpRoute) -> Iterator[Problem]:
    """Report every problem with the options of one route."""
    yield from rules.between(f"{place}.hsts_ms", route.hsts_ms, 0, limits.HSTS_MS_MAX)
    if route.redirect_to:
        yield from _redirect(f"{place}.redirect_to", route.redirect_to)
    if route.strip_prefix and not route.path.strip("/"):
        yield Problem(f"{place}.strip_prefix", "requires a route with a path, such as /api")
    yield from _headers(f"{place}.request_headers", route.request_headers)
    yield from _request_headers(f"{place}.request_headers", route.request_headers)
    yield from _headers(f"{place}.response_headers", route.response_headers)
    for name in ("timeout_ms", "websocket_timeout_ms"):
        value = getattr(route, name)
        yield from rules.between(f"{place}.{name}", value, 0, limits.ROUTE_TIMEOUT_MS_MAX)
    yield from rules.between(f"{place}.max_body_mb", route.max_body_mb, 0, limits.BODY_MB_MAX)
    yield from _protocol(place, route)
    yield from rules.domain(f"{place}.basic_auth_secret", route.basic_auth_secret)
    yield from _networks(f"{place}.allow_from", route.allow_from)
    if route.HasField("rate_limit"):
        yield from _rate_limit(f"{place}.rate_limit", route.rate_limit)
    yield from _error_pages(f"{place}.error_pages", route.error_pages)


def redirect_loop(start: HttpRoute, routes: Sequence[HttpRoute]) -> list[str]:
    """Return the host names of a redirect loop that leads back to `start`, or [] without a loop."""
    hosts, route = [start.hostname.lower()], start
    while route.redirect_to:
        host = route.redirect_to.lower()
        if host in hosts:
            return [*hosts, host] if host == hosts[0] else []
        hosts.append(host)
        matching = [each for each in routes if _matches(each, host, start.path)]
        if not matching:
            break
        route = max(matching, key=lambda each: len(each.path.rstrip("/")))
    return []


def _matches(route: HttpRoute, host: str, path: str) -> bool:
    return route.hostname.lower() == host and f"{path}/".startswith(f"{route.path.rstrip('/')}/")


def _redirect(path: str, host: str) -> Iterator[Problem]:
    if host.startswith("*."):
        yield Problem(path, "must be one host name, not a wildcard")
    else:
        yield from hostname_problems(path, host)


def _headers(path: str, headers: Mapping[str, str]) -> Iterator[Problem]:
    if len(headers) > limits.ROUTE_HEADERS_MAX:
        allowed = limits.ROUTE_HEADERS_MAX
        yield Problem(path, f"{len(headers)} headers, at most {allowed} are allowed")
        return
    seen: dict[str, str] = {}
    for name in sorted(headers):
        here, value = f"{path}.{rules.shortened(name)}", headers[name]
        if not _TOKEN.fullmatch(name) or len(name) > limits.NAME_BYTES_MAX:
            yield Problem(here, "is not a valid header name, like X-Frame-Options")
        elif name.lower() in _CONNECTION_HEADERS:
            yield Problem(here, "cannot be changed, because the router manages this header")
        elif seen.setdefault(name.lower(), name) != name:
            yield Problem(here, f"is already set as {seen[name.lower()]}")
        if _CONTROL_CHARACTER.search(value):
            yield Problem(here, "contains a control character, such as a line break")
        elif value != value.strip(" "):
            yield Problem(here, "must not start or end with a space")
    size = sum(len(f"{name}{value}".encode()) for name, value in headers.items())
    if size > limits.ROUTE_HEADERS_BYTES_MAX:
        allowed = limits.ROUTE_HEADERS_BYTES_MAX
        yield Problem(path, f"{size} bytes in total, at most {allowed} are allowed")


def _request_headers(path: str, headers: Mapping[str, str]) -> Iterator[Problem]:
    for name in sorted(headers):
        here, value = f"{path}.{rules.shortened(name)}", headers[name]
        if value == _REDACTED:
            yield Problem(here, f"is the placeholder {_REDACTED}: specify the real value")
        elif name.lower() == "host" and not value:
            yield Problem(here, "cannot be removed, because HTTP requires it")


def _protocol(place: str, route: HttpRoute) -> Iterator[Problem]:
    if route.protocol not in HttpRoute.Protocol.values():
        yield Problem(f"{place}.protocol", f"must be one of {', '.join(HttpRoute.Protocol.keys())}")
    if route.protocol != HttpRoute.TLS:
        return
    why = "cannot be used with protocol TLS, because the router does not decrypt the requests"
    if route.path.strip("/"):
        yield Problem(f"{place}.path", why)
    for name in option_fields(route):
        if name not in _TLS_OPTIONS:
            yield Problem(f"{place}.{name}", why)


def _networks(path: str, networks: Sequence[str]) -> Iterator[Problem]:
    if len(networks) > limits.ROUTE_NETWORKS_MAX:
        allowed = limits.ROUTE_NETWORKS_MAX
        yield Problem(path, f"{len(networks)} networks, at most {allowed} are allowed")
        return
    for number, text in enumerate(networks):
        if why := network_problem(text):
            yield Problem(f"{path}[{number}]", why)


def network_problem(text: str) -> str:
    """Return why this is not an IP address or a network in CIDR notation, or "" if it is one."""
    invalid = f'"{rules.shortened(text)}" is not an IP address or a network, like 192.0.2.0/24'
    if not _NETWORK.fullmatch(text):  # `ipaddress` also accepts zones and netmasks
        return invalid
    try:
        parsed = ipaddress.ip_interface(text)
    except ValueError:
        return invalid
    if parsed.ip != parsed.network.network_address:
        return f'"{text}" has host bits set: write {parsed.network} or {parsed.ip}'
    return ""


def _rate_limit(path: str, limit: RateLimit) -> Iterator[Problem]:
    yield from rules.between(f"{path}.requests", limit.requests, 1, limits.RATE_REQUESTS_MAX)
    if limit.HasField("period_ms"):
        lowest, highest = limits.RATE_PERIOD_MS_MIN, limits.RATE_PERIOD_MS_MAX
        yield from rules.between(f"{path}.period_ms", limit.period_ms, lowest, highest)


def _error_pages(path: str, pages: Mapping[int, str]) -> Iterator[Problem]:
    for status in sorted(pages):
        here = f"{path}.{status}"
        if status not in ERROR_PAGE_STATUSES:
            known = ", ".join(map(str, ERROR_PAGE_STATUSES))
            yield Problem(here, f"is not a status that the router responds with: {known}")
        elif not pages[status]:
            yield Problem(here, "is empty")
        yield from rules.at_most_bytes(here, pages[status], limits.ERROR_PAGE_BYTES_MAX)
