"""Assembles the HTTP server, serves the page's files, and rejects requests from other sites."""

import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path
from typing import Protocol

from aiohttp import web

from diegod.dashboard.server.responses import HEADERS, failure, plain
from diegod.dashboard.server.routes import ROUTES, ViewerHandler
from diegod.dashboard.server.sockets import is_upgrade
from diegod.dashboard.server.webhooks import WEBHOOK
from diegod.dashboard.viewer import Viewer
from diegod.models.errors import DomainError

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]

PAGE = Path(__file__).parent.parent / "page"
_TYPES = {
    ".html": "text/html",
    ".css": "text/css",
    ".js": "text/javascript",
    ".svg": "image/svg+xml",
}
_SHUTDOWN_S = 0.2
#: Apps on sibling host names can set cookies for the parent name, which reach this server too.
_HEADER_BYTES_MAX = 128 * 1024
_CROSS_SITE = "The dashboard rejects requests from other sites.\n"


class DashboardGate(Protocol):
    """Authenticates requests."""

    scheme: str

    def routes(self) -> list[web.RouteDef]:
        """Return the gate's own routes, which need no viewer."""

    async def admit(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Respond with the handler, or reject the request."""

    def viewer(self, request: web.Request) -> AbstractAsyncContextManager[Viewer]:
        """Return a context manager that yields the request's viewer. Raises DomainError."""


@asynccontextmanager
async def serving(gate: DashboardGate, listener: socket.socket) -> AsyncIterator[None]:
    @web.middleware
    async def guard(request: web.Request, handler: Handler) -> web.StreamResponse:
        try:
            return await gate.admit(request, _same_origin(gate.scheme, handler))
        except web.HTTPException as answer:  # aiohttp's own, such as for an unknown path
            return plain(f"{answer.reason}\n", answer.status)
        except DomainError as error:
            return failure(request, error)

    app = web.Application(middlewares=[guard])
    app.add_routes(
        web.route(method, path, _for_viewer(gate, each)) for method, path, each in ROUTES
    )
    app.add_routes([*gate.routes(), web.get("/{file:[a-z_]*(?:\\.[a-z]+)?}", _file)])
    # Cancel a handler when its browser disconnects. Otherwise the log of a silent container would
    # be followed forever.
    runner = web.AppRunner(
        app,
        access_log=None,
        shutdown_timeout=_SHUTDOWN_S,
        handler_cancellation=True,
        auto_decompress=False,
        max_field_size=_HEADER_BYTES_MAX,
    )
    await runner.setup()
    try:
        await web.SockSite(runner, listener).start()
        yield
    finally:
        await runner.cleanup()


def _for_viewer(gate: DashboardGate, handler: ViewerHandler) -> Handler:
    async def handle(request: web.Request) -> web.StreamResponse:
        if request.headers.get("Sec-Fetch-Site") in ("same-site", "cross-site"):
            return plain(_CROSS_SITE, 403)
        async with gate.viewer(request) as viewer:
            return await handler(viewer, request)

    return handle


def _same_origin(scheme: str, handler: Handler) -> Handler:
    """Wrap a handler so that it rejects cross-origin POST requests and WebSockets.

    An app on a sibling host name is the same site, so SameSite does not stop its requests.
    """

    async def handle(request: web.Request) -> web.StreamResponse:
        own = f"{scheme}://{request.headers.get('Host', '')}".lower()
        needs_origin = request.method == "POST" or is_upgrade(request)
        is_foreign = needs_origin and request.headers.get("Origin", "").lower() != own
        found = request.match_info
        if is_foreign and found.http_exception is None and found.route.name != WEBHOOK:
            return plain(_CROSS_SITE, 403)
        return await handler(request)

    return handle


async def _file(request: web.Request) -> web.StreamResponse:
    file = PAGE / (request.match_info["file"] or "index.html")
    if file.suffix not in _TYPES or not file.is_file():
        raise web.HTTPNotFound
    return web.Response(
        body=file.read_bytes(), content_type=_TYPES[file.suffix], charset="utf-8", headers=HEADERS
    )
