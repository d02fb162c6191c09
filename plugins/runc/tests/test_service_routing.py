"""UDP forwarding to services, against the kernel's connection table."""

import asyncio

import pytest
from diegod.contracts.backend import UdpPort
from diegod.oci.network.service_routing import StoredRouting
from tests.namespaces import new_namespace

pytestmark = pytest.mark.root


async def test_flows_to_a_removed_instance_are_deleted_without_sbin_in_path(tmp_path, monkeypatch):
    removed, remaining = ("127.0.0.2", 53), ("127.0.0.3", 53)
    routing = StoredRouting(tmp_path, lambda: asyncio.sleep(0))
    with new_namespace() as host, host.entered():
        for address, port in (removed, remaining):
            host.run(
                f"conntrack -I -p udp -s 127.0.0.1 -d {address} --sport 9 --dport {port} -t 99"
            )
        await routing.set_udp_forwarding([UdpPort("240.0.0.1", 53, (removed, remaining))])
        with monkeypatch.context() as patch:
            patch.setenv("PATH", "/usr/bin:/bin")
            await routing.set_udp_forwarding([UdpPort("240.0.0.1", 53, (remaining,))])
        [flow] = host.run("conntrack -L -p udp").splitlines()
    assert "dst=127.0.0.3" in flow
