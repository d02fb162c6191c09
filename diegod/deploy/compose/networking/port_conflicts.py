"""Finds the published ports of a project that are in use, before anything is stored.

Conflicts between routes are found by `kept_routes`. A host process is visible only if the cluster
runs on this machine; elsewhere, the cell reports it when the instance starts.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.compose.networking.network_steps import machine_count
from diegod.models.definitions.rows import lrp_row
from diegod.models.network.published_ports import (
    PortClaim,
    automatic_range_conflict,
    claims_of,
    first_overlap,
    fixed_claims,
)
from diegod.models.network.workload_names import name_of
from diegod.specs.apply_order import Document
from diegod.v1.cluster_pb2 import GetNetworkReply
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp
from diegod.world import host_sockets

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class _Holder:
    """An LRP and the ports that it occupies."""

    domain: str
    name: str
    on_cell: tuple[PortClaim, ...]
    on_routers: tuple[PortClaim, ...]
    machines: int  # on how many machines it occupies `on_cell`

    @classmethod
    def of(cls, lrp: DesiredLrp, machines: int) -> "_Holder":
        on_cell = (*claims_of(lrp.needs.published_ports), *fixed_claims(lrp.needs.host_ports))
        routed = (PortClaim(e.external_port, e.external_port, udp=False) for e in lrp.routes.tcp)
        count = machines if lrp.mode == LrpDefinition.GLOBAL else lrp.instances
        return cls(lrp.domain, name_of(lrp), on_cell, tuple(routed), 0 if lrp.stopped else count)


async def port_conflicts(
    client: "Client", documents: Iterable[Document], leaving: Collection[DesiredLrp] = ()
) -> list[str]:
    """Return a line for each conflict. `leaving`: the LRPs that the deployment removes."""
    rows = [_row(each) for each in documents if isinstance(each, LrpDefinition)]
    if not any(row.needs.published_ports or row.needs.host_ports or row.routes.tcp for row in rows):
        return []
    network = await client.network()
    machines = machine_count(network)
    wanted = [_Holder.of(row, machines) for row in rows]
    replaced = {(each.domain, name_of(each)) for each in (*rows, *leaving)}
    stored = [_Holder.of(each, machines) for each in await client.lrps.list() if not each.removing]
    others = [each for each in stored if (each.domain, each.name) not in replaced]
    found = []
    for number, holder in enumerate(wanted):
        why = next(_conflicts(holder, [*others, *wanted[:number]], stored, network), "")
        found += [f"{holder.name}: {why}"] if why and holder.machines else []
    return found


def _row(definition: LrpDefinition) -> DesiredLrp:
    row = lrp_row(definition)
    row.instances = definition.instances if definition.HasField("instances") else 1
    return row


def _conflicts(
    own: _Holder, others: Sequence[_Holder], stored: Sequence[_Holder], network: GetNetworkReply
) -> Iterator[str]:
    rivals = [each for each in others if each.machines and first_overlap(own.on_cell, each.on_cell)]
    if rivals and sum(each.machines for each in rivals) >= machine_count(network):
        yield _used_by(own.on_cell, rivals[0].on_cell, rivals[0])
    automatic = [range(node.first_host_port, node.last_host_port + 1) for node in network.nodes]
    problems = [automatic_range_conflict(own.on_cell, each) for each in automatic]
    if problems and all(problems):
        yield problems[0]
    if _is_on_this_machine(network):
        yield from _local_conflicts(own, others, stored, network)


def _local_conflicts(
    own: _Holder, others: Sequence[_Holder], stored: Sequence[_Holder], network: GetNetworkReply
) -> Iterator[str]:
    """Yield the port conflicts on this machine.

    Only a dev cluster, whose cells have loopback addresses, is known to have its router here.
    """
    has_router = all(node.host.startswith("127.") for node in network.nodes)
    on_routers = own.on_routers if has_router else ()
    for other in others:
        if has_router and first_overlap(own.on_cell, other.on_routers):
            yield _used_by(own.on_cell, other.on_routers, other)
        if other.machines and first_overlap(on_routers, other.on_cell):
            yield _used_by(on_routers, other.on_cell, other)
    # The router, Docker or an instance in the host's network listens on the ports of stored LRPs.
    explained = [claim for each in stored for claim in (*each.on_cell, *each.on_routers)]
    shared = set(network.router_http_ports)
    for claim in (*own.on_cell, *(each for each in on_routers if each.first not in shared)):
        known = [each.numbers for each in explained if each.overlaps(claim)]
        numbers = (port for port in claim.numbers if not any(port in each for each in known))
        if port := host_sockets.first_in_use(claim.host_ip, numbers, udp=claim.udp):
            user = "a router" if port in shared and not claim.udp else "a process on this machine"
            used = claim._replace(first=port, last=port)
            yield f"port {used} is already used by {user}: publish another port"


def _used_by(wanted: Sequence[PortClaim], taken: Sequence[PortClaim], holder: _Holder) -> str:
    port = first_overlap(wanted, taken)
    return f"port {port} is already published by {holder.name} in domain {holder.domain}"


def _is_on_this_machine(network: GetNetworkReply) -> bool:
    """Whether the cell runs on this machine, judging by its bridge, whose name is unique."""
    bridges = [[subnet.bridge for subnet in node.subnets] for node in network.nodes]
    return bool(bridges) and all(any(map(host_sockets.has_interface, each)) for each in bridges)
