"""The probes of a peer, in a real kernel."""

import asyncio

import pytest

from diegod.cellruntime.network.liveness import Reach
from diegod.cellruntime.network.probes import PeerProbes
from tests.namespaces import new_namespace
from tests.unit.cellruntime.network.cluster_view import node, path_to

pytestmark = pytest.mark.root


async def test_a_tunnel_is_found_after_a_rule_has_translated_its_first_probe():
    path, changed = path_to(node(2)), asyncio.Event()
    probes = PeerProbes("own", changed.set)

    async def reach_becomes(expected):
        async with asyncio.timeout(20):
            while not probes.is_decided or probes.reaches()[path.node.cell_id] is not expected:
                changed.clear()
                await changed.wait()

    with new_namespace() as host, host.entered():
        host.run(
            f"ip link set lo up; ip address add {path.gateway} dev lo;"
            f"ip address add {path.ip} dev lo; nft 'add table ip t;"
            f"add set ip t translated {{ type ipv4_addr; elements = {{ {path.gateway} }}; }};"
            "add chain ip t out { type nat hook postrouting priority 100; };"
            "add rule ip t out ip daddr @translated snat to 127.0.0.9;"
            "add chain ip t in { type filter hook input priority 0; };"
            "add rule ip t in ip saddr 127.0.0.9 drop'"
        )
        probes.follow({path.node.cell_id: path})
        probing = asyncio.create_task(probes.keep_probing())
        try:
            await reach_becomes(Reach.HOST_PORTS)
            host.run("nft flush set ip t translated")
            await reach_becomes(Reach.DIRECT)
        finally:
            probing.cancel()
            await asyncio.gather(probing, return_exceptions=True)
