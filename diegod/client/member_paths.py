"""Chooses how a user's call reaches a BBS member: directly, or forwarded by another member.

Behind NAT, a tunnel or a load balancer, the members' recorded addresses are unreachable, and their
certificates lack the address that the client dials (decision 0059).
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import aclosing, contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from diegod.models.errors import DomainError, Reason
from diegod.rpc.channel import CallPath, GrpcDialer
from diegod.rpc.errors import NotConnectedError
from diegod.rpc.headers import FOLLOWS_LEADER, MEMBER
from diegod.rpc.methods.cluster import ClusterApi
from diegod.rpc.methods.declaration import AnyMethod
from diegod.rpc.methods.resources import ImportedImageApi
from diegod.security.hosts import MEMBER_NAME
from diegod.v1.cluster_pb2 import GetVersionRequest

if TYPE_CHECKING:
    from diegod.client.ssh.tunnel import SshTunnel

_PROBE = ClusterApi.GET_VERSION
_TRANSFER = ImportedImageApi.SEND
_PROBE_S = 3.0
#: A call waits this long for a direct connection, which later calls use as soon as it exists.
HEAD_START_S = 0.25
#: TCP, TLS, the settings of HTTP/2, and the call.
_PROBE_ROUND_TRIPS = 4


class MemberDialer:
    """A dialer that forwards calls to an unreachable leader through the member that named it."""

    def __init__(self, grpc: GrpcDialer) -> None:
        self._grpc = grpc
        #: If False, a member forwards writes to the leader instead of redirecting them.
        self.follows_leader = True
        self._names: dict[str, str] = {}  # the verified name, by address
        self._responding: set[str] = set()
        self._relays: dict[str, str] = {}  # by the address of a leader
        self._round_trip_s = 0.0  # the duration of the latest redirect
        self._probes: dict[str, asyncio.Task[None]] = {}

    async def call(
        self, address: str, method: AnyMethod, request: Any, timeout_s: float, caller: str = ""
    ) -> Any:
        time = asyncio.get_running_loop().time
        deadline = time() + timeout_s
        path = await self.path_to(address, method)
        try:
            with self._observing(path):
                return await self._grpc.call(path, method, request, timeout_s)
        except NotConnectedError:
            if not await self._switch_name(path, min(_PROBE_S, deadline - time())):
                raise
        with self._observing(path := self._named(path)):
            return await self._grpc.call(path, method, request, max(deadline - time(), 0.001))

    async def stream(
        self, address: str, method: AnyMethod, request: Any, timeout_s: float | None
    ) -> AsyncIterator[Any]:
        """Open a stream and yield its replies.

        A stream's requests cannot be sent twice, so a probe first finds the TLS server name.
        """
        path = await self.path_to(address, method)
        if path.address not in self._responding:
            await self._probe(path.address)
        send = self._grpc.duplex if method.request_stream else self._grpc.stream
        with self._observing(path := self._named(path)):
            async with aclosing(send(path, method, request, timeout_s)) as replies:
                async for reply in replies:
                    yield reply

    def duplex(
        self,
        address: str,
        method: AnyMethod,
        requests: AsyncIterator[Any],
        timeout_s: float | None,
        caller: str = "",
    ) -> AsyncIterator[Any]:
        return self.stream(address, method, requests, timeout_s)

    async def prepare_transfer(self, address: str) -> None:
        await self._grpc.start_connecting(await self.path_to(address, _TRANSFER), _TRANSFER)

    async def close(self) -> None:
        for probe in self._probes.values():
            probe.cancel()
        await asyncio.gather(*self._probes.values(), return_exceptions=True)
        await self._grpc.close()

    async def path_to(self, address: str, method: AnyMethod) -> CallPath:
        relay = self._relays.get(address) if method.leader_only else None
        if relay and not await self._is_reachable(address):
            return self._named(CallPath(relay, headers=()))
        path = self._named(CallPath(address))
        return path if self.follows_leader else replace(path, headers=())

    def _named(self, path: CallPath) -> CallPath:
        return replace(path, server_name=self._names.get(path.address, ""))

    async def _is_reachable(self, address: str) -> bool:
        if address not in self._responding:
            earlier = self._probes.get(address)
            if earlier is None or earlier.done():
                self._probes[address] = asyncio.create_task(self._probe(address))
            if earlier is None and self._round_trip_s * _PROBE_ROUND_TRIPS < HEAD_START_S:
                await asyncio.wait([self._probes[address]], timeout=HEAD_START_S)
        return address in self._responding

    async def _probe(self, address: str) -> None:
        path = self._named(CallPath(address))
        with suppress(DomainError):
            try:
                with self._observing(path):
                    await self._grpc.call(path, _PROBE, GetVersionRequest(), _PROBE_S)
            except NotConnectedError:
                await self._switch_name(path, _PROBE_S)

    async def _switch_name(self, failed: CallPath, timeout_s: float) -> bool:
        """Try the other TLS server name, and return whether the server has a certificate for it."""
        other = CallPath(failed.address, "" if failed.server_name else MEMBER_NAME)
        with suppress(DomainError), self._observing(other):
            await self._grpc.call(other, _PROBE, GetVersionRequest(), max(timeout_s, 0.001))
        if has_responded := other.address in self._responding:
            self._names[other.address] = other.server_name
            await self._grpc.disconnect(failed)
        return has_responded

    @contextmanager
    def _observing(self, path: CallPath) -> Iterator[None]:
        """Record whether the address has responded, and which leader it has named."""
        time = asyncio.get_running_loop().time
        started_at, was_connected = time(), path.address in self._responding
        try:
            yield
        except DomainError as error:
            if isinstance(error, NotConnectedError) or error.reason is Reason.UNKNOWN_OUTCOME:
                self._responding.discard(path.address)
            else:
                self._responding.add(path.address)
            if error.leader_address:
                self._relays[error.leader_address] = path.address
                self._round_trip_s = time() - started_at if was_connected else 0.0
            raise
        self._responding.add(path.address)


class ChosenMemberDialer(MemberDialer):
    """A dialer for requests about one member, which no other member may answer."""

    def __init__(self, grpc: GrpcDialer, find_relay: Callable[[str], Awaitable[str]]) -> None:
        """`find_relay` returns an address that can forward to the given one, or ""."""
        super().__init__(grpc)
        self._find_relay = find_relay

    async def path_to(self, address: str, method: AnyMethod) -> CallPath:
        if await self._is_reachable(address) or not (relay := await self._find_relay(address)):
            return self._named(
                CallPath(address, headers=((MEMBER, address), (FOLLOWS_LEADER, "1")))
            )
        return self._named(CallPath(relay, headers=((MEMBER, address),)))


class SocketDialer(MemberDialer):
    """A dialer that sends every call through a Unix socket, to a member that forwards it."""

    def __init__(self, grpc: GrpcDialer, socket: str) -> None:
        super().__init__(grpc)
        self._path = CallPath(f"unix:{socket}", MEMBER_NAME, headers=())
        self._names[self._path.address] = MEMBER_NAME

    async def path_to(self, address: str, method: AnyMethod) -> CallPath:
        return self._path

    async def _switch_name(self, failed: CallPath, timeout_s: float) -> bool:
        return False


class TunnelDialer(MemberDialer):
    """A dialer that sends every call through an SSH tunnel, to a member that forwards it."""

    def __init__(self, grpc: GrpcDialer, tunnel: "SshTunnel", *, is_chosen: bool = False) -> None:
        """With `is_chosen`, only the member at a call's address may answer it."""
        super().__init__(grpc)
        self._tunnel = tunnel
        self._is_chosen = is_chosen
        self._local = ""

    async def path_to(self, address: str, method: AnyMethod) -> CallPath:
        earlier, self._local = self._local, await self._tunnel.address()
        path = CallPath(self._local, MEMBER_NAME, ((MEMBER, address),) if self._is_chosen else ())
        if earlier and earlier != path.address:
            await self._grpc.disconnect(replace(path, address=earlier))
        return path

    async def close(self) -> None:
        await self._tunnel.close()
        await super().close()

    def _named(self, path: CallPath) -> CallPath:
        return replace(path, server_name=MEMBER_NAME)

    async def _switch_name(self, failed: CallPath, timeout_s: float) -> bool:
        return False

    @contextmanager
    def _observing(self, path: CallPath) -> Iterator[None]:
        try:
            with super()._observing(path):
                yield
        except DomainError:
            if path.address not in self._responding:
                self._tunnel.note_failure()
            raise
