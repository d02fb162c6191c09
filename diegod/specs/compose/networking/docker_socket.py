"""Reports services that need the Docker socket, and the routes that replace a proxy. Pure."""

import posixpath
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from diegod.models.network.host_names import ascii_hostname
from diegod.models.network.network_modes import can_have_ports
from diegod.models.network.route_options import NO_CLIENT, is_protected, same_route
from diegod.models.network.routes import wildcard_problem
from diegod.models.validation import admission
from diegod.specs.compose.files.parts import ComposePart, ComposeText
from diegod.specs.compose.networking.proxy_labels import SharedSettings, proxy_routes
from diegod.specs.compose.networking.proxy_route import ProxyRoute
from diegod.specs.compose.networking.traefik_options import Flag, protects
from diegod.specs.compose.service import ComposeService, DockerUse
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition

_SOCKETS = ("docker.sock", "docker.sock.raw", "podman.sock")
_PROXIES = ("traefik", "nginx-proxy", "docker-gen", "caddy-docker-proxy")
_DATA_DIRECTORIES = ("/var/lib/docker", "/var/lib/docker/containers")
_NO_SOCKET = "the Docker socket is not available to containers"
_PROXY = (
    "the proxy cannot find containers without the Docker socket. diegod's router replaces it: "
    "remove this service, and add routes with `diegod lrp update NAME --route HOST`"
)
_API = "programs use diegod's API, with a credential from `diegod user credentials`"
#: Parts of an image's name -> what replaces the image.
_ALTERNATIVES = {
    ("acme-companion", "letsencrypt-nginx"): "the router obtains certificates: see [router.acme]",
    ("watchtower", "ouroboros", "diun", "whats-up-docker"): (
        "update images with `diegod compose pull` and `diegod compose up`"
    ),
    ("portainer", "dockge", "yacht"): "manage containers with `diegod dashboard`",
    ("dozzle", "logspout"): "read logs with `diegod compose logs` or `diegod dashboard`",
    ("autoheal",): "a liveness check in a spec restarts an unhealthy container",
    ("ofelia",): "run commands on a schedule with `diegod task schedule`",
    ("cadvisor",): "each cell exports the metrics of its containers",
    ("socket-proxy",): _API,
    ("docker-volume-backup",): "back up volumes with `diegod backup`",
}
#: The same, for images that need the socket for only one of their functions.
_PARTIAL_ALTERNATIVES = {
    ("promtail", "alloy", "vector", "fluent", "filebeat", "opentelemetry-collector"): (
        "cells store the logs, and `diegod compose logs -f` streams them to another program"
    ),
    ("netdata", "telegraf", "glances", "beszel", "datadog", "prometheus"): (
        "each cell exports the metrics of its containers, and `diegod stats` shows them"
    ),
    ("homepage", "homarr", "uptime-kuma"): "`diegod dashboard` shows the state of containers",
    ("runner", "jenkins", "woodpecker", "drone"): "run jobs in containers with `diegod run`",
}


def report_docker_socket(
    service: ComposeService, part: ComposePart, path: str, source: str
) -> bool:
    """If a bind mount's source is Docker's socket or data directory, report it and return True."""
    is_data = posixpath.normpath(source) in _DATA_DIRECTORIES
    if not is_data and posixpath.basename(source) not in _SOCKETS:
        return False
    why = (
        "Docker's data directory has none of diegod's containers and logs"
        if is_data
        else _NO_SOCKET
    )
    image, service.docker_use = _image_name(service), DockerUse.ESSENTIAL
    if _is_proxy(service) and not is_data:
        why = _PROXY
    elif alternative := _alternative(image, _ALTERNATIVES):
        why += f", so remove this service: {alternative}"
    else:
        service.docker_use = DockerUse.UNKNOWN
        instead = _alternative(image, _PARTIAL_ALTERNATIVES) or _API
        why += f": remove the mount if the service can work without it. In its place, {instead}"
    service.left_out(part, path, why, breaking=True)
    return True


def socket_proxy_clients(services: Collection[ComposeService]) -> list[str]:
    """Return the services without the socket whose images need it, if there is a socket proxy.

    The proxy's address is often in a mounted file, so only the images are compared.
    """
    if not any(each.docker_use and "socket-proxy" in _image_name(each) for each in services):
        return []
    others = (each for each in services if not each.docker_use)
    return [e.name for e in others if _is_proxy(e) or _alternative(_image_name(e), _ALTERNATIVES)]


def _alternative(image: str, known: Mapping[tuple[str, ...], str]) -> str:
    return next((text for names, text in known.items() if any(e in image for e in names)), "")


def _image_name(service: ComposeService) -> str:
    """The repository, without its tag. A service without `image` has only its own name."""
    image = service.fields.get("image")
    name = image.text or "" if isinstance(image, ComposeText) else service.name
    owner, _, last = name.partition("@")[0].rpartition("/")
    return f"{owner}/{last.partition(':')[0]}"


def _is_proxy(service: ComposeService) -> bool:
    name = _image_name(service).rpartition("/")[2]
    return name in _PROXIES or any(
        each.lower().startswith("--providers.docker") for each in service.definition.action.run.args
    )


def report_proxy_routes(services: Mapping[str, ComposeService], selected: Collection[str]) -> None:
    """Print the command that gives each service the routes of its labels.

    That is breaking if the proxy is among the `selected` services. Otherwise, the service is no
    more reachable under Docker.
    """
    has_proxy = any(_is_proxy(services[name]) for name in selected if name in services)
    shared = SharedSettings()
    for service in services.values():
        shared.add_labels(service.labels)
        if _is_proxy(service):
            shared.add_proxy(service)
    for service in services.values():
        found = proxy_routes(service.labels, service.definition.environment_variables, shared)
        _report_open_routes(service, found.routes)
        found.routes = [each for each in found.routes if _declared(each, service) is None]
        if not (found.routes or found.lost) or service.log.refuses(service.path):
            continue
        lrp = _receiver(service, services)
        flags = [(each, _flag(each)) for each in found.routes] if lrp is not None else []
        lost = found.lost + [_described(each) for each, flag in flags if not flag]
        sentences = ["a proxy that reads its routes from Docker does not see this service"]
        if lost:
            sentences.append(f"A route cannot express {'; '.join(lost)}")
        if lrp is not None and (usable := {each: flag for each, flag in flags if flag}):
            _declare_ports(lrp, [each.port for each in usable])
            sentences += _closing_hints(service.around.options.cli, usable)
            sentences += _secret_hints(service.around.options.cli, lrp, usable)
            command = " && ".join(_commands(service.around.options.cli, lrp, usable))
            sentences.append(f"To use diegod's router, deploy and then run: {command}")
        key = next(_keys_with_routes(service))
        service.changed(service.fields.members[key], key, ". ".join(sentences), breaking=has_proxy)


def _described(route: ProxyRoute) -> str:
    return route.host + route.path if route.host else f"the path {route.path} of every host name"


def _declared(route: ProxyRoute, service: ComposeService) -> HttpRoute | None:
    """Return the route if `x-diegod` already has it."""
    lrp = service.definition
    wanted = HttpRoute(hostname=ascii_hostname(route.host), path=route.path)
    return same_route(wanted, lrp.routes) if isinstance(lrp, LrpDefinition) else None


def _report_open_routes(service: ComposeService, routes: Iterable[ProxyRoute]) -> None:
    """Report each protected route of the proxy that `x-diegod` serves without protection."""
    for route in (each for each in routes if each.closed_by or protects(each.options)):
        path = route.path.rstrip("/")
        prefixes = (path.rsplit("/", count)[0] for count in range(path.count("/") + 1))
        declared = (_declared(replace(route, path=each), service) for each in prefixes)
        if (nearest := next(filter(None, declared), None)) and not is_protected(nearest):
            why = (
                f"{_described(route)} is open, but {route.closed_by or 'a setting of the proxy'} "
                "protects it under Docker: give it a route with `basic_auth` or `allow_from`, or "
                "remove that setting"
            )
            service.changed(service.fields.members["x-diegod"], "x-diegod", why, breaking=True)


def _options(route: ProxyRoute) -> tuple[Flag, ...]:
    if not route.closed_by:
        return route.options
    others = (each for each in route.options if each[0] != "--allow-from")
    return *others, ("--unset", "allow-from"), ("--allow-from", NO_CLIENT)


def _closing_hints(cli: str, routes: Iterable[ProxyRoute]) -> Iterator[str]:
    for route in (each for each in routes if each.closed_by):
        name = shlex.quote(ascii_hostname(route.host) + route.path.rstrip("/"))
        yield (
            f"The command below closes {name} to all clients, because {route.closed_by} may "
            f"protect it. To open it, add --basic-auth or --allow-from to `{cli} route set {name} "
            "--unset allow-from`"
        )


def _commands(cli: str, lrp: LrpDefinition, routes: Mapping[ProxyRoute, Flag]) -> Iterator[str]:
    """One command for each set of options. Protected routes are first."""
    by_options: dict[tuple[Flag, ...], list[Flag]] = {}
    for route in sorted(
        routes, key=lambda x: (not protects(_options(x)), -len(x.path.rstrip("/")))
    ):
        by_options.setdefault(_options(route), []).append(routes[route])
    for options, flags in by_options.items():
        words = [word for flag in dict.fromkeys([*flags, *options]) for word in flag]
        yield f"{cli} lrp update {shlex.join([lrp.process_guid, '-d', lrp.domain, *words])}"


def _secret_hints(cli: str, lrp: LrpDefinition, routes: Iterable[ProxyRoute]) -> Iterator[str]:
    names = (flag[1] for route in routes for flag in route.options if flag[0] == "--basic-auth")
    for name in dict.fromkeys(names):
        command = shlex.join(["secret", "set", name, "-d", lrp.domain, "htpasswd=@FILE"])
        yield f"First store the users of the middleware {name} with `{cli} {command}`"


def _keys_with_routes(service: ComposeService) -> Iterator[str]:
    by_labels = proxy_routes(service.labels, {}, SharedSettings())
    keys = ("labels", "label_file") if by_labels.routes or by_labels.lost else ()
    return (key for key in (*keys, "environment", "env_file") if service.fields.get(key))


def _receiver(
    service: ComposeService, services: Mapping[str, ComposeService]
) -> LrpDefinition | None:
    """The LRP that has the service's ports: its own, or the one whose network it shares."""
    mode = service.fields.get("network_mode")
    given = mode.text or "" if isinstance(mode, ComposeText) else ""
    owner = (
        services.get(given.removeprefix("service:")) if given.startswith("service:") else service
    )
    if owner is None or not isinstance(owner.definition, LrpDefinition):
        return None
    return owner.definition if can_have_ports(owner.definition) else None


def _flag(route: ProxyRoute) -> tuple[str, ...]:
    """The flag of `lrp update` for a route, or nothing if the router cannot serve it."""
    path = route.path.rstrip("/")
    if not route.host:
        return (
            ()
            if path or _options(route)
            else ("--publish", f"80:{route.port}" if route.port else "80")
        )
    checked = LrpDefinition()
    checked.ports.add(container_port=80)
    checked.routes.http.add(hostname=ascii_hostname(route.host), path=path, port=80)
    if (
        "=" in path
        or wildcard_problem(path)
        or any(each.path.startswith("routes") for each in admission.problems(checked))
    ):
        return ()
    return "--route", ascii_hostname(route.host) + path + (f"={route.port}" if route.port else "")


def _declare_ports(lrp: LrpDefinition, ports: list[int]) -> None:
    """Declare the ports. A route needs a declared port, or a later deployment removes it."""
    declared = {each.container_port for each in lrp.ports}
    for port in dict.fromkeys(ports):
        if port and port not in declared:
            lrp.ports.add(container_port=port)
