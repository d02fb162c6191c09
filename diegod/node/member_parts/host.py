"""Describes this machine to the member's probes, and stores what they need across restarts."""

import asyncio
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from diegod.config.schema import Settings
from diegod.internal.v1.member_probe_pb2 import MemberAddress
from diegod.models.network.host_port import host_of
from diegod.node.member_parts.reports import members_file, saved_members
from diegod.process.identity import RoleIdentity
from diegod.raftbbs.member import Member
from diegod.raftbbs.monitor.probes import PROBE_EVERY_S, MemberHost, PendingMove
from diegod.raftbbs.offline.bootstrap import voter
from diegod.rpc.channel import GrpcDialer
from diegod.security.credentials import channel_credentials
from diegod.security.errors import SecurityError
from diegod.security.files import PUBLIC, write_over
from diegod.world import Clock
from diegod.world.own_address import has_host, replacement_of

_RECONNECT_S = 8.0


def move_marker(settings: Settings) -> Path:
    """Return the file that marks an address change.

    While this file exists, the address in the settings replaces the one in the member list.

    Without it they may differ on purpose, as with a proxy in front of the member.
    """
    return Path(settings.node.data_dir) / "address-changed"


def member_host(settings: Settings, dialer: GrpcDialer) -> MemberHost:
    return MemberHost(
        has_address=lambda address: has_host(host_of(address)),
        replacement=lambda address: replacement_of(host_of(address)),
        move=_pending_move(settings),
        probe_dialer=dialer,
    )


def probe_dialer(who: RoleIdentity, clock: Clock) -> GrpcDialer:
    """Return a dialer that reconnects regularly.

    A new firewall rule usually does not affect open connections.
    """
    token_of = lru_cache(maxsize=1)(lambda period: object())
    return GrpcDialer(
        lambda: channel_credentials(who.source.latest()),
        lambda: token_of(clock.monotonic() // _RECONNECT_S),
    )


def _pending_move(settings: Settings) -> PendingMove | None:
    marker, own = move_marker(settings), voter(settings)
    if not marker.exists():
        return None
    to = MemberAddress(member_id=own.id, address=own.api_address, raft_address=own.raft_address)
    return PendingMove(to, settings.cluster.endpoints, lambda: marker.unlink(missing_ok=True))


async def keep_members_saved(settings: Settings, member: Member) -> None:
    saved = saved_members(settings)
    while True:
        addresses = [each.address for each in member.members.members]
        if addresses != saved:
            content = "\n".join(addresses).encode()
            with suppress(SecurityError):  # a full disk has its own alarm
                await asyncio.to_thread(write_over, members_file(settings), content, PUBLIC)
                saved = addresses
        await asyncio.sleep(PROBE_EVERY_S)
