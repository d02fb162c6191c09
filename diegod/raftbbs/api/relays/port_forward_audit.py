"""Adds port forwards to the audit log. The member that relays one sends the entry to the leader."""

from collections.abc import Callable

from diegod.internal.v1.command_pb2 import Command, PortForward
from diegod.internal.v1.ring_pb2 import AuditPortForwardReply, AuditPortForwardRequest
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.member_handle import MemberHandle, raise_if_rejected
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.internal import RingApi
from diegod.security.identity import Principal
from diegod.v1.container_pb2 import ExecBeginning

_AUDIT = "diegod.internal.v1.RingService/AuditPortForward"
_TIMEOUT_S = 5.0
#: A forward that stays in use gets another entry after this time.
_REPEAT_S = 3600.0
_REMEMBERED_MAX = 10_000


class PortForwardAudit:
    def __init__(self, handle: MemberHandle, dialer: Dialer, wall: Callable[[], float]) -> None:
        self._handle = handle
        self._dialer = dialer
        self._wall = wall
        self._recorded_at_s: dict[tuple[object, ...], float] = {}  # the oldest first

    def handlers(self) -> Handlers:
        return {_AUDIT: self.audit}

    async def record(self, begin: ExecBeginning, caller: Principal) -> None:
        """Add the audit entry, or raise DomainError.

        No connection is forwarded without an entry.
        """
        forward, now_s = begin.forward, self._wall()
        key = (caller.uri, begin.task_guid, begin.instance_guid, forward.port, forward.forward_id)
        if key in self._recorded_at_s and now_s < self._recorded_at_s[key] + _REPEAT_S:
            return
        with self._handle.state() as state:
            row = state.actual_lrp(begin.instance_guid) if begin.instance_guid else None
        if row is None and not begin.task_guid:
            raise DomainError(Reason.RESOURCE_NOT_FOUND, "the instance is not running")
        container = begin.task_guid if row is None else f"{row.process_guid}/{row.index}"
        await self._send(
            AuditPortForwardRequest(
                user=caller.id,
                credential_id=caller.credential_id,
                container=container,
                port=forward.port,
            )
        )
        self._recorded_at_s.pop(key, None)
        self._recorded_at_s[key] = now_s
        if len(self._recorded_at_s) > _REMEMBERED_MAX:
            del self._recorded_at_s[next(iter(self._recorded_at_s))]

    async def audit(
        self, request: AuditPortForwardRequest, caller: Principal
    ) -> AuditPortForwardReply:
        await self._submit(request)
        return AuditPortForwardReply()

    async def _send(self, request: AuditPortForwardRequest) -> None:
        member = self._handle.member
        if not member.leadership.leads and not member.leader_address:
            raise member.no_leader()
        try:
            if member.leadership.leads:
                await self._submit(request)
            else:
                await self._dialer.call(
                    member.leader_address, RingApi.AUDIT_PORT_FORWARD, request, _TIMEOUT_S
                )
        except DomainError as error:
            if error.reason is not Reason.UNKNOWN_OUTCOME:
                raise
            # No connection was opened, so the client can retry.
            raise DomainError(Reason.UNAVAILABLE, error.message) from None

    async def _submit(self, request: AuditPortForwardRequest) -> None:
        command = Command(
            port_forward=PortForward(container=request.container),
            by=f"user/{request.user}",
            credential_id=request.credential_id,
            cause=f"port {request.port}",
        )
        [outcome] = await self._handle.member.submit([command])
        raise_if_rejected(outcome)
