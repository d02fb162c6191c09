"""Tests the connections between a new machine and a cluster, and finds the machine's address.

It runs on that machine before it joins, and listens on the ports that its roles will use.
"""

import asyncio
import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace

from diegod.client.member_paths import MemberDialer
from diegod.models.errors import DomainError, Reason
from diegod.models.network.host_port import split_host_port
from diegod.node.setup.machine_files import own_host
from diegod.rpc.channel import GrpcDialer
from diegod.rpc.errors import NotConnectedError
from diegod.rpc.methods.cluster import MachineApi
from diegod.security.credentials import Identity, channel_credentials
from diegod.v1.machine_pb2 import CallBackReply, CallBackRequest

_CALL_S, _CONNECT_S = 10.0, 4.0


@dataclass(frozen=True)
class PathQuery:
    members: list[str]  # API addresses
    others: list[str]  # the other addresses to which the machine will connect
    ports: list[int]
    host: str = ""  # the address that the user has chosen
    public_host: str = ""  # the address at which the client reaches the machine


@dataclass(frozen=True)
class PathReport:
    host: str = ""  # the address with which the machine should join
    local_host: str = ""  # its own address on the route to the members
    unreachable: list[str] = field(default_factory=list)
    #: The ports at `host` that a member cannot reach.
    blocked: dict[str, list[int]] = field(default_factory=dict)
    tried: list[str] = field(default_factory=list)  # if no member found it at any address


async def probe_paths(query: PathQuery, token: Identity) -> PathReport:
    """Raises DomainError if a member rejects the token."""
    try:
        local = own_host(*split_host_port(query.members[0]))
    except OSError:
        return PathReport(unreachable=query.members)
    async with AsyncExitStack() as stack:
        dialer = MemberDialer(GrpcDialer(lambda: channel_credentials(token)))
        stack.push_async_callback(dialer.close)
        answers, closed = await asyncio.gather(
            _call_backs(dialer, query.members, local, []), _unreachable(query.others)
        )
        if silent := [each for each in query.members if each not in answers]:
            return PathReport(local, local, [*silent, *closed])
        hosts = [local, query.public_host or local]
        if any(each.is_translated for each in answers.values()):
            hosts.reverse()  # packets to that member pass the NAT, which changes their source
        ports = await stack.enter_async_context(_listening(query.ports, token.principal.id))
        reports: list[PathReport] = []
        for host in [query.host] if query.host else dict.fromkeys(hosts):
            replies = await _call_backs(dialer, query.members, host, ports)
            blocked = {a: sorted({*ports} - {*r.reached_ports}) for a, r in replies.items()}
            silent = [each for each in query.members if each not in replies]
            reports.append(PathReport(host, local, [*silent, *closed], blocked))
            if not any(blocked.values()):
                break
    return _best(reports, len(ports))


def _best(reports: Sequence[PathReport], ports: int) -> PathReport:
    """Return the first address at which a member has found this machine, or else its own.

    Cells trust a machine's address, so that of a gateway, which others share, must not be chosen.
    """
    found = (each for each in reports if any(len(b) < ports for b in each.blocked.values()))
    own = (each for each in reports if each.host == each.local_host)
    return next(found, None) or replace(next(own, reports[0]), tried=[r.host for r in reports])


async def _call_backs(
    dialer: MemberDialer, members: Sequence[str], host: str, ports: Sequence[int]
) -> dict[str, CallBackReply]:
    """Omit the members that do not respond."""
    replies: dict[str, CallBackReply] = {}

    async def call(address: str) -> None:
        request = CallBackRequest(host=host, ports=ports)
        try:
            replies[address] = await dialer.call(address, MachineApi.CALL_BACK, request, _CALL_S)
        except DomainError as error:
            if not (isinstance(error, NotConnectedError) or error.reason is Reason.UNKNOWN_OUTCOME):
                raise

    await asyncio.gather(*map(call, members))
    return replies


async def _unreachable(addresses: Sequence[str]) -> list[str]:
    async def failed(address: str) -> str:
        with suppress(OSError):
            async with asyncio.timeout(_CONNECT_S):
                (await asyncio.open_connection(*split_host_port(address)))[1].close()
                return ""
        return address

    return [*filter(None, await asyncio.gather(*map(failed, addresses)))]


@asynccontextmanager
async def _listening(ports: Sequence[int], greeting: str) -> AsyncIterator[list[int]]:
    """Yield the ports that were free. The role that needs another one reports it."""

    def greet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting.encode())
        writer.close()

    has_ipv6, free = socket.has_dualstack_ipv6(), []
    family = socket.AF_INET6 if has_ipv6 else socket.AF_INET
    async with AsyncExitStack() as stack:
        for port in ports:
            with suppress(OSError):
                listener = socket.create_server(("", port), family=family, dualstack_ipv6=has_ipv6)
                await stack.enter_async_context(await asyncio.start_server(greet, sock=listener))
                free.append(port)
        yield free
