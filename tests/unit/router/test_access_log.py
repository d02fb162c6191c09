"""The access log of a real HAProxy: its fields, its reasons, and reloads and restarts."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import structlog

from diegod.contracts.routes import HttpRoute, RouteTable, RouteTarget, ServicePort, TcpRoute
from diegod.internal.v1.ring_pb2 import AccessLogQuery
from diegod.models.history.samples import percentile_ms
from diegod.process.ports import free_ports
from diegod.router import haproxy_emitter
from diegod.router.access_log import pipe
from diegod.router.access_log.response_times import ResponseTimes
from diegod.router.haproxy_emitter import HaproxyEmitter
from diegod.v1.access_log_pb2 import AccessLogFilter, AccessLogLine, RouterAccessLog
from diegod.world.ids import SeededIds
from tests.unit.router.real_proxy import asked, last_response, needs_haproxy, program

pytestmark = needs_haproxy


@pytest.fixture(autouse=True)
def _one_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    """HAProxy drops a line if another of its threads is preempted while it writes one."""
    monkeypatch.setattr(haproxy_emitter, "_THREADS_MAX", 1)


class Proxy:
    def __init__(self, folder: Path, port: int, **settings: object) -> None:
        self.port = port
        self.emitter = HaproxyEmitter(
            folder, {"address": "127.0.0.1", "http_port": port} | settings
        )

    async def lines(self, count: int, **wanted: Any) -> list[AccessLogLine]:
        """Wait for log lines. HAProxy logs a request after the client has received the response."""
        assert self.emitter.access_log is not None
        query = AccessLogQuery(filter=AccessLogFilter(**wanted))
        async with asyncio.timeout(30):
            while len(lines := (await self.emitter.access_log.answer(query)).lines) < count:
                await asyncio.sleep(0.01)
        return sorted(lines, key=lambda line: line.at.ToNanoseconds())

    async def send(self, request: bytes) -> None:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        writer.write(request)
        with suppress(ConnectionError):
            await reader.read()
        writer.close()


@asynccontextmanager
async def proxy_in(folder: Path, port: int = 0, **settings: object) -> AsyncIterator[Proxy]:
    proxy = Proxy(folder, port or free_ports(1)[0], **settings)
    try:
        yield proxy
    finally:
        await proxy.emitter.close()


@asynccontextmanager
async def scripted(response: bytes, gate: asyncio.Barrier | None = None) -> AsyncIterator[int]:
    """Start an instance that sends these bytes and closes the connection."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        for _ in range(2 if gate else 0):  # once on arrival, and once to be released
            await gate.wait()
        writer.write(response)
        writer.close()

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1]


def route_to(name: str, *ports: int) -> HttpRoute:
    targets = tuple(RouteTarget(f"{name}-0", 0, "127.0.0.1", port) for port in ports)
    return HttpRoute(f"{name}.test", "/", ServicePort(name, "default", "http", 80, targets))


def table_of(*routes: HttpRoute) -> RouteTable:
    return RouteTable(ports=tuple(route.to for route in routes), http=routes)


async def test_every_line_has_the_method_the_host_and_the_path(folder: Path) -> None:
    async with program("web") as web, proxy_in(folder) as proxy:
        await proxy.emitter.emit(table_of(HttpRoute("web.test", "/", web)))
        for _ in range(50):
            await asked(proxy.port, "web.test", "/cart")
        logged = {(line.method, line.host, line.path) for line in await proxy.lines(50)}
    assert logged == {("GET", "web.test", "/cart")}


async def test_a_line_has_the_request_but_no_credentials(folder: Path) -> None:
    async with program("web") as web, proxy_in(folder) as proxy:
        with structlog.testing.capture_logs() as events:
            await proxy.emitter.emit(table_of(HttpRoute("web.test", "/", web)))
            path = "/cart;jsessionid=hush/1?token=hush"
            body = await asked(proxy.port, "Web.test:80", path, "Authorization: Bearer hush")
            [line] = await proxy.lines(1)
            await proxy.emitter.close()
    assert (line.client, line.method, line.host, line.path) == (
        *("127.0.0.1", "GET", "web.test", "/cart/1"),
    )
    assert (line.status, line.instance, line.domain, line.reason) == (200, "web/0", "default", "")
    assert line.response_bytes > len(body)
    [event] = [each for each in events if each["event"] == "route.request"]
    assert (event["path"], event["status"], event["instance"]) == ("/cart/1", 200, "web/0")
    assert "hush" not in f"{line}{events}"


async def test_each_response_of_the_router_has_its_reason(folder: Path) -> None:
    large = b"HTTP/1.1 200 OK\r\nX-Large: %s\r\n\r\n" % (b"x" * 2_000_000)
    async with (
        scripted(b"") as closes,
        scripted(large) as oversized,
        scripted(last_response(status=503)) as busy,
        scripted(last_response(status=404)) as missing,
        proxy_in(folder) as proxy,
    ):
        routes = [route_to("empty"), route_to("closes", closes), route_to("large", oversized)]
        routes += [route_to("busy", busy), route_to("missing", missing)]
        await proxy.emitter.emit(table_of(*routes))
        for host in [*(route.hostname for route in routes), "other.test"]:
            await asked(proxy.port, host)
        await proxy.send(b"GET / HTTP/1.1\r\nHost: busy.test\r\nCookie: " + b"x" * 300_000)
        found = {line.host: (line.status, line.reason) for line in await proxy.lines(7)}
        unrouted = await proxy.lines(2, unrouted=True)
    assert found.pop("") in [(status, "bad_request") for status in (400, 414, 431)]
    assert found == {
        "empty.test": (503, "no_instance"),
        "closes.test": (502, "instance_closed"),
        "large.test": (502, "bad_response"),
        "busy.test": (503, ""),
        "missing.test": (404, ""),
        "other.test": (404, "no_route"),
    }
    assert {line.host for line in unrouted} == {"", "other.test"}


async def test_text_from_clients_is_printable_and_forges_no_field(folder: Path) -> None:
    async with proxy_in(folder) as proxy:
        await proxy.emitter.emit(RouteTable())
        host = 'a\t200\tb "\\u0041 \x9b[2j\u202e'.encode()
        await proxy.send(b'GET /a\\b"%0a HTTP/1.0\r\nHost: ' + host + b"\r\n\r\n")
        await proxy.send(b"GET /" + b"\\" * 5000 + b" HTTP/1.0\r\nHost: long.test\r\n\r\n")
        lines = {line.host: line for line in await proxy.lines(2)}
    assert lines.pop("long.test").path == "/" + "\\" * 1023
    [line] = lines.values()
    if line.status == 400:  # HAProxy 3.2 rejects such a host name
        assert (line.host, line.reason) == ("", "bad_request")
    else:
        assert line.host == 'a%09200%09b%20"\\u0041%20%C2%9B[2j%E2%80%AE'
        assert (line.path, line.status) == ('/a\\b"%0a', 404)


async def test_a_line_belongs_to_the_domain_that_owned_the_route_then(folder: Path) -> None:
    async with program("old") as old, program("new") as new, proxy_in(folder) as proxy:
        for port in (replace(old, domain="shop"), replace(new, domain="pay")):
            await proxy.emitter.emit(table_of(HttpRoute("web.test", "/", port)))
            await asked(proxy.port, "web.test", f"/{port.domain}")
        await asked(proxy.port, "other.test")
        await proxy.lines(3)
        for domain in ("shop", "pay"):
            for host in ("web.test", ""):
                lines = await proxy.lines(1, host=host, domains=[domain])
                assert [line.path for line in lines] == [f"/{domain}"]


async def test_an_old_process_and_a_stopped_router_lose_no_line(folder: Path) -> None:
    gate = asyncio.Barrier(2)
    async with scripted(last_response(status=204), gate) as slow, program("web") as web:
        table = table_of(route_to("slow", slow), HttpRoute("web.test", "/", web))
        async with proxy_in(folder) as first:
            await first.emitter.emit(table)
            request = asyncio.create_task(asked(first.port, "slow.test", "/old-process"))
            await gate.wait()
        await asked(first.port, "web.test", "/no-router")
        async with proxy_in(folder, first.port) as second:
            await second.emitter.emit(replace(table, tcp=(TcpRoute(free_ports(1)[0], web),)))
            await gate.wait()
            await request
            await asked(first.port, "web.test", "/new-process")
            paths = [line.path for line in await second.lines(3)]
    assert sorted(paths) == ["/new-process", "/no-router", "/old-process"]


async def test_a_held_request_is_logged_and_counted_once(folder: Path) -> None:
    async with program("web") as web, proxy_in(folder) as proxy:
        gap = replace(web, targets=(), is_paused=True)
        await proxy.emitter.emit(table_of(HttpRoute("web.test", "/", gap)))
        held = asyncio.ensure_future(asked(proxy.port, "web.test", "/held"))
        assert not (await asyncio.wait([held], timeout=0.2))[0]
        await proxy.emitter.emit(table_of(HttpRoute("web.test", "/", web)))
        await held
        await asked(proxy.port, "web.test", "/last")
        lines = [(each.path, each.status) for each in await proxy.lines(2)]
        assert sorted(lines) == [("/held", 200), ("/last", 200)]
        assert (await proxy.emitter.requests())["web"].requests == 2


async def test_without_a_reader_requests_succeed_and_dropped_lines_are_counted(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pipe, "_SIZES_BYTES", (4096,))
    async with proxy_in(folder) as proxy:
        await proxy.emitter.emit(RouteTable())
        for _ in range(20):
            assert "no route" in await asked(proxy.port, "web.test", "/" + "x" * 1000)
        log = proxy.emitter.access_log
        assert log is not None
        async with asyncio.timeout(30):
            while (
                len((found := await log.answer(AccessLogQuery())).lines) + found.dropped_lines < 20
            ):
                await proxy.emitter.check()
    assert len(found.lines) + found.dropped_lines == 20
    assert found.dropped_lines >= 15


async def test_the_access_log_can_be_turned_off(folder: Path) -> None:
    async with program("web") as web, proxy_in(folder, access_log=False) as proxy:
        await proxy.emitter.emit(table_of(HttpRoute("web.test", "/", web)))
        assert (await asked(proxy.port, "web.test")).startswith("web\n")
        found = await proxy.emitter.access_log.answer(AccessLogQuery())
    assert found == RouterAccessLog(problem=RouterAccessLog.DISABLED)
    [logged] = (e for e in (folder / "haproxy.cfg").read_text().splitlines() if "log-format" in e)
    assert not any(each in logged for each in ("%ci", "client", "path", "host"))


@pytest.mark.parametrize("access_log", [True, False])
async def test_a_slow_response_is_not_averaged_with_earlier_ones(
    folder: Path, access_log: bool
) -> None:
    gate, response = asyncio.Barrier(2), b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
    async with scripted(response, gate) as port, proxy_in(folder, access_log=access_log) as proxy:
        await proxy.emitter.emit(table_of(route_to("web", port)))
        collecting = asyncio.create_task(proxy.emitter.access_log.collect())
        for delay_s in (0, 0, 0, 0.21):
            request = asyncio.create_task(asked(proxy.port, "web.test"))
            await gate.wait()
            await asyncio.sleep(delay_s)
            await gate.wait()
            await request
            async with asyncio.timeout(30):
                while not (latest := proxy.emitter.access_log.response_times.take()):
                    await asyncio.sleep(0.01)
        collecting.cancel()
        assert percentile_ms(latest["web"], 0.5) >= 200
        assert (await proxy.emitter.requests())["web"].answered_ms >= 200


def test_sampled_lines_represent_all_requests() -> None:
    times = ResponseTimes(lambda instance: "web", SeededIds(1))
    for _ in range(100):
        times.add([b"5\t4\tweb-0\t-", b"800\t-1\tweb-1\t16"] * 320)
    times.add([b"", b"x\ty\tz\t-"])
    found = times.take()["web"]
    assert found["from_3_ms"] == pytest.approx(32_000, rel=0.05)
    assert found["from_700_ms"] == pytest.approx(16 * 32_000, rel=0.05)


async def test_reloads_lose_no_request_counts(folder: Path) -> None:
    async with program("web") as web, proxy_in(folder) as proxy:
        table, sent = table_of(HttpRoute("web.test", "/", web)), 0
        await proxy.emitter.emit(table)
        for port in free_ports(2):
            reload = asyncio.create_task(
                proxy.emitter.emit(replace(table, tcp=(TcpRoute(port, web),)))
            )
            while not reload.done():
                await asked(proxy.port, "web.test")
                await proxy.emitter.requests()
                sent += 1
        assert (await proxy.emitter.requests())["web"].requests == sent
