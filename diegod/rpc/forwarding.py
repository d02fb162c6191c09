"""Forwards leader-only calls from a follower to the leader, in the name of the original caller.

So a client in any language can write to any member. diegod's own clients call the leader directly,
and mark each call accordingly. A call is forwarded only once: if the receiver is not the leader
either, it rejects the call with the leader's address. Only members may name another caller.
"""

from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from typing import Any

from diegod.models.errors import DomainError, Reason
from diegod.rpc.channel import GrpcDialer
from diegod.rpc.headers import CALLER, FOLLOWS_LEADER
from diegod.rpc.methods import CLIENTS, Method
from diegod.rpc.revocation import forwarded_caller, with_forwarded_certificate
from diegod.security.errors import SecurityError
from diegod.security.identity import Principal, Role, parse_uri

Headers = Sequence[tuple[str, str | bytes]]


@dataclass(frozen=True)
class LeaderForwarding:
    """How a member reaches the leader: `leader` is its address; "" while this one leads, or nobody
    is known to."""

    dialer: GrpcDialer
    leader: Callable[[], str]

    def address(self, method: Method, headers: Headers) -> str:
        """Where a call is to go on; "" when it is this member's to answer."""
        said = {name for name, _ in headers}
        is_forwarded = method.leader_only and method.roles >= CLIENTS
        return "" if not is_forwarded or said & {CALLER, FOLLOWS_LEADER} else self.leader()

    async def call(
        self, address: str, method: Method, request: Any, caller: Principal, timeout_s: float | None
    ) -> Any:
        seconds = timeout_s or method.deadline_s or 10.0
        try:
            return await self.dialer.call(
                address, method, request, seconds, forwarded_caller(caller)
            )
        except DomainError as error:
            raise _as_told(error, address) from None

    async def duplex(
        self, address: str, method: Method, requests: Any, caller: Principal
    ) -> AsyncIterator[Any]:
        """`requests` is a single request if the method streams only its replies."""
        send = self.dialer.duplex if method.request_stream else self.dialer.stream
        try:
            async for reply in send(address, method, requests, None, forwarded_caller(caller)):
                yield reply
        except DomainError as error:
            raise _as_told(error, address) from None


def _as_told(error: DomainError, address: str) -> DomainError:
    """A leader of an earlier release hears a member, which may not do this: the caller has to go
    there itself."""
    if error.reason is not Reason.PERMISSION_DENIED:
        return error
    message = f"this member is not the leader; the leader is at {address}"
    return DomainError(Reason.NOT_LEADER, message, leader_address=address)


def spoken_for(speaker: Principal, headers: Headers) -> Principal:
    """Who a call is from: its speaker, or the user that a member passes it on for."""
    named = next((value for name, value in headers if name == CALLER), None)
    if named is None:
        return speaker
    if speaker.role is not Role.BBS:
        raise DomainError(
            Reason.PERMISSION_DENIED, f"{speaker} is not allowed to act on behalf of another caller"
        )
    try:
        caller = parse_uri(named if isinstance(named, str) else named.decode(errors="replace"))
    except SecurityError as error:
        raise DomainError(Reason.UNAUTHENTICATED, error.message) from None
    if caller.role is not Role.USER or caller.cluster != speaker.cluster:
        raise DomainError(
            Reason.PERMISSION_DENIED, f"{speaker} is not allowed to act on behalf of {caller.uri}"
        )
    return with_forwarded_certificate(caller, headers)
