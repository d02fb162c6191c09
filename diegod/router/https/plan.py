"""Decides which ACME certificates a router orders, and when. Pure.

A wildcard is ordered only if an admin has listed it. Otherwise, any user who can add a route could
get certificates in every zone that the DNS credentials control.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from math import ceil, inf

from diegod.models.backoff import backoff_s
from diegod.models.network.certificate_states import alarm_time, wildcard_for
from diegod.router.https.needs import HostNames
from diegod.router.https.stored import StoredOrder, order_for

WEEK_S = 7 * 86_400.0
_FIRST_RETRY_S = 900.0
_RETRY_S_MAX = 86_400.0
_RETRY_S_MIN = 10.0
#: Let's Encrypt allows five failures an hour for a name: three at once, and two after a pause each.
QUICK_FAILURES = 3
_LIMIT_PERIOD_S, _PAUSE_S = 3600, 1200


@dataclass(frozen=True)
class AcmePolicy:
    server: str
    wildcards: frozenset[str] = frozenset()  # that may be ordered by DNS-01
    domain: str = ""  # of the automatic host names
    automatic_per_week: int = 20

    def wildcard_of(self, hostname: str, *, is_automatic: bool) -> str:
        """Return the allowed wildcard that covers a name, or ""."""
        wildcard = wildcard_for(hostname)
        # NAME.DOMAIN.apps.example.com needs one wildcard for each diegod domain.
        is_implied = is_automatic and f"*.{self.domain}" in self.wildcards
        return wildcard if is_implied or wildcard in self.wildcards else ""


@dataclass(frozen=True)
class PlannedOrder:
    stored: StoredOrder
    due_s: float  # 0: now; inf: never
    is_automatic: bool = False  # it counts against the weekly limit
    obstacle: str = ""  # why this router does not start it


def plan_orders(
    names: HostNames, stored: Mapping[str, StoredOrder], policy: AcmePolicy, now: float
) -> list[PlannedOrder]:
    """Return one order for each needed certificate: first those for routes."""
    planned: dict[str, PlannedOrder] = {}
    for hostname, is_automatic in _certificate_names(names, stored, policy, now):
        if hostname not in planned:
            order = order_for(hostname, policy.server, stored)
            planned[hostname] = PlannedOrder(order, due_time(order, policy.server), is_automatic)
    for hostname in names.routed:
        if hostname.startswith("*.") and hostname not in planned:
            why = "a wildcard requires DNS-01: add it to wildcards under [router.acme.dns]"
            planned[hostname] = PlannedOrder(StoredOrder("", hostname), inf, obstacle=why)
    recent = sorted(
        each.automatic_since_s
        for each in stored.values()
        if each.server == policy.server and each.automatic_since_s > now - WEEK_S
    )
    per_week = policy.automatic_per_week
    # Without automatic certificates, the routes of previews still get theirs.
    if_confined = ceil((per_week or AcmePolicy.automatic_per_week) / 2)
    return [
        _limited(replace(order, is_automatic=True), recent, if_confined, "previews")
        if name in names.confined and not order.obstacle
        else _limited(order, recent, per_week, "automatic host names")
        for name, order in planned.items()
    ]


def due_time(order: StoredOrder, server: str) -> float:
    """A certificate is renewed after two thirds of its lifetime, or at once for another CA."""
    # A failure that release 0.2 recorded may have come from another CA.
    not_before_s = 0.0 if order.problem and not order.server else order.not_before_s
    return max(not_before_s, renewal_time(order, server))


def renewal_time(order: StoredOrder, server: str) -> float:
    if order.facts is None or order.issued_by != server:
        return 0.0
    return order.facts.not_after_s - order.facts.lifetime_s / 3


def retry_delay_s(order: StoredOrder) -> float:
    """CAs limit the rate of failures, but a renewal gets several attempts before the expiry."""
    longest_s = _RETRY_S_MAX
    if order.facts is not None:
        longest_s = min(longest_s, max(_RETRY_S_MIN, order.facts.lifetime_s / 24))
    return backoff_s(order.failures, _FIRST_RETRY_S, longest_s)


def earliest_retry_s(failed_at_s: Sequence[int]) -> int:
    """Return the time from which a user may request another attempt, after these failures."""
    last_s = failed_at_s[-1]
    recent = [each for each in failed_at_s if each > last_s - _LIMIT_PERIOD_S]
    return last_s + (_PAUSE_S if len(recent) >= QUICK_FAILURES else 0)


def _certificate_names(
    names: HostNames, stored: Mapping[str, StoredOrder], policy: AcmePolicy, now: float
) -> Iterator[tuple[str, bool]]:
    for hostname in sorted(names.routed):
        wildcard = policy.wildcard_of(hostname, is_automatic=False)
        if wildcard:
            yield wildcard, False
        if not hostname.startswith("*.") and (
            not wildcard or _has_failed(order_for(wildcard, policy.server, stored), now)
        ):
            yield hostname, False
    automatic = names.automatic if policy.automatic_per_week else ()
    for hostname in sorted(automatic, key=lambda each: (each.count("."), each)):
        yield policy.wildcard_of(hostname, is_automatic=True) or hostname, True


def _has_failed(order: StoredOrder, now: float) -> bool:
    """Whether the order failed and has no usable certificate.

    The routes below a failed wildcard get their own certificates by HTTP-01.
    """
    facts = order.facts
    is_usable = facts is not None and now < alarm_time(facts.not_before_s, facts.not_after_s)
    return bool(order.problem) and not is_usable


def _limited(order: PlannedOrder, recent: list[float], per_week: int, kind: str) -> PlannedOrder:
    """Postpone an order for an automatic host name if the weekly limit is reached.

    Automatic names must not use up the CA's weekly limit, which routes also need. Previews stop at
    half of the limit, so that they leave the rest to production.
    """
    if not order.is_automatic or order.stored.version or len(recent) < per_week:
        return order
    why = (
        f"the limit of {per_week} new certificates a week for {kind} is reached: "
        "use DNS-01, or raise automatic_per_week under [router.acme]"
    )
    return replace(order, due_s=recent[-per_week] + WEEK_S, obstacle=why)
