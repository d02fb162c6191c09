"""Tracks the other members: their latest reports, and the results of this member's probes."""

from collections.abc import Collection
from dataclasses import dataclass, field
from math import inf

from diegod.internal.v1.command_pb2 import Member
from diegod.internal.v1.member_probe_pb2 import MemberAddress, MemberReport

#: A report stays valid long enough for two probes to time out.
FRESH_S = 7.0
#: A check must fail for this long and this often, so that a busy machine causes no alarm.
_FAILING_S = 8.0
_FAILURES = 3


@dataclass
class FailureStreak:
    """The consecutive failures of one check."""

    has_succeeded: bool = False  # at the latest attempt
    count: int = 0
    first_at: float = 0.0
    last_at: float = 0.0

    def record(self, now: float, *, ok: bool) -> None:
        self.has_succeeded = ok
        self.first_at = self.first_at if self.count else now
        self.last_at = now
        self.count = 0 if ok else self.count + 1

    @property
    def is_persistent(self) -> bool:
        return self.count >= _FAILURES and self.last_at - self.first_at >= _FAILING_S


@dataclass
class PeerCondition:
    report: MemberReport = field(default_factory=MemberReport)
    reported_at: float = -inf
    api: FailureStreak = field(default_factory=FailureStreak)
    raft: FailureStreak = field(default_factory=FailureStreak)
    #: Fails while only this side believes that the Raft connection exists.
    link: FailureStreak = field(default_factory=FailureStreak)
    disk_hang: str = ""  # from the member or its supervisor, whose reports can alternate
    disk_hang_at: float = -inf

    def forget_failures(self) -> None:
        """Reset the failures.

        Probes that failed while the member was down prove nothing about its address.
        """
        self.api.count = self.raft.count = self.link.count = 0

    def is_running(self, now: float) -> bool:
        return now - self.reported_at <= FRESH_S and not self.has_failed

    @property
    def has_failed(self) -> bool:
        return self.report.state in (MemberReport.DISK_FAILED, MemberReport.STORE_UNUSABLE)


class PeerTable:
    def __init__(self) -> None:
        self.peers: dict[str, PeerCondition] = {}
        self._clones: dict[tuple[str, str], float] = {}  # by member id and host: the last report
        self._furthest: dict[str, MemberReport] = {}  # by store id

    def set_peers(self, member_ids: Collection[str]) -> None:
        self.peers = {each: self.peers.get(each) or PeerCondition() for each in member_ids}

    def running(self, now: float) -> list[MemberReport]:
        return [peer.report for peer in self.peers.values() if peer.is_running(now)]

    def clones(self, now: float) -> list[tuple[str, str]]:
        """Return the member id and the host of each clone that is running."""
        return sorted(key for key, at in self._clones.items() if now - at <= FRESH_S)

    def is_outdated(self, report: MemberReport) -> bool:
        """Whether the report comes from an old copy of a store.

        A store never loses an applied entry, so only a copy can be behind an earlier report.
        """
        furthest = self._furthest.get(report.store_id, report)
        is_other = furthest.process_id != report.process_id
        return is_other and report.applied_index < furthest.applied_index

    def record(self, report: MemberReport, now: float) -> None:
        if report.state == MemberReport.CLONE:
            self._clones = {key: self._clones[key] for key in self.clones(now)}
            self._clones[report.member_id, report.actual_host] = now
            return
        peer = self.peers.get(report.member_id)
        if peer is None or self.is_outdated(report):
            return
        if report.disk_hangs:
            peer.disk_hang, peer.disk_hang_at = report.detail, now
            if report.state == MemberReport.DISK_FAILED:
                return
        is_other = report.process_id != peer.report.process_id
        if is_other and report.actual_host and peer.api.has_succeeded and peer.is_running(now):
            return  # the process at the recorded address takes precedence
        if is_other or not peer.is_running(now):
            peer.forget_failures()
        peer.report, peer.reported_at = report, now
        if report.state == MemberReport.ACTIVE:
            self._furthest[report.store_id] = report

    def address_of(self, member: Member, members_revision: int) -> MemberAddress:
        """Return the recorded address, unless that member has reported a newer one.

        When all members move, they must find one another before they can change the record.
        """
        peer = self.peers.get(member.member_id)
        if peer and (peer.report.is_moving or peer.report.members_revision > members_revision):
            for each in peer.report.addresses:
                if each.member_id == member.member_id:
                    return each
        return recorded_address(member)


def recorded_address(member: Member) -> MemberAddress:
    return MemberAddress(
        member_id=member.member_id, address=member.address, raft_address=member.raft_address
    )
