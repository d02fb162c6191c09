"""Preserves routes that users added to a Compose service, and detects route conflicts."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.cli.record.workloads import stored_lrp
from diegod.models.network.routes import claims
from diegod.models.network.workload_names import name_of
from diegod.specs.apply_order import Document
from diegod.specs.compose.project import PORTS_TAG
from diegod.v1.definition_pb2 import LrpDefinition, Routes

if TYPE_CHECKING:
    from diegod.client import Client


async def keep_routes(client: "Client", documents: Iterable[Document]) -> None:
    """A file has no word for host names, so those that a service has stay with it. Published ports
    that no earlier file has asked for do, too."""
    for each in documents:
        if not isinstance(each, LrpDefinition):
            continue
        if found := await stored_lrp(client, each):
            _keep(each, found.desired_lrp.definition)


def _keep(definition: LrpDefinition, stored: LrpDefinition) -> None:
    of_file = set(stored.metric_tags.get(PORTS_TAG, "").split())
    ports = {each.container_port for each in definition.ports}
    known = set(claims(definition.routes))
    given = Routes(
        http=stored.routes.http,
        tcp=[each for each in stored.routes.tcp if str(each.external_port) not in of_file],
    )
    # A port that the file binds to one address is not declared, but a route to it needs that.
    routed = {*(each.port for each in given.http), *(each.port for each in given.tcp)}
    bound = {each.container_port for each in definition.published_ports if not each.udp}
    for port in sorted((routed & bound) - ports):
        ports.add(definition.ports.add(container_port=port).container_port)
    for http in given.http:
        if http.port in ports:
            definition.routes.http.append(http)
    for tcp in given.tcp:
        if tcp.port in ports and not known & set(claims(Routes(tcp=[tcp]))):
            definition.routes.tcp.append(tcp)


async def taken_routes(client: "Client", documents: Iterable[Document]) -> list[str]:
    """A line for each that another LRP has."""
    wanted = {
        claim: (each.domain, name_of(each))
        for each in documents
        if isinstance(each, LrpDefinition)
        for claim in claims(each.routes)
    }
    if not wanted:
        return []
    owners = {
        claim: (lrp.domain, name_of(lrp))
        for lrp in await client.lrps.list()
        for claim in claims(lrp.routes)
    }
    return [
        f"{own[1]}: {claim} is already routed to {owners[claim][1]} in domain {owners[claim][0]}"
        for claim, own in wanted.items()
        if owners.get(claim, own) != own
    ]
