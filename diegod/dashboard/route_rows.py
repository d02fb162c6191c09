"""Builds the rows of the pages for routes, certificates and routers. Pure."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from diegod.deploy.checks.route_warnings import unsupported_option_warnings
from diegod.models.network.certificate_states import CertificatesByHost
from diegod.models.network.exposure import automatic_routes
from diegod.models.network.host_names import hostname_problems
from diegod.models.network.maintenance import entry_for, target_of
from diegod.models.network.route_option_text import option_texts, options_summary
from diegod.models.network.routes import http_claim, route_name
from diegod.models.timestamps import seconds
from diegod.status.certificate_texts import state_text
from diegod.v1.definition_pb2 import HttpRoute, TcpRoute
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate, IngressRouter
from diegod.v1.record_pb2 import DesiredLrp, Domain, RouteMaintenance

_Row = Mapping[str, Any]
_DEFAULT_PORTS = {"http": 80, "https": 443}
_ACCEPTED = (IngressCertificate.VALID, IngressCertificate.EXPIRING)
_SOURCES = {IngressCertificate.FILE: "file", IngressCertificate.ACME: "ACME"}


def route_url(
    route: HttpRoute, routers: Sequence[IngressRouter], certificate: IngressCertificate | None
) -> str:
    """Return the URL that opens a route, or "" for a wildcard or if no router's port is known.

    It uses HTTPS unless browsers would reject the certificate and HTTP can work instead.
    """
    if "*" in route.hostname or any(hostname_problems("", route.hostname)):
        return ""
    by_state = sorted(routers, key=lambda each: not each.is_reporting)
    serving = [e for e in by_state if certificate is None or e.node_id in certificate.router_ids]
    https = [("https", each.https_port) for each in serving if each.https_port]
    http = [("http", each.http_port) for each in by_state if each.http_port]
    if route.protocol == HttpRoute.TLS:
        choices = https
    elif certificate is not None and certificate.state in _ACCEPTED:
        choices = [*https, *http]
    else:
        choices = [*http, *https]
    if not choices:
        return ""
    scheme, port = choices[0]
    authority = route.hostname if port == _DEFAULT_PORTS[scheme] else f"{route.hostname}:{port}"
    return f"{scheme}://{authority}/{route.path.lstrip('/')}"


class RouteRows:
    def __init__(self, ingress: GetIngressReply, domains: Mapping[str, Domain]) -> None:
        self._ingress, self._domains = ingress, domains
        self._certificates = CertificatesByHost(ingress.certificates)
        self._problems: dict[str, list[str]] = {}
        for router in ingress.routers:
            for each in router.problems:
                text = f"{router.node_id}: {each.message}"
                self._problems.setdefault(each.hostname, []).append(text)

    def of(self, lrps: Collection[DesiredLrp]) -> list[_Row]:
        """Return HTTP routes (those with a problem first), TCP routes and automatic names."""
        http = [self._http(lrp, route) for lrp in lrps for route in lrp.routes.http]
        tcp = [(route, lrp) for lrp in lrps for route in lrp.routes.tcp]
        taken = {http_claim(each.hostname, each.path) for lrp in lrps for each in lrp.routes.http}
        automatic: dict[str, _Row] = {}
        for lrp in sorted(lrps, key=lambda each: bool(each.name)):  # as in the routers' table
            for route in automatic_routes(lrp, self._ingress.routers):
                if http_claim(route.hostname, route.path) not in taken:
                    automatic.setdefault(route.hostname, self._http(lrp, route, is_automatic=True))
        return [
            *sorted(http, key=lambda row: (not row["needs_attention"], row["name"])),
            *(_tcp(lrp, route) for route, lrp in sorted(tcp, key=lambda e: e[0].external_port)),
            *(automatic[name] for name in sorted(automatic)),
        ]

    def _http(self, lrp: DesiredLrp, route: HttpRoute, *, is_automatic: bool = False) -> _Row:
        certificate = None
        if route.protocol != HttpRoute.TLS:
            certificate = next(iter(self._certificates.of(route.hostname)), None)
        routers = [
            each
            for each in self._ingress.routers
            if not is_automatic or (each.domain and route.hostname.endswith(f".{each.domain}"))
        ]
        entries = self._domains[lrp.domain].maintenance if lrp.domain in self._domains else ()
        entry = entry_for(entries, route.hostname, route.path)
        problems = [
            *self._problems.get(route.hostname, []),
            *unsupported_option_warnings(self._ingress, [route]),
        ]
        return {
            **_common(lrp, route_name(route), route.port),
            "url": route_url(route, routers, certificate),
            "automatic": is_automatic,
            "tags": ["automatic"] if is_automatic else options_summary(route),
            "options": list(option_texts(route)),
            "maintenance": None if entry is None else _maintenance(entry),
            "certificate": None if certificate is None else _certificate_key(certificate),
            "problems": problems,
            "needs_attention": bool(problems) or entry is not None or _has_problem(certificate),
        }


def _common(lrp: DesiredLrp, name: str, port: int) -> _Row:
    return {"name": name, "lrp": lrp.process_guid, "domain": lrp.domain, "port": port}


def _maintenance(entry: RouteMaintenance) -> _Row:
    return {
        "target": target_of(entry),
        "since": seconds(entry.since),
        "by": entry.by,
        "allow_from": list(entry.allow_from),
    }


def _tcp(lrp: DesiredLrp, route: TcpRoute) -> _Row:
    return {
        **_common(lrp, f"port {route.external_port}", route.port),
        "is_tcp": True,
        "tags": ["tcp", *(["proxy-protocol"] if route.proxy_protocol else [])],
        "options": [("proxy-protocol", "on")] if route.proxy_protocol else [],
        "problems": [],
    }


def _certificate_key(certificate: IngressCertificate) -> str:
    """Return a unique key, because routers can have different certificates with one name."""
    return " ".join([certificate.name, certificate.fingerprint, *certificate.router_ids])


def certificate_rows(ingress: GetIngressReply) -> list[_Row]:
    """Return the rows of the certificates, starting with those that have a problem."""
    certificates = sorted(ingress.certificates, key=_has_problem, reverse=True)
    return [_certificate(each) for each in certificates]


def _has_problem(certificate: IngressCertificate | None) -> bool:
    if certificate is None:
        return False
    return certificate.state != IngressCertificate.VALID or bool(certificate.last_error)


def _certificate(certificate: IngressCertificate) -> _Row:
    return {
        "key": _certificate_key(certificate),
        "name": certificate.name,
        "state": state_text(certificate),
        "source": _SOURCES.get(certificate.source, ""),
        "hostnames": list(certificate.hostnames),
        "issuer": certificate.issuer,
        "expires": seconds(certificate.not_after),
        "next_attempt": seconds(certificate.next_attempt),
        "error": certificate.last_error,
        "key_type": certificate.key_type,
        "fingerprint": certificate.fingerprint,
        "routers": list(certificate.router_ids),
    }


def router_rows(ingress: GetIngressReply) -> list[_Row]:
    return [_router(each) for each in ingress.routers]


def _router(router: IngressRouter) -> _Row:
    return {
        "name": router.node_id,
        "is_reporting": router.is_reporting,
        "reported": seconds(router.reported_at),
        "version": router.version,
        "domain": router.domain,
        "http_port": router.http_port,
        "https_port": router.https_port,
        "acme_server": router.acme_server,
        "problems": [f"{each.hostname or each.part}: {each.message}" for each in router.problems],
    }
