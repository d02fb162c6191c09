"""Converts `x-diegod.routes` of a service to HTTP routes, and back for `export`.

A key has the name of the flag that sets the same option.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, TypeVar

from diegod.models import limits
from diegod.models.hints.did_you_mean import unknown
from diegod.models.network.host_names import ascii_hostname, ascii_path, hostname_problems
from diegod.models.network.route_option_rules import option_problems
from diegod.models.network.route_options import add_redirect, option_fields, same_route
from diegod.models.network.routes import route_name, wildcard_problem
from diegod.models.quantities import exact_duration
from diegod.specs import route_syntax
from diegod.specs.compose.configs import secret_name
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposeText,
    is_nothing,
    listed,
    mapping,
    named,
)
from diegod.specs.compose.networking.route_tags import tag_routes
from diegod.specs.compose.service import ComposeService
from diegod.specs.compose.storage.named_volumes import is_external
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition

T = TypeVar("T")

#: Field of a route -> its key, where the names differ.
_RENAMED = {
    "hsts_ms": "hsts",
    "timeout_ms": "response_timeout",
    "websocket_timeout_ms": "websocket_timeout",
    "max_body_mb": "max_body",
    "basic_auth_secret": "basic_auth",
}
_FIELD_OF_KEY = {
    _RENAMED.get(each.name, each.name): each.name for each in HttpRoute.DESCRIPTOR.fields
}
_REDIRECT_FROM = "redirect_from"


def read_routes(service: ComposeService, part: ComposePart, path: str) -> None:
    lrp = service.definition
    if not isinstance(lrp, LrpDefinition):
        service.left_out(part, path, "a job receives no requests", breaking=True)
        return
    entries = listed(part)
    if len(entries) > limits.ROUTES_MAX:
        raise ComposeError(f"{len(entries)} routes, at most {limits.ROUTES_MAX} are allowed")
    redirects: list[tuple[HttpRoute, str]] = []
    written: dict[str, set[str]] = {}
    for number, entry in enumerate(entries):
        here = f"{service.path}.{path}[{number}]"
        with service.log.refusing(entry.place, here):
            route = _add_route(lrp, entry)
            if isinstance(entry, ComposeMap):
                _read_options(service, route, entry, here)
                fields = (_FIELD_OF_KEY[key] for key in entry.members if key in _FIELD_OF_KEY)
                written.setdefault(route_name(route), set()).update(fields)
                sources = entry.get(_REDIRECT_FROM)
                redirects += [(route, host) for host in values.texts(sources)] if sources else []
    for route, host in redirects:  # last, so that a route's own entry can follow
        _parsed(part, partial(add_redirect, lrp.routes, route, ascii_hostname(host)))
    tag_routes(lrp, written)


def _add_route(lrp: LrpDefinition, entry: ComposePart) -> HttpRoute:
    """Add a route. A repeated one, as in an override file, changes the earlier entry."""
    if isinstance(entry, ComposeMap):
        host, path, port = (entry.get(key) for key in ("hostname", "path", "port"))
        if host is None:
            raise ComposeError("must set `hostname`", entry.place)
        new = HttpRoute(
            hostname=ascii_hostname(values.text(host)),
            path=ascii_path(values.text(path)) if path else "",
            port=values.count(port) if port else 0,
        )
    else:
        new = _parsed(entry, lambda: route_syntax.route(values.text(entry)))
    if problem := next(hostname_problems("hostname", new.hostname), None):
        raise ComposeError(str(problem), entry.place)
    if why := wildcard_problem(new.path):
        raise ComposeError(why, entry.place)
    if (route := same_route(new, lrp.routes)) is None:
        route = lrp.routes.http.add(hostname=new.hostname, path=new.path)
    route.port = new.port or route.port or _first_port(lrp, entry)
    if route.port not in (each.container_port for each in lrp.ports):
        lrp.ports.add(container_port=route.port)
    return route


def _first_port(lrp: LrpDefinition, entry: ComposePart) -> int:
    ports = [each.container_port for each in lrp.ports if not each.udp]
    ports += [each.container_port for each in lrp.published_ports if not each.udp]
    if ports:
        return ports[0]
    raise ComposeError(
        "needs a container port: set the route's `port`, or list one in `expose`", entry.place
    )


def _read_options(service: ComposeService, route: HttpRoute, entry: ComposeMap, path: str) -> None:
    for key, part in entry.members.items():
        with service.log.refusing(entry.keys[key], f"{path}.{key}"):
            if key in _FIELD_OF_KEY and key not in ("hostname", "path", "port"):
                _read_option(service, route, _FIELD_OF_KEY[key], part)
            elif key not in (*_FIELD_OF_KEY, _REDIRECT_FROM) and not key.startswith("x-"):
                raise ComposeError(unknown(key, [*_FIELD_OF_KEY, _REDIRECT_FROM]))
    for problem in option_problems("", route) if not service.log.refuses(path) else ():
        field = problem.path[1:].partition(".")[0].partition("[")[0]
        key = _RENAMED.get(field, field)
        here = f"{path}.{key}{problem.path[1:].removeprefix(field)}"
        service.log.add(entry.keys.get(key, entry.place), here, Conversion.REFUSED, problem.message)


def _read_option(service: ComposeService, route: HttpRoute, field: str, part: ComposePart) -> None:
    if is_nothing(part) or (isinstance(part, ComposeText) and not part.text):
        # An unset variable must not remove a route's protection.
        raise ComposeError("has no value: set one, or remove the key", part.place)
    match field:
        case "request_headers" | "response_headers":
            for name, value in named(part, ":"):
                is_removed = isinstance(part, ComposeMap) and is_nothing(value)  # `Server:`
                getattr(route, field)[name] = "" if is_removed else values.text(value).strip(" \t")
        case "allow_from":
            if not (networks := values.texts(part)):
                raise ComposeError("is empty: add a network, or remove the key to allow all")
            route.allow_from[:] = networks
        case "rate_limit":
            route.rate_limit.CopyFrom(
                _parsed(part, lambda: route_syntax.rate_limit(values.text(part)))
            )
        case "error_pages":
            for status, page in mapping(part).members.items():
                number = values.count(ComposeText(status, page.place))
                route.error_pages[number] = _page(service, page)
        case _:
            setattr(route, field, _value(service, field, part))


def _value(service: ComposeService, field: str, part: ComposePart) -> object:
    text = values.text(part)
    if field.endswith("_ms"):
        return 0 if text in ("off", "false") else values.time_ms(part)
    converters: dict[str, Callable[[], object]] = {
        "max_body_mb": lambda: _body_size_mb(text),
        "redirect_to": lambda: ascii_hostname(text),
        "protocol": lambda: route_syntax.protocol(text),
        "basic_auth_secret": lambda: _secret(service, text),
    }
    return _parsed(part, converters.get(field, lambda: values.truth(part)))


def _body_size_mb(text: str) -> int:
    """Parse a body size limit.

    A number without a unit is bytes elsewhere in a Compose file, but megabytes in the flag.
    """
    if text.isdecimal() and text != "0":
        raise ValueError("needs a unit, such as 10m or 1g")
    return route_syntax.size_mb(text)


def _secret(service: ComposeService, name: str) -> str:
    """The name of a top-level secret of the file, or else of a secret in the project's domain."""
    declared = service.around.secrets.get(name)
    if not isinstance(declared, ComposeMap):
        return name
    if not is_external(declared):
        service.secrets.add(name)
    return secret_name(declared, name)


def _page(service: ComposeService, part: ComposePart) -> str:
    if not isinstance(part, ComposeMap):
        files = service.around.files
        file = files.path(part.place.folder, values.text(part))
        return files.text(file, limits.ERROR_PAGE_BYTES_MAX)
    if [*part.members] != ["content"]:
        raise ComposeError("expected the path of a file, or a mapping with `content`", part.place)
    return values.text(part.members["content"])


def _parsed(part: ComposePart, parse: Callable[[], T]) -> T:
    try:
        return parse()
    except ValueError as error:
        raise ComposeError(str(error), part.place) from None


def exported_routes(lrp: LrpDefinition) -> list[dict[str, Any]]:
    """Return the entries of `x-diegod.routes` that give the LRP's HTTP routes."""
    entries = []
    for route in lrp.routes.http:
        entry: dict[str, Any] = {"hostname": route.hostname}
        entry |= {"path": route.path} if route.path.strip("/") else {}
        entry |= {"port": route.port} if route.port else {}
        entry |= {_RENAMED.get(each, each): _exported(route, each) for each in option_fields(route)}
        entries.append(entry)
    return entries


def _exported(route: HttpRoute, field: str) -> object:
    value = getattr(route, field)
    converters: dict[str, Callable[[], object]] = {
        "request_headers": lambda: dict(sorted(value.items())),
        "response_headers": lambda: dict(sorted(value.items())),
        "error_pages": lambda: {str(each): {"content": value[each]} for each in sorted(value)},
        "allow_from": lambda: list(value),
        "rate_limit": lambda: f"{value.requests}/{exact_duration(value.period_ms or 1000)}",
        "max_body_mb": lambda: f"{value}m",
        "protocol": lambda: HttpRoute.Protocol.Name(value).lower(),
    }
    if field.endswith("_ms"):
        return exact_duration(value) if value else "off"
    return converters[field]() if field in converters else value
