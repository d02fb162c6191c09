"""ClusterService: reports this member's version and status, and a summary of the cluster."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress

import diegod
from diegod.contracts import INTERFACE_VERSION
from diegod.models.cluster.alarms import alarm_text
from diegod.models.errors import DomainError
from diegod.models.settings.keys import SSH
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.raftbbs.api.cluster.overview import overview
from diegod.raftbbs.api.cluster.settings import is_admin
from diegod.raftbbs.api.instance_index import InstanceIndex
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.resources.deleted_data import purge_alarms
from diegod.raftbbs.api.resources.volume_alarms import (
    failover_readiness,
    read_obstacles,
    shortened_alarms,
    visible_volumes,
    volume_alarms,
)
from diegod.raftbbs.api.workloads.lock_admission import lock_alarms
from diegod.raftbbs.core.clocks.clock_alarms import CLOCK_SKEW_S_MAX
from diegod.raftbbs.core.resources.settings import named_values
from diegod.raftbbs.member import Member
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.cluster import ClusterApi
from diegod.security.identity import Principal
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.status.database_notes import database_notes
from diegod.v1 import cluster_pb2 as api
from diegod.v1.database_pb2 import Database
from diegod.v1.user_pb2 import User

_SERVICE = "diegod.v1.ClusterService"
API_VERSION = "v1"
_MEMBER_S = 1.5


class ClusterService:
    def __init__(
        self,
        handle: MemberHandle,
        connected: Callable[[str], bool],
        dialer: Dialer | None = None,
        index: InstanceIndex | None = None,
    ) -> None:
        self._handle = handle
        self._index = index or InstanceIndex()
        self._connected = connected
        self._dialer = dialer

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/GetVersion": self.get_version,
            f"{_SERVICE}/GetBbsStatus": self.get_bbs_status,
            f"{_SERVICE}/GetStatus": self.get_status,
            f"{_SERVICE}/Rekey": self.rekey,
        }

    async def get_version(
        self, request: api.GetVersionRequest, caller: Principal
    ) -> api.GetVersionReply:
        identity = self._handle.member.identity
        return api.GetVersionReply(
            version=diegod.__version__,
            api_version=API_VERSION,
            store_format=identity.store_format,
            plugin_interface=INTERFACE_VERSION,
            cluster_name=identity.cluster_name,
            cluster_id=identity.cluster_id,
        )

    async def get_bbs_status(
        self, request: api.GetBbsStatusRequest, caller: Principal
    ) -> api.GetBbsStatusReply:
        member, leadership = self._handle.member, self._handle.member.leadership
        with self._handle.state() as state:
            counters, comparison = state.counters(), state.last_comparison()
        encryption = member.rekey_progress()
        alarms = _alarms(member)
        return api.GetBbsStatusReply(
            member_id=member.identity.member_id,
            cluster_id=member.identity.cluster_id,
            leader_id=leadership.leader_id,
            leader_address=member.leader_address,
            term=leadership.term,
            commit_index=leadership.commit_index,
            applied_index=leadership.applied_index,
            log_first_index=leadership.log_first,
            log_last_index=leadership.log_last,
            revision=counters.revision,
            epoch=member.identity.epoch,
            replicated_time=stamp(counters.at_ns),
            members=self._members(),
            store_bytes=member.environment.used_bytes(),
            watches=len(member.feed),
            clock_offset_s=member.clock_offset_s,
            cluster_format=counters.cluster_format,
            alarms=[alarm_text(each) for each in alarms if not each.is_summary],
            known_alarms=alarms,
            saved_before_upgrade=member.saved_before_upgrade,
            free_disk_bytes=member.free_disk_bytes,
            queued_writes=member.load.queued_writes,
            hash_index=comparison.index if comparison else 0,
            hash=comparison.state_hash if comparison else b"",
            members_revision=member.members.revision,
            key_names=encryption.key_names,
            rekey_percent=encryption.percent,
        )

    async def rekey(self, request: api.RekeyRequest, caller: Principal) -> api.RekeyReply:
        """Report the progress of this member's re-encryption.

        It starts automatically if the member finds values with an inactive key at startup. Keys are
        read only at startup.
        """
        progress = self._handle.member.rekey_progress()
        return api.RekeyReply(
            percent=progress.percent,
            active_key=progress.active_key,
            key_names=progress.key_names,
        )

    async def get_status(
        self, request: api.GetStatusRequest, caller: Principal
    ) -> api.GetStatusReply:
        await self._handle.read(request.stale)
        obstacles = await read_obstacles(self._handle, self._dialer)
        bbs = await self.get_bbs_status(api.GetBbsStatusRequest(), caller)
        async with self._handle.snapshot() as state:
            reply, now = await overview(state, self._index), state.counters().at_ns / NS_PER_S
            if is_admin(state, caller):
                reply.ssh_destinations.update(named_values(state, SSH))
            volumes = visible_volumes(state, caller)
            of_volumes = volume_alarms(state, volumes, now, bbs.members, obstacles)
            of_volumes = shortened_alarms(of_volumes)
            domains = (state.user(caller.id) or User()).domains
            of_volumes += [*await lock_alarms(state, domains), *purge_alarms(state, domains)]
            notes = database_notes(state.scan(Database), TOOLS_VERSION, now)
            if obstacles is not None and (
                readiness := failover_readiness(state, caller, bbs.members, obstacles)
            ):
                reply.failover.CopyFrom(readiness)
        reply.bbs.CopyFrom(bbs)
        if not request.stale:
            for other in await asyncio.gather(*map(self._status_of, self.other_addresses())):
                _add_alarms(reply.bbs, other)
        reply.bbs.alarms.extend(map(alarm_text, (*of_volumes, *notes)))
        reply.bbs.known_alarms.extend((*of_volumes, *notes))
        return reply

    def other_addresses(self) -> list[str]:
        """Return the addresses of the leader and the other connected members.

        The leader has the alarms of cells and routers, and each member has its own.
        """
        member = self._handle.member
        leader = "" if member.leadership.leads else member.leader_address
        others = (e for e in member.members.members if e.member_id != member.identity.member_id)
        connected = (each.address for each in others if self._connected(each.member_id))
        return [each for each in dict.fromkeys([leader, *connected]) if each]

    async def _status_of(self, address: str) -> api.GetBbsStatusReply:
        """Query another member's status.

        An unreachable leader causes an alarm, so that the cluster does not appear healthy.
        """
        reply = await self.ask_member(address)
        if reply is None and address == self._handle.member.leader_address:
            what = f"the alarms of the leader are unknown: it did not respond at {address}"
            alarm = api.Alarm(kind="unknown", what=what)
            return api.GetBbsStatusReply(alarms=[what], known_alarms=[alarm])
        return reply or api.GetBbsStatusReply()

    async def ask_member(self, address: str) -> api.GetBbsStatusReply | None:
        """Return another member's status, or None if it does not respond."""
        row, request = ClusterApi.GET_BBS_STATUS, api.GetBbsStatusRequest()
        with suppress(DomainError):
            if self._dialer is not None:
                return await self._dialer.call(address, row, request, _MEMBER_S)
        return None

    def _members(self) -> list[api.BbsMember]:
        member = self._handle.member
        listed = described(member)
        matches = member.leadership.matches
        for each in listed:
            is_own = each.member_id == member.identity.member_id
            each.connected = is_own or self._connected(each.member_id)
            if (offset_s := member.clock_offsets_s.get(each.member_id)) is not None:
                each.clock_offset_s = offset_s
            if member.leadership.leads:
                own_match = member.leadership.log_last
                each.match_index = own_match if is_own else matches.get(each.member_id, 0)
        return listed


def _add_alarms(status: api.GetBbsStatusReply, other: api.GetBbsStatusReply) -> None:
    texts = set(status.alarms)
    status.alarms.extend(each for each in other.alarms if each not in texts)
    status.known_alarms.extend(each for each in other.known_alarms if alarm_text(each) not in texts)


def _alarms(member: Member) -> Sequence[api.Alarm]:
    """Return this member's alarms.

    If all clocks agree, an alarm about the cluster's time needs no action.
    """
    offsets_s = member.clock_offsets_s.values()
    agree = max(offsets_s, default=0) - min(offsets_s, default=0) <= CLOCK_SKEW_S_MAX
    return [
        *member.own_alarms,
        *(api.Alarm(kind="log", what=what) for what in member.leadership.alarms),
        *(api.Alarm(kind="clock", what=what, is_warning=agree) for what in member.clock_alarms),
    ]


def described(member: Member) -> list[api.BbsMember]:
    """Return this member's view of the member list, with the store ID of each member."""
    return [
        api.BbsMember(
            member_id=each.member_id,
            address=each.address,
            raft_address=each.raft_address,
            learner=each.learner,
            store_id=member.store_of(each.member_id),
        )
        for each in member.members.members
    ]
