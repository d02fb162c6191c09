"""The three units of a machine share one settings file, and each gets a health endpoint."""

import asyncio
import urllib.request

import pytest

from diegod.node.supervisor.run import health_endpoint
from diegod.process.ports import free_ports
from diegod.telemetry.health import Health

pytestmark = pytest.mark.integration


def fetched(port: int) -> str:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/readyz", timeout=10) as answer:
        return answer.read().decode()


async def test_the_next_port_is_used_if_the_first_is_in_use() -> None:
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    with health_endpoint(address) as control, health_endpoint(address) as cell:
        control(lambda: Health())
        cell(lambda: Health())
        assert await asyncio.to_thread(fetched, port) == "ok\n"
        assert await asyncio.to_thread(fetched, port + 1) == "ok\n"
        with health_endpoint(address) as router, health_endpoint(address) as without_port:
            router(lambda: Health())
            without_port(lambda: Health("never served"))
            assert await asyncio.to_thread(fetched, port + 3) == "ok\n"
