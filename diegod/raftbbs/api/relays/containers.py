"""ContainerService on a member: finds the cell that has the container, and relays the stream."""

from collections.abc import AsyncIterator, Callable
from dataclasses import replace

from diegod.models.cluster.oldest_release import INSTALL_FIRST, TOO_OLD, is_old_cell
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.container_location import locate_container
from diegod.raftbbs.api.relays.port_forward_audit import PortForwardAudit
from diegod.raftbbs.api.workloads.restrictions import check_exec
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.workloads import ContainerApi
from diegod.security.identity import Principal
from diegod.v1.container_pb2 import ExecBeginning, ExecReply, ExecRequest

EXEC = "diegod.v1.ContainerService/Exec"
_FORWARD_ID_CHARS_MAX = 128


class ContainerRelay:
    """Relays streams with backpressure: it reads a message only after delivering the last one."""

    def __init__(self, handle: MemberHandle, dialer: Dialer, wall: Callable[[], float]) -> None:
        self._handle = handle
        self._dialer = dialer
        self._audit = PortForwardAudit(handle, dialer, wall)

    def handlers(self) -> Handlers:
        return {EXEC: self.exec, **self._audit.handlers()}

    async def exec(
        self, requests: AsyncIterator[ExecRequest], caller: Principal
    ) -> AsyncIterator[ExecReply]:
        first = await anext(requests, ExecRequest())
        # A resumed session need not wait for a leader, because the request names its cell.
        await self._handle.read(stale=first.begin.goes_on)
        cell = locate_container(self._handle, first.begin, "is not running")
        if not first.begin.goes_on:
            with self._handle.state() as state:
                check_exec(state, caller, first.begin, cell)
            if is_old_cell(cell):  # it has retained its lease, and might ignore the request's user
                raise DomainError(
                    Reason.UNIMPLEMENTED, f"cell {cell.cell_id} {TOO_OLD}: {INSTALL_FIRST}"
                )
            if first.begin.HasField("forward"):
                _check_forward(first.begin)
                await self._audit.record(first.begin, caller)

        async def heard() -> AsyncIterator[ExecRequest]:
            yield first
            async for request in requests:
                yield request

        user = replace(caller, credential_id="")  # cells reject a credential
        async for reply in self._dialer.duplex(
            cell.address, ContainerApi.EXEC, heard(), None, user.uri
        ):
            yield reply


def _check_forward(begin: ExecBeginning) -> None:
    if len(begin.forward.forward_id) > _FORWARD_ID_CHARS_MAX:
        message = f"begin.forward.forward_id: is longer than {_FORWARD_ID_CHARS_MAX} characters"
        raise DomainError(Reason.INVALID_REQUEST, message)
