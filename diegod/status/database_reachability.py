"""Finds the cells whose containers cannot reach a database's undeclared port. Pure."""

from collections.abc import Set

from diegod.status.peer_findings import named, peer_findings
from diegod.v1.cluster_pb2 import GetNetworkReply


def tunnel_warning(
    name: str, cell_id: str, network: GetNetworkReply, among: Set[str] | None = None
) -> str:
    """Return "" unless a cell reaches the database's cell only through host ports."""
    problems = [
        each
        for each in network.problems
        if each.uses_host_ports and cell_id in (each.cell_id, each.peer_cell_id)
    ]
    others = {x for each in problems for x in (each.cell_id, each.peer_cell_id)} - {cell_id}
    others &= others if among is None else among
    if not others:
        return ""
    fix = next((each.fix for each in peer_findings(problems, network.nodes)), "diegod status")
    return (
        f"containers on {named(sorted(others))} cannot reach database {name}, because "
        f"they have no tunnel to {cell_id}. Fix: {fix}"
    )
