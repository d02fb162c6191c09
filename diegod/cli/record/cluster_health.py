"""Decides whether the cluster is healthy, for `status` and for commands that wait for health.

The verdict covers the platform. An LRP that crashes or lacks capacity does not change it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.cli.record.network_findings import isolation_advice, network_findings, read_network
from diegod.cli.record.peer_findings import NetworkFinding
from diegod.models.cluster.alarms import fix_text
from diegod.models.errors import DomainError
from diegod.v1.cluster_pb2 import GetNetworkReply, GetStatusReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Cell

if TYPE_CHECKING:
    from diegod.client import Client

#: Alarms about a future outage. Earlier releases do not mark them as warnings.
_WARNING_KINDS = ("backup", "certificate")
_TUNNEL_KINDS = ("vxlan_blocked", "wireguard_blocked", "no_tunnel", "agent_starting")
#: These parts of a router affect only single certificates.
_CERTIFICATE_PARTS = ("acme", "certificates")


@dataclass(frozen=True)
class HealthProblem:
    source: str  # bbs, brain, cell, alarm, network, router or emitter
    kind: str  # for scripts, such as cell_missing
    about: str
    what: str
    fix: str = ""
    command: str = ""
    node_id: str = ""  # the machine on which to run `command`; empty: any client

    @property
    def line(self) -> str:
        fix = fix_text(self.fix, self.command, self.node_id)
        return f"{self.what}. {fix}" if fix else self.what


@dataclass
class ClusterHealth:
    status: GetStatusReply
    cells: Sequence[Cell] = ()
    network: GetNetworkReply = field(default_factory=GetNetworkReply)
    findings: Sequence[NetworkFinding] = ()
    ingress: GetIngressReply = field(default_factory=GetIngressReply)
    read_errors: list[str] = field(default_factory=list)

    @property
    def problems(self) -> list[HealthProblem]:
        return [
            *_of_control_plane(self.status),
            *(HealthProblem("bbs", "unknown", "bbs", each) for each in self.read_errors),
            *_of_cells(self.cells, self.status),
            *_of_alarms(self.status),
            *_of_network(self.findings),
            *_of_routers(self.ingress),
        ]

    @property
    def is_healthy(self) -> bool:
        return not self.problems


async def read_health(client: "Client") -> ClusterHealth:
    """Raises DomainError if the cluster does not respond."""
    health = ClusterHealth(await client.status())
    if health.status.cells:
        health.cells = [each.cell for each in await client.cells.list()]
        try:
            network = health.network = await read_network(client)
            health.findings = [*network_findings(network, health.cells), *isolation_advice(network)]
        except DomainError as error:
            health.read_errors.append(f"could not read the state of the network: {error.message}")
    if health.status.bbs.leader_id:
        try:
            health.ingress = await client.ingress.get()
        except DomainError as error:
            health.read_errors.append(f"could not read the state of the routers: {error.message}")
    return health


def _of_control_plane(status: GetStatusReply) -> Iterator[HealthProblem]:
    bbs = status.bbs
    if not bbs.leader_id:
        what, fix = "the BBS has no leader", "start a majority of its members"
        yield HealthProblem("bbs", "no_leader", "bbs", what, fix)
    explained = {each.about for each in _of_alarms(status)}
    for member in bbs.members:
        if not member.connected and f"bbs/{member.member_id}" not in explained:
            what = f"BBS member {member.member_id} is not connected to {bbs.member_id}"
            fix = f"start its machine and diegod-control, and allow TCP to {member.raft_address}"
            yield HealthProblem("bbs", "member_disconnected", member.member_id, what, fix)
    if not status.brain_id:
        fix = "start diegod-control on a machine with the role brain"
        yield HealthProblem("brain", "no_brain", "brain", "no brain is active", fix)


def _of_cells(cells: Sequence[Cell], status: GetStatusReply) -> Iterator[HealthProblem]:
    explained = {each.about for each in status.bbs.known_alarms if each.kind in ("disk", "start")}
    for cell in cells:
        name = cell.cell_id
        if f"cell/{name}" in explained:
            continue
        if cell.state == Cell.MISSING and not cell.loss_accepted:
            fix = (
                "start its machine, or read `journalctl -u diegod-cell` there. If it is "
                f"permanently lost: diegod machine rm {name}"
            )
            yield HealthProblem("cell", "cell_missing", name, f"cell {name} is missing", fix)
        elif cell.state == Cell.PRESENT and cell.unhealthy_reason and not cell.blocked_by_isolation:
            what = f"cell {name} accepts no new workloads: {cell.unhealthy_reason}"
            yield HealthProblem("cell", "cell_unhealthy", name, what)


def _of_alarms(status: GetStatusReply) -> Iterator[HealthProblem]:
    for each in status.bbs.known_alarms:
        if not (each.is_warning or each.is_summary or each.kind in _WARNING_KINDS):
            about = each.about or "bbs"
            yield HealthProblem(
                "alarm", each.kind, about, each.what, each.fix, each.command, each.node_id
            )


def _of_network(findings: Sequence[NetworkFinding]) -> Iterator[HealthProblem]:
    """A blocked tunnel is a problem even if declared ports still work through host ports."""
    for each in findings:
        if each.is_failure or each.kind in _TUNNEL_KINDS:
            yield HealthProblem("network", each.kind, ",".join(each.cell_ids), each.text, each.fix)


def _of_routers(ingress: GetIngressReply) -> Iterator[HealthProblem]:
    for router in ingress.routers:
        name = router.node_id
        if not router.is_reporting:
            fix = (
                "start its machine, or read `journalctl -u 'diegod-*'` there. If it is "
                f"permanently lost: diegod machine rm {name}"
            )
            what = f"router {name} is not reporting"
            yield HealthProblem("router", "router_silent", name, what, fix)
            continue
        for each in router.problems:
            if not each.hostname and each.part not in _CERTIFICATE_PARTS:
                what = f"router {name}: {each.part}: {each.message}"
                yield HealthProblem("emitter", "router_failing", name, what)
