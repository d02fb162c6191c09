"""Detects the changes after which the network policy must be built again, and tracks host ports.

Building it reads all domains, so frequent changes, such as marking one fresh, must not cause that.
"""

from collections.abc import Iterator

from diegod.models.network.allow_rules import has_access_settings
from diegod.models.network.published_ports import is_loopback
from diegod.models.network.reachability import AccessPolicy
from diegod.v1.definition_pb2 import PublishedPort
from diegod.v1.record_pb2 import ActualLrp, CellPublishedPort, Change, Domain, NetworkPolicy


class PolicyChanges:
    def __init__(self) -> None:
        self._rules: dict[str, object] = {}  # by domain, if it has any
        #: By instance guid: its domain, its cell and its fixed host ports, if it has any.
        self._fixed_ports: dict[str, tuple[str, str, tuple[int, ...]]] = {}
        #: The same for the published ports that containers can reach.
        self._published: dict[str, tuple[str, str, tuple[PublishedPort, ...]]] = {}

    def note(self, change: Change) -> bool:
        """Record a change, and return whether the row's own part of the policy differs."""
        is_removed = change.verb == Change.REMOVED
        if change.HasField("domain"):
            return self._note_domain(change.domain, is_removed=is_removed)
        if change.HasField("actual_lrp"):
            fixed = self._note_instance(change.actual_lrp, is_removed=is_removed)
            return self._note_published(change.actual_lrp, is_removed=is_removed) or fixed
        return False

    def with_host_ports(self, policy: NetworkPolicy) -> NetworkPolicy:
        """Add the fixed host ports of isolated instances, from the moment that they are placed."""
        access = AccessPolicy(policy)
        closed = {
            (cell_id, port)
            for domain, cell_id, ports in self._fixed_ports.values()
            if access.is_isolated(domain)
            for port in ports
        }
        for cell_id, port in sorted(closed):
            policy.closed_host_ports.add(cell_id=cell_id, port=port)
        for _, (domain, cell_id, published) in sorted(self._published.items()):
            for each in published if access.is_isolated(domain) else ():
                policy.closed_published_ports.add(cell_id=cell_id, domain=domain, port=each)
        if access.confined:
            policy.ports_closed_to_confined.extend(
                each for each in self._host_ports() if not access.is_isolated(each.domain)
            )
        return policy

    def _host_ports(self) -> Iterator[CellPublishedPort]:
        for _, (domain, cell_id, published) in sorted(self._published.items()):
            for port in published:
                yield CellPublishedPort(cell_id=cell_id, domain=domain, port=port)
        for domain, cell_id, numbers in sorted(self._fixed_ports.values()):
            for port in (
                PublishedPort(host_port=n, udp=udp) for n in numbers for udp in (False, True)
            ):
                yield CellPublishedPort(cell_id=cell_id, domain=domain, port=port)

    def _note_domain(self, row: Domain, *, is_removed: bool) -> bool:
        before = self._rules.pop(row.domain, None)
        isolated = row.isolated if row.HasField("isolated") else None
        rules = [(each.from_domain, each.service, each.port) for each in row.allow_rules]
        if not is_removed and has_access_settings(row):
            self._rules[row.domain] = (isolated, row.confined, row.open_since_upgrade, rules)
        return before != self._rules.get(row.domain)

    def _note_instance(self, row: ActualLrp, *, is_removed: bool) -> bool:
        before = self._fixed_ports.pop(row.instance_guid, None)
        cell_id = row.cell_id or row.placed_cell_id
        if not is_removed and cell_id and row.needs.host_ports:
            self._fixed_ports[row.instance_guid] = (row.domain, cell_id, (*row.needs.host_ports,))
        return before != self._fixed_ports.get(row.instance_guid)

    def _note_published(self, row: ActualLrp, *, is_removed: bool) -> bool:
        before = self._published.pop(row.instance_guid, None)
        cell_id = row.cell_id or row.placed_cell_id
        ports = tuple(each for each in row.needs.published_ports if not is_loopback(each.host_ip))
        if not is_removed and cell_id and ports:
            self._published[row.instance_guid] = (row.domain, cell_id, ports)
        return before != self._published.get(row.instance_guid)
