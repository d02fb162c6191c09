"""Adapts a project's ports and network modes to the cluster, and reports what will differ there."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.models.network.published_ports import claim_of, is_loopback
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService
from diegod.v1.cluster_pb2 import GetNetworkReply
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def complete_network(client: "Client", project: ComposeProject) -> None:
    """Change `service.definition` where the cluster requires it, and add to the project's log."""
    lrps = _lrps(project.services)
    if not any(lrp.routes.tcp or lrp.published_ports for _, lrp in lrps):
        return
    network = await client.network()
    for service, lrp in lrps:
        _report_missing_router(service, lrp, network)
        _place_at_addresses(service, lrp, network)
        _report_replicas(service, lrp, network)


def machine_count(network: GetNetworkReply) -> int:
    return len({node.machine_id or node.host for node in network.nodes})


def _lrps(services: Sequence[ComposeService]) -> list[tuple[ComposeService, LrpDefinition]]:
    return [(s, s.definition) for s in services if isinstance(s.definition, LrpDefinition)]


def _report_missing_router(
    service: ComposeService, lrp: LrpDefinition, network: GetNetworkReply
) -> None:
    part = service.fields.get("ports")
    if part and lrp.routes.tcp and network.HasField("routers") and not network.routers:
        ports = ", ".join(str(each.external_port) for each in lrp.routes.tcp)
        how = (
            f"port {ports} is not reachable yet, because the cluster has no router: give a machine "
            "the role router, or publish the port on the service's cell with `mode: host`"
        )
        service.changed(part, "ports", how)


def _place_at_addresses(
    service: ComposeService, lrp: LrpDefinition, network: GetNetworkReply
) -> None:
    """Restrict a service to one machine if a port is bound to that machine's address."""
    bound = (claim_of(each).host_ip for each in lrp.published_ports)
    wanted = {each for each in bound if each not in ("", "::") and not is_loopback(each)}
    if not wanted or not any(node.host_addresses for node in network.nodes):
        return  # a user who is restricted to domains does not see the addresses
    cell_ids = [n.cell_id for n in network.nodes if wanted <= {n.host, *n.host_addresses}]
    if not cell_ids:
        how = (
            f"the service cannot start, because no cell has the address {', '.join(sorted(wanted))}"
        )
        service.changed(service.fields.members["ports"], "ports", how, breaking=True)
    else:
        lrp.placement.constraints.append(f"cell in {', '.join(sorted(cell_ids))}")


def _report_replicas(service: ComposeService, lrp: LrpDefinition, network: GetNetworkReply) -> None:
    machines = machine_count(network)
    if lrp.published_ports and lrp.mode != LrpDefinition.GLOBAL and lrp.instances > machines > 0:
        how = (
            f"only {machines} of {lrp.instances} replicas can start, because a machine can publish "
            f"port {claim_of(lrp.published_ports[0])} only once"
        )
        service.changed(service.fields.members["ports"], "ports", how, breaking=True)
