"""ContainerService on a member forwards both streams on behalf of the user."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from diegod.models.definitions.features import BACKEND_CHOICE, CELL_FEATURES
from diegod.models.errors import Reason
from diegod.raftbbs.api.cluster.audit import AuditService
from diegod.raftbbs.api.relays.containers import EXEC, ContainerRelay
from diegod.rpc.methods.declaration import Method
from diegod.v1.audit_pb2 import ListAuditRequest
from diegod.v1.container_pb2 import ExecBeginning, ExecReply, ExecRequest, PortForward
from tests.unit.raftbbs import bbs as harness
from tests.unit.raftbbs.api.relays.test_logs import started
from tests.unit.raftbbs.bbs import ANN, collected, refusal_of_stream, running


class Echo:
    """A dialer for one fake cell that echoes its input."""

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


async def test_both_streams_are_forwarded_on_behalf_of_the_user(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await started(bbs)
        cell = Echo()
        replies = await collected(ContainerRelay(bbs.handle, cell, float).exec(requests("t1"), ANN))
        assert [reply.output for reply in replies] == [b"begun", b"hello"]
        assert cell.asked == [("c1:1801", EXEC, ANN.uri)]


async def test_a_request_for_a_workload_that_has_not_started_is_rejected(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        replies = ContainerRelay(bbs.handle, Echo(), float).exec(requests("t9"), ANN)
        assert await refusal_of_stream(replies) is Reason.RESOURCE_NOT_FOUND


async def forward(port: int, forward_id: str) -> AsyncIterator[ExecRequest]:
    wanted = PortForward(port=port, forward_id=forward_id)
    yield ExecRequest(begin=ExecBeginning(task_guid="t1", forward=wanted))


async def test_each_forwarded_port_is_audited_once_an_hour(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await started(bbs)
        now_s = 0.0
        relay = ContainerRelay(bbs.handle, Echo(), lambda: now_s)
        for port, forward_id in [(5432, "a"), (5432, "a"), (6379, "a"), (5432, "b")]:
            await collected(relay.exec(forward(port, forward_id), ANN))
        now_s = 3601.0
        await collected(relay.exec(forward(6379, "a"), ANN))
        entries = (await AuditService(bbs.handle).list(ListAuditRequest(), ANN)).entries
    assert [(e.by, *e.names, e.cause) for e in entries if e.command == "port_forward"] == [
        ("user/ann", "t1", f"port {port}") for port in (5432, 6379, 5432, 6379)
    ]


async def test_a_cell_that_is_too_old_gets_no_request(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(harness, "CELL_FEATURES", CELL_FEATURES - {BACKEND_CHOICE})
    async with running(tmp_path / "m1") as bbs:
        await started(bbs)
        cell = Echo()
        replies = ContainerRelay(bbs.handle, cell, float).exec(forward(5432, "a"), ANN)
        assert await refusal_of_stream(replies) is Reason.UNIMPLEMENTED
        assert cell.asked == []
