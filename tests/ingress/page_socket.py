"""A blocking WebSocket client for the dashboard's streams, on a connection to a router."""

import json
import struct
from collections.abc import Iterator, Mapping
from http.client import HTTPConnection
from typing import Any

_HANDSHAKE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}
_TEXT_FRAME = 0x81


class PageSocket:
    def __init__(self, connection: HTTPConnection, path: str, headers: Mapping[str, str]) -> None:
        self._connection = connection
        connection.request("GET", path, headers={**_HANDSHAKE, **headers})
        self._frames = connection.sock.makefile("rb")
        self.status = int(self._frames.readline().split()[1])
        while self._frames.readline().strip():
            pass

    def send(self, form: Any) -> None:
        """Send a text frame. Its mask is zero, which leaves the data unchanged."""
        data = json.dumps(form).encode().ljust(126)
        header = struct.pack("!BBHI", _TEXT_FRAME, 0x80 | 126, len(data), 0)
        self._connection.sock.sendall(header + data)

    def events(self) -> Iterator[Any]:
        """Yield the events without the heartbeats, until the server closes the socket."""
        assert self.status == 101
        while (header := self._frames.read(2)) and header[0] == _TEXT_FRAME:
            size_bytes = {126: 2, 127: 8}.get(header[1], 0)
            size = int.from_bytes(self._frames.read(size_bytes)) or header[1]
            if event := json.loads(self._frames.read(size)):
                yield event

    def close(self) -> None:
        self._frames.close()
        self._connection.close()
