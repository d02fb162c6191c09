"""Warns about certificates a week before they expire.

A server sees the certificates of its callers, so a BBS member knows those of every cell and brain.
Users are warned only about their own. Does not belong here: rejecting an expired certificate
(`identity.require_unexpired`).
"""

from collections.abc import Iterator, Mapping

from diegod.security.certificate import duration_text, utc_text
from diegod.security.identity import Principal, Role

SOON_S = 7 * 86_400
#: Another CA takes over within two years: as long as certificates of both are good.
AUTHORITY_SOON_S = 3 * 365 * 86_400
#: Of whom nobody has heard for so long after the end, nobody will.
_FORGOTTEN_AFTER_S = 86_400


def ends_soon(not_after_s: float, now: float) -> bool:
    return not_after_s - now < SOON_S


def authority_ends_soon(not_after_s: float, now: float) -> bool:
    return not_after_s - now < AUTHORITY_SOON_S


def how_to_renew(role: Role) -> str:
    if role is Role.USER:
        return "request a new one: diegod context renew, or diegod ca issue user NAME"
    return (
        "it is renewed automatically if the cluster stores the CA key (diegod ca import). "
        f"Otherwise run diegod ca csr --role {role} in a new directory on that node, then "
        "diegod ca sign"
    )


def ending(whose: str, role: Role, not_after_s: float, now: float) -> str:
    """One line: whose certificate ends when, and what to do."""
    return f"the certificate of {whose} {_when(not_after_s, now)}: {how_to_renew(role)}"


def ending_authority(cluster: str, not_after_s: float, now: float) -> str:
    return (
        f"the CA of cluster {cluster} {_when(not_after_s, now)}, with all its certificates. If "
        "the cluster stores the CA key, run diegod ca rotate. Otherwise create a CA in a new "
        "directory (diegod ca init), append its ca.crt to every existing ca.crt, then issue new "
        "certificates"
    )


def _when(not_after_s: float, now: float) -> str:
    left_s = not_after_s - now
    when = f"expires in {duration_text(left_s)}" if left_s > 0 else "has expired"
    return f"{when} ({utc_text(not_after_s)})"


class ExpiryTracker:
    """When the certificate of each caller ends."""

    def __init__(self) -> None:
        self._ends: dict[Principal, float] = {}

    def note(self, caller: Principal, not_after_s: float) -> None:
        """The latest counts: what began before a renewal goes on with the old one for a while."""
        if caller.role not in (Role.USER, Role.JOIN, Role.DASHBOARD):
            before_s = self._ends.pop(caller, 0.0)  # anew: the caller knows since when it is good
            self._ends[caller] = max(not_after_s, before_s)

    def known(self) -> Mapping[Principal, float]:
        """Of whoever has called, and is no user."""
        return dict(self._ends)

    def soon(self, now: float) -> Iterator[tuple[Principal, str]]:
        """Whose end is near, with the line that says so; in the order of their names."""
        for caller, not_after_s in sorted(self._ends.items(), key=lambda each: str(each[0])):
            if now - not_after_s > _FORGOTTEN_AFTER_S:
                del self._ends[caller]
            elif ends_soon(not_after_s, now):
                yield caller, ending(str(caller), caller.role, not_after_s, now)
