"""Warns about certificates a week before they expire.

A server sees the certificates of its callers, so a BBS member knows those of every cell and brain.
Users are warned only about their own certificates. `identity.require_unexpired` rejects an expired
certificate.
"""

from collections.abc import Iterator, Mapping

from diegod.models.quantities import duration_text
from diegod.security.certificate import utc_text
from diegod.security.identity import Principal, Role

SOON_S = 7 * 86_400
#: The warning period for a CA. A rotation takes two years, in which both CAs are accepted.
AUTHORITY_SOON_S = 3 * 365 * 86_400
#: A caller is forgotten this long after its certificate expired, because it is unlikely to return.
_FORGOTTEN_AFTER_S = 86_400


def expires_soon(not_after_s: float, now: float) -> bool:
    return not_after_s - now < SOON_S


def ca_expires_soon(not_after_s: float, now: float) -> bool:
    return not_after_s - now < AUTHORITY_SOON_S


def how_to_renew(role: Role) -> str:
    if role is Role.USER:
        return "request a new one: diegod context renew, or diegod ca issue user NAME"
    return (
        "it is renewed automatically if the cluster stores the CA key (diegod ca import). "
        f"Otherwise run diegod ca csr --role {role} in a new directory on that node, then "
        "diegod ca sign"
    )


def certificate_expiry_warning(owner: str, role: Role, not_after_s: float, now: float) -> str:
    """Return a one-line warning: whose certificate expires, when, and how to renew it."""
    return f"the certificate of {owner} {_describe_expiry(not_after_s, now)}: {how_to_renew(role)}"


def ca_expiry_warning(cluster: str, not_after_s: float, now: float) -> str:
    return (
        f"the CA of cluster {cluster} {_describe_expiry(not_after_s, now)}, with all its "
        "certificates. If the cluster stores the CA key, run diegod ca rotate. Otherwise create a "
        "CA in a new directory (diegod ca init), append its ca.crt to every existing ca.crt, then "
        "issue new certificates"
    )


def _describe_expiry(not_after_s: float, now: float) -> str:
    left_s = not_after_s - now
    when = f"expires in {duration_text(left_s)}" if left_s > 0 else "has expired"
    return f"{when} ({utc_text(not_after_s)})"


class ExpiryTracker:
    """The expiry time of each caller's certificate."""

    def __init__(self) -> None:
        self._expiries: dict[Principal, float] = {}

    def note(self, caller: Principal, not_after_s: float) -> None:
        """Record the expiry of a machine role's certificate.

        The latest expiry wins, because open connections use the old certificate after a renewal.
        """
        if caller.role not in (Role.USER, Role.JOIN, Role.DASHBOARD):
            before_s = self._expiries.pop(caller, 0.0)  # also replaces the key, with its `issued_s`
            self._expiries[caller] = max(not_after_s, before_s)

    def known(self) -> Mapping[Principal, float]:
        """Return the expiry time of each machine role that has called."""
        return dict(self._expiries)

    def soon(self, now: float) -> Iterator[tuple[Principal, str]]:
        """Yield (caller, warning) for each certificate that expires soon, sorted by caller."""
        for caller, not_after_s in sorted(self._expiries.items(), key=lambda each: str(each[0])):
            if now - not_after_s > _FORGOTTEN_AFTER_S:
                del self._expiries[caller]
            elif expires_soon(not_after_s, now):
                yield caller, certificate_expiry_warning(str(caller), caller.role, not_after_s, now)
