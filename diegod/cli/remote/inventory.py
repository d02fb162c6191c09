"""Lists the machines that a cluster knows, with their addresses and roles. Pure."""

from dataclasses import dataclass, field

from diegod.security.hosts import split_address
from diegod.views.cluster_health import ClusterHealth


@dataclass
class ClusterMachine:
    node_id: str
    host: str = ""  # the cluster has no address for a machine that is only a router or a brain
    roles: list[str] = field(default_factory=list)
    ssh: str = ""  # the setting `ssh.NAME`


def machines_of(health: ClusterHealth) -> dict[str, ClusterMachine]:
    """Return the machines by node ID, without cells whose loss has been accepted."""
    routers = {each.node_id for each in health.ingress.routers}
    found: dict[str, ClusterMachine] = {}
    for role, node_id, address in (
        *(("bbs", each.member_id, each.address) for each in health.status.bbs.members),
        *(("cell", each.cell_id, each.address) for each in health.cells if not each.loss_accepted),
        *(("router", name, "") for name in routers),
    ):
        machine = found.setdefault(node_id, ClusterMachine(node_id))
        machine.roles.append(role)
        if address and not machine.host:
            machine.host = split_address(address)[0]
    if brain := health.status.brain_id:
        found.setdefault(brain, ClusterMachine(brain, roles=["brain"]))
    for name, machine in found.items():
        machine.ssh = health.status.ssh_destinations.get(name, "")
    return found
