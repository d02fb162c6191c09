"""The conformance suite for route emitters. Subclass it and provide a factory fixture.

    class TestAcme(RouteEmitterSuite):
        @pytest.fixture
        def emitter_factory(self, tmp_path: Path) -> EmitterFactory:
            return lambda: AcmeEmitter(tmp_path, {"path": …})

Each call of the factory must return a new object that uses the same state. The suite simulates a
router crash by dropping one object and creating another. It sends no requests, because it does not
know where your proxy listens. Test that yourself; `a_table` builds route tables for such tests.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

import pytest

from diegod.contracts.routes import (
    ALL_OPTIONS,
    BasicAuth,
    BasicAuthUser,
    ClientRateLimit,
    HttpOptions,
    HttpRoute,
    MaintenanceMode,
    RouteEmitter,
    RouteTable,
    RouteTarget,
    ServicePort,
    SupportsRouteOptions,
)
from diegod.world import SystemClock

EmitterFactory = Callable[[], RouteEmitter]
#: The longest acceptable stall of the event loop, allowing for a busy machine.
_HELD_UP_S = 1.0
_AWKWARD_TEXT = "a \"b\" 'c' \\ %[src] ${HOME} #d ü"
_ONE_OPTION_EACH = {
    "https_redirect": HttpOptions(https_redirect=True),
    "hsts_s": HttpOptions(hsts_s=31_536_000),
    "redirect_to": HttpOptions(redirect_to="example.com"),
    "sticky": HttpOptions(sticky=True),
    "compress": HttpOptions(compress=True),
    "strip_prefix": HttpOptions(strip_prefix=True),
    "close_connections": HttpOptions(close_connections=True),
    "request_headers": HttpOptions(request_headers=(("X-A", _AWKWARD_TEXT), ("X-B", ""))),
    "response_headers": HttpOptions(response_headers=(("X-A", _AWKWARD_TEXT), ("Server", ""))),
    "timeout_ms": HttpOptions(timeout_ms=1500),
    "websocket_timeout_ms": HttpOptions(websocket_timeout_ms=60_000),
    "max_body_bytes": HttpOptions(max_body_bytes=2**33),
    "protocol": HttpOptions(protocol="http2"),
    "basic_auth": HttpOptions(
        basic_auth=BasicAuth("default/staff", (BasicAuthUser("ann", "sha1", "0" * 40),))
    ),
    "allow_from": HttpOptions(allow_from=("192.0.2.0/24", "2001:db8::/32")),
    "rate_limit": HttpOptions(rate_limit=ClientRateLimit(10, 1000, "counter")),
    "maintenance": HttpOptions(maintenance=MaintenanceMode()),
    "protected_paths": HttpOptions(protected_paths=("/api/admin",)),
    "error_pages": HttpOptions(error_pages=((503, f"<p>{_AWKWARD_TEXT}</p>"),)),
}


def a_table(services: int = 2, instances: int = 2, port: int = 61_000) -> RouteTable:
    """Return a table with a host route and a path route for each service.

    The instances are on 127.0.0.1, at consecutive ports starting from `port`.
    """
    ports = []
    for number in range(services):
        first = port + number * instances
        targets = tuple(
            RouteTarget(f"{number}-{index}", index, "127.0.0.1", first + index)
            for index in range(instances)
        )
        ports.append(ServicePort(f"service-{number}", "default", "http", 8080, targets))
    http = [HttpRoute(f"{each.process_guid}.example.com", "/", each) for each in ports]
    http += [HttpRoute("*.example.com", f"/{each.process_guid}", each) for each in ports]
    return RouteTable(tuple(ports), tuple(http))


class RouteEmitterSuite:
    """The tests for a route emitter. A subclass must add the fixture `emitter_factory`."""

    pytestmark = pytest.mark.asyncio

    #: The timeout of each call, in seconds.
    patience_s = 30.0

    async def in_time(self, work: Awaitable[None]) -> None:
        """Await `work`. Raise TimeoutError if it takes more than `patience_s` seconds."""
        async with asyncio.timeout(self.patience_s):
            await work

    async def test_it_takes_what_changes(self, emitter_factory: EmitterFactory) -> None:
        """The emitter accepts repeated and empty tables, and draining or missing targets."""
        emitter, whole = emitter_factory(), a_table()
        port = whole.ports[0]
        draining = replace(port, targets=(replace(port.targets[0], is_draining=True),))
        tables = (
            whole,
            whole,  # again
            RouteTable((draining,), (HttpRoute("a.example.com", "/", draining),)),
            RouteTable(
                (replace(port, targets=()),), (HttpRoute("a", "/", replace(port, targets=())),)
            ),
            RouteTable(),
            whole,
        )
        for table in tables:
            await self.in_time(emitter.emit(table))
            await self.in_time(emitter.check())
        await self.in_time(emitter.close())

    async def test_it_accepts_the_options_that_it_declares(
        self, emitter_factory: EmitterFactory
    ) -> None:
        """`supported_options` names fields of `HttpOptions`, and the emitter accepts each one."""
        emitter = emitter_factory()
        declared = emitter.supported_options if isinstance(emitter, SupportsRouteOptions) else ()
        assert set(declared) <= ALL_OPTIONS
        port = a_table(1).ports[0]
        routes = [
            HttpRoute(f"{name.replace('_', '-')}.example.com", "/api", port, options)
            for name, options in _ONE_OPTION_EACH.items()
            if name in declared
        ]
        await self.in_time(emitter.emit(RouteTable((port,), tuple(routes))))
        await self.in_time(emitter.check())
        await self.in_time(emitter.close())

    async def test_it_accepts_a_withheld_route(self, emitter_factory: EmitterFactory) -> None:
        """A route that needs an option that the emitter lacks has port 0 and no targets."""
        emitter, table = emitter_factory(), a_table(1)
        closed = replace(table.ports[0], name="withheld", port=0, targets=())
        withheld = HttpRoute(table.http[0].hostname, "/admin", closed)
        await self.in_time(
            emitter.emit(RouteTable((*table.ports, closed), (*table.http, withheld)))
        )
        await self.in_time(emitter.close())

    async def test_another_router_goes_on(self, emitter_factory: EmitterFactory) -> None:
        """A new emitter takes over after the previous router has crashed or exited."""
        await self.in_time(emitter_factory().emit(a_table(3)))
        second = emitter_factory()
        await self.in_time(second.emit(a_table(1)))
        await self.in_time(second.close())
        third = emitter_factory()
        await self.in_time(third.emit(a_table(2)))
        await self.in_time(third.close())

    async def test_many_routes_hold_nobody_up(self, emitter_factory: EmitterFactory) -> None:
        """Emitting 500 services with four instances each does not block the event loop."""
        clock = SystemClock()
        longest, seen = 0.0, clock.monotonic()

        async def watch() -> None:
            nonlocal longest, seen
            while True:
                await asyncio.sleep(0.01)
                now = clock.monotonic()
                longest, seen = max(longest, now - seen), now

        emitter, watching = emitter_factory(), asyncio.create_task(watch())
        await self.in_time(emitter.emit(a_table(500, 4, 10_000)))
        await asyncio.sleep(0.02)
        watching.cancel()
        await self.in_time(emitter.close())
        assert longest < _HELD_UP_S
