"""A local copy of all services and their instances' addresses, as the BBS reports them."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TypeVar
from weakref import WeakSet

from diegod.internal.v1.ring_pb2 import (
    NetworkPeer,
    Service,
    ServiceInstance,
    TaskAddress,
    WatchServicesReply,
)
from diegod.models.network.reachability import network_domains
from diegod.v1.record_pb2 import NetworkPolicy, RouteMaintenance

_Row = TypeVar("_Row")


@dataclass
class DirectoryChanges:
    """The keys of the service directory's entries that were added, changed or removed."""

    services: set[str] = field(default_factory=set)
    instances_of: set[str] = field(default_factory=set)  # process guids
    tasks: set[str] = field(default_factory=set)
    maintenance: set[str] = field(default_factory=set)  # domains
    crashes: set[str] = field(default_factory=set)  # process guids; only for routers

    def add(self, other: "DirectoryChanges") -> None:
        self.services |= other.services
        self.instances_of |= other.instances_of
        self.tasks |= other.tasks
        self.maintenance |= other.maintenance
        self.crashes |= other.crashes


class ChangeReader:
    """Collects the changes of a `ServiceDirectory`, so that a consumer can update incrementally."""

    def __init__(self) -> None:
        self.unread = DirectoryChanges()
        self._directory: ServiceDirectory | None = None

    def read(self, directory: "ServiceDirectory") -> DirectoryChanges:
        """Return the changes since the last call.

        If `directory` is not the one from the last call, every entry counts as changed.
        """
        if directory is not self._directory:
            if self._directory is not None:
                self._directory.readers.discard(self)
                self.unread.add(self._directory.all_keys())
            self._directory = directory
            directory.readers.add(self)
            self.unread.add(directory.all_keys())
        changes, self.unread = self.unread, DirectoryChanges()
        return changes


@dataclass
class _Update:
    """The latest version of each entry in one or more feed replies. None means it was removed."""

    services: dict[str, Service | None] = field(default_factory=dict)
    instances: dict[str, ServiceInstance | None] = field(default_factory=dict)
    tasks: dict[str, TaskAddress | None] = field(default_factory=dict)
    peers: dict[str, NetworkPeer | None] = field(default_factory=dict)
    maintenance: dict[str, list[RouteMaintenance] | None] = field(default_factory=dict)
    confined: dict[str, bool | None] = field(default_factory=dict)
    crashes: set[str] = field(default_factory=set)
    policy: NetworkPolicy | None = None
    served: frozenset[str] | None = None
    is_private_by_default: bool | None = None
    dashboard_host: str | None = None


class ServiceDirectory:
    """The local copy of the services, instances, tasks and peers that the BBS streams.

    When an entry changes, its message is replaced, and never modified in place.
    """

    def __init__(self) -> None:
        self.services: dict[str, Service] = {}
        self._by_domain: dict[str, dict[str, Service]] = {}
        self._guests: dict[str, dict[str, Service]] = {}  # by the domain of a network
        self._instances: dict[str, ServiceInstance] = {}  # by their guids
        self._by_service: dict[str, dict[str, ServiceInstance]] = {}
        self._update = _Update()  # an incomplete snapshot
        self.revision = 0
        self.has_snapshot = (
            False  # a snapshot is complete; `revision` can still be 0 in a new cluster
        )
        self.tasks: dict[str, TaskAddress] = {}  # by task guid
        self.peers: dict[str, NetworkPeer] = {}  # by cell id, including this cell
        self.missing_cells: set[str] = set()
        self.hosts: dict[str, int] = {}  # host -> the number of instances and peers on it
        #: These increase whenever a peer changes, and whenever a host is added or removed.
        self.peers_version = self.hosts_version = 0
        self.policy = NetworkPolicy()
        self.maintenance: dict[str, list[RouteMaintenance]] = {}  # by domain; only for routers
        self.confined: dict[str, bool] = {}  # the keys are confined domains; only for routers
        self.is_private_by_default = False  # only for routers
        self.dashboard_host = ""  # only for routers
        self._served: frozenset[str] | None = None  # None: the BBS sends all services
        self.readers: WeakSet[ChangeReader] = WeakSet()

    def serves(self, domain: str) -> bool:
        """Return whether the directory has all services that this domain's containers may reach."""
        return self._served is None or domain in self._served

    def expect_snapshot(self) -> None:
        """Prepare for a new snapshot. The current entries remain until the snapshot is complete."""
        self.revision, self.has_snapshot = 0, False
        self._update = _Update()

    def take(self, reply: WatchServicesReply) -> bool:
        """Apply a feed reply. Return whether it changed something or completed a snapshot."""
        self._collect(reply)
        if not self.has_snapshot and not reply.rows_end:
            return False
        update, self._update = self._update, _Update()
        self.revision = max(self.revision, reply.revision)
        if self.has_snapshot:
            return self._apply(update)
        _remove_absent(update.services, self.services)
        _remove_absent(update.instances, self._instances)
        _remove_absent(update.tasks, self.tasks)
        _remove_absent(update.peers, self.peers)
        _remove_absent(update.maintenance, self.maintenance)
        _remove_absent(update.confined, self.confined)
        update.policy = update.policy or NetworkPolicy()
        self._served, self.has_snapshot = None, True
        self._apply(update)
        return True

    def instances(self, process_guid: str) -> Iterable[ServiceInstance]:
        return self._by_service.get(process_guid, {}).values()

    def services_in(self, domain: str) -> Mapping[str, Service]:
        """Return the services of one domain, by process guid."""
        return self._by_domain.get(domain, {})

    def guests_of(self, domain: str) -> Mapping[str, Service]:
        """Return the services of other domains that have joined a network of `domain`."""
        return self._guests.get(domain, {})

    def ports(self) -> Iterator[tuple[Service, int]]:
        """Yield each service with each of its container ports."""
        for service in self.services.values():
            for port in service.ports:
                yield service, port.container_port

    def all_keys(self) -> DirectoryChanges:
        return DirectoryChanges(
            {*self.services}, {*self._by_service}, {*self.tasks}, {*self.maintenance}
        )

    def _collect(self, reply: WatchServicesReply) -> None:
        update = self._update
        for service in reply.services:
            update.services[service.process_guid] = service if service.virtual_address else None
        for instance in reply.instances:
            guid = instance.instance_guid
            known = self._instances.get(guid)
            row = None if instance.state == ServiceInstance.GONE else instance
            # Compared now, so that the last reply of a snapshot does not compare all instances.
            update.instances[guid] = known if known == row else row
        update.crashes.update(each.process_guid for each in reply.instances if each.has_crashed)
        for task in reply.tasks:
            update.tasks[task.task_guid] = task if task.container_address else None
        for peer in reply.peers:
            update.peers[peer.cell_id] = peer if peer.HasField("node") else None
        for each in reply.maintenance:
            update.maintenance[each.domain] = list(each.routes) or None
            update.confined[each.domain] = each.confined or None
        if reply.HasField("policy"):
            update.policy = reply.policy
        if reply.HasField("served"):
            update.served = frozenset(reply.served.domains)
        if reply.HasField("is_private_by_default"):
            update.is_private_by_default = reply.is_private_by_default
        if reply.HasField("dashboard_host"):
            update.dashboard_host = reply.dashboard_host

    def _apply(self, update: _Update) -> bool:
        before = self.peers_version, self.policy, self._served, self.dashboard_host
        changes = DirectoryChanges(
            set(self._store_services(update.services)),
            set(self._store_instances(update.instances)),
            {guid for guid, _, _ in _store(self.tasks, update.tasks)},
            {domain for domain, _, _ in _store(self.maintenance, update.maintenance)},
            update.crashes,
        )
        changes.maintenance.update(key for key, _, _ in _store(self.confined, update.confined))
        self._store_peers(update.peers)
        if update.policy is not None and update.policy != self.policy:
            self.policy = update.policy
        if update.served is not None:
            self._served = update.served
        if update.is_private_by_default not in (None, self.is_private_by_default):
            self.is_private_by_default = not self.is_private_by_default
            changes.services.update(self.services)
        if update.dashboard_host is not None:
            self.dashboard_host = update.dashboard_host
        for reader in self.readers:
            reader.unread.add(changes)
        after = self.peers_version, self.policy, self._served, self.dashboard_host
        return changes != DirectoryChanges() or before != after

    def _store_services(self, rows: Mapping[str, Service | None]) -> Iterator[str]:
        for guid, old, new in _store(self.services, rows):
            if old is not None:
                _remove_from_group(self._by_domain, old.domain, guid)
                for domain in network_domains(old.domain, old.networks):
                    _remove_from_group(self._guests, domain, guid)
            if new is not None:
                self._by_domain.setdefault(new.domain, {})[guid] = new
                for domain in network_domains(new.domain, new.networks):
                    self._guests.setdefault(domain, {})[guid] = new
            yield guid

    def _store_instances(self, rows: Mapping[str, ServiceInstance | None]) -> Iterator[str]:
        """Store instances, and yield the process guid of each one that changed."""
        for guid, old, new in _store(self._instances, rows):
            if old is not None:
                _remove_from_group(self._by_service, old.process_guid, guid)
                self._count_host(old.address, -1)
                yield old.process_guid
            if new is not None:
                self._by_service.setdefault(new.process_guid, {})[guid] = new
                self._count_host(new.address, 1)
                yield new.process_guid

    def _store_peers(self, rows: Mapping[str, NetworkPeer | None]) -> None:
        for cell_id, old, new in _store(self.peers, rows):
            self.peers_version += 1
            self.missing_cells.discard(cell_id)
            if new is not None:
                self._count_host(new.node.host, 1)
                if new.missing:
                    self.missing_cells.add(cell_id)
            if old is not None:
                self._count_host(old.node.host, -1)

    def _count_host(self, host: str, step: int) -> None:
        before = self.hosts.pop(host, 0)
        if after := before + step:
            self.hosts[host] = after
        if not before or not after:
            self.hosts_version += 1


def _store(
    rows: dict[str, _Row], update: Mapping[str, _Row | None]
) -> Iterator[tuple[str, _Row | None, _Row | None]]:
    """Apply the update to `rows`, and yield (key, old value, new value) for each changed entry."""
    for key, new in update.items():
        old = rows.get(key)
        if old is new or old == new:
            continue
        if new is None:
            del rows[key]
        else:
            rows[key] = new
        yield key, old, new


def _remove_absent(snapshot: dict[str, _Row | None], rows: Mapping[str, _Row]) -> None:
    snapshot.update(dict.fromkeys([key for key in rows if key not in snapshot]))


def _remove_from_group(groups: dict[str, dict[str, _Row]], group: str, key: str) -> None:
    del groups[group][key]
    if not groups[group]:
        del groups[group]
