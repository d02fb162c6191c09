"""Servers and clients that run in the test's process, with their sockets in containers.

They need no program in the container's image, so they work with every backend, and a thousand
connections take about a second.
"""

import asyncio
import errno
import re
import selectors
import socket
import struct
import threading
from collections.abc import Coroutine, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from tests.cluster.network_namespace import network_of

T = TypeVar("T")

TCP, UDP = "tcp", "udp"
REFUSED, NO_ANSWER, UNRESOLVED = "refused", "no answer", "unresolved"
_DATAGRAM_MAX = 65535
_RESEND_S = 1.0
_DNS_TIMEOUT_S = 5.0
_REJECTIONS = (errno.ECONNREFUSED, errno.ECONNRESET, errno.EHOSTUNREACH, errno.ENETUNREACH)


@dataclass(frozen=True)
class Answer:
    server: str  # the name with which the server was added
    client_address: str  # as the server saw it
    payload: bytes = b""

    @classmethod
    def parse(cls, received: bytes) -> "Answer":
        server, client_address, payload = received.split(b" ", 2)
        return cls(server.decode(), client_address.decode(), payload)


class EchoServers:
    """Each server replies with its name, the client's address, and the bytes that it received."""

    def __init__(self) -> None:
        self._selector = selectors.DefaultSelector()

    def add(self, name: str, pid: int, ports: Sequence[int]) -> None:
        """Listen on these TCP and UDP ports, in the network namespace of this process."""
        for port in ports:
            listener, datagrams = new_socket(pid, TCP), new_socket(pid, UDP)
            listener.bind(("", port))
            listener.listen(1024)
            datagrams.bind(("", port))
            self._selector.register(listener, selectors.EVENT_READ, (self._accept, name))
            self._selector.register(datagrams, selectors.EVENT_READ, (self._echo_datagram, name))

    def serve(self, stopped: threading.Event) -> None:
        while not stopped.is_set():
            for key, _ in self._selector.select(0.05):
                handle, name = key.data
                handle(key.fileobj, name)
        for key in list(self._selector.get_map().values()):
            key.fileobj.close()  # type: ignore[union-attr]
        self._selector.close()

    def _accept(self, listener: socket.socket, name: str) -> None:
        with suppress(OSError):  # the client has already reset the connection
            connection, (client, _) = listener.accept()
            handler = (self._echo_stream, f"{name} {client} ")
            self._selector.register(connection, selectors.EVENT_READ, handler)

    def _echo_stream(self, connection: socket.socket, prefix: str) -> None:
        with suppress(OSError):  # the connection was reset
            if received := connection.recv(_DATAGRAM_MAX):
                connection.sendall(prefix.encode() + received)
                return
        self._selector.unregister(connection)
        connection.close()

    def _echo_datagram(self, server: socket.socket, name: str) -> None:
        with suppress(OSError):  # the client sees this as a lost datagram
            received, client = server.recvfrom(_DATAGRAM_MAX)
            server.sendto(f"{name} {client[0]} ".encode() + received, client)


@contextmanager
def echo_servers() -> Iterator[EchoServers]:
    servers, stopped = EchoServers(), threading.Event()
    thread = threading.Thread(target=servers.serve, args=(stopped,))
    thread.start()
    try:
        yield servers
    finally:
        stopped.set()
        thread.join()


def new_socket(pid: int, protocol: str) -> socket.socket:
    """Return a non-blocking socket in the network namespace of this process."""
    kind = socket.SOCK_STREAM if protocol == TCP else socket.SOCK_DGRAM
    with network_of(pid):
        return socket.socket(socket.AF_INET, kind | socket.SOCK_NONBLOCK)


async def probe(
    pid: int, protocol: str, address: str, port: int, timeout_s: float = 5.0, payload: bytes = b"?"
) -> Answer | str:
    """Send one request on a new socket. Return the answer, `REFUSED` or `NO_ANSWER`."""
    with new_socket(pid, protocol) as client:
        try:
            async with asyncio.timeout(timeout_s):
                await asyncio.get_running_loop().sock_connect(client, (address, port))
                received = await _exchange(client, payload)
        except TimeoutError:
            return NO_ANSWER
        except OSError as error:
            if error.errno not in _REJECTIONS:
                raise
            return REFUSED
    return Answer.parse(received) if received else "accepted, then closed"


async def results_of(requests: Iterable[Coroutine[Any, Any, T]]) -> list[T]:
    """Run probes or queries concurrently, and start one in each turn of the event loop.

    `asyncio.gather` would open every socket before it reads any. On a busy machine, the first
    requests would then time out although their answers have arrived.
    """
    async with asyncio.TaskGroup() as group:
        started = []
        for request in requests:
            started.append(group.create_task(request))
            await asyncio.sleep(0)
    return [each.result() for each in started]


def probe_once(
    pid: int, protocol: str, address: str, port: int, timeout_s: float = 5.0, payload: bytes = b"?"
) -> Answer | str:
    return asyncio.run(probe(pid, protocol, address, port, timeout_s, payload))


def exchange(client: socket.socket, timeout_s: float) -> Answer | str:
    """Send one request on a connected socket. Return the answer, `REFUSED` or `NO_ANSWER`."""
    client.settimeout(timeout_s)
    try:
        client.send(b"?")
        received = client.recv(_DATAGRAM_MAX)
    except TimeoutError:
        return NO_ANSWER
    except OSError:
        return REFUSED
    return Answer.parse(received) if received else REFUSED


async def _exchange(client: socket.socket, request: bytes) -> bytes:
    """Send a request and return the reply. A datagram is sent again if no reply arrives."""
    loop = asyncio.get_running_loop()
    while True:
        await loop.sock_sendall(client, request)
        with suppress(TimeoutError):
            async with asyncio.timeout(_RESEND_S if client.type == socket.SOCK_DGRAM else None):
                return await loop.sock_recv(client, _DATAGRAM_MAX)


def resolv_conf(pid: int) -> str:
    return Path(f"/proc/{pid}/root/etc/resolv.conf").read_text()


def dns_socket(pid: int) -> socket.socket:
    """Return a socket that is connected to the container's DNS server."""
    [server, *_] = re.findall(r"^nameserver (\S+)", resolv_conf(pid), re.MULTILINE)
    client = new_socket(pid, UDP)
    client.connect((server, 53))
    return client


async def query(client: socket.socket, name: str) -> str:
    """Return the name's address, or "" if it has none."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    request = struct.pack("!6H", 1, 0x0100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1)
    with suppress(TimeoutError, ConnectionRefusedError):
        async with asyncio.timeout(_DNS_TIMEOUT_S):
            reply = await _exchange(client, request)
        # An A record: type 1, class 1, any TTL, and four bytes of data.
        record = re.search(rb"\0\x01\0\x01.{4}\0\x04(.{4})", reply[len(request) :], re.DOTALL)
        return socket.inet_ntoa(record[1]) if record else ""
    return ""


def query_once(client: socket.socket, name: str) -> str:
    return asyncio.run(query(client, name))


async def resolve(pid: int, name: str) -> str:
    with dns_socket(pid) as client:
        return await query(client, name)


def resolve_once(pid: int, name: str) -> str:
    return asyncio.run(resolve(pid, name))


def own_address(pid: int) -> str:
    """Return a container's address, as its kernel reports it. No packet is sent."""
    with new_socket(pid, UDP) as client:
        client.connect(("192.0.2.1", 9))
        return str(client.getsockname()[0])
