"""Finds the problems of the BBS, the brain, the cells and the network between them."""

from collections.abc import Iterator

from diegod.models.cluster.disk_hang import HANG_KIND
from diegod.models.hints.lists import listed
from diegod.models.timestamps import seconds
from diegod.status.network_findings import isolation_advice, network_findings
from diegod.status.peer_findings import NetworkFinding
from diegod.status.problems.facts import (
    CLUSTER,
    CRITICAL,
    HOST_FAULT,
    RESTART_S,
    WARNING,
    Candidate,
    ProblemFacts,
    alert,
)
from diegod.v1.problem_pb2 import AlertId, ClusterProblem
from diegod.v1.record_pb2 import Cell

#: These are critical even if declared ports still work through host ports.
_TUNNEL_KINDS = ("vxlan_blocked", "wireguard_blocked", "no_tunnel", "agent_starting")
_MEMBER_ALERT = "DiegodFollowerBehind"
#: A cell reports that its own tunnel is broken only after several probes.
_NETWORK_ALERT_AFTER_S = 15.0


def machine_problems(facts: ProblemFacts, now: float) -> Iterator[Candidate]:
    yield from _of_control_plane(facts)
    explained = {x.about for _, x in facts.alarms if x.kind in ("disk", "start", HANG_KIND)}
    for cell in facts.cells:
        if f"cell/{cell.cell_id}" not in explained:
            yield from _of_cell(cell)
    if facts.status.HasField("mass_loss"):
        yield _of_mass_loss(facts, now)
    if facts.cells and facts.network.ByteSize():
        findings = network_findings(facts.network, facts.cells)
        findings += isolation_advice(facts.network, facts.cells)
        yield from (_of_network(each, facts) for each in findings)


def platform_problem(
    source: str, kind: str, about: str, subject: str, cause: str, fix: str = ""
) -> ClusterProblem:
    return ClusterProblem(
        source=source,
        kind=kind,
        about=about,
        subject=subject,
        cause=cause,
        fix=fix,
        severity=CRITICAL,
        blocks_restarts=True,
    )


def unknown_problem(cause: str) -> ClusterProblem:
    return platform_problem("bbs", "unknown", "bbs", CLUSTER, cause)


def _of_control_plane(facts: ProblemFacts) -> Iterator[Candidate]:
    bbs = facts.status.bbs
    if not bbs.leader_id:
        cause, fix = "the BBS has no leader", "start a majority of its members"
        yield Candidate(platform_problem("bbs", "no_leader", "bbs", CLUSTER, cause, fix))
    yield from (Candidate(unknown_problem(each)) for each in facts.read_errors)
    explained = {each.about for _, each in facts.alarms if not each.is_warning}
    for member in bbs.members:
        name, subject = member.member_id, f"bbs/{member.member_id}"
        fix = f"start its machine and diegod-control, and allow TCP to {member.raft_address}"
        if not member.connected and subject not in explained:
            cause = f"BBS member {name} is not connected to {bbs.member_id}"
            problem = platform_problem("bbs", "member_disconnected", name, subject, cause, fix)
        elif member.connected and name in facts.silent_members:
            cause = f"BBS member {name} is not responding, so its alarms are unknown"
            fix = f"check the load of its machine, and allow TCP to {member.address}"
            problem = platform_problem("bbs", "member_silent", name, subject, cause, fix)
            problem.severity, problem.blocks_restarts = WARNING, False
        else:
            continue
        problem.alerts.extend(alert(_MEMBER_ALERT, name))
        yield Candidate(problem)
    if not facts.status.brain_id:
        cause, fix = "no brain is active", "start diegod-control on a machine with the role brain"
        yield Candidate(platform_problem("brain", "no_brain", "brain", CLUSTER, cause, fix))


def _of_cell(cell: Cell) -> Iterator[Candidate]:
    name, subject = cell.cell_id, f"cell/{cell.cell_id}"
    if cell.state == Cell.MISSING and not cell.loss_accepted:
        cause = f"cell {name} is missing: it has stopped sending heartbeats"
        fix = (
            "start its machine, or read `journalctl -u diegod-cell` there. If it is "
            f"permanently lost, remove it with `diegod machine rm {name}`"
        )
        problem = platform_problem("cell", "cell_missing", name, subject, cause, fix)
        problem.command = f"diegod explain cell:{name}"
        problem.alerts.extend(alert("DiegodCellMissing", name))
        yield Candidate(problem, alert_after_s=RESTART_S, since=seconds(cell.since))
    elif cell.state == Cell.PRESENT and cell.unhealthy_reason and not cell.blocked_by_isolation:
        cause = f"cell {name} accepts no new workloads: {cell.unhealthy_reason}"
        problem = platform_problem("cell", "cell_unhealthy", name, subject, cause)
        problem.command, problem.node_id = "diegod doctor", name
        problem.alerts.extend(
            alert("DiegodCellDiskFull", name)
            if cell.short_of_disk
            else alert(HOST_FAULT, f"{subject} cell_unhealthy")
        )
        yield Candidate(problem)


def _of_mass_loss(facts: ProblemFacts, now: float) -> Candidate:
    """It is a warning, because each of the missing cells is a critical problem."""
    loss = facts.status.mass_loss
    named = f" ({listed(loss.cell_ids)})" if loss.cell_ids else ""
    problem = ClusterProblem(
        source="brain",
        kind="mass_loss",
        severity=WARNING,
        subject=CLUSTER,
        cause=f"{loss.lost} of {loss.of} cells were lost at once{named}: nothing is stopped or "
        f"replaced for {max(0, round(seconds(loss.until) - now))} s",
        fix="start their machines, or accept the loss if it is permanent",
        command="diegod status --accept-loss",
        alerts=alert("DiegodMassLoss", CLUSTER),
    )
    return Candidate(problem, alert_after_s=RESTART_S)


def _of_network(finding: NetworkFinding, facts: ProblemFacts) -> Candidate:
    cells = finding.cell_ids
    subject = f"cell/{cells[0]}" if cells else CLUSTER
    problem = platform_problem(
        "network", finding.kind, ",".join(cells), subject, finding.text, finding.fix
    )
    problem.affected.extend(f"cell/{each}" for each in cells[1:])
    if not (finding.is_failure or finding.kind in _TUNNEL_KINDS):
        problem.severity, problem.blocks_restarts = WARNING, False
        return Candidate(problem)
    reporters = {each.cell_id for each in facts.network.problems}
    abouts = [f"cell/{each} tunnel" for each in cells if each in reporters]
    for about in abouts or [f"{subject} {finding.kind}"]:
        problem.alerts.append(AlertId(name=HOST_FAULT, about=about))
    return Candidate(problem, alert_after_s=_NETWORK_ALERT_AFTER_S)
