"""Canary weights and moved routes through a real HAProxy."""

import asyncio
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.contracts.routes import HttpOptions, HttpRoute, RouteTable, TcpRoute
from diegod.haproxy import proxy
from diegod.process.ports import free_ports
from diegod.router.haproxy_emitter import HaproxyEmitter
from diegod.world import background
from tests.unit.router.real_proxy import asked, last_response, needs_haproxy, program

pytestmark = needs_haproxy
HOST = "web.example.com"


def processes(folder: Path) -> list[int]:
    return list(background.running(proxy.PROGRAM, folder / "haproxy.cfg"))


async def test_weights_change_without_a_reload(folder: Path) -> None:
    [port] = free_ports(1)
    emitter = HaproxyEmitter(folder, {"address": "127.0.0.1", "http_port": port})
    async with program("old") as old, program("new") as new:
        await emitter.emit(RouteTable(http=(HttpRoute(HOST, "/", old),)))
        before = processes(folder)
        for old_weight, new_weight, expected in ((19, 1, 5), (3, 1, 25), (1, 0, 0), (0, 1, 100)):
            targets = (
                replace(old.targets[0], weight=old_weight),
                replace(new.targets[0], weight=new_weight),
            )
            route = HttpRoute(HOST, "/", replace(old, targets=targets))
            await emitter.emit(RouteTable(http=(route,)))
            names = Counter([(await asked(port, HOST))[:3] for _ in range(100)])
            assert names["old"] + names["new"] == 100
            # The change may come in the middle of a round.
            assert names["new"] == pytest.approx(expected, abs=2 if 0 < expected < 100 else 0)
        assert processes(folder) == before


@pytest.mark.parametrize("kind", ["plain", "with options", "tcp"])
async def test_a_request_in_progress_finishes_after_its_route_has_moved(
    folder: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    monkeypatch.setattr(proxy, "SHUTDOWN_AFTER_S", 0.0)
    http_port, tcp_port = free_ports(2)
    port = tcp_port if kind == "tcp" else http_port
    emitter = HaproxyEmitter(folder, {"address": "127.0.0.1", "http_port": http_port})
    arrived, may_finish = asyncio.Event(), asyncio.Event()

    async def slow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        arrived.set()
        await may_finish.wait()
        writer.write(last_response(b"blue"))
        writer.close()

    server = await asyncio.start_server(slow, "127.0.0.1", 0)
    async with server, program("green") as green:
        own_port = server.sockets[0].getsockname()[1]
        target = replace(green.targets[0], instance_guid="blue-0", port=own_port)
        blue = replace(green, process_guid="blue", targets=(target,))
        headers = (("X-Site", "shop"),) if kind == "with options" else ()
        blue_table, green_table = (
            RouteTable(
                ports=(blue, green),
                http=(HttpRoute(HOST, "/", to, HttpOptions(response_headers=headers)),),
                tcp=(TcpRoute(tcp_port, to),),
            )
            for to in (blue, green)
        )
        await emitter.emit(blue_table)
        before, request = processes(folder), asyncio.create_task(asked(port, HOST))
        await arrived.wait()
        await emitter.emit(green_table)
        await emitter.check()
        assert (await asked(port, HOST)).startswith("green")
        may_finish.set()
        assert await request == "blue"
        await emitter.emit(blue_table)
        assert await asked(port, HOST) == "blue"
        assert processes(folder) == before
