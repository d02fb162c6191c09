"""The connections between BBS members: one two-way stream of frames per pair, on the Raft port.

The member with the smaller id dials. The other member dials only after waiting for a while, because
the first may not know about it yet. A peer's certificate identifies it. Its first frame identifies
its store, which `raft/handshake.py` checks. Frames in flight are lost when a connection breaks, and
both sides start again on the next connection.
"""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from dataclasses import dataclass

import structlog

from diegod.internal.v1.raft_pb2 import RaftFrame
from diegod.models.errors import DomainError, Reason
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import RaftApi
from diegod.security.identity import Principal

EXCHANGE = "diegod.internal.v1.RaftService/Exchange"

_log = structlog.get_logger("raft.links")

_QUEUE_BYTES_MAX = 64 * 1024 * 1024
_REDIAL_S = 0.1
_PATIENCE_S = 2.0
_PATIENCE = 10  # the number of checks within that time
_SAID_AGAIN_S = 60.0  # how often a repeated rejection of a peer is logged


@dataclass(frozen=True)
class LinkEvents:
    """The callbacks from a link to its member. They run on the event loop, and must not block."""

    received: Callable[[str, RaftFrame], None]
    connected: Callable[[str], None]
    disconnected: Callable[[str], None]


class Links:
    def __init__(
        self, member_id: str, peers: Mapping[str, str], dialer: Dialer, events: LinkEvents
    ) -> None:
        self._member_id = member_id
        self._dialer = dialer
        self._events = events
        self._addresses = dict(peers)
        self._changed = asyncio.Event()
        self._wires: dict[str, _Wire] = {}  # by connected peer
        self._refused: dict[str, tuple[str, float]] = {}  # the reason, and when it was logged

    def set_peers(self, peers: Mapping[str, str]) -> None:
        """Set the peers to dial. A connection with any other peer is closed at its next frame."""
        self._addresses = dict(peers)
        self._changed.set()

    async def run(self) -> None:
        """Dial the peers until cancelled."""
        keeping: dict[str, asyncio.Task[None]] = {}
        try:
            async with asyncio.TaskGroup() as group:
                while True:
                    for peer in sorted(self._addresses):
                        if peer not in keeping or keeping[peer].done():
                            keeping[peer] = group.create_task(self._keep(peer))
                    await self._changed.wait()
                    self._changed.clear()
        except BaseExceptionGroup as errors:
            raise errors.exceptions[0] from None

    def send(self, peer: str, frame: RaftFrame) -> None:
        """Send to a peer if it is connected. Otherwise drop the data: Raft retries as needed."""
        wire = self._wires.get(peer)
        if wire is not None and not wire.put(frame):
            self._ended(wire)

    def up(self, peer: str) -> bool:
        return peer in self._wires

    def refuse(self, peer: str, reason: str) -> None:
        """Disconnect a peer whose frame the log has rejected. The peer may reconnect."""
        now = asyncio.get_running_loop().time()
        said, at = self._refused.get(peer, ("", now))
        if said != reason or now - at > _SAID_AGAIN_S:
            self._refused[peer] = reason, now
            _log.error("link.refused", peer=peer, why=reason)
        self.disconnect(peer)

    def disconnect(self, peer: str) -> None:
        if peer in self._wires:
            self._ended(self._wires[peer])

    async def exchange(
        self, requests: AsyncIterator[RaftFrame], caller: Principal
    ) -> AsyncGenerator[RaftFrame, None]:
        """Handle an incoming connection from a peer, which this member may not know yet."""
        if caller.id == self._member_id:
            raise DomainError(Reason.PERMISSION_DENIED, f"{caller.id} cannot connect to itself")
        yield RaftFrame()  # confirms the connection
        wire = self._connected(caller.id)
        reading = asyncio.create_task(self._read(wire, requests))
        try:
            async for frame in wire.frames():
                yield frame
        finally:
            reading.cancel()
            self._ended(wire)

    async def _keep(self, peer: str) -> None:
        """Redial a peer whenever it is disconnected, until it is no longer a peer."""
        while peer in self._addresses:
            if peer in self._wires and peer < self._member_id:
                await self._wires[peer].ended.wait()
            elif await self._should_dial(peer):
                wire = _Wire(peer)
                try:
                    await self._run_connection(wire)
                except DomainError as error:
                    _log.debug("link.down", peer=peer, why=error.message)
                finally:
                    self._ended(wire)
            await asyncio.sleep(_REDIAL_S)

    async def _should_dial(self, peer: str) -> bool:
        """Whether this member should dial the peer.

        The member with the smaller ID dials first. The other dials after a delay, in case the first
        does not know it yet.
        """
        if self._member_id < peer:
            return True
        for _ in range(_PATIENCE):
            if peer in self._wires:
                return False
            await asyncio.sleep(_PATIENCE_S / _PATIENCE)
        return peer not in self._wires and peer in self._addresses

    async def _run_connection(self, wire: "_Wire") -> None:
        """Run one outgoing connection until it closes."""
        address = self._addresses[wire.peer]
        replies = self._dialer.duplex(address, RaftApi.EXCHANGE, wire.frames(), None)
        taken = False
        async for frame in replies:
            if wire.closed:
                return
            if taken:
                self._events.received(wire.peer, frame)
            else:
                taken = True
                self._connected(wire.peer, wire)

    async def _read(self, wire: "_Wire", requests: AsyncIterator[RaftFrame]) -> None:
        try:
            async for frame in requests:
                if wire.closed:
                    return
                self._events.received(wire.peer, frame)
        finally:
            wire.close()

    def _connected(self, peer: str, wire: "_Wire | None" = None) -> "_Wire":
        """Make this the peer's current connection, and close the previous one."""
        if peer in self._wires:
            self._ended(self._wires[peer])
        self._wires[peer] = wire or _Wire(peer)
        self._events.connected(peer)
        return self._wires[peer]

    def _ended(self, wire: "_Wire") -> None:
        wire.close()
        if self._wires.get(wire.peer) is wire:
            del self._wires[wire.peer]
            self._events.disconnected(wire.peer)


class _Wire:
    """A bounded queue of outgoing frames for one connection.

    A peer that stops reading is disconnected.
    """

    def __init__(self, peer: str) -> None:
        self.peer = peer
        self.closed = False
        self.ended = asyncio.Event()
        self._frames: deque[RaftFrame] = deque()
        self._bytes = 0
        self._filled = asyncio.Event()

    def put(self, frame: RaftFrame) -> bool:
        """Queue a frame. Return False if the peer is not reading and must be disconnected."""
        self._frames.append(frame)
        self._bytes += frame.ByteSize()
        self._filled.set()
        return self._bytes <= _QUEUE_BYTES_MAX

    def close(self) -> None:
        """Discard unsent frames. The consumer of `frames` may stay blocked until the peer reads."""
        self.closed = True
        self.ended.set()
        self._frames.clear()
        self._filled.set()

    async def frames(self) -> AsyncIterator[RaftFrame]:
        """Yield the queued frames in order, until the queue is closed."""
        while not self.closed:
            if self._frames:
                frame = self._frames.popleft()
                self._bytes -= frame.ByteSize()
                yield frame
            else:
                self._filled.clear()
                await self._filled.wait()
