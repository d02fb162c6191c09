"""Turns changes of the cluster into rows of the service feed, and decides who receives each. Pure.

A cell receives the services that a container of one of its served domains may reach, with their
instances, the tasks of those domains, all peers, and the policy. A workload in a network of another
domain counts as one of that domain too, so all members of the network receive each other.
"""

from typing import Any

from diegod.internal.v1.ring_pb2 import Service, ServiceInstance, WatchServicesReply
from diegod.models.network.feed_rows import service_callee
from diegod.models.network.reachability import AccessPolicy, Scope, has_same_defaults
from diegod.raftbbs.api.service_feed import rows
from diegod.raftbbs.api.service_feed.cell_domains import CellDomains
from diegod.raftbbs.api.service_feed.topics import Audience, Topics
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    Change,
    DesiredLrp,
    NetworkNode,
    NetworkPolicy,
    Task,
)

_NOBODY: Audience = frozenset()


class NetworkIndex:
    def __init__(self, revision: int) -> None:
        self.topics = Topics(revision)
        self.cell_domains = CellDomains()
        self.policy = NetworkPolicy()
        self._audiences: dict[str, Audience] = {}  # by process guid
        self._services_in: dict[str, dict[str, Service]] = {}  # by domain, then process guid
        self._instance_keys: dict[str, dict[str, None]] = {}  # by process guid
        self._nodes: dict[str, NetworkNode] = {}
        self._present: set[str] = set()
        self._access = AccessPolicy(self.policy)
        self._allowed_from: dict[str, set[str]] = {}  # domain -> the domains in its allow rules
        self._waiting_cells: dict[str, None] = {}
        self.topics.put(None, "policy", encode(policy=self.policy), b"")

    def take_waiting_cells(self) -> list[str]:
        """Return the cells that are about to start a container, or whose domains have changed."""
        cell_ids, self._waiting_cells = [*self._waiting_cells], {}
        return cell_ids

    def apply(self, change: Change, now: float) -> None:
        is_removed = change.verb == Change.REMOVED
        match change.WhichOneof("row"):
            case "desired_lrp":
                self._set_service(change.desired_lrp, is_removed)
            case "actual_lrp":
                self._set_instance(change.actual_lrp, is_removed, now)
            case "task":
                self._set_task(change.task, is_removed, now)
            case "cell":
                self._set_cell(change.cell, is_removed)
            case "network_node":
                self._set_node(change.network_node, is_removed)

    def set_policy(self, policy: NetworkPolicy) -> None:
        old = self.policy
        if policy == old:
            return
        self.policy, self._access = policy, AccessPolicy(policy)
        self._allowed_from = {
            domain.domain: {rule.from_domain for rule in domain.allow_rules}
            for domain in policy.domains
        }
        self.topics.put(None, "policy", encode(policy=policy), b"", is_urgent=True)
        is_default_new = not has_same_defaults(old, policy)
        for name in self._services_in if is_default_new else _changed_domains(old, policy):
            for guid, service in self._services_in.get(name, {}).items():
                self._set_audience(guid, self._audience(service))

    def expire(self, now: float) -> None:
        self._waiting_cells.update(dict.fromkeys(self.cell_domains.expire(now)))
        self.topics.expire(now)

    def _set_service(self, row: DesiredLrp, is_removed: bool) -> None:
        guid = row.process_guid
        key, service = f"service/{guid}", None if is_removed else rows.network_service(row)
        if service is None:
            _discard(self._services_in, row.domain, guid)
            self.topics.remove(self._audiences.get(guid, _NOBODY), key)
            self._set_audience(guid, _NOBODY)
            return
        self._services_in.setdefault(row.domain, {})[guid] = service
        audience, is_changed = self._audience(service), guid in self._audiences
        self._set_audience(guid, audience)
        removal = encode(services=[{"process_guid": guid}])
        self.topics.put(audience, key, encode(services=[service]), removal, is_urgent=is_changed)

    def _set_audience(self, guid: str, audience: Audience) -> None:
        before = self._audiences.pop(guid, _NOBODY)
        if audience != _NOBODY:
            self._audiences[guid] = audience
        if before != audience:
            keys = (f"service/{guid}", *self._instance_keys.get(guid, ()))
            self.topics.move(keys, before, audience)

    def _audience(self, service: Service) -> Audience:
        callee = service_callee(service)
        if self._access.public_ports(callee):
            return None
        callers = self._allowed_from.get(service.domain, ())
        allowed = (each for each in callers if self._access.access(Scope.of(each), callee).is_any)
        return callee.scope.domains.union(allowed)

    def _place(self, key: str, row: Task | ActualLrp, is_active: bool, now: float) -> None:
        """Record a workload's cell, and update that cell without delay if it is new there.

        A new container must find the services that it depends on.
        """
        cell_id = (row.cell_id or row.placed_cell_id) if is_active else ""
        if self.cell_domains.place(key, cell_id, row.domain, now, row.needs.network_domains):
            self._waiting_cells[cell_id] = None

    def _set_instance(self, row: ActualLrp, is_removed: bool, now: float) -> None:
        key, audience = (
            f"instance/{row.instance_guid}",
            self._audiences.get(row.process_guid, _NOBODY),
        )
        self._place(key, row, not is_removed, now)
        instance = None if is_removed else rows.network_instance(row)
        if instance is None:
            _discard(self._instance_keys, row.process_guid, key)
            # A suspect instance has already left the rotation.
            self.topics.remove(audience, key, is_urgent=row.presence != ActualLrp.SUSPECT)
            return
        self._instance_keys.setdefault(row.process_guid, {})[key] = None
        is_urgent = _leaves_rotation(self.topics.get(audience, key), instance)
        removal = encode(instances=[{"instance_guid": row.instance_guid}])
        self.topics.put(audience, key, encode(instances=[instance]), removal, is_urgent=is_urgent)

    def _set_task(self, row: Task, is_removed: bool, now: float) -> None:
        key, audience = f"task/{row.task_guid}", frozenset((row.domain, *row.needs.network_domains))
        is_active = not is_removed and row.state in (Task.PENDING, Task.RUNNING)
        self._place(key, row, is_active, now)
        if is_active and (address := rows.task_address(row)) is not None:
            removal = encode(tasks=[{"task_guid": row.task_guid}])
            self.topics.put(audience, key, encode(tasks=[address]), removal)
        else:
            self.topics.remove(audience, key)

    def _set_cell(self, cell: Cell, is_removed: bool) -> None:
        if cell.state == Cell.PRESENT and not is_removed:
            self._present.add(cell.cell_id)
        else:
            self._present.discard(cell.cell_id)
        self._update_peer(cell.cell_id)

    def _set_node(self, node: NetworkNode, is_removed: bool) -> None:
        if is_removed:
            self._nodes.pop(node.cell_id, None)
        else:
            self._nodes[node.cell_id] = node
        self._update_peer(node.cell_id)
        self._waiting_cells[node.cell_id] = None

    def _update_peer(self, cell_id: str) -> None:
        key, node = f"peer/{cell_id}", self._nodes.get(cell_id)
        peer = None if node is None else rows.network_peer(node, cell_id in self._present)
        if peer is None:
            self.topics.remove(None, key)
        else:
            removal = encode(peers=[{"cell_id": cell_id}])
            self.topics.put(None, key, encode(peers=[peer]), removal, is_urgent=peer.missing)


def encode(**fields: Any) -> bytes:
    return WatchServicesReply(**fields).SerializeToString(deterministic=True)


def _leaves_rotation(encoded: bytes | None, new: ServiceInstance) -> bool:
    if encoded is None:
        return False
    old = WatchServicesReply.FromString(encoded).instances[0]
    stops_serving = old.state == ServiceInstance.SERVING != new.state
    flags = ("suspect", "stopping", "unproven", "ready_revision")  # a new primary displaces the old
    return stops_serving or any(getattr(new, each) > getattr(old, each) for each in flags)


def _changed_domains(old: NetworkPolicy, new: NetworkPolicy) -> list[str]:
    before = {each.domain: each for each in old.domains}
    after = {each.domain: each for each in new.domains}
    return [name for name in before | after if before.get(name) != after.get(name)]


def _discard(groups: dict[str, dict[str, Any]], group: str, key: str) -> None:
    if group in groups:
        groups[group].pop(key, None)
        if not groups[group]:
            del groups[group]
