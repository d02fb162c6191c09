"""The routes that read the cluster or run an action, each for one viewer.

The contents of responses belong in `board`, `sheets`, `views`, `logs`, `documents` and `actions`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from aiohttp import web

from diegod.dashboard import documents, logs, sheets
from diegod.dashboard.actions.running import Progress, parse_action
from diegod.dashboard.board import Focus
from diegod.dashboard.log_lines import LineBuffer
from diegod.dashboard.new_app import connect_command
from diegod.dashboard.rights import read_user
from diegod.dashboard.server.responses import as_json, begin_events, json_body, send
from diegod.dashboard.server.sockets import PageSocket, open_socket, receive_object, stream
from diegod.dashboard.viewer import Viewer
from diegod.models.errors import DomainError
from diegod.specs.json_form import json_form
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.user_pb2 import User

ViewerHandler = Callable[[Viewer, web.Request], Awaitable[web.StreamResponse]]

ACTION_PATH = "/action"
#: The minimum interval between updates. A busy cluster changes faster than users can see.
_FRAME_S = 0.1
_DIGITS_MAX = 19  # of a revision


async def _session(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    user = await read_user(viewer.client)
    role = User.Role.Name(user.role).lower()
    return as_json({"user": user.name, "role": role, "domains": list(user.domains)})


async def _action(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """Run the action of the socket's first message, and stream its progress."""
    socket = await open_socket(request)
    try:
        progress = viewer.actions.start(parse_action(await receive_object(socket)))
    except DomainError as error:
        return await stream(socket, socket.send_json({"result": "failed", "error": error.message}))
    return await stream(socket, _send_progress(socket, progress))


async def _send_progress(socket: PageSocket, progress: Progress) -> None:
    while True:
        await socket.send_json(event := await progress.get())
        if "result" in event:
            return


async def _new_app(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """This changes nothing, but a mistaken form can contain a password, which a URL must not."""
    return as_json(connect_command(await json_body(request), viewer.context))


async def _logs(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    if request.match_info["kind"] not in logs.KINDS:
        raise web.HTTPNotFound
    socket = await open_socket(request)
    return await stream(socket, _send_logs(socket, viewer, request))


async def _send_logs(socket: PageSocket, viewer: Viewer, request: web.Request) -> None:
    try:
        await _send_lines(socket, viewer, request)
        await socket.send_json({"end": ""})
    except DomainError as error:
        await socket.send_json({"end": error.message})


async def _send_lines(socket: PageSocket, viewer: Viewer, request: web.Request) -> None:
    """Search results are sent together, because a later log may have newer lines."""
    kind, ref = request.match_info["kind"], request.match_info["ref"]
    selection, buffer = logs.parse_selection(request.query), LineBuffer(request.query.get("q", ""))
    reading = asyncio.create_task(
        logs.read_logs(viewer.client, viewer.clock, kind, ref, selection, buffer)
    )
    is_done = False
    try:
        while not is_done:
            is_done = bool((await asyncio.wait([reading], timeout=_FRAME_S))[0])
            if (is_done or not selection.is_search) and (taken := buffer.take()):
                await socket.send_json(taken)
        reading.result()
    finally:
        reading.cancel()


async def _board(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    socket = await open_socket(request)
    focus = Focus(request.query.get("lrp", ""), request.query.get("cell", ""))
    return await stream(socket, _send_cards(socket, viewer, focus))


async def _send_cards(socket: PageSocket, viewer: Viewer, focus: Focus) -> None:
    """Send the current cards and then their changes, at most ten times per second."""
    reader = viewer.board.open(focus)
    try:
        while True:
            await reader.changed()
            await socket.send_json({"now": viewer.clock.wall(), "cards": reader.take()})
            await asyncio.sleep(_FRAME_S)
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


async def _events(viewer: Viewer, request: web.Request) -> web.StreamResponse:
    """Stream every change, with its revision as the event ID so that browsers can resume."""
    last = request.headers.get("Last-Event-ID", "")
    revision = int(last) if last.isdecimal() and len(last) <= _DIGITS_MAX else 0
    response = await begin_events(request)
    watch = WatchRequest(from_revision=revision, changes_only=not revision)
    try:
        async for reply in viewer.client.watch(watch):
            for change in reply.changes:
                await send(response, json_form(change), change.revision)
            if not reply.changes:
                await response.write(b":\n\n")
    except DomainError as error:
        await send(response, {"error": error.message})
    except ConnectionError:
        pass
    return response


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
    ("GET", "/logs/{kind}/{ref:.+}", _logs),
    ("GET", "/view/{name}", _view),
    ("GET", "/view/{name}/{ref:.+}", _view),
    ("GET", "/v1/events", _events),
    ("GET", "/v1/{path:.*}", _documents),
    ("GET", ACTION_PATH, _action),
    ("POST", "/new-app", _new_app),
)
