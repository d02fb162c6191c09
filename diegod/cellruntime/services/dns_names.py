"""Decides which DNS names the containers of each scope can resolve. Pure.

There are two layers. The public names are those that the containers of every domain resolve. The
names of a scope add to them, override them or hide them.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from diegod.cellruntime.services.container_names import (
    ContainerAddress,
    container_names,
    containers_of,
    network_suffixes,
    ready_addresses,
)
from diegod.internal.v1.ring_pb2 import Service
from diegod.models.network.feed_rows import service_callee, service_name
from diegod.models.network.reachability import (
    AccessPolicy,
    AccessRule,
    Callee,
    Scope,
    changed_domains,
    has_same_defaults,
    share_network,
)
from diegod.models.network.service_directory import ChangeReader, ServiceDirectory
from diegod.models.network.services import INSTANCE_INDEX_MAX, ZONE, instance_address
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import NetworkPolicy

#: The IPv4 addresses of each name, which is in lower case. A name without addresses is hidden.
DnsNames = Mapping[str, tuple[str, ...]]

_NAME = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")
_NAME_BYTES_MAX = 253


@dataclass(frozen=True)
class _Entry:
    service: Service
    surplus: frozenset[int]  # the indexes of instances beyond the desired number
    containers: tuple[ContainerAddress, ...] = ()  # only with a `dns_mode`

    @cached_property
    def addresses(self) -> tuple[str, ...]:
        """The addresses to which the service's short names and aliases resolve."""
        if self.service.dns_mode == LrpDefinition.ROUND_ROBIN:
            return ready_addresses(self.containers)
        return (self.service.virtual_address,)

    @cached_property
    def callee(self) -> Callee:
        return service_callee(self.service)

    @cached_property
    def priority(self) -> tuple[bool, bool, str]:
        """DNS ignores case. Of names that differ only in case, the one in lower case wins."""
        domain, name = self.service.domain, service_name(self.service)
        return domain != domain.lower(), name != name.lower(), self.service.process_guid

    @cached_property
    def instances(self) -> Mapping[str, str]:
        """The virtual IP of each index, by its label.

        It includes instances that have not started, so that no client caches a negative answer.
        """
        vip, count = self.service.virtual_address, self.service.instances
        indexes = self.surplus.union(range(min(count, INSTANCE_INDEX_MAX + 1)))
        return {str(i): ip for i in sorted(indexes) if (ip := instance_address(vip, i))}


@dataclass(frozen=True)
class _Sources:
    """The inputs from which the names of a scope were computed."""

    domains: frozenset[str]
    names: frozenset[str]  # a public service with one of them has its instances hidden


class ClusterNames:
    """The names as of the last `update`. Another thread may read them between two updates."""

    def __init__(self) -> None:
        self._changes = ChangeReader()
        self._policy_message = NetworkPolicy()
        self._policy = AccessPolicy(self._policy_message)
        self._entries: dict[str, _Entry] = {}  # by process guid
        self._by_domain: dict[str, dict[str, _Entry]] = {}  # including the guests of its networks
        self._public: dict[str, _Entry] = {}  # by name
        self._public_addresses: dict[str, tuple[str, ...]] = {}  # including those of instances
        self._claims: dict[str, dict[str, _Entry]] = {}  # all services that claim each public name
        self._sources: dict[Scope, _Sources] = {}

    def update(self, directory: ServiceDirectory) -> set[Scope | None]:
        """Return the scopes whose names must be read again. None stands for the public names."""
        changes, earlier = self._changes.read(directory), self._policy
        reassessed = self._update_policy(directory)
        domains: set[str] = set()
        names: set[str] = set()
        for guid in changes.services | changes.instances_of | reassessed:
            old, new = self._entries.get(guid), _entry(directory, guid)
            if old == new and guid not in reassessed:
                continue
            domains.update(*(each.callee.scope.domains for each in (old, new) if each))
            if old and new and guid not in reassessed and _has_same_public_names(old, new):
                self._store(new)
                continue
            if old is not None:
                names.update(self._remove(old, earlier))
            if new is not None:
                names.update(self._add(new))
        for name in names:
            self._choose_owner(name)
        if not domains and earlier is self._policy:
            return set()
        outdated = [s for s in self._sources if self._is_affected(s, domains, names)]
        for scope in outdated:
            del self._sources[scope]
        return {*outdated, None} if names else {*outdated}

    def public(self) -> DnsNames:
        return dict(self._public_addresses)

    def of_scope(self, scope: Scope) -> DnsNames:
        """Return the names that take precedence over the public ones for this scope."""
        reachable: list[_Entry] = []
        separated: list[_Entry] = []
        neighbours: list[_Entry] = []  # services of other domains in a shared network
        foreign: list[_Entry] = []
        for entry in self._entries_in(self._domains_of(scope)):
            access = self._policy.access(scope, entry.callee)
            if entry.service.domain == scope.domain:
                (reachable if access.is_any else separated).append(entry)
            elif access.is_any and share_network(scope, entry.callee.scope):
                neighbours.append(entry)
                foreign.append(entry)
            elif access.rule is AccessRule.ALLOW_RULE:
                foreign.append(entry)
        own, allowed = _own(reachable), _foreign(foreign)
        hidden = [*_own(separated), *_aliases(separated, with_dots=False)]
        names = _addresses(own)
        for name, entry in own.items():
            if not name.endswith(f".{scope.domain.lower()}.{ZONE}"):
                names[name] = entry.addresses
        own_containers, other_containers = (
            _docker_names(scope, e) for e in (reachable, neighbours)
        )
        further = (
            *_aliases(reachable).items(),
            *((name, ()) for name in hidden),
            *own_containers.items(),
            *_neighbour_names(neighbours).items(),
            *other_containers.items(),
        )
        for name, addresses in further:
            names.setdefault(name, addresses)
        claimed = frozenset((*own, *(name for name, _ in further)))
        self._sources[scope] = _Sources(self._domains_of(scope), claimed)
        # The instances of a public service must not show through a name that this scope claims.
        for name in sorted(claimed):
            for other in filter(None, (self._public.get(name), allowed.get(name))):
                for instance_name, _ in _instance_names(name, other):
                    names.setdefault(instance_name, ())
        for name, addresses in _addresses(allowed).items():
            names.setdefault(name, addresses)
        # The first name of an address is its reverse name.
        return {name: names[name] for name in (*own_containers, *other_containers, *names)}

    def _entries_in(self, domains: Iterable[str]) -> list[_Entry]:
        groups = (self._by_domain.get(domain, {}) for domain in domains)
        return _by_priority(
            {guid: each for group in groups for guid, each in group.items()}.values()
        )

    def _domains_of(self, scope: Scope) -> frozenset[str]:
        return scope.domains.union(self._policy.domains_allowing(scope.domain))

    def _is_affected(self, scope: Scope, domains: set[str], public_names: set[str]) -> bool:
        sources = self._sources[scope]
        has_changes = bool(sources.domains & domains or sources.names & public_names)
        return has_changes or sources.domains != self._domains_of(scope)

    def _update_policy(self, directory: ServiceDirectory) -> set[str]:
        """Return the services to which other rules apply now."""
        before, after = self._policy_message, directory.policy
        if before is after:
            return set()
        confined = self._policy.confined
        self._policy_message, self._policy = after, AccessPolicy(after)
        if not has_same_defaults(before, after) or confined != self._policy.confined:
            return set(directory.services)
        return {
            g for domain in changed_domains(before, after) for g in directory.services_in(domain)
        }

    def _store(self, entry: _Entry) -> None:
        guid = entry.service.process_guid
        self._entries[guid] = entry
        for domain in entry.callee.scope.domains:
            self._by_domain.setdefault(domain, {})[guid] = entry

    def _add(self, entry: _Entry) -> Iterable[str]:
        """Add a service, and return its public names."""
        guid = entry.service.process_guid
        self._store(entry)
        names = _public_names(entry, self._policy)
        for name in names:
            self._claims.setdefault(name, {})[guid] = entry
        return names

    def _remove(self, entry: _Entry, policy: AccessPolicy) -> Iterable[str]:
        """Remove a service, and return the public names that it had under this policy."""
        guid = entry.service.process_guid
        del self._entries[guid]
        for domain in entry.callee.scope.domains:
            del self._by_domain[domain][guid]
            if not self._by_domain[domain]:
                del self._by_domain[domain]
        names = _public_names(entry, policy)
        for name in names:
            del self._claims[name][guid]
        return names

    def _choose_owner(self, name: str) -> None:
        earlier = self._public.get(name)
        match [*self._claims[name].values()]:
            case []:
                del self._claims[name], self._public[name]
            case [only]:
                self._public[name] = only
            case several:
                self._public[name] = _foreign(_by_priority(several))[name]
        self._resolve_public(name)
        for entry in filter(None, (earlier, self._public.get(name))):
            for instance_name, _ in _instance_names(name, entry):
                self._resolve_public(instance_name)

    def _resolve_public(self, name: str) -> None:
        """Update the address of a public name. A service's name wins over an instance's."""
        label, _, parent = name.partition(".")
        if name in self._public:
            self._public_addresses[name] = (self._public[name].service.virtual_address,)
        elif parent in self._public and (address := self._public[parent].instances.get(label)):
            self._public_addresses[name] = (address,)
        else:
            self._public_addresses.pop(name, None)


def _entry(directory: ServiceDirectory, guid: str) -> _Entry | None:
    if (service := directory.services.get(guid)) is None:
        return None
    indexes = (each.index for each in directory.instances(guid))
    containers = containers_of(directory.instances(guid)) if service.dns_mode else ()
    return _Entry(service, frozenset(i for i in indexes if i >= service.instances), containers)


def _has_same_public_names(old: _Entry, new: _Entry) -> bool:
    """Whether two entries produce the same public names.

    No public name resolves to the address of a container.
    """
    return (old.service, old.surplus) == (new.service, new.surplus)


def _by_priority(entries: Iterable[_Entry]) -> list[_Entry]:
    return sorted(entries, key=lambda entry: entry.priority)


def _public_names(entry: _Entry, policy: AccessPolicy) -> Iterable[str]:
    return _foreign([entry]) if policy.public_ports(entry.callee) else ()


def _own(entries: list[_Entry]) -> dict[str, _Entry]:
    """Return the names of these services inside their domain."""
    return _first_of_each(
        (name, entry)
        for label, entry in _labels(entries)
        for name in (f"{label}.{ZONE}", f"{label}.{entry.service.domain}.{ZONE}", label)
    )


def _foreign(entries: list[_Entry]) -> dict[str, _Entry]:
    """Return the names of these services in other domains.

    Each contains the domain. Resolvers complete `db` to `db.internal`, so that name would send the
    clients of a stopped service to another domain's.
    """
    return _first_of_each(
        (f"{label}.{entry.service.domain}.{ZONE}", entry) for label, entry in _labels(entries)
    )


def _labels(entries: list[_Entry]) -> Iterator[tuple[str, _Entry]]:
    """A name wins over a guid."""
    yield from ((entry.callee.name, entry) for entry in entries)
    yield from ((entry.service.process_guid, entry) for entry in entries)


def _aliases(entries: list[_Entry], with_dots: bool = True) -> dict[str, tuple[str, ...]]:
    aliases = ((alias, entry) for entry in entries for alias in entry.service.aliases)
    return _merged((alias, entry) for alias, entry in aliases if with_dots or _is_label(alias))


def _neighbour_names(entries: list[_Entry]) -> dict[str, tuple[str, ...]]:
    """Return the names of other domains' services in a shared network.

    An alias of another domain cannot stand for a full name, such as `db.shop.internal`.
    """
    return _merged(
        (name, entry)
        for entry in entries
        for name in (entry.callee.name, *entry.service.aliases)
        if not name.lower().removesuffix(".").endswith(f".{ZONE}")
    )


def _merged(claims: Iterable[tuple[str, _Entry]]) -> dict[str, tuple[str, ...]]:
    """Resolvers try a single label with the search domain first, so it gets that form too."""
    found: dict[str, dict[str, None]] = {}
    for given, entry in claims:
        name = given.lower().removesuffix(".")
        for form in filter(_is_valid, (name, f"{name}.{ZONE}") if _is_label(name) else (name,)):
            found.setdefault(form, {}).update(dict.fromkeys(entry.addresses))
    return {name: tuple(addresses) for name, addresses in found.items()}


def _is_label(name: str) -> bool:
    return "." not in name.removesuffix(".")


def _docker_names(scope: Scope, entries: list[_Entry]) -> dict[str, tuple[str, ...]]:
    found: dict[str, tuple[str, ...]] = {}
    for entry in (each for each in entries if each.service.dns_mode):
        suffixes = network_suffixes(scope, entry.callee.scope)
        suffixes = [each for each in suffixes if ZONE not in each.lower().split(".")]
        labels = filter(_is_label, (entry.callee.name, *entry.service.aliases))
        for name, addresses in (
            *container_names(entry.service, entry.containers, entry.instances, suffixes),
            *((f"{label}.{each}", entry.addresses) for label in labels for each in suffixes),
        ):
            if _is_valid(name.lower()):
                found.setdefault(name.lower(), addresses)
    return found


def _first_of_each(candidates: Iterable[tuple[str, _Entry]]) -> dict[str, _Entry]:
    found: dict[str, _Entry] = {}
    for name, entry in candidates:
        found.setdefault(name.lower(), entry)
    return {name: entry for name, entry in found.items() if _is_valid(name)}


def _addresses(services: Mapping[str, _Entry]) -> dict[str, tuple[str, ...]]:
    """Add the names of instances. A service's name wins over an instance's."""
    names: dict[str, tuple[str, ...]] = {
        name: (entry.service.virtual_address,) for name, entry in services.items()
    }
    for name, entry in services.items():
        for instance_name, address in _instance_names(name, entry):
            names.setdefault(instance_name, (address,))
    return names


def _instance_names(name: str, entry: _Entry) -> Iterator[tuple[str, str]]:
    for index, address in entry.instances.items():
        if len(instance_name := f"{index}.{name}") <= _NAME_BYTES_MAX:
            yield instance_name, address


def _is_valid(name: str) -> bool:
    return len(name) <= _NAME_BYTES_MAX and _NAME.fullmatch(name) is not None
