"""Real gRPC channels pick up renewed certificates, and work over slow networks."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest

from diegod.rpc.channel import GrpcDialer
from diegod.rpc.methods import METHODS
from diegod.security.authority import Authority, create_authority, issue
from diegod.security.certificate import fingerprint, parse_certificate
from diegod.security.credentials import (
    IdentitySource,
    channel_credentials,
    load_identity,
    server_credentials,
)
from diegod.security.identity import Role
from diegod.v1.cluster_pb2 import GetVersionReply, GetVersionRequest
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.world import SystemClock

NOW = time.time()
VERSION = METHODS["diegod.v1.ClusterService/GetVersion"]
WATCH = METHODS["diegod.v1.EventService/Watch"]
DELAY_S = 0.3


class Place:
    """A CA, and the TLS directory of a cell whose certificate it renews."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.authority: Authority = create_authority("prod", folder / "ca", NOW)
        self.renew()
        self.source = self._source(Role.CELL, folder / "cell")
        issue(self.authority, Role.BBS, "bbs-1", ["127.0.0.1"], folder / "bbs", NOW)
        self.bbs = self._source(Role.BBS, folder / "bbs")

    def renew(self) -> None:
        made = self.folder / f"made-{len(list(self.folder.iterdir()))}"
        issue(self.authority, Role.CELL, "cell-1", ["127.0.0.1"], made, NOW)
        (self.folder / "cell").mkdir(exist_ok=True)
        for file in made.iterdir():
            file.replace(self.folder / "cell" / file.name)

    @property
    def serial(self) -> str:
        return fingerprint(parse_certificate((self.folder / "cell/cell.crt").read_bytes()))

    def dialer(self) -> GrpcDialer:
        return GrpcDialer(lambda: channel_credentials(self.source.current), self.source.latest)

    @staticmethod
    def _source(role: Role, folder: Path) -> IdentitySource:
        return IdentitySource(load_identity(folder, role, NOW), SystemClock(), print)


def shown_by(context: grpc.aio.ServicerContext[Any, Any]) -> str:
    (pem,) = context.auth_context()["x509_pem_cert"]
    return fingerprint(parse_certificate(pem))


async def _version(_: Any, context: grpc.aio.ServicerContext[Any, Any]) -> GetVersionReply:
    return GetVersionReply(version=shown_by(context))


async def _watch(_: Any, context: grpc.aio.ServicerContext[Any, Any]) -> AsyncIterator[WatchReply]:
    for revision in range(1, 4):
        yield WatchReply(revision=revision)


@pytest.fixture
def place(tmp_path: Path) -> Place:
    return Place(tmp_path)


@asynccontextmanager
async def serving(place: Place) -> AsyncIterator[int]:
    server = grpc.aio.server(options=[("grpc.so_reuseport", 0)])
    for method, handler in (
        (VERSION, grpc.unary_unary_rpc_method_handler),
        (WATCH, grpc.unary_stream_rpc_method_handler),
    ):
        behaviour: Any = _version if method is VERSION else _watch
        made = handler(behaviour, method.request.FromString, method.reply.SerializeToString)
        rows = {method.name.partition("/")[2]: made}
        generic = grpc.method_handlers_generic_handler(method.service, rows)
        server.add_generic_rpc_handlers((generic,))
    port = server.add_secure_port("127.0.0.1:0", server_credentials(place.bbs))
    await server.start()
    try:
        yield port
    finally:
        await server.stop(None)


async def test_an_open_channel_picks_up_a_renewed_certificate(place: Place) -> None:
    async with serving(place) as port:
        dialer, address = place.dialer(), f"127.0.0.1:{port}"

        async def shown() -> str:
            reply = await dialer.call(address, VERSION, GetVersionRequest(), 5.0)
            return str(reply.version)

        old = place.serial
        assert await shown() == old
        watch = dialer.stream(address, WATCH, WatchRequest(), 5.0)
        assert (await anext(watch)).revision == 1
        place.renew()
        assert await shown() == place.serial != old
        assert [reply.revision async for reply in watch] == [2, 3]  # the open stream continues
        assert await shown() == place.serial
        await dialer.close()


@asynccontextmanager
async def far_away(port: int) -> AsyncIterator[int]:
    """Run a relay that delays every byte, in both directions."""

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        loop = asyncio.get_running_loop()
        while data := await reader.read(65536):
            loop.call_later(DELAY_S, writer.write, data)

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, back = await asyncio.open_connection("127.0.0.1", port)
        try:
            await asyncio.gather(pump(reader, back), pump(there, writer))
        finally:
            writer.close()
            back.close()

    server = await asyncio.start_server(relay, "127.0.0.1", 0)
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        server.close()


@pytest.mark.integration
async def test_a_member_behind_a_slow_network_is_reached(place: Place) -> None:
    async with serving(place) as port, far_away(port) as distant:
        dialer = place.dialer()
        reply = await dialer.call(f"127.0.0.1:{distant}", VERSION, GetVersionRequest(), 20.0)
        assert reply.version == place.serial
        await dialer.close()


def test_unclosed_streams_log_no_errors_when_their_event_loop_closes(place: Place) -> None:
    """A command that stops reading early leaves such streams behind."""
    left: list[AsyncIterator[WatchReply]] = []
    complaints: list[dict[str, Any]] = []

    async def see_enough() -> None:
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: complaints.append(context))
        async with serving(place) as port:
            dialer = place.dialer()
            for _ in range(20):  # they are closed in any order
                left.append(dialer.stream(f"127.0.0.1:{port}", WATCH, WatchRequest(), 5.0))
                assert (await anext(left[-1])).revision == 1

    asyncio.run(see_enough())
    assert complaints == []
