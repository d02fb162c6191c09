"""A local copy of all services and their instances' addresses, as the BBS reports them. Pure."""

from collections.abc import Iterable, Iterator

from diegod.internal.v1.ring_pb2 import (
    NetworkPeer,
    Service,
    ServiceInstance,
    TaskAddress,
    WatchServicesReply,
)
from diegod.v1.record_pb2 import NetworkPolicy, RouteMaintenance


class ServiceDirectory:
    def __init__(self) -> None:
        self.services: dict[str, Service] = {}
        self._instances: dict[str, ServiceInstance] = {}  # by their guids
        self._of_service: dict[str, dict[str, ServiceInstance]] = {}
        self._beginning: list[WatchServicesReply] = []
        self.revision = 0
        self.is_whole = False  # also of a cluster in which nothing has happened yet: revision 0
        self.names_changes = 0  # how often something has changed that names depend on
        self._changes: dict[str, int] = {}
        self.tasks: dict[str, TaskAddress] = {}  # by task guid
        self.peers: dict[str, NetworkPeer] = {}  # by cell id, including this cell
        self.policy = NetworkPolicy()  # replaced when it changes, never modified
        self.maintenance: dict[str, list[RouteMaintenance]] = {}  # by domain; only for routers
        self._served: frozenset[str] | None = None  # None: the BBS sends all services

    def serves(self, domain: str) -> bool:
        """Whether everything that the containers of this domain may reach is known."""
        return self._served is None or domain in self._served

    def forget_place(self) -> None:
        """What comes next is a beginning; until it is whole, what is known stays."""
        self.revision, self.is_whole = 0, False
        self._beginning = []

    def take(self, reply: WatchServicesReply) -> bool:
        """Whether something is different now."""
        if self.is_whole:
            self.revision = max(self.revision, reply.revision)
            return self._note(reply)
        self._beginning.append(reply)
        if not reply.rows_end:
            return False
        self.services, self._instances, self._of_service = {}, {}, {}
        self.tasks, self.peers, self.policy, self._served = {}, {}, NetworkPolicy(), None
        self.maintenance = {}
        for each in self._beginning:
            self._note(each)
        self._beginning, self.revision, self.is_whole = [], reply.revision, True
        return True

    def instances(self, process_guid: str) -> Iterable[ServiceInstance]:
        return self._of_service.get(process_guid, {}).values()

    def changes(self, process_guid: str) -> int:
        """How often something of this service has changed: what is made of it is good till then."""
        return self._changes.get(process_guid, 0)

    def ports(self) -> Iterator[tuple[Service, int]]:
        """Every port of every service."""
        for service in self.services.values():
            for port in service.ports:
                yield service, port.container_port

    def _note(self, reply: WatchServicesReply) -> bool:
        before = len(self.services), len(self._instances)
        changed = False
        for service in reply.services:
            guid = service.process_guid
            self._count(guid)
            self.names_changes += 1
            if not service.virtual_address:
                self.services.pop(guid, None)
            elif self.services.get(guid) != service:
                self.services[guid] = service
                changed = True
        for instance in reply.instances:
            changed |= self._note_instance(instance)
        changed |= self._note_network(reply)
        for each in reply.maintenance:
            changed |= self.maintenance.pop(each.domain, []) != list(each.routes)
            if each.routes:
                self.maintenance[each.domain] = list(each.routes)
        return changed or before != (len(self.services), len(self._instances))

    def _note_network(self, reply: WatchServicesReply) -> bool:
        for task in reply.tasks:
            if task.container_address:
                self.tasks[task.task_guid] = task
            else:
                self.tasks.pop(task.task_guid, None)
        for peer in reply.peers:
            if peer.HasField("node"):
                self.peers[peer.cell_id] = peer
            else:
                self.peers.pop(peer.cell_id, None)
        if reply.HasField("policy"):
            self.policy = reply.policy
            self.names_changes += 1
        if reply.HasField("served"):
            self._served = frozenset(reply.served.domains)
        has_settings = reply.HasField("policy") or reply.HasField("served")
        return bool(reply.tasks or reply.peers) or has_settings

    def _note_instance(self, instance: ServiceInstance) -> bool:
        guid = instance.instance_guid
        known = self._instances.pop(guid, None)
        if known is not None:
            del self._of_service[known.process_guid][guid]
            self._count(known.process_guid)
        if instance.state != ServiceInstance.GONE:
            self._instances[guid] = instance
            self._of_service.setdefault(instance.process_guid, {})[guid] = instance
            self._count(instance.process_guid)
            service = self.services.get(instance.process_guid)
            self.names_changes += service is None or instance.index >= service.instances
        return known != instance and (known is not None or instance.state != ServiceInstance.GONE)

    def _count(self, process_guid: str) -> None:
        self._changes[process_guid] = self._changes.get(process_guid, 0) + 1
