"""Decides whether the cluster is healthy, for the CLI, the dashboard and the alerts.

The verdict covers the platform, and whether data could be recovered. An LRP that crashes or lacks
capacity does not change it.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from diegod.models.cluster.alarms import fix_text
from diegod.models.cluster.disk_hang import HANG_KIND
from diegod.models.network.encryption import UNENCRYPTED
from diegod.status.peer_findings import NetworkFinding
from diegod.v1.cluster_pb2 import Alarm, GetNetworkReply, GetStatusReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Cell, DesiredLrp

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
        is_complete = bool(self.status.bbs.leader_id) and not self.read_errors
        return [
            *_of_control_plane(self.status),
            *(HealthProblem("bbs", "unknown", "bbs", each) for each in self.read_errors),
            *cell_problems(self.cells, self.status.bbs.known_alarms),
            *_of_alarms(self.status),
            *_of_network(self.findings),
            *router_problems(self.ingress, has_routes=is_complete and self.status.routed_lrps > 0),
        ]

    @property
    def is_healthy(self) -> bool:
        return not self.problems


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


def cell_problems(cells: Iterable[Cell], alarms: Iterable[Alarm]) -> Iterator[HealthProblem]:
    explained = {each.about for each in alarms if each.kind in ("disk", "start", HANG_KIND)}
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


def is_problem(alarm: Alarm) -> bool:
    """Whether the alarm affects the health verdict.

    A summary does not: it repeats a problem of the network or of a router, which has its own entry.
    """
    if alarm.kind == UNENCRYPTED:
        return True
    return not (alarm.is_warning or alarm.is_summary or alarm.kind in _WARNING_KINDS)


def _of_alarms(status: GetStatusReply) -> Iterator[HealthProblem]:
    for each in status.bbs.known_alarms:
        if is_problem(each):
            about = each.about or "bbs"
            yield HealthProblem(
                "alarm", each.kind, about, each.what, each.fix, each.command, each.node_id
            )


def _of_network(findings: Sequence[NetworkFinding]) -> Iterator[HealthProblem]:
    """Yield the network's problems.

    A blocked tunnel is a problem even if declared ports still work through host ports.
    """
    for each in findings:
        if each.is_failure or each.kind in _TUNNEL_KINDS:
            yield HealthProblem("network", each.kind, ",".join(each.cell_ids), each.text, each.fix)


def needs_router(lrp: DesiredLrp) -> bool:
    return bool(lrp.routes.http or lrp.routes.tcp) and not (lrp.stopped or lrp.removing)


def router_problems(ingress: GetIngressReply, *, has_routes: bool) -> Iterator[HealthProblem]:
    if has_routes and not (ingress.routers or ingress.is_partial):
        what = "LRPs have routes, but the cluster has no router to serve them"
        command = "diegod config set cell.router true"
        yield HealthProblem("router", "no_router", "routes", what, command=command)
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
