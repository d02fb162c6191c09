"""Reads everything that the health verdict (`diegod.status.health`) depends on."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.models.errors import DomainError
from diegod.status.health import ClusterHealth
from diegod.status.network_findings import isolation_advice, network_findings
from diegod.v1.record_pb2 import Cell

if TYPE_CHECKING:
    from diegod.client import Client


async def read_health(client: "Client", cells: Sequence[Cell] | None = None) -> ClusterHealth:
    """Read the inputs of the health verdict.

    A caller that watches the cells can pass them as `cells`. Raises DomainError if no member
    responds.
    """
    health = ClusterHealth(await client.status())
    if health.status.cells:
        health.cells = cells or [each.cell for each in await client.cells.list()]
        try:
            network = health.network = await client.network()
            advice = isolation_advice(network, health.cells)
            health.findings = [*network_findings(network, health.cells), *advice]
        except DomainError as error:
            health.read_errors.append(f"could not read the state of the network: {error.message}")
    if health.status.bbs.leader_id:
        try:
            health.ingress = await client.ingress.get()
        except DomainError as error:
            health.read_errors.append(f"could not read the state of the routers: {error.message}")
    return health
