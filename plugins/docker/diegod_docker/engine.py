"""The client for the Docker Engine API on a local socket. No other module opens the socket.

A failed connection attempt is retried for a while, because dockerd takes seconds to restart and
nothing has been sent yet. A request that was sent but not answered may have taken effect; that
raises an OSError rather than a BackendError.
"""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
from diegod.contracts.backend import BackendError

from diegod_docker.api_errors import DockerApiError, error_message

#: The range of API versions: from that of Docker 20.10 to the newest that this client supports.
_OLDEST, _NEWEST = (1, 41), (1, 52)
#: How long to retry while dockerd is unavailable.
_RETRY_S = 30.0
_PAUSE_S = 0.2
#: The default response timeout. Longer requests, such as imports, override it.
_RESPONSE_TIMEOUT_S = 120.0
_HEAD_BYTES_MAX = 64 * 1024
_STATUS = re.compile(rb"HTTP/1\.1 (\d{3})")

Params = Mapping[str, str]


class DockerNoResponseError(OSError):
    """The request was sent, but it is unknown whether dockerd carried it out."""


class DockerRawStream:
    """An HTTP connection that was upgraded to a raw stream to and from a container."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def read(self, bytes_max: int) -> bytes:
        """Read some bytes. Return b"" at EOF or on a connection error."""
        try:
            return await self._reader.read(bytes_max)
        except OSError:
            return b""

    async def write(self, data: bytes) -> None:
        self._writer.write(data)
        await self._writer.drain()

    def end_input(self) -> None:
        if not self._writer.is_closing():
            self._writer.write_eof()

    def close(self) -> None:
        self._writer.close()


class DockerEngine:
    def __init__(self, socket: Path) -> None:
        self._socket = socket
        self._session: aiohttp.ClientSession | None = None
        self._version = ""

    async def open(self) -> None:
        """Negotiate the API version. Raise BackendError if no usable engine is running."""
        if self._session is None:
            connector = aiohttp.UnixConnector(str(self._socket), limit=0, force_close=True)
            self._session = aiohttp.ClientSession("http://docker", connector=connector)
        self._version = ""
        version = await self.get("/version", retry_s=0.0)
        self._version = (
            f"/v{negotiate_version(version['ApiVersion'], version.get('MinAPIVersion', ''))}"
        )

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    async def get(self, path: str, params: Params | None = None, retry_s: float = _RETRY_S) -> Any:
        async with self.request("GET", path, params, retry_s=retry_s) as response:
            return await response.json()

    async def post(self, path: str, params: Params | None = None, body: object = None) -> Any:
        """Send a POST request. Return the JSON response, or None if there is none."""
        async with self.request("POST", path, params, body) as response:
            content = await response.read()
            return json.loads(content) if content.strip().startswith((b"{", b"[")) else None

    async def delete(self, path: str, params: Params | None = None) -> None:
        """Send a DELETE request. A missing resource is not an error."""
        try:
            async with self.request("DELETE", path, params):
                pass
        except DockerApiError as rejection:
            if rejection.status != 404:
                raise

    async def find(self, path: str, params: Params | None = None) -> Any:
        """Send a GET request. Return None if the resource does not exist."""
        try:
            return await self.get(path, params)
        except DockerApiError as rejection:
            if rejection.status != 404:
                raise
            return None

    @asynccontextmanager
    async def request(
        self,
        method: str,
        path: str,
        params: Params | None = None,
        body: object = None,
        *,
        timeout_s: float | None = _RESPONSE_TIMEOUT_S,
        retry_s: float = _RETRY_S,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request and yield the unread response. `body` is JSON or an iterator of bytes."""
        response = await self._send(method, path, params, body, timeout_s, retry_s)
        try:
            if response.status >= 400:
                raise DockerApiError(response.status, error_message(await response.read()))
            yield response
        except aiohttp.ClientError as error:
            raise DockerNoResponseError(
                f"the connection to dockerd was lost during the request {path}: {error}"
            ) from None
        finally:
            response.close()

    async def _send(
        self,
        method: str,
        path: str,
        params: Params | None,
        body: object,
        timeout_s: float | None,
        retry_s: float,
    ) -> aiohttp.ClientResponse:
        assert self._session is not None, "the engine was not opened"
        payload: dict[str, Any] = {"data" if hasattr(body, "__aiter__") else "json": body}
        give_up = asyncio.get_running_loop().time() + retry_s
        while True:
            try:
                return await self._session.request(
                    method,
                    self._version + path,
                    params=params,
                    timeout=aiohttp.ClientTimeout(total=timeout_s),
                    **payload,
                )
            except aiohttp.ClientConnectorError as error:
                if asyncio.get_running_loop().time() >= give_up:
                    raise self._connect_error(error.os_error) from None
                await asyncio.sleep(_PAUSE_S)
            except aiohttp.ClientError as error:
                if method != "GET" or asyncio.get_running_loop().time() >= give_up:
                    raise DockerNoResponseError(
                        f"dockerd did not respond to the request {path}: {error}"
                    ) from None
                await asyncio.sleep(_PAUSE_S)

    async def open_stream(self, path: str, body: object = None) -> DockerRawStream:
        """Open a raw stream to and from a container. `path` includes the query string."""
        try:
            reader, writer = await asyncio.open_unix_connection(str(self._socket))
        except OSError as error:
            raise self._connect_error(error) from None
        content = b"" if body is None else json.dumps(body).encode()
        head = (
            f"POST {self._version}{path} HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\n"
            f"Upgrade: tcp\r\nContent-Type: application/json\r\nContent-Length: {len(content)}\r\n"
        )
        try:
            writer.write(head.encode() + b"\r\n" + content)
            headers = await reader.readuntil(b"\r\n\r\n")
            status = _STATUS.match(headers)
            if status is None or int(status[1]) not in (101, 200):
                error_body = await reader.read(_HEAD_BYTES_MAX)
                raise DockerApiError(int(status[1]) if status else 0, error_message(error_body))
        except (OSError, EOFError) as error:
            writer.close()
            raise DockerNoResponseError(
                f"the connection to dockerd was lost during the request {path}: {error}"
            ) from None
        except BaseException:
            writer.close()
            raise
        return DockerRawStream(reader, writer)

    def _connect_error(self, error: OSError) -> BackendError:
        why = error.strerror or str(error)
        return BackendError(
            f"cannot connect to the Docker Engine at {self._socket} ({why}): run `systemctl start"
            " docker`, or set host under [backends.docker] to its socket"
        )


def negotiate_version(newest: str, oldest: str) -> str:
    """Return the newest API version that both the Docker Engine and this client support."""
    theirs, least = _numbers(newest), _numbers(oldest or newest)
    if theirs < _OLDEST:
        raise BackendError(
            f"this Docker Engine supports API version {newest}, but 1.41 is required: upgrade to"
            " Docker 20.10 or later"
        )
    return "{}.{}".format(*max(min(theirs, _NEWEST), least))


def _numbers(version: str) -> tuple[int, int]:
    major, _, minor = version.partition(".")
    return int(major), int(minor)
