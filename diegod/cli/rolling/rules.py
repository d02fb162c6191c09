"""Decides which machine a rolling operation restarts next, and whether it may continue. Pure."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from diegod.cli.remote.inventory import ClusterMachine
from diegod.v1.cluster_pb2 import GetBbsStatusReply, GetStatusReply
from diegod.v1.record_pb2 import ActualLrp
from diegod.views.cluster_health import ClusterHealth
from diegod.views.problems import is_critical, problem_line

_REDUNDANT_VOTERS = 3


@dataclass(frozen=True)
class UpgradeObstacle:
    kind: str  # for --ignore
    text: str

    def __str__(self) -> str:
        return f"{self.text} [{self.kind}]"


def in_order(machines: Iterable[ClusterMachine], leader_id: str) -> list[ClusterMachine]:
    """Order: followers, the leader, brains, cells, routers. Servers go before their clients."""

    def rank(machine: ClusterMachine) -> tuple[int, bool, str]:
        roles = machine.roles or ["brain"]  # the cluster does not list standby brains
        first = min(map(["bbs", "brain", "cell", "router"].index, roles))
        return first, machine.node_id == leader_id, machine.node_id

    return sorted(machines, key=rank)


def needs_for_quorum(bbs: GetBbsStatusReply, node_id: str) -> bool:
    """Whether a cluster that should survive this member's restart would lose its quorum."""
    voters = {each.member_id: each.connected for each in bbs.members if not each.learner}
    others = sum(connected for name, connected in voters.items() if name != node_id)
    return len(voters) >= _REDUNDANT_VOTERS and node_id in voters and others <= len(voters) // 2


def is_needed_for_api(bbs: GetBbsStatusReply, node_id: str) -> bool:
    """Whether the BBS has too few voters to keep a quorum without this machine."""
    voters = [each.member_id for each in bbs.members if not each.learner]
    return node_id in voters and len(voters) < _REDUNDANT_VOTERS


def obstacles(
    health: ClusterHealth, before: ClusterHealth, ignored: Collection[str]
) -> list[UpgradeObstacle]:
    """Return the problems that block the next machine.

    `before` is from before the last machine was restarted. A workload's own failure blocks nothing,
    but the loss of instances that worked until then does.
    """
    blocking = (each for each in health.problems if each.blocks_restarts)
    found = [UpgradeObstacle(each.kind, problem_line(each)) for each in blocking]
    failed = [x for x in before.problems if x.source == "workload" and (x.count or is_critical(x))]
    failed += (each for each in health.problems if each.is_of_preview)
    excused = {subject for each in failed for subject in (each.subject, *each.affected)}
    found += _lost_instances(health.status, before.status, excused)
    return [each for each in found if each.kind not in ignored]


def unexpected_stops(before: Iterable[ActualLrp], after: Iterable[ActualLrp]) -> list[str]:
    """Describe each running instance that has restarted, unless its LRP was updated or removed."""
    now = {(row.process_guid, row.index): row for row in after}
    stops = []
    for old in before:
        new = now.get((old.process_guid, old.index))
        if new is None or old.state != ActualLrp.RUNNING or old.stopping:
            continue
        has_restarted = new.instance_guid != old.instance_guid or new.crash_count > old.crash_count
        if has_restarted and new.definition_revision == old.definition_revision:
            why = f": {new.crash_reason}" if new.crash_count and new.crash_reason else ""
            stops.append(f"{old.process_guid}/{old.index} stopped unexpectedly{why}")
    return stops


def _lost_instances(
    now: GetStatusReply, before: GetStatusReply, excused: Collection[str]
) -> Iterator[UpgradeObstacle]:
    """Yield an obstacle for each LRP that lacks instances now, but did not before."""
    known = {each.process_guid for each in before.short_lrps}
    is_truncated = before.short_lrps_total > len(known)
    if not is_truncated:
        for each in now.short_lrps:
            if (name := each.process_guid) not in known and f"lrp/{name}" not in excused:
                text = f"LRP {name} has {each.running} of {each.desired} instances"
                yield UpgradeObstacle("instances", f"{text}. Run: diegod explain {name}")
    elif (more := now.short_lrps_total - before.short_lrps_total) > 0:
        yield UpgradeObstacle("instances", f"{more} more LRPs have too few instances")
