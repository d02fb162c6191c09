"""Compares a cell's service directory with the rows of the BBS, without using the feed's code."""

from collections.abc import Iterator

from diegod.internal.v1.ring_pb2 import ServiceInstance
from diegod.models.network.reachability import AccessPolicy, Callee, Scope
from diegod.models.network.service_directory import ServiceDirectory
from diegod.raftbbs.api.cluster.network_policy import network_policy
from diegod.raftbbs.store.state import StateView
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, NetworkNode, Task


def differences(directory: ServiceDirectory, cell_id: str, state: StateView) -> Iterator[str]:
    """Yield missing entries, and entries for services that the cell's containers may not reach."""
    tables, transaction = state.tables, state.transaction
    lrps = [row for _, row in tables.desired_lrps.scan(transaction)]
    instances = [row for _, row in tables.actual_lrps.scan(transaction)]
    tasks = [
        row
        for _, row in tables.tasks.scan(transaction)
        if row.state in (Task.PENDING, Task.RUNNING)
    ]
    workloads: list[ActualLrp | Task] = [*instances, *tasks]
    for row in workloads:
        for domain in (row.domain, *row.needs.network_domains):
            if cell_id in (row.cell_id, row.placed_cell_id) and not directory.serves(domain):
                yield f"domain {domain} is not served"
    policy = network_policy(state)
    access = AccessPolicy(policy)
    closed = {
        (row.cell_id or row.placed_cell_id, port)
        for _, row in state.tables.actual_lrps.scan(state.transaction)
        for port in row.needs.host_ports
        if access.is_isolated(row.domain)
    }
    for at, port in sorted(closed):
        if at:
            policy.closed_host_ports.add(cell_id=at, port=port)
    callers = {rule.from_domain for domain in policy.domains for rule in domain.allow_rules}
    served = {each for each in callers.union(*map(_domains, lrps)) if directory.serves(each)}
    visible = {row.process_guid: row for row in lrps if _is_reachable(row, served, access)}
    guids = {row.process_guid for row in lrps} | {row.process_guid for row in instances}
    present = {cell.cell_id for cell in state.scan(Cell) if cell.state == Cell.PRESENT}
    compared: dict[str, tuple[object, object]] = {
        "policy": (directory.policy, policy),
        "services": (
            {g: (s.virtual_address, list(s.ports)) for g, s in directory.services.items()},
            {g: (row.virtual_address, list(row.ports)) for g, row in visible.items()},
        ),
        "instances": (
            {
                each.instance_guid: (
                    each.state,
                    each.cell_id,
                    each.stopping,
                    each.container_address,
                )
                for guid in guids
                for each in directory.instances(guid)
            },
            {
                row.instance_guid: (
                    *(_state(row), row.cell_id),
                    *(row.stopping, row.net_info.instance_address),
                )
                for row in instances
                if row.process_guid in visible and row.net_info.address
            },
        ),
        "tasks": (
            {guid: task.container_address for guid, task in directory.tasks.items()},
            {
                row.task_guid: row.container_address
                for row in tasks
                if row.container_address and any(map(directory.serves, _domains(row)))
            },
        ),
        "peers": (
            {name: (list(p.node.subnets), p.missing) for name, p in directory.peers.items()},
            {
                node.cell_id: (list(node.subnets), node.cell_id not in present)
                for node in state.scan(NetworkNode)
                if not node.HasField("removed_at")
            },
        ),
    }
    for what, (found, expected) in compared.items():
        if found != expected:
            yield f"{what}: {found}, expected {expected}"


def _domains(row: DesiredLrp | Task) -> set[str]:
    return {row.domain, *(each.split("/")[0] for each in row.networks if "/" in each)}


def _is_reachable(row: DesiredLrp, served: set[str], access: AccessPolicy) -> bool:
    scope = Scope.of(row.domain, row.networks)
    callee = Callee.of_lrp(scope, row.name or row.process_guid, row.ports)
    callers = (Scope.of(domain) for domain in (*served, "any other domain"))
    return bool(served & _domains(row)) or any(
        access.access(caller, callee).is_any for caller in callers
    )


def _state(row: ActualLrp) -> int:
    if row.state == ActualLrp.CLAIMED:
        return ServiceInstance.STARTING
    return ServiceInstance.SERVING if row.routable else ServiceInstance.DRAINING
