"""The flags that set the options of HTTP routes, for `route set`, `lrp run` and `lrp update`."""

from collections.abc import Callable, MutableMapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Annotated, Any, ClassVar, TypeVar

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.deploy.error_pages import read_error_page
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.hints.did_you_mean import closest
from diegod.models.network.host_names import ascii_hostname
from diegod.models.network.route_option_text import OPTION_NAMES
from diegod.models.network.route_options import add_redirect, redirects_to
from diegod.models.network.routes import route_name
from diegod.specs import route_syntax
from diegod.v1.definition_pb2 import HttpRoute, Routes

T = TypeVar("T")

_REDIRECT_FROM = "redirect-from"
_FIELD_OF_OPTION = {name: field for field, name in OPTION_NAMES.items()}


def _switch(name: str, text: str) -> Any:
    return typer.Option(f"--{name}/--no-{name}", help=text, show_default=False)


def _option(name: str, metavar: str, text: str) -> Any:
    return typer.Option(f"--{name}", metavar=metavar, help=text)


@dataclass(frozen=True)
class RouteOptionFlags:
    heading: ClassVar = "Route options"

    https_redirect: Annotated[
        bool | None,
        _switch("https-redirect", "Redirect HTTP to HTTPS (default: with a certificate)."),
    ] = None
    hsts: Annotated[
        str | None,
        _option(
            "hsts",
            "DURATION",
            "How long browsers use only HTTPS (HSTS), such as 365d, or off (default: the "
            "router's setting).",
        ),
    ] = None
    redirect_to: Annotated[
        str | None,
        _option("redirect-to", "HOST", "Redirect every request of the route to this host name."),
    ] = None
    redirect_from: Annotated[
        list[str] | None,
        _option(
            _REDIRECT_FROM,
            "HOST",
            "Add a route that redirects this host name, such as www.example.com, to the route "
            "(repeatable).",
        ),
    ] = None
    sticky: Annotated[
        bool | None,
        _switch("sticky", "Send each client's requests to the same instance (default: off)."),
    ] = None
    compress: Annotated[
        bool | None, _switch("compress", "Compress text responses with gzip (default: off).")
    ] = None
    strip_prefix: Annotated[
        bool | None,
        _switch("strip-prefix", "Remove the route's path from each request (default: off)."),
    ] = None
    close_connections: Annotated[
        bool | None,
        _switch("close-connections", "Never reuse a connection to an instance (default: off)."),
    ] = None
    request_header: Annotated[
        list[str] | None,
        _option(
            "request-header",
            "'NAME: VALUE'",
            "Set a header in each request (repeatable). 'NAME:' removes the header.",
        ),
    ] = None
    response_header: Annotated[
        list[str] | None,
        _option(
            "response-header",
            "'NAME: VALUE'",
            "Set a header in each response (repeatable). 'NAME:' removes the header.",
        ),
    ] = None
    response_timeout: Annotated[
        str | None,
        _option(
            "response-timeout",
            "DURATION",
            "How long the application may be silent before the router responds with 504 "
            "(default: 1h).",
        ),
    ] = None
    websocket_timeout: Annotated[
        str | None,
        _option("websocket-timeout", "DURATION", "How long a WebSocket may be idle (default: 1d)."),
    ] = None
    max_body: Annotated[
        str | None,
        _option(
            "max-body",
            "MB",
            "Maximum size of a request body, in MB or with a unit, such as 1g (default: no limit).",
        ),
    ] = None
    protocol: Annotated[
        str | None,
        _option(
            "protocol",
            "NAME",
            "Protocol from the router to the application: http1, http2 (for gRPC), or tls for "
            "TLS passthrough (default: http1).",
        ),
    ] = None
    basic_auth: Annotated[
        str | None,
        _option(
            "basic-auth", "SECRET", "Require HTTP basic authentication, with this secret's users."
        ),
    ] = None
    allow_from: Annotated[
        list[str] | None,
        _option(
            "allow-from",
            "CIDR",
            "Add an IP address or network to the route's allow-list (repeatable; default: allow "
            "all clients).",
        ),
    ] = None
    rate_limit: Annotated[
        str | None,
        _option(
            "rate-limit",
            "N/PERIOD",
            "Maximum request rate of one client, such as 10/s or 100/5m (default: no limit).",
        ),
    ] = None
    error_page: Annotated[
        list[str] | None,
        _option(
            "error-page",
            "STATUS=FILE",
            "HTML page for errors that the router responds with, such as 502,503=down.html "
            "(repeatable).",
        ),
    ] = None
    unset: Annotated[
        list[str] | None,
        _option(
            "unset",
            "OPTION[:ENTRY]",
            "Reset a route option, such as basic-auth, or remove one of its entries, such as "
            "response-header:Server (repeatable).",
        ),
    ] = None

    @property
    def is_given(self) -> bool:
        return any(value not in (None, []) for value in vars(self).values())

    def apply(self, routes: Routes, selected: Sequence[HttpRoute]) -> None:
        """Change the `selected` routes, which are in `routes`. --unset is applied first."""
        for route in selected:
            for text in self.unset or ():
                _unset(routes, route, text, adds_networks=bool(self.allow_from))
            self._set_switches(route)
            self._set_values(route)
            self._add_entries(route)
        if self.redirect_from and len({route.hostname for route in selected}) > 1:
            raise CliError("--redirect-from requires routes with only one host name", USAGE)
        for host in self.redirect_from or ():
            for route in selected:
                add = partial(add_redirect, routes, route)
                _parsed(_REDIRECT_FROM, ascii_hostname(host), add)

    def clear_mentioned(self, route: HttpRoute) -> None:
        """Clear each option of `route` that one of the flags sets or resets."""
        unset = {_split_unset(text)[0] for text in self.unset or ()}
        for field, option in OPTION_NAMES.items():
            if option in unset or getattr(self, option.replace("-", "_")) not in (None, []):
                route.ClearField(field)  # type: ignore[arg-type]

    def _set_switches(self, route: HttpRoute) -> None:
        for field in ("https_redirect", "sticky", "compress", "strip_prefix", "close_connections"):
            if (value := getattr(self, field)) is not None:
                setattr(route, field, value)

    def _set_values(self, route: HttpRoute) -> None:
        values: list[tuple[str, str | None, Callable[[str], object]]] = [
            ("hsts_ms", self.hsts, route_syntax.duration_ms),
            ("redirect_to", self.redirect_to, ascii_hostname),
            ("timeout_ms", self.response_timeout, route_syntax.duration_ms),
            ("websocket_timeout_ms", self.websocket_timeout, route_syntax.duration_ms),
            ("max_body_mb", self.max_body, route_syntax.size_mb),
            ("protocol", self.protocol, route_syntax.protocol),
            ("basic_auth_secret", self.basic_auth, str),
        ]
        for field, text, parse in values:
            if text is not None:
                setattr(route, field, _parsed(OPTION_NAMES[field], text, parse))
        if self.rate_limit == "off":
            route.ClearField("rate_limit")
        elif self.rate_limit is not None:
            limit = _parsed("rate-limit", self.rate_limit, route_syntax.rate_limit)
            route.rate_limit.CopyFrom(limit)

    def _add_entries(self, route: HttpRoute) -> None:
        for field, texts in (
            ("request_headers", self.request_header),
            ("response_headers", self.response_header),
        ):
            for text in texts or ():
                name, value = _parsed(OPTION_NAMES[field], text, route_syntax.header)
                _remove_header(getattr(route, field), name)
                getattr(route, field)[name] = value
        for text in self.allow_from or ():
            for network in map(str.strip, _parsed("allow-from", text, str).split(",")):
                if network not in route.allow_from:
                    route.allow_from.append(network)
        for text in self.error_page or ():
            route.error_pages.update(_parsed("error-page", text, _error_pages))


def _parsed(option: str, text: str, parse: Callable[[str], T]) -> T:
    """Parse a flag's value.

    An empty value is rejected: an unset shell variable must not remove a route's protection.
    """
    if not text:
        raise CliError(f"--{option} requires a value. To reset it, use --unset {option}", USAGE)
    try:
        return parse(text)
    except ValueError as error:
        raise CliError(f"--{option}: {error}", USAGE) from None


def _error_pages(text: str) -> dict[int, str]:
    return route_syntax.error_pages(text, lambda name: read_error_page(Path(name)))


def _remove_header(headers: MutableMapping[str, str], name: str) -> bool:
    matching = [each for each in headers if each.lower() == name.lower()]
    for each in matching:
        del headers[each]
    return bool(matching)


def _split_unset(text: str) -> tuple[str, str, str]:
    return text.removeprefix("--").partition(":")


def _unset(routes: Routes, route: HttpRoute, text: str, *, adds_networks: bool) -> None:
    option, colon, entry = _split_unset(text)
    known = [*_FIELD_OF_OPTION, _REDIRECT_FROM]
    if option not in known:
        near = closest(option, known)
        hint = f"Did you mean {near}?" if near else f"The options are {', '.join(known)}"
        raise CliError(f'--unset: "{option}" is not a route option. {hint}', USAGE)
    if option == "allow-from" and [*route.allow_from] == [entry] and not adds_networks:
        raise CliError(
            f"--unset: {entry} is the last entry of the allow-list, and an empty list allows "
            "every client. To do that, use --unset allow-from",
            USAGE,
        )
    if option == _REDIRECT_FROM:
        host = ascii_hostname(entry)
        was_set = remove_where(
            routes.http,
            lambda each: redirects_to(each, route) and (not colon or each.hostname == host),
        )
    elif colon:
        was_set = _remove_entry(route, option, entry)
    else:
        route.ClearField(_FIELD_OF_OPTION[option])  # type: ignore[arg-type]
        return
    if colon and not was_set:
        raise CliError(f"--unset: {route_name(route)} has no {option} {entry}", USAGE)


def _remove_entry(route: HttpRoute, option: str, entry: str) -> bool:
    """Return whether the route had the entry."""
    field = _FIELD_OF_OPTION[option]
    if field in ("request_headers", "response_headers"):
        return _remove_header(getattr(route, field), entry)
    if field == "allow_from":
        return remove_where(route.allow_from, entry.__eq__)
    if field != "error_pages":
        raise CliError(f"--unset: {option} has no entries. Use --unset {option}", USAGE)
    statuses = [status for status in route.error_pages if str(status) == entry]
    for status in statuses:
        del route.error_pages[status]
    return bool(statuses)
