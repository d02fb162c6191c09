"""The supervisor's side of the socket: one JSON object per line in both directions.

A request carries an `id`, and its reply has the same one; replies can arrive in any order. Nothing
here blocks: data that a client has not read is buffered. It knows nothing about containers.
"""

import json
import os
import selectors
import socket
from collections.abc import Callable, Mapping
from typing import Any

Request = Mapping[str, Any]
Reply = Callable[..., None]

#: The most file descriptors in one request: the standard streams of one process.
DESCRIPTORS_MAX = 3


class AgentConnection:
    """The connection to one agent, with its buffers."""

    def __init__(self, server: "LineServer", connection: socket.socket) -> None:
        self._server = server
        self.connection = connection
        self.received = bytearray()
        self.to_send = bytearray()
        #: File descriptors that arrived with requests and that no handler has claimed.
        self.descriptors: list[int] = []
        self.connected = True

    def take_descriptors(self) -> list[int]:
        """Return the received file descriptors. The caller must close them."""
        taken, self.descriptors = self.descriptors, []
        return taken

    def reply_to(self, request: Request) -> Reply:
        """Return a function that replies to `request`. A reply after a disconnect is dropped."""

        def reply(**fields: Any) -> None:
            self.to_send += json.dumps({"id": request.get("id"), **fields}).encode() + b"\n"
            self._server.send(self)

        return reply


class LineServer:
    def __init__(
        self,
        selector: selectors.BaseSelector,
        listener: socket.socket,
        on_request: Callable[[AgentConnection, Request], None],
        on_gone: Callable[[AgentConnection], None],
    ) -> None:
        self._selector = selector
        self._listener = listener
        self._on_request = on_request
        self._on_gone = on_gone
        self.clients: list[AgentConnection] = []
        listener.setblocking(False)
        selector.register(listener, selectors.EVENT_READ, self._accept)

    def _accept(self, _: int) -> None:
        try:
            connection, _address = self._listener.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return
        connection.setblocking(False)
        client = AgentConnection(self, connection)
        self.clients.append(client)
        self._selector.register(
            connection, selectors.EVENT_READ, lambda events: self._ready(client, events)
        )

    def _ready(self, client: AgentConnection, events: int) -> None:
        if events & selectors.EVENT_WRITE:
            self.send(client)
        if events & selectors.EVENT_READ and client.connected:
            self._receive(client)

    def _receive(self, client: AgentConnection) -> None:
        try:
            data, descriptors, _, _ = socket.recv_fds(client.connection, 65536, DESCRIPTORS_MAX)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._drop(client)
            return
        for each in descriptors:
            os.set_inheritable(each, False)
        client.descriptors += descriptors
        client.received += data
        *lines, rest = client.received.split(b"\n")
        client.received = bytearray(rest)
        for line in lines:
            self._on_request(client, json.loads(line))

    def send(self, client: AgentConnection) -> None:
        """Send as much as the socket accepts now, and watch for writability if data remains."""
        if not client.connected:
            return
        try:
            sent = client.connection.send(client.to_send) if client.to_send else 0
        except BlockingIOError:
            sent = 0
        except OSError:
            self._drop(client)
            return
        del client.to_send[:sent]
        wanted = selectors.EVENT_READ | (selectors.EVENT_WRITE if client.to_send else 0)
        key = self._selector.get_key(client.connection)
        if key.events != wanted:
            self._selector.modify(client.connection, wanted, key.data)

    def _drop(self, client: AgentConnection) -> None:
        client.connected = False
        self._selector.unregister(client.connection)
        client.connection.close()
        for each in client.take_descriptors():
            os.close(each)
        self.clients.remove(client)
        self._on_gone(client)
