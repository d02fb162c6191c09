"""The alarms about BBS members. Every member uses the same text, so `status` shows each once."""

import shlex

from diegod.internal.v1.member_probe_pb2 import MemberAddress, MemberReport
from diegod.models.cluster.disk_hang import HANG_FIX, HANG_KIND
from diegod.models.network.host_port import host_of
from diegod.raftbbs.core.members.peer_table import FRESH_S, PeerCondition
from diegod.v1.cluster_pb2 import Alarm


def peer_alarm(
    at: MemberAddress, peer: PeerCondition, now: float, *, is_connected: bool
) -> Alarm | None:
    """Return the alarm about another member, if any.

    A member that is simply down gets no alarm, because `status` shows it as not connected.
    """
    if now - peer.disk_hang_at <= FRESH_S:
        return disk_hang_alarm(at.member_id, peer.disk_hang)
    if peer.has_failed:
        return _failure_alarm(peer.report)
    ports = ((at.address, peer.api), (at.raft_address, peer.raft))
    silent = [address for address, streak in ports if streak.is_persistent]
    if not silent or not (is_connected or peer.is_running(now)):
        return None
    if peer.is_running(now) and peer.report.actual_host and len(silent) == len(ports):
        return address_alarm(at, peer.report.actual_host)
    addresses = " and ".join(silent)
    fix = f"allow TCP to {addresses} from the cluster's machines in each firewall"
    if not peer.is_running(now):
        fix = f"check whether {at.member_id} has stalled, or waits for its disk. If not, {fix}"
    return _alarm("member_unreachable", at.member_id, f"is unreachable at {addresses}", fix)


def disk_hang_alarm(member_id: str, detail: str) -> Alarm:
    return _alarm(HANG_KIND, member_id, f"is blocked: {detail}", HANG_FIX)


def address_alarm(at: MemberAddress, actual_host: str) -> Alarm:
    what = f"is recorded at {host_of(at.address)}, but its machine has the address {actual_host}"
    alarm = _alarm("member_address", at.member_id, what)
    alarm.command = f"diegod machine set-address {shlex.quote(actual_host)}"
    alarm.node_id = at.member_id
    return alarm


def clone_alarm(member_id: str, host: str) -> Alarm:
    what = f"has a clone or an old copy of its store at {host}, which does not vote"
    fix = (
        "shut that machine down. If the original is lost, move the store away and run "
        "`diegod bbs join ADDRESS --replace` there instead"
    )
    return _alarm("member_clone", member_id, what, fix)


def _failure_alarm(report: MemberReport) -> Alarm:
    name, detail = report.member_id, report.detail.rstrip(".")
    if report.state == MemberReport.STORE_UNUSABLE:
        return _alarm("member_store", name, f"cannot start: {detail}")
    fix = "free disk space, or make the file system writable. The member restarts automatically"
    return _alarm("member_disk", name, f"has stopped: {detail}", fix)


def _alarm(kind: str, member_id: str, what: str, fix: str = "") -> Alarm:
    what = f"BBS member {member_id} {what}"
    return Alarm(kind=kind, about=f"bbs/{member_id}", what=what, fix=fix)
