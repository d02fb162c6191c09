"""Tests the WireGuard handshakes of a machine that has joined, before its roles start."""

import asyncio
from pathlib import Path

from diegod.config.schema import Settings
from diegod.node.roles import mesh
from diegod.process import identity
from diegod.rpc.client import ClusterClient
from diegod.rpc.ring import RingClient
from diegod.security.identity import Role
from diegod.v1.cluster_pb2 import Alarm
from diegod.wireguard.plain_hosts import PlainHosts
from diegod.world import Clock, Ids

#: The other machines read a new key within seconds, and WireGuard retries every 5 s.
_HANDSHAKE_S = 30.0


async def check_mesh(settings: Settings, clock: Clock, ids: Ids) -> Alarm | None:
    """Return the fault that would block this machine's container traffic."""
    role = next((each for each in (Role.CELL, Role.ROUTER) if each in settings.roles), None)
    if role is None:
        return None
    data = Path(settings.node.data_dir)
    PlainHosts(data).retain(())  # the directory may have files of an earlier installation
    dialer = identity.load(settings, role, clock).dialer()
    bbs = RingClient(ClusterClient(dialer, settings.cluster.endpoints, clock, ids))
    try:
        trial = mesh.make_mesh(settings, bbs, data)
        return await trial.check(_HANDSHAKE_S) if trial else None
    finally:
        await asyncio.to_thread(mesh.remove, settings)  # wireguard-go would end with this session
        await bbs.close()
        await dialer.close()
