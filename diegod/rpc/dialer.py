"""The interface for calling an address: gRPC (`channel.py`), or the simulation's virtual network.

Errors are `DomainError`: UNAVAILABLE if the request was certainly not executed, UNKNOWN_OUTCOME if
it may have been, or the error that the server returned.
"""

from collections.abc import AsyncIterator
from typing import Any, Protocol

from diegod.rpc.methods import Method


class Dialer(Protocol):
    async def call(
        self, address: str, method: Method, request: Any, timeout_s: float, caller: str = ""
    ) -> Any:
        """One request, one reply."""

    def stream(
        self, address: str, method: Method, request: Any, timeout_s: float | None
    ) -> AsyncIterator[Any]:
        """One request, many replies; ends when the other side ends it."""

    def duplex(
        self,
        address: str,
        method: Method,
        requests: AsyncIterator[Any],
        timeout_s: float | None,
        caller: str = "",
    ) -> AsyncIterator[Any]:
        """Many requests, many replies. `caller`: the URI of whom a member passes them on for."""

    async def close(self) -> None: ...
