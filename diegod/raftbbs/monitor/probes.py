"""Exchanges reports with the other members, and probes both of their ports (decision 0046)."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from diegod.internal.v1.member_probe_pb2 import MemberAddress, MemberReport, RaftProbe
from diegod.models.cluster.disk_hang import HANG_S, hang_text
from diegod.models.cluster.size import timeout_factor
from diegod.models.errors import DomainError, Reason
from diegod.models.network.host_port import host_of
from diegod.raftbbs.api.cluster.machine_addresses import public_hosts
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.core.cluster.membership import voters
from diegod.raftbbs.core.members import alarms, leadership, participation
from diegod.raftbbs.core.members.peer_table import (
    FailureStreak,
    PeerCondition,
    PeerTable,
)
from diegod.raftbbs.links import Links
from diegod.raftbbs.member import Member
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import MemberProbeApi, RaftProbeApi
from diegod.security.identity import Principal
from diegod.v1.cluster_pb2 import Alarm
from diegod.world import Clock

PROBE = "diegod.internal.v1.MemberProbeService/Probe"
RAFT_PROBE = "diegod.internal.v1.RaftProbeService/Probe"
PROBE_EVERY_S = 2.0
_TIMEOUT_S = 3.0


class ClonedStoreError(Exception):
    """This process runs on a copy of a member's store, and must never take part in Raft."""


@dataclass(frozen=True)
class PendingMove:
    """A new address that the operator has set, and that the member list does not have yet."""

    to: MemberAddress
    seeds: Sequence[str]  # API addresses at which other members may be
    on_recorded: Callable[[], None]


@dataclass(frozen=True)
class MemberHost:
    """A member's machine. The functions receive HOST:PORT addresses, and must not block."""

    has_address: Callable[[str], bool] = lambda address: True
    #: Returns the IP address that has replaced the given one on this machine, or "".
    replacement: Callable[[str], str] = lambda address: ""
    move: PendingMove | None = None
    probe_dialer: Dialer | None = None


class MemberProbes:
    def __init__(
        self,
        member: Member,
        links: Links,
        dialer: Dialer,
        clock: Clock,
        host: MemberHost,
        process_id: str,
    ) -> None:
        self._member = member
        self._id = member.identity.member_id
        self._links = links
        self._dialer = host.probe_dialer or dialer
        self._now = clock.monotonic
        self._host = host
        self._process_id = process_id
        self._own_api = FailureStreak()
        self._actual_host = ""
        self._handicap = leadership.Handicap.NONE
        self.table = PeerTable()
        self.move = host.move
        self.is_active = False
        #: Set when a member has checked this store, or when none has responded.
        self.store_checked = asyncio.Event()
        #: Set when this process is known to be at its address.
        self.address_confirmed = asyncio.Event()
        self.update_peers()

    def addresses(self) -> dict[str, MemberAddress]:
        record = self._member.members
        found = {m.member_id: self.table.address_of(m, record.revision) for m in record.members}
        return {**found, self._id: self.move.to} if self.move else found

    def update_peers(self) -> None:
        others = {name: at.raft_address for name, at in self.addresses().items()}
        others.pop(self._id, None)
        self.table.set_peers(others)
        self._links.set_peers(others)

    def running_peers(self) -> list[MemberReport]:
        return self.table.running(self._now())

    def connected_voters(self) -> dict[str, PeerCondition]:
        names = voters(self._member.members)
        peers = self.table.peers.items()
        return {name: peer for name, peer in peers if name in names and self._links.up(name)}

    def handicap(self) -> leadership.Handicap:
        is_short = self._member.is_short_of_space
        self._handicap = leadership.own_handicap(
            self._id, self.running_peers(), self._handicap, is_short=is_short
        )
        return self._handicap

    def alarms(self) -> list[Alarm]:
        now, addresses = self._now(), self.addresses()
        found = [
            alarms.peer_alarm(addresses[name], peer, now, is_connected=self._links.up(name))
            for name, peer in self.table.peers.items()
        ]
        found += [alarms.clone_alarm(*clone) for clone in self.table.clones(now)]
        is_reached = any(self._id in each.reached for each in self.running_peers())
        is_lost = self._actual_host and self._own_api.is_persistent and not is_reached
        if is_lost and self._id in addresses and not self._is_public(addresses[self._id]):
            found.append(alarms.address_alarm(addresses[self._id], self._actual_host))
        if hang := self._disk_hang():
            found.append(alarms.disk_hang_alarm(self._id, hang))
        return [each for each in found if each is not None]

    def _disk_hang(self) -> str:
        if self._member.step_s < HANG_S:
            return ""
        return hang_text(str(self._member.environment.path.parent))

    def _is_public(self, own: MemberAddress) -> bool:
        """Whether this member's address is a public one.

        A firewall may keep a machine from reaching its own address outside a NAT.
        """
        return host_of(own.address) in public_hosts(MemberHandle(self._member)).values()

    def report(self) -> MemberReport:
        member, peers, hang = self._member, self.table.peers, self._disk_hang()
        return MemberReport(
            member_id=self._id,
            state=MemberReport.ACTIVE if self.is_active else MemberReport.WAITING,
            store_id=member.identity.store_id,
            process_id=self._process_id,
            epoch=member.identity.epoch,
            applied_index=member.leadership.applied_index,
            has_leader=bool(member.leadership.leader_id),
            handicap=self.handicap(),
            actual_host=self._actual_host,
            reached=[name for name in peers if peers[name].api.has_succeeded],
            unreached=[name for name in peers if peers[name].api.is_persistent],
            connected=[name for name in peers if self._links.up(name)],
            addresses=self.addresses().values(),
            members_revision=member.members.revision,
            is_moving=self.move is not None,
            disk_hangs=bool(hang),
            detail=hang,
        )

    async def on_probe(self, request: MemberReport, caller: Principal) -> MemberReport:
        if caller.id != request.member_id:
            message = f"{caller} is not allowed to report for {request.member_id!r}"
            raise DomainError(Reason.PERMISSION_DENIED, message)
        if caller.id != self._id and request.store_id:
            self.address_confirmed.set()
        self._record(request)
        reply = self.report()
        reply.caller_is_outdated = self.table.is_outdated(request)
        return reply

    async def on_raft_probe(self, request: RaftProbe, caller: Principal) -> RaftProbe:
        return request

    async def run(self) -> None:
        """Probe the members until cancelled. Raises ClonedStoreError."""
        try:
            while True:
                started_at = self._now()
                await self._probe_all()
                self.store_checked.set()
                await asyncio.sleep(started_at + PROBE_EVERY_S - self._now())
        except BaseExceptionGroup as errors:
            raise errors.exceptions[0] from None

    async def _probe_all(self) -> None:
        addresses = self.addresses()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._check_own_address(addresses.get(self._id)))
            for name, peer in self.table.peers.items():
                group.create_task(self._probe_api(addresses[name], peer))
                group.create_task(self._probe_raft(addresses[name], peer))
            for seed in sorted(self._seeds() - {at.address for at in addresses.values()}):
                group.create_task(self._exchange_reports(seed))

    def _seeds(self) -> set[str]:
        """Return other addresses to try: members may have moved while this one was down."""
        learned = {
            at.address
            for report in self.running_peers()
            for at in report.addresses
            if at.member_id in report.reached and at.member_id != self._id
        }
        return learned.union(self.move.seeds if self.move else ())

    async def _check_own_address(self, own: MemberAddress | None) -> None:
        """Check which process responds at this member's recorded address.

        Behind NAT, the address is never on a local interface, so only a probe can show that.
        """
        if own is None or self._host.has_address(own.address):
            self._actual_host = ""
            self._own_api.record(self._now(), ok=True)
            self.address_confirmed.set()
            return
        self._actual_host = self._host.replacement(own.address)
        reply = await self._exchange_reports(own.address)
        self._own_api.record(self._now(), ok=reply is not None)
        if reply is not None and participation.is_clone(self.report(), reply):
            raise ClonedStoreError(f"the original is running at {own.address}")

    async def _probe_api(self, at: MemberAddress, peer: PeerCondition) -> None:
        reply = await self._exchange_reports(at.address)
        name, now = at.member_id, self._now()
        peer.api.record(now, ok=reply is not None and reply.member_id == name)
        if not (peer.is_running(now) or self._links.up(name)):
            peer.forget_failures()
        is_denied = peer.is_running(now) and self._id not in peer.report.connected
        peer.link.record(now, ok=not (is_denied and self._links.up(name)))
        if peer.link.is_persistent:  # TCP takes minutes to notice that an address is gone
            peer.link.count = 0
            self._links.disconnect(name)

    async def _probe_raft(self, at: MemberAddress, peer: PeerCondition) -> None:
        ok = True
        try:
            await self._dialer.call(at.raft_address, RaftProbeApi.PROBE, RaftProbe(), _TIMEOUT_S)
        except DomainError:
            ok = False
        peer.raft.record(self._now(), ok=ok)

    async def _exchange_reports(self, address: str) -> MemberReport | None:
        """Exchange reports with the member at an address. Return None if nothing responds."""
        try:
            reply: MemberReport = await self._dialer.call(
                address,
                MemberProbeApi.PROBE,
                self.report(),
                _TIMEOUT_S * timeout_factor(self._member.leased_cells),
            )
        except DomainError:
            return None
        if reply.caller_is_outdated:
            raise ClonedStoreError(f"{reply.member_id} has seen a later state of this store")
        self._record(reply)
        if reply.member_id != self._id:
            self.store_checked.set()
        return reply

    def _record(self, report: MemberReport) -> None:
        """Record a member's report, unless it is from another store or epoch.

        The Raft handshake rejects a member with another store, and reports that.
        """
        if report.store_id:
            is_known = self._member.store_of(report.member_id) in ("", report.store_id)
            if not is_known or report.epoch != self._member.identity.epoch:
                return
        self.table.record(report, self._now())
        self.update_peers()
