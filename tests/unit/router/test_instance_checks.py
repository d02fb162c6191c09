"""The router's probe distinguishes a firewall from an application that does not listen."""

import asyncio
import socket

import pytest

from diegod.router.instance_checks import is_reachable
from tests.namespaces import new_namespace


@pytest.mark.root
@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
def test_only_a_firewall_fails_the_probe(address):
    with new_namespace() as host, host.entered():
        assert asyncio.run(is_reachable(address, 80))
        chain = "chain input { type filter hook input priority 0; tcp dport 80 reject; }"
        host.run(f"nft 'table inet test {{ {chain}; }}'")
        assert not asyncio.run(is_reachable(address, 80))


async def test_the_application_sees_no_connection():
    """The kernel completes the handshake after 200 ms, so a stalled probe is repeated."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        for _ in range(10):
            assert await is_reachable(*server.getsockname())
            try:
                server.accept()[0].close()
            except BlockingIOError:
                return
        pytest.fail("the application accepted every probe")
