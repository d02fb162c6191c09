"""The routes that read the cluster or run an action, each for one viewer.

The contents of responses belong in `board`, `sheets`, `views`, `logs`, `documents` and `actions`.
"""

import asyncio
from codecs import getincrementaldecoder
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from aiohttp import web

from diegod.dashboard import documents, logs, sheets
from diegod.dashboard.actions.running import parse_action
from diegod.dashboard.board import Focus
from diegod.dashboard.log_lines import LineBuffer
from diegod.dashboard.new_app import connect_command
from diegod.dashboard.rights import read_user
from diegod.dashboard.server.responses import as_json, begin_events, json_body, send
from diegod.dashboard.viewer import Viewer
from diegod.models.errors import DomainError
from diegod.specs.json_form import json_form
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.stream_pb2 import LogChunk
from diegod.v1.user_pb2 import User

ViewerHandler = Callable[[Viewer, web.Request], Awaitable[web.StreamResponse]]

#: The minimum interval between updates. A busy cluster changes faster than users can see.
_FRAME_S = 0.1
_HEARTBEAT_S = 15.0
_LINES = 1000
_DIGITS_MAX = 19  # of a revision


async def _session(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    user = await read_user(viewer.client)
    role = User.Role.Name(user.role).lower()
    return as_json({"user": user.name, "role": role, "domains": list(user.domains)})


async def _action(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    progress = viewer.actions.start(parse_action(await json_body(request)))
    stream = await begin_events(request)
    with suppress(ConnectionError):
        while True:
            try:
                event = await asyncio.wait_for(progress.get(), _HEARTBEAT_S)
            except TimeoutError:
                event = {}
            await send(stream, event)
            if "result" in event:
                break
    return stream


async def _new_app(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """This changes nothing, but a mistaken form can contain a password, which a URL must not."""
    return as_json(connect_command(await json_body(request), viewer.context))


async def _logs(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """Stream log lines.

    Search results are sent together, because a later log may have newer lines.
    """
    kind, ref = request.match_info["kind"], request.match_info["ref"]
    if kind not in logs.KINDS:
        raise web.HTTPNotFound
    try:
        selection = logs.parse_selection(request.query)
    except DomainError as error:
        return as_json({"error": error.message}, status=400)
    buffer, stream = LineBuffer(request.query.get("q", "")), await begin_events(request)
    reading = asyncio.create_task(
        logs.read_logs(viewer.client, viewer.clock, kind, ref, selection, buffer)
    )
    is_done, sent_at = False, viewer.clock.monotonic()
    try:
        while not is_done:
            is_done = bool((await asyncio.wait([reading], timeout=_FRAME_S))[0])
            taken = buffer.take() if is_done or not selection.is_search else None
            if taken or viewer.clock.monotonic() > sent_at + _HEARTBEAT_S:
                await send(stream, taken or {})
                sent_at = viewer.clock.monotonic()
        reading.result()
        await send(stream, {"end": ""})
    except DomainError as error:
        await send(stream, {"end": error.message})
    except ConnectionError:
        pass
    finally:
        reading.cancel()
    return stream


async def _board(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """Stream the current cards and then their changes, at most ten times per second."""
    stream = await begin_events(request)
    reader = viewer.board.open(Focus(request.query.get("lrp", ""), request.query.get("cell", "")))
    try:
        while True:
            try:
                await asyncio.wait_for(reader.changed(), _HEARTBEAT_S)
            except TimeoutError:
                await stream.write(b":\n\n")
                continue
            await send(stream, {"now": viewer.clock.wall(), "cards": reader.take()})
            await asyncio.sleep(_FRAME_S)
    except ConnectionError:
        return stream
    finally:
        viewer.board.close(reader)


async def _sheet(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    kind, ref = _named(request)
    return as_json(
        await sheets.sheet(viewer.client, kind, ref, viewer.clock.wall(), viewer.context)
    )


async def _story(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    return as_json(await sheets.story(viewer.client, *_named(request)))


async def _view(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    view = await viewer.views.read(request.match_info["name"], request.match_info.get("ref", ""))
    if view is None:
        raise web.HTTPNotFound
    return as_json(view)


async def _output(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """Stream the tail of a log, and follow it until the container exits."""
    of = sheets.output_of(await sheets.subject_of(viewer.client, *_named(request)))
    if of is None:
        raise web.HTTPNotFound
    stream = await begin_events(request)
    decoders = {
        each: getincrementaldecoder("utf-8")("replace") for each in LogChunk.Stream.values()
    }
    try:
        async for chunk in viewer.client.logs(of, follow=True, tail_lines=_LINES):
            text = decoders[chunk.stream].decode(chunk.data)
            await send(stream, {"text": text, "is_error": chunk.stream == LogChunk.STDERR})
        await send(stream, {"end": ""})
    except DomainError as error:
        await send(stream, {"end": error.message})
    except ConnectionError:
        pass
    return stream


async def _events(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """Stream every change, with its revision as the event ID so that browsers can resume."""
    last = request.headers.get("Last-Event-ID", "")
    revision = int(last) if last.isdecimal() and len(last) <= _DIGITS_MAX else 0
    stream = await begin_events(request)
    watch = WatchRequest(from_revision=revision, changes_only=not revision)
    try:
        async for reply in viewer.client.watch(watch):
            for change in reply.changes:
                await send(stream, json_form(change), change.revision)
            if not reply.changes:
                await stream.write(b":\n\n")
    except DomainError as error:
        await send(stream, {"error": error.message})
    except ConnectionError:
        pass
    return stream


async def _documents(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    path = request.match_info["path"]
    forms = await documents.read(viewer.client, path)
    if forms is None:
        return as_json(
            {"error": f"unknown path. Valid paths: /v1/{', /v1/'.join(documents.PATHS)}"},
            status=404,
        )
    return as_json(*forms)


def _named(request: web.Request) -> Sequence[str]:
    kind, ref = request.match_info["kind"], request.match_info["ref"]
    if kind not in sheets.KINDS:
        raise web.HTTPNotFound
    return kind, ref


#: The method, the path and the handler.
ROUTES: Sequence[tuple[str, str, ViewerHandler]] = (
    ("GET", "/session", _session),
    ("GET", "/board", _board),
    ("GET", "/sheet/{kind}/{ref:.+}", _sheet),
    ("GET", "/story/{kind}/{ref:.+}", _story),
    ("GET", "/output/{kind}/{ref:.+}", _output),
    ("GET", "/logs/{kind}/{ref:.+}", _logs),
    ("GET", "/view/{name}", _view),
    ("GET", "/view/{name}/{ref:.+}", _view),
    ("GET", "/v1/events", _events),
    ("GET", "/v1/{path:.*}", _documents),
    ("POST", "/action", _action),
    ("POST", "/new-app", _new_app),
)
