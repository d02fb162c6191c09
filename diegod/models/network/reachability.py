"""Decides which container may connect to which workload, and on which ports.

With this module, cells derive their firewall rules and DNS names, the BBS decides which services to
send to a cell, and `diegod explain` reports the rule that applied.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from functools import lru_cache
from typing import NamedTuple

from diegod.v1.definition_pb2 import PortMapping
from diegod.v1.record_pb2 import AllowRule, NetworkPolicy

#: The network of a workload that names none.
DEFAULT_NETWORK = "default"
TCP, UDP = "tcp", "udp"


class NetworkPort(NamedTuple):
    protocol: str  # TCP or UDP
    number: int


class Scope(NamedTuple):
    """The domain and the networks of a container. Equal scopes have the same network access."""

    domain: str
    networks: tuple[str, ...]  # sorted, and never empty

    @classmethod
    def of(cls, domain: str, networks: Iterable[str] = ()) -> "Scope":
        return cls(domain, tuple(sorted(set(networks))) or (DEFAULT_NETWORK,))

    @property
    def full_networks(self) -> frozenset[str]:
        """The scope's networks, each as DOMAIN/NAME."""
        return _full_networks(self)

    @property
    def domains(self) -> frozenset[str]:
        """The scope's domain, and the domains that own its networks."""
        return _domains(self)


def is_shared(network: str) -> bool:
    """Return whether the network is shared between domains, which is written as DOMAIN/NAME."""
    return "/" in network


def network_domains(domain: str, networks: Iterable[str]) -> list[str]:
    """Return the domains, other than `domain`, that one of these networks belongs to."""
    return sorted({each.partition("/")[0] for each in networks if is_shared(each)} - {domain})


@lru_cache(maxsize=4096)
def _full_networks(scope: Scope) -> frozenset[str]:
    return frozenset(n if is_shared(n) else f"{scope.domain}/{n}" for n in scope.networks)


@lru_cache(maxsize=4096)
def _domains(scope: Scope) -> frozenset[str]:
    return frozenset((scope.domain, *network_domains(*scope)))


@dataclass(frozen=True)
class Callee:
    """An LRP or a task, as the destination of a connection."""

    scope: Scope
    name: str = ""  # an LRP's name in its domain; "" for a task
    declared: frozenset[NetworkPort] = frozenset()
    inferred: frozenset[NetworkPort] = frozenset()  # the declared ones that came from its image

    @classmethod
    def of_lrp(cls, scope: Scope, name: str, ports: Sequence[PortMapping]) -> "Callee":
        inferred = declared_ports(each for each in ports if each.inferred)
        return cls(scope, name, declared_ports(ports), inferred)


class AccessRule(Enum):
    """The rule that allows or denies a connection."""

    SHARED_NETWORK = "shared_network"  # every port and protocol
    NO_SHARED_NETWORK = "no_shared_network"  # same domain: nothing
    OPEN_DOMAIN = "open_domain"  # another domain that is open: the declared ports, unless inferred
    ALLOW_RULE = "allow_rule"  # another domain: what its allow rules add
    ISOLATED = "isolated"  # another domain: nothing
    CONFINED = "confined"  # another domain, because the caller's is confined: nothing


@dataclass(frozen=True)
class NetworkAccess:
    rule: AccessRule
    ports: frozenset[NetworkPort] = frozenset()  # unless `is_complete`

    @property
    def is_complete(self) -> bool:
        """Whether every port and protocol is open."""
        return self.rule is AccessRule.SHARED_NETWORK

    @property
    def is_any(self) -> bool:
        return self.is_complete or bool(self.ports)

    def permits(self, port: NetworkPort) -> bool:
        return self.is_complete or port in self.ports


def share_network(one: Scope, other: Scope) -> bool:
    return not one.full_networks.isdisjoint(other.full_networks)


def declared_ports(ports: Iterable[PortMapping]) -> frozenset[NetworkPort]:
    return frozenset(
        NetworkPort(protocol, port.container_port)
        for port in ports
        for protocol in ((TCP, UDP) if port.udp else (TCP,))
    )


class AccessPolicy:
    """A `NetworkPolicy`, indexed for lookups.

    A closed domain accepts other domains only through allow rules and shared networks. Domains are
    closed by default. If an admin has isolated one, its shared networks and its fixed and published
    host ports are closed too, and every cell must enforce that.
    """

    def __init__(self, policy: NetworkPolicy) -> None:
        self._default = policy.isolate_by_default
        self._isolated = {d.domain: d.isolated for d in policy.domains if d.HasField("isolated")}
        self._closes_new = policy.isolate_new_domains
        self.open_since_upgrade = frozenset(
            d.domain for d in policy.domains if d.open_since_upgrade and not self._default
        )
        self._rules: dict[tuple[str, str], list[AllowRule]] = {}  # by (from, to)
        for domain in policy.domains:
            for rule in domain.allow_rules:
                self._rules.setdefault((rule.from_domain, domain.domain), []).append(rule)
        self.confined = frozenset(d.domain for d in policy.domains if d.confined)
        self.isolates_any = self._default or any(self._isolated.values()) or bool(self.confined)
        self.closes_any = self.isolates_any or self._closes_new
        self._allowing: dict[str, list[str]] = {}
        for from_domain, to_domain in self._rules:
            self._allowing.setdefault(from_domain, []).append(to_domain)

    def domains_allowing(self, from_domain: str) -> Sequence[str]:
        """Return the domains that have an allow rule for connections from `from_domain`."""
        return self._allowing.get(from_domain, ())

    def is_isolated(self, domain: str) -> bool:
        """Whether an admin has isolated the domain."""
        return self._isolated.get(domain, self._default)

    def is_closed(self, domain: str) -> bool:
        """Whether the domain is isolated, by an admin or by default."""
        by_default = self._closes_new and domain not in self.open_since_upgrade
        return self._isolated.get(domain, self._default or by_default)

    def has_allow_rules(self, from_domain: str, to_domain: str) -> bool:
        return (from_domain, to_domain) in self._rules

    def public_ports(self, callee: Callee) -> frozenset[NetworkPort]:
        """Return the ports that the containers of other domains may connect to, unless confined."""
        if self.is_closed(callee.scope.domain):
            return frozenset()
        return callee.declared - callee.inferred

    def access(self, caller: Scope, callee: Callee) -> NetworkAccess:
        domain = callee.scope.domain
        is_own = caller.domain == domain
        is_confined = caller.domain in self.confined
        needs_rule = is_confined or self.is_isolated(domain)
        if share_network(caller, callee.scope) and (is_own or not needs_rule):
            return NetworkAccess(AccessRule.SHARED_NETWORK)
        if is_own:
            return NetworkAccess(AccessRule.NO_SHARED_NETWORK)
        public = frozenset() if is_confined else self.public_ports(callee)
        rules = self._rules.get((caller.domain, domain), ())
        allowed = public.union(*(_allowed_by(rule, callee) for rule in rules))
        if allowed != public:
            return NetworkAccess(AccessRule.ALLOW_RULE, allowed)
        if is_confined or self.is_closed(domain):
            return NetworkAccess(AccessRule.CONFINED if is_confined else AccessRule.ISOLATED)
        return NetworkAccess(AccessRule.OPEN_DOMAIN, public)


def has_same_defaults(before: NetworkPolicy, after: NetworkPolicy) -> bool:
    """Whether two policies agree about the domains that they do not list."""
    return (
        before.isolate_by_default == after.isolate_by_default
        and before.isolate_new_domains == after.isolate_new_domains
    )


def changed_domains(before: NetworkPolicy, after: NetworkPolicy) -> set[str]:
    """Return the domains whose isolation or allow rules differ between the two policies.

    A change of the defaults is ignored.
    """
    old, new = ({each.domain: each for each in policy.domains} for policy in (before, after))
    return {name for name in old | new if old.get(name) != new.get(name)}


def _allowed_by(rule: AllowRule, callee: Callee) -> frozenset[NetworkPort]:
    if not callee.name or rule.service.lower() not in ("", callee.name.lower()):
        return frozenset()
    if not rule.port:
        return callee.declared
    return frozenset((NetworkPort(TCP, rule.port), NetworkPort(UDP, rule.port)))
