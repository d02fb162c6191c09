"""Describes the state of HTTPS certificates in words."""

from collections.abc import Sequence

from diegod.models.quantities import age
from diegod.models.timestamps import seconds
from diegod.v1.ingress_pb2 import IngressCertificate


def state_text(certificate: IngressCertificate) -> str:
    """Format a certificate's state, such as `valid`, `pending` or `not yet valid`."""
    is_known = certificate.state and certificate.state in IngressCertificate.State.values()
    name = IngressCertificate.State.Name(certificate.state) if is_known else "unknown"
    return name.lower().replace("_", " ")


def expiry_text(certificate: IngressCertificate, now: float) -> str:
    """Return text such as `expires in 59d` or `expired 3h ago`, or "" if not issued yet."""
    if not certificate.HasField("not_after"):
        return ""
    if certificate.state == IngressCertificate.NOT_YET_VALID:
        return f"becomes valid in {age(seconds(certificate.not_before) - now)}"
    left_s = seconds(certificate.not_after) - now
    return f"expires in {age(left_s)}" if left_s > 0 else f"expired {age(-left_s)} ago"


def certificate_text(certificate: IngressCertificate, now: float) -> str:
    """Return text such as `Let's Encrypt E5, expires in 59d`, or the state if not issued yet."""
    if not certificate.HasField("not_after"):
        return state_text(certificate)
    issuer = certificate.issuer or "unnamed issuer"
    source = " (file)" if certificate.source == IngressCertificate.FILE else ""
    return f"{issuer}{source}, {expiry_text(certificate, now)}"


def error_text(certificate: IngressCertificate, now: float) -> str:
    """Return the last error, with the time of the next attempt."""
    left_s = seconds(certificate.next_attempt) - now
    if certificate.last_error and left_s > 0:
        return f"{certificate.last_error} (next attempt in {age(left_s)})"
    return certificate.last_error


def route_certificate_text(certificates: Sequence[IngressCertificate], now: float) -> str:
    """Describe one host name's certificates (from `CertificatesByHost`) for a table column."""
    if not certificates:
        return "none"
    first = certificates[0]
    has_error = first.HasField("not_after") and any(each.last_error for each in certificates)
    return certificate_text(first, now) + (", renewal failed" if has_error else "")
