"""Long streams over real gRPC: aged connections, frozen peers and slow networks."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.rpc import channel, server
from diegod.rpc.channel import GrpcDialer
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods import METHODS
from diegod.rpc.methods.declaration import Method
from diegod.security.credentials import server_credentials
from diegod.security.identity import Principal
from diegod.world import RandomIds, SystemClock
from tests.unit.rpc.test_channel import Place

AGE_S = 0.3
#: Streams that start from zero, or fail, if they are cut.
TRANSFERS = {
    "diegod.internal.v1.VolumeReplicaService/Pull",
    *(f"diegod.v1.BackupService/{each}" for each in ("SetUp", "Run", "Verify", "List", "Remove")),
    "diegod.internal.v1.BlobService/Restore",
    "diegod.internal.v1.VolumeBackupService/Run",
    "diegod.internal.v1.VolumeBackupService/BackUp",
    "diegod.v1.VolumeService/BackUp",
    "diegod.internal.v1.VolumeCopyService/Read",
    "diegod.internal.v1.BlobService/Fetch",
    "diegod.v1.ImportedImageService/Send",
    "diegod.v1.ImageService/Pull",
    "diegod.v1.ClusterService/SaveSnapshot",
}
RELAY = "diegod.internal.v1.DashboardService/Connect"
#: Streams whose callers resume them on a new connection.
RESUMED = {
    "diegod.v1.EventService/Watch",
    "diegod.v1.LogService/Read",
    "diegod.v1.ContainerService/Exec",
    "diegod.v1.TaskService/DesireMany",
    "diegod.v1.TaskService/DesireBulk",
    "diegod.internal.v1.RingService/Renew",
    "diegod.internal.v1.RingService/ServeAccessLog",
    "diegod.internal.v1.RingService/WatchServices",
    "diegod.internal.v1.RingService/SubmitEach",
    "diegod.internal.v1.RaftService/Exchange",
}
FETCH = METHODS["diegod.internal.v1.BlobService/Fetch"]
NO_TRANSFER = replace(FETCH, is_transfer=False)


@dataclass
class Source:
    """A fake service that sends the same reply `count` times, with a pause after each."""

    count: int
    pause_s: float = 0.05
    data: bytes = b""
    calls: int = 0
    has_ended: asyncio.Event = field(default_factory=asyncio.Event)


@asynccontextmanager
async def serving(
    place: Place, row: Method, source: Source, clock: SystemClock | None = None
) -> AsyncIterator[tuple[GrpcDialer, int]]:
    async def handler(request: Any, caller: Principal) -> AsyncIterator[Any]:
        source.calls += 1
        try:
            for _ in range(source.count):
                yield row.reply(data=source.data) if source.data else row.reply()
                await asyncio.sleep(source.pause_s)
        finally:
            source.has_ended.set()

    served = server.Server(server_credentials(place.bbs), "prod", clock or SystemClock())
    served.add([replace(row, roles=frozenset({"cell"}), permission=None)], {row.name: handler})
    port, dialer = await served.start("127.0.0.1", 0), place.dialer()
    try:
        yield dialer, port
    finally:
        await dialer.close()
        await served.stop(0)


def replies(dialer: GrpcDialer, port: int, row: Method) -> AsyncIterator[Any]:
    async def one_request() -> AsyncIterator[Any]:
        yield row.request()

    if row.request_stream:
        return dialer.duplex(f"127.0.0.1:{port}", row, one_request(), None)
    return dialer.stream(f"127.0.0.1:{port}", row, row.request(), None)


async def counted(stream: AsyncIterator[Any]) -> int:
    async with asyncio.timeout(30):
        return len([reply async for reply in stream])


@pytest.fixture
def place(tmp_path: Path) -> Place:
    return Place(tmp_path)


@pytest.fixture
def short_age(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "CONNECTION_AGE_S", AGE_S)


@pytest.fixture
def short_pings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(channel, "PING_EVERY_S", 0.5)
    monkeypatch.setattr(channel, "PING_TIMEOUT_S", 0.3)


async def test_a_stream_that_the_server_closes_stops_waiting_for_requests(place: Place) -> None:
    """Otherwise the garbage collector finds gRPC's sending task, and asyncio logs two errors."""
    row, has_stopped = METHODS["diegod.internal.v1.RingService/Renew"], asyncio.Event()
    queue: asyncio.Queue[Any] = asyncio.Queue()

    async def requests() -> AsyncIterator[Any]:
        try:
            yield await queue.get()
        finally:
            has_stopped.set()

    async with serving(place, row, Source(count=1)) as (dialer, port):
        assert await counted(dialer.duplex(f"127.0.0.1:{port}", row, requests(), None)) == 1
        async with asyncio.timeout(5):
            await has_stopped.wait()


def test_each_stream_without_a_deadline_is_a_transfer_or_is_resumed() -> None:
    endless = {name for name, row in METHODS.items() if row.deadline_s is None}
    assert endless == TRANSFERS | RESUMED | {RELAY}
    assert {name for name, row in METHODS.items() if row.is_transfer} == TRANSFERS


@pytest.mark.integration
@pytest.mark.usefixtures("short_age")
async def test_transfers_and_relays_outlive_the_maximum_connection_age(place: Place) -> None:
    async def transfer(name: str) -> int:
        async with serving(place, METHODS[name], Source(20)) as (dialer, port):
            return await counted(replies(dialer, port, METHODS[name]))

    names = [*TRANSFERS, RELAY]
    assert await asyncio.gather(*map(transfer, names)) == [20] * len(names)


@pytest.mark.usefixtures("short_age")
async def test_other_streams_fail_like_a_lost_connection_at_the_maximum_age(place: Place) -> None:
    """The caller must reconnect, so that the server checks its certificate again."""
    async with serving(place, NO_TRANSFER, Source(10**6)) as (dialer, port):
        with pytest.raises(DomainError) as ended:
            await counted(replies(dialer, port, NO_TRANSFER))
    assert ended.value.reason is Reason.UNKNOWN_OUTCOME


@pytest.mark.usefixtures("short_age")
async def test_a_client_keeps_its_leader_when_a_stream_reaches_its_maximum_age(place):
    row = METHODS["diegod.internal.v1.RingService/Renew"]

    async def requests():
        yield row.request()

    async with serving(place, row, Source(10**6)) as (dialer, port):
        members = [f"127.0.0.1:{port}", f"127.0.0.2:{port}"]
        client = ClusterClient(dialer, members, SystemClock(), RandomIds())
        with pytest.raises(DomainError, match="maximum age"):
            await counted(client.duplex(row.name, requests()))
    assert client.leader_address == members[0]


@pytest.mark.usefixtures("short_age")
@pytest.mark.parametrize("is_assigned", [False, True])
async def test_a_watch_resumes_at_the_same_member_after_its_maximum_age(place, is_assigned):
    row = METHODS["diegod.v1.EventService/Watch"]
    first, second = Source(10**6), Source(10**6)
    async with (
        serving(place, row, first) as (dialer, port),
        serving(place, row, second) as (_, other_port),
    ):
        members = [f"127.0.0.1:{port}", f"127.0.0.1:{other_port}"]
        client = ClusterClient(dialer, members, SystemClock(), RandomIds())
        client.assigned.assign(members[0] if is_assigned else "")
        async for _ in client.watch(row.request(from_revision=1)):
            if first.calls + second.calls >= 2:
                break
    assert second.calls == 0


@pytest.mark.usefixtures("short_age")
async def test_a_stream_is_closed_even_while_its_caller_is_not_reading(place: Place) -> None:
    source = Source(10**6, 0, bytes(1 << 20))
    async with serving(place, NO_TRANSFER, source) as (dialer, port):
        stream = replies(dialer, port, NO_TRANSFER)
        await anext(stream)
        await asyncio.wait_for(source.has_ended.wait(), 10)
        with pytest.raises(DomainError) as ended:
            await counted(stream)
    assert ended.value.reason is Reason.UNKNOWN_OUTCOME


async def test_a_transfer_is_aborted_when_its_callers_certificate_expires(place: Place) -> None:
    clock = SystemClock()
    async with serving(place, FETCH, Source(10**6), clock) as (dialer, port):
        clock.wall = lambda: place.source.current.not_after_s - 0.2  # type: ignore[method-assign]
        with pytest.raises(DomainError) as ended:
            await counted(replies(dialer, port, FETCH))
    assert ended.value.reason is Reason.UNKNOWN_OUTCOME


@dataclass
class Line:
    port: int = 0
    is_frozen: bool = False


@asynccontextmanager
async def line_to(port: int, bytes_per_s: float = float("inf")) -> AsyncIterator[Line]:
    """Run a relay that can be slow, or stop forwarding without closing the connection."""
    line, relays = Line(), set()

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while data := await reader.read(16384):
                if not line.is_frozen:
                    writer.write(data)
                await asyncio.sleep(len(data) / bytes_per_s)
        writer.close()

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, back = await asyncio.open_connection("127.0.0.1", port)
        relays.add(both := asyncio.gather(pump(reader, back), pump(there, writer)))
        await both

    listener = await asyncio.start_server(relay, "127.0.0.1", 0)
    line.port = listener.sockets[0].getsockname()[1]
    try:
        yield line
    finally:
        listener.close()


@pytest.mark.usefixtures("short_pings")
async def test_a_stream_to_a_frozen_peer_breaks_after_the_ping_timeout(place: Place) -> None:
    """gRPC's own timeout for pings is a minute, twice as long as `counted` waits."""
    async with serving(place, NO_TRANSFER, Source(10**6)) as (dialer, port), line_to(port) as line:
        stream = replies(dialer, line.port, NO_TRANSFER)
        await anext(stream)
        line.is_frozen = True
        with pytest.raises(DomainError, match="ping"):
            await counted(stream)


@pytest.mark.integration
@pytest.mark.usefixtures("short_pings")
async def test_a_transfer_survives_pings_that_queue_behind_its_data(place: Place) -> None:
    source = Source(4, 0, bytes(1 << 20))
    async with serving(place, FETCH, source) as (dialer, port), line_to(port, 3e6) as line:
        assert await counted(replies(dialer, line.port, FETCH)) == 4


@pytest.mark.integration
async def test_logs_and_lists_survive_a_slow_network(
    place: Place, monkeypatch: pytest.MonkeyPatch
) -> None:
    """gRPC would measure the bandwidth with pings, and their answers queue behind the data."""
    monkeypatch.setattr(channel, "PING_TIMEOUT_S", 0.3)
    source = Source(4, 0, bytes(1 << 20))
    async with serving(place, NO_TRANSFER, source) as (dialer, port), line_to(port, 3e6) as line:
        assert await counted(replies(dialer, line.port, NO_TRANSFER)) == 4
