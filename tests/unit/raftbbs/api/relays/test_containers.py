"""ContainerService on a member: both streams are passed on, in the name of the user."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from diegod.models.errors import Reason
from diegod.raftbbs.api.relays.containers import EXEC, ContainerRelay
from diegod.rpc.methods import Method
from diegod.v1.container_pb2 import ExecBeginning, ExecReply, ExecRequest
from tests.unit.raftbbs.api.relays.test_logs import started
from tests.unit.raftbbs.bbs import ANN, collected, refusal_of_stream, running


class Echo:
    """A dialer with one cell behind it, which says again what it hears."""

    def __init__(self) -> None:
        self.asked: list[tuple[str, str, str]] = []

    async def duplex(
        self,
        address: str,
        method: Method,
        requests: AsyncIterator[Any],
        timeout_s: float | None,
        caller: str = "",
    ) -> AsyncIterator[Any]:
        self.asked.append((address, method.name, caller))
        async for request in requests:
            yield ExecReply(output=request.input or b"begun")


async def requests(task_guid: str) -> AsyncIterator[ExecRequest]:
    yield ExecRequest(begin=ExecBeginning(task_guid=task_guid))
    yield ExecRequest(input=b"hello")


async def test_both_streams_go_through_for_the_user(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await started(bbs)
        cell = Echo()
        replies = await collected(ContainerRelay(bbs.handle, cell, float).exec(requests("t1"), ANN))
        assert [reply.output for reply in replies] == [b"begun", b"hello"]
        assert cell.asked == [("c1:1801", EXEC, ANN.uri)]


async def test_what_has_not_started_is_refused(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        replies = ContainerRelay(bbs.handle, Echo(), float).exec(requests("t9"), ANN)
        assert await refusal_of_stream(replies) is Reason.RESOURCE_NOT_FOUND
