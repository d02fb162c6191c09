"""Lists the problems of the cluster network, for `status`, `doctor` and the dashboard."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import copy

from diegod.models.network.enforcement import (
    can_isolate,
    can_isolate_by_default,
    has_joined,
    isolation_obstacle,
)
from diegod.models.network.reachability import AccessPolicy
from diegod.status.peer_findings import NetworkFinding, named, peer_findings
from diegod.v1.cluster_pb2 import GetNetworkReply
from diegod.v1.record_pb2 import Cell, ContainerSubnet, NetworkNode, PeerProblem

HOST_PORTS, ISOLATION = "host ports", "isolation"
SUBNET_NOT_ROUTED, ADVICE = "subnet_not_routed", "isolation_recommended"


def network_findings(network: GetNetworkReply, cells: Sequence[Cell]) -> list[NetworkFinding]:
    nodes = {node.cell_id: node for node in network.nodes}
    present = [cell for cell in cells if cell.state == Cell.PRESENT]
    absent = {cell.cell_id for cell in cells if cell.state == Cell.MISSING}
    return [
        *_unenforced_isolation(network, cells, nodes),
        *peer_findings((_without_guess(each, absent) for each in network.problems), network.nodes),
        *host_port_findings(network, present),
    ]


def _without_guess(problem: PeerProblem, missing: Collection[str]) -> PeerProblem:
    """Attribute a blocked tunnel to a starting agent if the peer cell is missing.

    A machine has no tunnel until its agent has started, regardless of its firewall.
    """
    is_guess = problem.cause in (PeerProblem.VXLAN_BLOCKED, PeerProblem.WIREGUARD_BLOCKED)
    if is_guess and problem.peer_cell_id in missing:
        problem = copy(problem)
        problem.cause, problem.uses_host_ports = PeerProblem.AGENT_STARTING, False
    return problem


def isolation_advice(network: GetNetworkReply, cells: Sequence[Cell]) -> Iterator[NetworkFinding]:
    """Report where the default isolation does not apply, although no admin has chosen that."""
    policy, nodes = AccessPolicy(network.policy), {node.cell_id: node for node in network.nodes}
    if names := sorted(policy.open_since_upgrade):
        name = names[0] if len(names) == 1 else "NAME"
        yield NetworkFinding(
            ISOLATION,
            ADVICE,
            (),
            f"other domains can reach the declared ports of {named(names)}, as before the upgrade",
            f"diegod domain isolate {name} --default (or --off, to leave it open)",
        )
    joined = [each for each in cells if has_joined(each, nodes.get(each.cell_id))]
    unable = [each for each in joined if not can_isolate_by_default(each, nodes[each.cell_id])]
    # Without a container backend, a cluster isolates nothing. That matters only between teams.
    is_expected = len(unable) < len(joined) or network.has_restricted_users
    if unable and is_expected and network.policy.isolate_new_domains and not policy.isolates_any:
        why, fix = isolation_obstacle(unable[0], nodes[unable[0].cell_id])
        ids = tuple(each.cell_id for each in unable)
        text = f"the workloads on {named(ids)} can reach other domains: {why}"
        yield NetworkFinding(ISOLATION, ADVICE, ids, text, fix)


def host_port_findings(network: GetNetworkReply, cells: Sequence[Cell]) -> Iterator[NetworkFinding]:
    """Report the cells whose containers are reached through host ports, and why."""
    nodes = {node.cell_id: node for node in network.nodes}
    has_subnets = any(node.subnets for node in network.nodes)
    alike: dict[tuple[str, str, str], list[str]] = {}
    for cell in cells:
        node = nodes.get(cell.cell_id)
        if node is None or not has_joined(cell, node):
            key = ("not_joined", "not in the cluster network yet", "run diegod doctor there")
        elif waiting := [each for each in node.subnets if each.subnet != each.allotted]:
            key = (SUBNET_NOT_ROUTED, *_unrouted(cell.cell_id, waiting[0]))
        elif has_subnets and not node.subnets:
            key = ("no_subnet", "no backend there supports the cluster network", "")
        else:
            continue
        alike.setdefault(key, []).append(cell.cell_id)
    for (kind, why, fix), found in alike.items():
        text = f"{named(found)} {'uses' if len(found) == 1 else 'use'} host ports: {why}"
        yield NetworkFinding(HOST_PORTS, kind, tuple(found), text, fix)


def subnet_text(subnet: ContainerSubnet) -> str:
    """Describe a subnet, and why other cells do not route to it."""
    text = f"{subnet.subnet} ({subnet.backend})"
    if subnet.subnet == subnet.allotted:
        return text
    conflict = f": {subnet.conflict}" if subnet.conflict else ""
    move = f"; moves to {subnet.allotted} when it has no containers" if subnet.allotted else ""
    return f"{text}, not routed{conflict}{move}"


def _unrouted(cell_id: str, subnet: ContainerSubnet) -> tuple[str, str]:
    why = subnet.conflict or f"its subnet {subnet.subnet} is not the allotted one"
    if subnet.fixed:
        setting = f"the subnet setting under [backends.{subnet.backend}]"
        return why, f"diegod cell drain {cell_id}, then remove {setting} and restart diegod there"
    if not subnet.allotted:
        return why, "add a range to [network] container_ranges on the BBS members"
    return why, (
        f"diegod cell drain {cell_id} (the empty cell moves to {subnet.allotted} automatically), "
        f"then diegod cell uncordon {cell_id}"
    )


def _unenforced_isolation(
    network: GetNetworkReply, cells: Sequence[Cell], nodes: Mapping[str, NetworkNode]
) -> Iterator[NetworkFinding]:
    policy = AccessPolicy(network.policy)
    if not policy.isolates_any:
        return
    for cell in cells:
        if not can_isolate(cell, nodes.get(cell.cell_id)):
            why, fix = isolation_obstacle(cell, nodes.get(cell.cell_id))
            text = (
                f"{cell.cell_id} cannot enforce isolation ({why}). It gets no new workloads, but "
                "those that run there can reach isolated domains"
            )
            yield NetworkFinding(ISOLATION, "cannot_isolate", (cell.cell_id,), text, fix, True)
