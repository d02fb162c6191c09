"""A real HAProxy holds the requests for a service during its pause, and delivers each once."""

import asyncio
import json
import resource
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from itertools import islice
from pathlib import Path

import pytest

from diegod.contracts.routes import (
    Certificate,
    HttpOptions,
    HttpRoute,
    RouteTarget,
    ServicePort,
    TcpRoute,
)
from diegod.router import haproxy_emitter, haproxy_hold
from tests.unit.router.echo_site import EchoRouter, echo_service
from tests.unit.router.open_connections import Http1, Http2, connected
from tests.unit.router.real_proxy import last_response, needs_haproxy, program
from tests.unit.router.self_signed import self_signed

pytestmark = needs_haproxy

GAP = ServicePort("web", "default", "http", 8080, (), is_paused=True)


def stopping(port: ServicePort) -> ServicePort:
    return replace(GAP, targets=tuple(replace(each, is_draining=True) for each in port.targets))


async def still_waiting(*requests: asyncio.Future) -> bool:
    done, _ = await asyncio.wait(requests, timeout=0.3)
    return not done


@asynccontextmanager
async def recording(paths: list[str]) -> AsyncIterator[ServicePort]:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        paths.append((await reader.readuntil(b"\r\n\r\n")).split()[1].decode())
        writer.write(last_response(b"recorded"))
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        target = RouteTarget("new", 0, "127.0.0.1", server.sockets[0].getsockname()[1])
        yield replace(GAP, targets=(target,), is_paused=False)


@pytest.mark.parametrize("reloads", [0, 2])
async def test_held_requests_reach_the_replacement_as_they_were_sent(
    folder: Path, reloads: int
) -> None:
    router, certificates = EchoRouter(folder), (Certificate("web", self_signed("web.test")),)
    prefixed = HttpOptions(strip_prefix=True, sticky=True)

    async def serve(port: ServicePort, version: int = 0) -> None:
        options = HttpOptions(request_headers=(("X-Version", str(version)),))
        routes = [("web.test", "/", port), ("web.test", "/api", port, prefixed)]
        routes.append(("other.test", "/", other, options))
        await router.serve(*(HttpRoute(*each) for each in routes), certificates=certificates)

    async with AsyncExitStack() as stack:
        old, other = [await stack.enter_async_context(program(n)) for n in ("web", "other")]
        new = stack.enter_context(echo_service())
        new = replace(new, targets=(replace(new.targets[0], instance_guid="new"),))
        await serve(old)
        kept_alive = Http1(*await stack.enter_async_context(connected(router.http_port)))
        assert (await kept_alive.get("web.test")).startswith("web\n")
        h2 = Http2(*await stack.enter_async_context(connected(router.https_port, "h2")))

        await serve(stopping(old))
        requests = asyncio.gather(
            router.send("web.test", "/api/api/a", {"X-Forwarded-For": "192.0.2.1"}),
            router.send("web.test", "/b", body=b"x" * 3_000_000, tls=True, source="127.0.0.2"),
            kept_alive.get("web.test"),
            h2.get("web.test"),
        )
        assert await still_waiting(requests)
        await serve(GAP)
        for version in range(reloads):
            await serve(GAP, version + 1)
        assert (await router.send("other.test")).body.startswith(b"other\n")
        assert await still_waiting(requests)
        await serve(new, reloads)
        read, upload, *others = await requests

    assert read.request["path"] == "/api/a"
    assert read.request["headers"]["x-forwarded-for"] == "127.0.0.1"
    assert upload.request["body_bytes"] == 3_000_000
    assert upload.request["headers"]["x-forwarded-for"] == "127.0.0.2"
    schemes = [json.loads(each)["headers"]["x-forwarded-proto"] for each in others]
    assert (upload.request["headers"]["x-forwarded-proto"], *schemes) == ("https", "http", "https")


async def test_each_request_is_delivered_once(folder: Path) -> None:
    router, paths = EchoRouter(folder), []
    await router.serve(tcp=(TcpRoute(router.http_port, GAP),))
    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(connected(router.http_port)) for _ in range(50)]
        for number, (_, writer) in enumerate(clients):
            writer.write(b"POST /%d HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n" % number)
        responses = asyncio.gather(*(reader.readuntil(b"recorded") for reader, _ in clients))
        assert await still_waiting(responses)
        new = await stack.enter_async_context(recording(paths))
        await router.serve(tcp=(TcpRoute(router.http_port, new),))
        await responses
    assert sorted(paths) == sorted(f"/{number}" for number in range(50))


async def test_a_held_request_gets_the_error_page_if_no_replacement_comes(folder: Path) -> None:
    router, options = EchoRouter(folder), HttpOptions(error_pages=((503, "back soon"),))
    await router.serve(HttpRoute("web.test", "/", GAP, options))
    request = asyncio.ensure_future(router.send("web.test"))
    assert await still_waiting(request)
    await router.serve(HttpRoute("web.test", "/", replace(GAP, is_paused=False), options))
    assert ((await request).status, (await request).body) == (503, b"back soon")


async def test_a_held_request_never_reaches_the_next_owner_of_its_backend(folder: Path) -> None:
    router = EchoRouter(folder)
    await router.serve(HttpRoute("web.test", "/", GAP))
    request = asyncio.ensure_future(router.send("web.test"))
    assert await still_waiting(request)
    async with program("other") as other:
        await router.serve()
        await router.serve(HttpRoute("other.test", "/", other))
        assert (await request).status == 404


async def test_a_request_waits_for_a_limited_time(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The map stays as it is if the router process exits during a pause."""
    rule = haproxy_hold.FRONTEND_RULE.replace(" 60 ", " 0 ")
    monkeypatch.setattr(haproxy_hold, "FRONTEND_RULE", rule)
    router, options = EchoRouter(folder), HttpOptions(error_pages=((503, "back soon"),))
    async with program("web") as old:
        await router.serve(HttpRoute("web.test", "/", stopping(old), options))
        response = await router.send("web.test")
    assert (response.status, response.body) == (503, b"back soon")


async def test_paused_services_leave_connections_for_other_sites(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With 80 connections, 20 requests may wait, and 10 of them for one service."""
    monkeypatch.setattr(resource, "getrlimit", lambda _: (260, 260))
    router = EchoRouter(folder)
    async with AsyncExitStack() as stack:
        other = await stack.enter_async_context(program("other"))
        paused = [HttpRoute(name, "/", replace(GAP, process_guid=name)) for name in "abc"]
        await router.serve(*paused, HttpRoute("other.test", "/", other))
        rejected = []
        for name in "abc":
            streams = [
                await stack.enter_async_context(connected(router.http_port)) for _ in range(12)
            ]
            requests = [asyncio.ensure_future(Http1(*each).get(name)) for each in streams]
            stack.callback(asyncio.gather(*requests, return_exceptions=True).cancel)
            expected = 12 if name == "c" else 2
            for finished in islice(asyncio.as_completed(requests, timeout=20), expected):
                assert "503" in await finished
            assert (await router.send("other.test")).status == 200
            rejected.append(sum(each.done() for each in requests))
        assert rejected == [2, 2, 12]


async def test_a_haproxy_without_lua_rejects_requests_during_a_pause(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(haproxy_emitter, "LUA_PROBE", "global\n    no-such-keyword")
    router = EchoRouter(folder)
    async with program("web") as old:
        await router.serve(HttpRoute("web.test", "/", stopping(old)))
        assert (await router.send("web.test")).status == 503
