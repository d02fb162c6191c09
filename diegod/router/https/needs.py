"""Lists the host names that need a certificate. Pure."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

from diegod.internal.v1.ring_pb2 import Service
from diegod.models.network.certificate_states import is_covered, is_public
from diegod.models.network.exposure import has_automatic_hostname
from diegod.models.network.services import automatic_names
from diegod.security.https_certificates import CertificateFacts
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.ingress_pb2 import IngressRouter

#: ACME takes over from a file that is about to expire, early enough for a few attempts.
_TAKEOVER_S_MAX = 86_400.0


@dataclass(frozen=True)
class HostNames:
    routed: frozenset[str] = frozenset()
    automatic: frozenset[str] = frozenset()  # below `[router] domain`
    #: The names of both kinds that only confined domains have, such as those of previews.
    confined: frozenset[str] = frozenset()


def host_names(
    services: Iterable[Service],
    domain: str,
    naming: "IngressRouter.Naming.ValueType",
    confined_domains: Collection[str] = (),
) -> HostNames:
    """Collect the host names that need a certificate.

    Names with TLS passthrough do not, because the application has the certificate.
    """
    routed: set[str] = set()
    automatic: set[str] = set()
    passthrough: set[str] = set()
    confined: set[str] = set()
    unconfined: set[str] = set()
    for service in services:
        own = confined if service.domain in confined_domains else unconfined
        routes = service.routes.http
        routed.update(each.hostname for each in routes)
        own.update(each.hostname for each in routes)
        passthrough.update(each.hostname for each in routes if each.protocol == HttpRoute.TLS)
        tls_ports = {each.port for each in routes if each.protocol == HttpRoute.TLS}
        is_named = domain and has_automatic_hostname(service, naming)
        if is_named and service.ports[0].container_port not in tls_ports:
            names = automatic_names(service.process_guid, service.name, service.domain)
            # A service with a name has a generated guid, which users do not visit.
            hostnames = [f"{name}.{domain}" for name in (names[-1:] if service.name else names)]
            automatic.update(hostnames)
            own.update(hostnames)
    return HostNames(
        frozenset(routed - passthrough),
        frozenset(automatic - routed),
        frozenset(confined - unconfined),
    )


def for_acme(names: HostNames, files: Iterable[CertificateFacts], now: float) -> HostNames:
    """Return the public names that no file covers."""
    covered = {
        name
        for each in files
        if each.not_before_s <= now < each.not_after_s - min(_TAKEOVER_S_MAX, each.lifetime_s / 6)
        for name in each.hostnames
    }

    def remaining(hostnames: Collection[str]) -> frozenset[str]:
        return frozenset(n for n in hostnames if is_public(n) and not is_covered(n, covered))

    return replace(names, routed=remaining(names.routed), automatic=remaining(names.automatic))
