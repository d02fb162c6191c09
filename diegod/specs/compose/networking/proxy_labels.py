"""Reads the routes that Traefik, nginx-proxy and caddy-docker-proxy would give a service. Pure.

A setting that a route cannot express closes the route, unless it is known to protect nothing.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from diegod.specs.compose.networking.proxy_route import ProxyRoute, ProxyRoutes, port_number
from diegod.specs.compose.networking.traefik_routers import read_traefik
from diegod.specs.compose.service import ComposeService

_CADDY_SITE = re.compile(r"caddy(?:_[0-9]+)?")
_CADDY_ORDER = re.compile(r"\b[0-9]+_|_[0-9]+\b")  # it sorts directives, or separates equal ones
_CADDY_PROXY = re.compile(r"(?:(/\S*)\s+)?\{\{\s*upstreams(?:\s+http)?(?:\s+([0-9]+))?\s*\}\}")
_CADDY_HARMLESS = re.compile(
    r"(encode|log|header|request_body|tls(?!\.client_auth))(\..*)?"
    r"|reverse_proxy\.(transport|flush_interval|header_down|lb_|health_).*"
)
_NGINX_CLIENT_CERTIFICATES = "com.github.nginx-proxy.nginx-proxy.ssl_verify_client"
#: The networks that nginx-proxy admits with NETWORK_ACCESS=internal.
_NGINX_INTERNAL = ("127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16")
#: nginx-proxy reads passwords and access rules from these paths.
_NGINX_RULES = re.compile(r"/etc/nginx/(htpasswd|vhost\.d|conf\.d|network_internal\.conf)\b.*")


@dataclass
class SharedSettings:
    """The settings of a project's services that also apply to the routes of other services."""

    traefik: dict[str, str] = field(default_factory=dict)  # labels, and Traefik's own options
    caddy: dict[str, str] = field(default_factory=dict)  # host name -> the label that closes it
    nginx: str = ""  # what closes all routes of nginx-proxy

    def add_labels(self, labels: Mapping[str, str]) -> None:
        self.traefik |= _lowered(labels)
        for site, directive, value in _caddy_directives(labels):
            plain = _CADDY_ORDER.sub("", directive)
            if not (_caddy_proxy(directive, value) or _CADDY_HARMLESS.fullmatch(plain)):
                for host, _ in _caddy_addresses(labels[site]):
                    self.caddy.setdefault(host.lower(), f"{site}.{directive}")

    def add_proxy(self, proxy: ComposeService) -> None:
        for name, value in proxy.definition.environment_variables.items():
            if name.startswith("TRAEFIK_"):
                self.traefik[name.removeprefix("TRAEFIK_").replace("_", ".").lower()] = value
        arguments = " ".join(proxy.definition.action.run.args)
        self.traefik |= _lowered(dict(re.findall(r"--([\w.-]+)[= ]([^-\s]\S*)", arguments)))
        # acme-companion shares vhost.d as a named volume, which has no rules of the user.
        binds = {x.target for x in proxy.local_mounts} | {x.target for x in proxy.host_mounts}
        for target in sorted(binds | (proxy.mounts.targets & {"/etc/nginx/htpasswd"})):
            if _NGINX_RULES.fullmatch(target):
                self.nginx = f"{target} of {proxy.name}"


def proxy_routes(
    labels: Mapping[str, str], environment: Mapping[str, str], shared: SharedSettings
) -> ProxyRoutes:
    """Return the routes that a service's proxy settings define."""
    found, lowered = ProxyRoutes(), _lowered(labels)
    read_traefik(lowered, shared.traefik | lowered, found)
    _caddy(labels, shared.caddy, found)
    has_certificates = _NGINX_CLIENT_CERTIFICATES in labels
    _nginx_proxy(environment, "ssl_verify_client" if has_certificates else shared.nginx, found)
    return ProxyRoutes(_merged(found.routes), [*dict.fromkeys(found.lost)])


def _lowered(labels: Mapping[str, str]) -> dict[str, str]:
    """Traefik ignores the case of names."""
    return {name.lower(): value for name, value in labels.items()}


def _merged(routes: Iterable[ProxyRoute]) -> list[ProxyRoute]:
    """Merge the routes of one host name and path. The result has the protection of each."""
    merged: dict[tuple[str, str], ProxyRoute] = {}
    for route in routes:
        key = route.host.lower(), route.path.rstrip("/")
        first = merged.get(key, route)
        merged[key] = replace(
            first,
            port=route.port or first.port,
            options=tuple(dict.fromkeys((*first.options, *route.options))),
            closed_by=first.closed_by or route.closed_by,
        )
    return [*merged.values()]


def _caddy(labels: Mapping[str, str], closing: Mapping[str, str], found: ProxyRoutes) -> None:
    for site, directive, value in _caddy_directives(labels):
        if not (proxy := _caddy_proxy(directive, value)):
            found.lost.append(f"{site}.{directive}")
            continue
        own_path, port = (proxy[1] or "").rstrip("*"), port_number(proxy[2] or "80")
        found.routes += [
            ProxyRoute(host, own_path or path, port, closed_by=closing.get(host.lower(), ""))
            for host, path in _caddy_addresses(labels[site])
        ]


def _caddy_directives(labels: Mapping[str, str]) -> Iterator[tuple[str, str, str]]:
    for name, value in labels.items():
        site, dot, directive = name.partition(".")
        if dot and labels.get(site) and _CADDY_SITE.fullmatch(site):
            yield site, directive, value


def _caddy_proxy(directive: str, value: str) -> re.Match[str] | None:
    is_proxy = _CADDY_ORDER.sub("", directive) == "reverse_proxy"
    return _CADDY_PROXY.fullmatch(value.strip()) if is_proxy else None


def _caddy_addresses(text: str) -> Iterator[tuple[str, str]]:
    for address in text.replace(",", " ").split():
        host, slash, path = address.rpartition("://")[2].partition("/")
        yield host.partition(":")[0], (slash + path).rstrip("*")


def _nginx_proxy(environment: Mapping[str, str], closed_by: str, found: ProxyRoutes) -> None:
    path, port = environment.get("VIRTUAL_PATH", ""), environment.get("VIRTUAL_PORT", "")
    is_internal = environment.get("NETWORK_ACCESS") == "internal"
    options = tuple(("--allow-from", each) for each in _NGINX_INTERNAL if is_internal)
    if environment.get("VIRTUAL_DEST", "").strip("/"):  # it confines requests to that path
        closed_by = "VIRTUAL_DEST"
    for host in filter(None, map(str.strip, environment.get("VIRTUAL_HOST", "").split(","))):
        found.routes.append(ProxyRoute(host, path, port_number(port), options, closed_by))
    found.lost += [x for x in ("VIRTUAL_DEST", "VIRTUAL_HOST_MULTIPORTS") if environment.get(x)]
    if environment.get("VIRTUAL_PROTO", "http") != "http":
        found.lost.append("VIRTUAL_PROTO")
