"""A real HAProxy that the previous release started is replaced without a lost request."""

import asyncio
import os
import sys
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from diegod.contracts.routes import Certificate, HttpRoute, RouteTable
from diegod.haproxy import checking
from diegod.haproxy.proxy import PROGRAM
from diegod.haproxy.state import IDLE_CLOSE_ON_RESPONSE
from diegod.router.haproxy_emitter import HaproxyEmitter
from diegod.testing.backend_bench import free_port
from diegod.world import background
from tests.unit.router.open_connections import Http2, connected
from tests.unit.router.real_proxy import needs_haproxy, program
from tests.unit.router.self_signed import self_signed
from tests.unit.router.test_haproxy_reloads import kept_alive, next_response

pytestmark = needs_haproxy

[WHEEL] = (Path(__file__).parents[2] / "releases" / "format-3").glob("*.whl")
OLD_ROUTER = """
import asyncio, pathlib, sys
from diegod.contracts.routes import *
from diegod.router import haproxy_emitter
assert ".whl" in haproxy_emitter.__file__
folder, port, secure, app, pem = sys.argv[1:]
web = ServicePort("old", "default", "http", 8080, (RouteTarget("a", 0, "127.0.0.1", int(app)),))
routes = (HttpRoute("web.test", "/", web), HttpRoute("removed.test", "/", web))
settings = {"address": "127.0.0.1", "http_port": int(port), "https_port": int(secure)}
emitter = haproxy_emitter.HaproxyEmitter(pathlib.Path(folder), settings)
asyncio.run(emitter.emit(RouteTable(http=routes, certificates=(Certificate("web", pem),))))
"""


async def test_clients_of_the_previous_release_get_the_current_routes(folder: Path) -> None:
    if not checking.accepts_line(background.find_program(PROGRAM) or "", IDLE_CLOSE_ON_RESPONSE):
        pytest.skip("the previous release cannot run this version of HAProxy")
    port, secure, pem = free_port(), free_port(), self_signed("web.test")
    async with AsyncExitStack() as stack:
        old, new = [await stack.enter_async_context(program(name)) for name in ("old", "new")]
        arguments = map(str, (folder, port, secure, old.targets[0].port, pem))
        environment = {**os.environ, "PYTHONPATH": str(WHEEL)}
        started = await asyncio.create_subprocess_exec(
            sys.executable, "-P", "-c", OLD_ROUTER, *arguments, env=environment
        )
        assert await started.wait() == 0
        plain, removed = await kept_alive(stack, port), await kept_alive(stack, port)
        h2 = Http2(*await stack.enter_async_context(connected(secure, "h2", "127.0.0.2")))
        assert (await h2.get("web.test")).startswith("old")

        settings = {"address": "127.0.0.1", "http_port": port, "https_port": secure}
        table = RouteTable(
            http=(HttpRoute("web.test", "/", new),), certificates=(Certificate("web", pem),)
        )
        for _ in range(2):
            await HaproxyEmitter(folder, settings).emit(table)
        for scheme, body in (
            ("http", await next_response(plain, port, "web.test")),
            ("https", await h2.get("web.test")),
        ):
            assert body.startswith("new")
            assert {"x-forwarded-for: 127.0.0.2", f"x-forwarded-proto: {scheme}"} < {
                *body.splitlines()
            }
        assert (await next_response(removed, port, "removed.test")).startswith("no route")
    assert not list(folder.glob("certificates-*"))
