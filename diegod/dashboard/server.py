"""The dashboard's HTTP server: authentication and routing. The only module that imports aiohttp.

Every request is a GET. The contents of responses belong in `board`, `sheets`, `views` and
`documents`.
"""

import asyncio
import json
from codecs import getincrementaldecoder
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from aiohttp import web

from diegod.dashboard import documents, sheets
from diegod.dashboard.auth import Admission, is_for_us
from diegod.dashboard.board import Board, Focus
from diegod.dashboard.views import PageViews
from diegod.deploy.errors import as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.specs.json_form import json_form
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.stream_pb2 import LogChunk
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]

PAGE = Path(__file__).parent / "page"
_TYPES = {
    ".html": "text/html",
    ".css": "text/css",
    ".js": "text/javascript",
    ".svg": "image/svg+xml",
}
#: More often than this nobody sees a difference, and a busy cluster changes all the time.
_FRAME_S = 0.1
_HEARTBEAT_S = 15.0
_LINES = 1000
_DIGITS_MAX = 19  # of a revision
_GOING_S = 0.2  # what open streams have when the command ends

#: Nothing but our own files runs or is shown, and no text can become markup.
_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
}
_STRANGER = """\
Open this page with the link that `diegod dashboard` prints. Each link works only once.
For a new link, press Enter in that terminal or run the command again.
"""


@dataclass(frozen=True)
class DashboardServer:
    client: "Client"
    board: Board
    admission: Admission
    clock: Clock
    context: str | None  # for commands that are shown; None: the current one
    views: PageViews

    async def start(self, host: str, port: int) -> tuple[web.AppRunner, int]:
        """What to clean up at the end, and the port. Raises OSError."""
        app = web.Application(middlewares=[self._guard])
        app.router.add_get("/board", self._board)
        app.router.add_get("/sheet/{kind}/{ref:.+}", self._sheet)
        app.router.add_get("/story/{kind}/{ref:.+}", self._story)
        app.router.add_get("/output/{kind}/{ref:.+}", self._output)
        app.router.add_get("/view/{name}", self._view)
        app.router.add_get("/view/{name}/{ref:.+}", self._view)
        app.router.add_get("/v1/events", self._events)
        app.router.add_get("/v1/{path:.*}", self._documents)
        app.router.add_get("/{file:[a-z_]*(?:\\.[a-z]+)?}", self._file)
        # A handler ends with its browser: a container that is silent would be followed for ever.
        runner = web.AppRunner(
            app, access_log=None, shutdown_timeout=_GOING_S, handler_cancellation=True
        )
        await runner.setup()
        site = web.TCPSite(runner, host, port)
        try:
            await site.start()
        except OSError:
            await runner.cleanup()
            raise
        return runner, runner.addresses[0][1]

    @web.middleware
    async def _guard(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        try:
            return await self._admitted(request, handler)
        except web.HTTPException as answer:  # aiohttp's own: no such path, no such method
            return _plain(f"{answer.reason}\n", answer.status)
        except DomainError as error:
            status = 404 if error.reason is Reason.RESOURCE_NOT_FOUND else 502
            return _json({"error": as_deploy_error(error).message}, status=status)

    async def _admitted(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        if not is_for_us(request.headers.get("Host", "")):
            return _plain("This server accepts only the host names 127.0.0.1 and localhost.\n", 421)
        if self.admission.knows(request.cookies.get(self._cookie_name(request), "")):
            return await handler(request)
        if request.path != "/" or not self.admission.uses(request.query.get("token", "")):
            return _plain(_STRANGER, 403)
        # No redirect: after one that began on another site, a strict cookie is not sent.
        response = await handler(request)
        name = self._cookie_name(request)
        response.set_cookie(name, self.admission.cookie, httponly=True, samesite="Strict", path="/")
        return response

    @staticmethod
    def _cookie_name(request: web.Request) -> str:
        """Cookies don't know ports: two dashboards must not take each other's."""
        ours = request.transport.get_extra_info("sockname") if request.transport else None
        return f"diegod-{ours[1] if ours else 0}"

    async def _file(self, request: web.Request) -> web.StreamResponse:
        file = PAGE / (request.match_info["file"] or "index.html")
        if file.suffix not in _TYPES or not file.is_file():
            raise web.HTTPNotFound
        return web.Response(
            body=file.read_bytes(),
            content_type=_TYPES[file.suffix],
            charset="utf-8",
            headers=_HEADERS,
        )

    async def _board(self, request: web.Request) -> web.StreamResponse:
        """What there is, then what changes, at most every tenth of a second."""
        stream = await _begun(request)
        reader = self.board.open(Focus(request.query.get("lrp", ""), request.query.get("cell", "")))
        try:
            while True:
                try:
                    await asyncio.wait_for(reader.changed(), _HEARTBEAT_S)
                except TimeoutError:
                    await stream.write(b":\n\n")
                    continue
                await _send(stream, {"now": self.clock.wall(), "cards": reader.take()})
                await asyncio.sleep(_FRAME_S)
        except ConnectionError:
            return stream
        finally:
            self.board.close(reader)

    async def _sheet(self, request: web.Request) -> web.StreamResponse:
        kind, ref = _named(request)
        return _json(await sheets.sheet(self.client, kind, ref, self.clock.wall(), self.context))

    async def _story(self, request: web.Request) -> web.StreamResponse:
        return _json(await sheets.story(self.client, *_named(request)))

    async def _view(self, request: web.Request) -> web.StreamResponse:
        view = await self.views.read(request.match_info["name"], request.match_info.get("ref", ""))
        if view is None:
            raise web.HTTPNotFound
        return _json(view)

    async def _output(self, request: web.Request) -> web.StreamResponse:
        """The last lines, and what is written from now on, until its container has ended."""
        of = sheets.output_of(await sheets.subject_of(self.client, *_named(request)))
        if of is None:
            raise web.HTTPNotFound
        stream = await _begun(request)
        decoders = {
            each: getincrementaldecoder("utf-8")("replace") for each in LogChunk.Stream.values()
        }
        try:
            async for chunk in self.client.logs(of, follow=True, tail_lines=_LINES):
                text = decoders[chunk.stream].decode(chunk.data)
                await _send(stream, {"text": text, "is_error": chunk.stream == LogChunk.STDERR})
            await _send(stream, {"end": ""})
        except DomainError as error:
            await _send(stream, {"end": error.message})
        except ConnectionError:
            pass
        return stream

    async def _events(self, request: web.Request) -> web.StreamResponse:
        """Every change, with its revision as the event's id: a browser resumes by itself."""
        last = request.headers.get("Last-Event-ID", "")
        revision = int(last) if last.isdecimal() and len(last) <= _DIGITS_MAX else 0
        stream = await _begun(request)
        watch = WatchRequest(from_revision=revision, changes_only=not revision)
        try:
            async for reply in self.client.watch(watch):
                for change in reply.changes:
                    await _send(stream, json_form(change), change.revision)
                if not reply.changes:
                    await stream.write(b":\n\n")
        except DomainError as error:
            await _send(stream, {"error": error.message})
        except ConnectionError:
            pass
        return stream

    async def _documents(self, request: web.Request) -> web.StreamResponse:
        path = request.match_info["path"]
        forms = await documents.read(self.client, path)
        if forms is None:
            return _json(
                {"error": f"unknown path. Valid paths: /v1/{', /v1/'.join(documents.PATHS)}"},
                status=404,
            )
        return _json(*forms)


def _named(request: web.Request) -> Sequence[str]:
    kind, ref = request.match_info["kind"], request.match_info["ref"]
    if kind not in sheets.KINDS:
        raise web.HTTPNotFound
    return kind, ref


def _plain(text: str, status: int) -> web.Response:
    return web.Response(text=text, status=status, headers=_HEADERS)


def _json(*forms: Mapping[str, Any], status: int = 200) -> web.Response:
    """One object a line."""
    text = "".join(json.dumps(form, ensure_ascii=False) + "\n" for form in forms)
    return web.Response(text=text, status=status, content_type="application/json", headers=_HEADERS)


async def _begun(request: web.Request) -> web.StreamResponse:
    """A stream of server-sent events."""
    stream = web.StreamResponse(headers={**_HEADERS, "Content-Type": "text/event-stream"})
    await stream.prepare(request)
    return stream


async def _send(stream: web.StreamResponse, form: Mapping[str, Any], number: int = 0) -> None:
    """JSON has no line breaks of its own, so that an event is one line."""
    named = f"id: {number}\n" if number else ""
    await stream.write(f"{named}data: {json.dumps(form, ensure_ascii=False)}\n\n".encode())
