"""Describes the options of an HTTP route to users, without the values of request headers.

Each option has the name of the flag that sets it.
"""

from collections.abc import Iterator

from diegod.models.network.route_options import option_fields
from diegod.models.quantities import exact_duration
from diegod.v1.definition_pb2 import HttpRoute

#: Field of a route -> the name of its option.
OPTION_NAMES = {
    "https_redirect": "https-redirect",
    "hsts_ms": "hsts",
    "redirect_to": "redirect-to",
    "sticky": "sticky",
    "compress": "compress",
    "strip_prefix": "strip-prefix",
    "request_headers": "request-header",
    "response_headers": "response-header",
    "timeout_ms": "response-timeout",
    "websocket_timeout_ms": "websocket-timeout",
    "max_body_mb": "max-body",
    "protocol": "protocol",
    "basic_auth_secret": "basic-auth",
    "allow_from": "allow-from",
    "rate_limit": "rate-limit",
    "error_pages": "error-page",
    "close_connections": "close-connections",
}


def option_texts(route: HttpRoute) -> Iterator[tuple[str, str]]:
    """Yield the name and value of each option that is set.

    Each header and each error page gives a separate pair.
    """
    for field in option_fields(route):
        for value in _values(route, field):
            yield OPTION_NAMES[field], value


def options_summary(route: HttpRoute) -> list[str]:
    """Return one word for each option that is set, such as `sticky` or `protocol=http2`."""
    return [_word(route, field) for field in option_fields(route)]


def _word(route: HttpRoute, field: str) -> str:
    name = OPTION_NAMES[field]
    if field in ("redirect_to", "protocol"):
        return f"{name}={_values(route, field)[0]}"
    return name if getattr(route, field) else f"no-{name}"


def _values(route: HttpRoute, field: str) -> list[str]:
    value = getattr(route, field)
    match field:
        case "request_headers":
            return [_header(name, value[name] and "(hidden)") for name in sorted(value)]
        case "response_headers":
            return [_header(name, value[name]) for name in sorted(value)]
        case "error_pages":
            return [f"{status} ({len(value[status].encode())} bytes)" for status in sorted(value)]
        case _:
            return [_value(route, field)]


def _header(name: str, value: str) -> str:
    return f"{name}: {value}" if value else f"{name} (removed)"


def _value(route: HttpRoute, field: str) -> str:
    value = getattr(route, field)
    match field:
        case "hsts_ms" | "timeout_ms" | "websocket_timeout_ms":
            text = exact_duration(value) if value else "off"
        case "max_body_mb":
            text = f"{value} MB"
        case "protocol":
            known = value in HttpRoute.Protocol.values()
            text = HttpRoute.Protocol.Name(value).lower() if known else str(value)
        case "basic_auth_secret":
            text = f"secret {value}"
        case "allow_from":
            text = ", ".join(value)
        case "rate_limit":
            text = f"{value.requests}/{exact_duration(value.period_ms or 1000)}"
        case "redirect_to":
            text = value
        case _:
            text = "on" if value else "off"
    return text
