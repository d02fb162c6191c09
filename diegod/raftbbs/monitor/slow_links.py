"""Raises alarms about slow links. It sends nothing: the kernel measures the API's connections."""

import asyncio

from diegod.models.network.host_port import host_of
from diegod.process.listeners import round_trips
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.core.members.link_delays import ROUND_S, LinkDelays
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import NetworkNode


async def watch_links(handle: MemberHandle, api_port: int) -> None:
    delays, own_id = LinkDelays(), handle.member.identity.member_id
    alarms: list[Alarm] = []
    handle.member.alarm_sources.append(lambda: alarms)
    while True:
        await asyncio.sleep(ROUND_S)
        delays.record(await asyncio.to_thread(round_trips, api_port))
        alarms = delays.alarms(own_id, _machines(handle)) if delays.has_slow_path else []


def _machines(handle: MemberHandle) -> dict[str, str]:
    """Return the name of the machine at each IP address."""
    with handle.state() as state:
        names = {ip: each.node_id for each in state.routers() for ip in (each.ip, *each.addresses)}
        for node in state.scan(NetworkNode):
            if not node.HasField("removed_at"):
                names |= dict.fromkeys((node.host, *node.host_addresses), node.cell_id)
    return names | {host_of(each.address): each.member_id for each in handle.member.members.members}
