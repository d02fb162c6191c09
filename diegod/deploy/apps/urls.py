"""Derives an app's default host name and its URLs from the state of the routers."""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from diegod.deploy.lookup.workloads import or_none
from diegod.models.errors import DomainError, Reason
from diegod.models.network.certificate_states import is_covered, is_public
from diegod.models.network.host_port import join_host_port
from diegod.models.network.services import names
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.apps.web_routes import AppIngress
from diegod.v1.definition_pb2 import HttpRoute, Routes
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate
from diegod.v1.record_pb2 import ActualLrp

if TYPE_CHECKING:
    from diegod.client import Client

_SERVED = (IngressCertificate.VALID, IngressCertificate.EXPIRING)
_DEFAULT_PORTS = {"http": 80, "https": 443}


async def app_ingress(client: "Client", app: str, domain: str) -> AppIngress:
    ingress = await client.ingress.get()
    is_taken = domain == DEFAULT_DOMAIN and await _is_foreign_guid(client, app, domain)
    return AppIngress(
        default_hostname(ingress, app, domain, is_taken=is_taken),
        lambda hostname: has_certificate(ingress, hostname),
        has_router(ingress),
    )


async def _is_foreign_guid(client: "Client", guid: str, domain: str) -> bool:
    try:
        found = await or_none(client.lrps.get(guid))
    except DomainError as error:
        if error.reason is not Reason.PERMISSION_DENIED:
            raise
        return True
    return found is not None and found.desired_lrp.domain != domain


def has_router(ingress: GetIngressReply) -> bool:
    return bool(ingress.routers or ingress.is_partial)


def default_hostname(ingress: GetIngressReply, app: str, domain: str, *, is_taken: bool) -> str:
    """Return an automatic host name of the app's web LRP, or "" if no router has a base domain.

    `is_taken`: the short name belongs to an LRP of another domain.
    """
    routers = sorted(ingress.routers, key=lambda each: not each.is_reporting)
    base = next((each.domain for each in routers if each.domain), "")
    short, *long = names(app, domain)
    name = short if domain == DEFAULT_DOMAIN and not is_taken else "".join(long)
    # Names can contain an underscore, which certificates and web frameworks reject.
    return f"{name.replace('_', '-')}.{base}" if base and name else ""


def certificates_of(ingress: GetIngressReply, hostname: str) -> list[IngressCertificate]:
    return [each for each in ingress.certificates if is_covered(hostname, each.hostnames)]


def has_certificate(ingress: GetIngressReply, hostname: str) -> bool:
    return any(each.state in _SERVED for each in certificates_of(ingress, hostname))


def expects_certificate(ingress: GetIngressReply, hostname: str) -> bool:
    """Whether its first certificate is being ordered. Routers report an order after a delay."""
    if states := {each.state for each in certificates_of(ingress, hostname)}:
        return IngressCertificate.PENDING in states and states.isdisjoint(_SERVED)
    has_acme = any(each.acme_server and each.is_reporting for each in ingress.routers)
    return has_acme and is_public(hostname) and not hostname.startswith("*")


def route_urls(routes: Routes, ingress: GetIngressReply) -> list[str]:
    """Return the URL of each HTTP route that forwards requests."""
    return [_url(route, ingress) for route in routes.http if not route.redirect_to]


def lasting_url(route: HttpRoute, ingress: GetIngressReply) -> str:
    """Return the URL that a route has once the routers have ordered its certificate."""
    has_acme = any(each.acme_server for each in ingress.routers)
    return _url(route, ingress, is_secure=has_acme and is_public(route.hostname))


def _url(route: HttpRoute, ingress: GetIngressReply, *, is_secure: bool = False) -> str:
    is_secure |= route.protocol == HttpRoute.TLS or has_certificate(ingress, route.hostname)
    scheme = "https" if is_secure else "http"
    ports = {each.https_port if is_secure else each.http_port for each in ingress.routers} - {0}
    port = "" if not ports or _DEFAULT_PORTS[scheme] in ports else f":{min(ports)}"
    return f"{scheme}://{route.hostname}{port}{route.path.rstrip('/')}"


def instance_urls(instances: Iterable[ActualLrp]) -> Iterator[str]:
    """Yield the address of each ready instance on its cell, which needs no router."""
    for each in instances:
        if each.routable and not each.stopping and each.net_info.ports:
            host, port = each.net_info.address, each.net_info.ports[0].host_port
            yield f"http://{join_host_port(host, port)}"
