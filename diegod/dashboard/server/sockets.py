"""Sends streams of events to the page over WebSockets.

A browser opens only six HTTP/1.1 connections to one origin, for all its tabs. A few streamed
responses would therefore block every other request. WebSockets do not count against that limit.
"""

import asyncio
from collections.abc import Coroutine, Mapping
from contextlib import suppress
from typing import Any

from aiohttp import WSMsgType, web

from diegod.dashboard.server.responses import BODY_S, json_object

PageSocket = web.WebSocketResponse

#: Scripts cannot see pings, so the heartbeat is an empty event. `page/server.js` expects it.
HEARTBEAT_S = 5.0
_MESSAGE_BYTES_MAX = 1 << 20


def is_upgrade(request: web.Request) -> bool:
    return "websocket" in request.headers.get("Upgrade", "").lower()


async def open_socket(request: web.Request) -> PageSocket:
    """Raises HTTPBadRequest if the request is not a WebSocket handshake."""
    socket = PageSocket(compress=False, max_msg_size=_MESSAGE_BYTES_MAX)
    await socket.prepare(request)
    return socket


async def receive_object(socket: PageSocket) -> Mapping[str, Any]:
    """Return the JSON object of the page's next message. Raises DomainError."""
    text = ""
    with suppress(TimeoutError):
        message = await socket.receive(BODY_S)
        text = message.data if message.type is WSMsgType.TEXT else ""
    return json_object(text)


async def stream(socket: PageSocket, sending: Coroutine[Any, Any, None]) -> PageSocket:
    """Run `sending` with a heartbeat, until it returns or the page disconnects."""
    tasks = [*map(asyncio.create_task, (sending, _send_heartbeats(socket), _await_close(socket)))]
    try:
        finished, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for each in tasks:
            each.cancel()
    for each in finished:
        with suppress(ConnectionError):
            each.result()
    return socket


async def _send_heartbeats(socket: PageSocket) -> None:
    while True:
        await asyncio.sleep(HEARTBEAT_S)
        await socket.send_json({})


async def _await_close(socket: PageSocket) -> None:
    async for _ in socket:
        pass
