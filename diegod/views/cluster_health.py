"""Reads the list of problems, with the state of the machines that its commands need too."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.client.problems import read_problems
from diegod.models.errors import DomainError
from diegod.status.problems.machines import unknown_problem
from diegod.v1.cluster_pb2 import GetNetworkReply, GetStatusReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import Cell

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass
class ClusterHealth:
    status: GetStatusReply
    cells: Sequence[Cell] = ()
    network: GetNetworkReply = field(default_factory=GetNetworkReply)
    ingress: GetIngressReply = field(default_factory=GetIngressReply)
    problems: Sequence[ClusterProblem] = ()


async def read_health(client: "Client") -> ClusterHealth:
    """Raises DomainError if no member responds. Anything else that is unreadable is a problem."""
    health = ClusterHealth(await client.status())
    health.problems = (await read_problems(client)).problems
    if health.status.cells:
        health.cells = [each.cell for each in await client.cells.list()]
    try:
        if health.status.bbs.leader_id:
            health.ingress = await client.ingress.get()
            health.network = await client.network() if health.cells else health.network
    except DomainError as error:
        cause = f"could not read the state of the routers and the network: {error.message}"
        health.problems = [unknown_problem(cause), *health.problems]
    return health
