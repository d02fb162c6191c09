"""The connection interface that the client uses. `diegod.rpc.client.ClusterClient` implements
it.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Iterable
from contextlib import aclosing
from typing import Any, Protocol, TypeVar, cast

from diegod.models.definitions.image_reference import needs_resolving
from diegod.models.errors import DomainError, Reason
from diegod.v1.event_pb2 import WatchReply, WatchRequest

T = TypeVar("T")


#: The minimum timeout of a request that must look up an image in its registry.
_LOOK_UP_S = 20.0


def time_to_desire(timeout_s: float, rootfs: Iterable[str]) -> float:
    """Return the timeout for submitting a definition, extended if it needs a registry lookup."""
    return max(timeout_s, _LOOK_UP_S) if any(map(needs_resolving, rootfs)) else timeout_s


class Cluster(Protocol):
    """Calls gRPC methods by name on any member that can serve them."""

    async def call(self, name: str, request: Any, timeout_s: float | None = None) -> Any:
        """Send one request and return the reply. Raise DomainError on failure."""

    def stream(self, name: str, request: Any) -> AsyncIterator[Any]:
        """Send one request and yield the replies. Raise DomainError on failure."""

    def duplex(self, name: str, requests: AsyncIterator[Any]) -> AsyncIterator[Any]:
        """Open a bidirectional stream to one member. The caller must reconnect if it breaks."""

    def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        """Yield changes, reconnecting automatically. Raise only errors that a retry cannot fix."""


class NoResponseError(DomainError):
    """No member responded within the timeout, although all of them were tried."""

    def __init__(self, waited_s: float) -> None:
        super().__init__(Reason.UNAVAILABLE, f"no answer within {waited_s:g} s")


async def begun_within(replies: AsyncIterator[T], first_s: float) -> AsyncIterator[T]:
    """Yield the replies. Raise NoResponseError if the first takes more than `first_s` seconds.

    Without this limit, a stream keeps trying other members indefinitely and the user sees no error.
    """
    async with aclosing(cast(AsyncGenerator[T, None], replies)) as source:
        try:
            async with asyncio.timeout(first_s):
                first = await anext(source)
        except StopAsyncIteration:
            return
        except TimeoutError:
            raise NoResponseError(first_s) from None
        yield first
        async for reply in source:
            yield reply
