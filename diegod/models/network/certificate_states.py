"""Decides the state of an HTTPS certificate, and which certificates serve a host name."""

from collections.abc import Collection, Iterable
from ipaddress import ip_address

from diegod.models.timestamps import seconds
from diegod.v1.ingress_pb2 import IngressCertificate

_PRIVATE_SUFFIXES = ("localhost", "internal", "local")
_ALARM_BEFORE_S_MAX = 30 * 86_400.0
#: The states in which clients reject a served certificate, or soon will.
ALARMING = (
    IngressCertificate.EXPIRING,
    IngressCertificate.EXPIRED,
    IngressCertificate.NOT_YET_VALID,
)


def alarm_time(not_before_s: float, not_after_s: float) -> float:
    """Return the time from which a certificate raises an expiry alarm.

    ACME clients renew when a third of the lifetime remains. The alarm starts when a sixth remains,
    but at most 30 days before the expiry.
    """
    return not_after_s - min(_ALARM_BEFORE_S_MAX, (not_after_s - not_before_s) / 6)


def certificate_state(
    certificate: IngressCertificate, now: float
) -> IngressCertificate.State.ValueType:
    if not certificate.HasField("not_after"):
        return IngressCertificate.FAILED if certificate.last_error else IngressCertificate.PENDING
    not_before_s, not_after_s = seconds(certificate.not_before), seconds(certificate.not_after)
    if now >= not_after_s:
        return IngressCertificate.EXPIRED
    if now < not_before_s:
        return IngressCertificate.NOT_YET_VALID
    if now >= alarm_time(not_before_s, not_after_s):
        return IngressCertificate.EXPIRING
    return IngressCertificate.VALID


def wildcard_for(hostname: str) -> str:
    """Return the wildcard name that covers a host name. A wildcard covers only one label."""
    return f"*.{hostname.partition('.')[2]}"


def is_public(hostname: str) -> bool:
    """Whether a CA may issue a certificate for this name or wildcard."""
    try:
        ip_address(hostname)
    except ValueError:
        _, dot, last = hostname.removeprefix("*.").rpartition(".")
        return bool(dot) and last not in _PRIVATE_SUFFIXES
    return False


def is_covered(hostname: str, names: Collection[str]) -> bool:
    """Whether a certificate with these names is valid for the host name."""
    return hostname in names or wildcard_for(hostname) in names


class CertificatesByHost:
    """An index of certificates by host name.

    A host name can have several certificates, for different routers or key types.
    """

    def __init__(self, certificates: Iterable[IngressCertificate]) -> None:
        self._by_name: dict[str, list[IngressCertificate]] = {}
        for certificate in certificates:
            for name in certificate.hostnames:
                self._by_name.setdefault(name, []).append(certificate)

    def of(self, hostname: str) -> list[IngressCertificate]:
        """Return a host name's certificates: issued ones by expiry, then those not yet issued."""
        exact = self._by_name.get(hostname, [])
        wildcards = self._by_name.get(wildcard_for(hostname), [])
        served_by = {router for each in exact if each.fingerprint for router in each.router_ids}
        others = [
            each
            for each in wildcards
            if each not in exact and not (served_by and served_by.issuperset(each.router_ids))
        ]
        return sorted(
            [*exact, *others], key=lambda each: (not each.fingerprint, each.not_after.seconds)
        )
