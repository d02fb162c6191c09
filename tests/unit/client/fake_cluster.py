"""A scripted fake of the cluster interface that clients and CLI commands use."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods import method
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.v1.secret_pb2 import ListSecretsReply

#: A reply, an error to raise, or an action to perform between replies.
Step = Any
_DEFAULT_REPLIES = {
    # Each command that replaces a definition searches for its database bindings.
    "SecretService/List": ListSecretsReply(),
    # As with a leader of 0.6, the client computes the problems. See `with_empty_lists`.
    "ClusterService/ListProblems": DomainError(Reason.UNIMPLEMENTED, "an older member"),
}
_LISTED = ("App", "Cell", "Database", "Domain", "Lrp", "Task", "TaskSchedule")
_LISTS = ("ClusterService/GetNetwork", "IngressService/Get", "LrpService/ListInstances")


@dataclass
class FakeCluster:
    """A fake that maps each method name to a reply, a DomainError, or a function of the request."""

    calls: dict[str, Any] = field(default_factory=dict)
    streams: dict[str, Any] = field(default_factory=dict)
    watched: Sequence[Step] = ()
    requests: list[tuple[str, Any]] = field(default_factory=list)

    def asked(self, name: str) -> list[Any]:
        """Return all requests that this method has received so far."""
        return [request for each, request in self.requests if each == name]

    def with_empty_lists(self) -> "FakeCluster":
        """Add an empty reply for each unscripted list that the problems are computed from."""
        for name in (*_LISTS, *(f"{each}Service/List" for each in _LISTED)):
            called = method(f"diegod.v1.{name}")
            if called.reply_stream:
                self.streams.setdefault(name, [called.reply()])
            else:
                self.calls.setdefault(name, called.reply())
        return self

    async def call(self, name: str, request: Any, timeout_s: float | None = None) -> Any:
        self._note(name, request)
        answer = (_DEFAULT_REPLIES | self.calls)[name.removeprefix("diegod.v1.")]
        answer = answer(request) if isinstance(answer, Callable) else answer  # type: ignore[arg-type]
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def stream(self, name: str, request: Any) -> AsyncIterator[Any]:
        self._note(name, request)
        steps = self.streams[name.removeprefix("diegod.v1.")]
        async for reply in _played(steps(request) if isinstance(steps, Callable) else steps):  # type: ignore[arg-type]
            yield reply

    async def duplex(self, name: str, requests: AsyncIterator[Any]) -> AsyncIterator[Any]:
        """Yield the replies that the scripted function produces from the request stream."""
        async for reply in self.streams[name.removeprefix("diegod.v1.")](requests):
            yield reply

    async def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        """Run the scripted steps and then block, because a watch never finishes."""
        self._note("watch", request)
        async for reply in _played(self.watched):
            yield reply
        await asyncio.Event().wait()

    def _note(self, name: str, request: Any) -> None:
        copy = type(request)()
        copy.CopyFrom(request)
        self.requests.append((name.removeprefix("diegod.v1."), copy))


async def _played(steps: Sequence[Step]) -> AsyncIterator[Any]:
    for step in steps:
        await asyncio.sleep(0)
        if isinstance(step, DomainError):
            raise step
        if isinstance(step, float):
            await asyncio.sleep(step)
        elif isinstance(step, Callable):  # type: ignore[arg-type]
            step()
        else:
            yield step
