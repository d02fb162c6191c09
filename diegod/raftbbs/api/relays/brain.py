"""BrainService on a member: finds the active brain and forwards the request to it."""

from typing import Any

from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods import method
from diegod.security.identity import Principal
from diegod.v1.brain_pb2 import ExplainReply, ExplainRequest, TestAlertsReply, TestAlertsRequest
from diegod.v1.record_pb2 import Lock

EXPLAIN = "diegod.v1.BrainService/Explain"
_TEST_ALERTS = "diegod.v1.BrainService/TestAlerts"
_ANSWERS_WITHIN_S = 8.0
_TEST_ALERTS_S = 70.0


class BrainRelay:
    """Forwards requests to the active brain.

    Errors are never UNAVAILABLE, because a retry at another member would not help.
    """

    def __init__(self, handle: MemberHandle, dialer: Dialer) -> None:
        self._handle = handle
        self._dialer = dialer

    def handlers(self) -> Handlers:
        return {EXPLAIN: self.explain, _TEST_ALERTS: self.test_alerts}

    async def explain(self, request: ExplainRequest, caller: Principal) -> ExplainReply:
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            request.at_revision = state.counters().revision
        reply: ExplainReply = await self._forward(EXPLAIN, request, _ANSWERS_WITHIN_S)
        return reply

    async def test_alerts(self, request: TestAlertsRequest, caller: Principal) -> TestAlertsReply:
        await self._handle.read(stale=False)
        reply: TestAlertsReply = await self._forward(_TEST_ALERTS, request, _TEST_ALERTS_S)
        return reply

    async def _forward(self, name: str, request: Any, timeout_s: float) -> Any:
        with self._handle.state() as state:
            lock = state.lock(BRAIN_LOCK) or Lock()
        if not (lock.owner and lock.brain.address):  # after a restore, the BBS holds it briefly
            raise _refused("no brain is active")
        try:
            return await self._dialer.call(lock.brain.address, method(name), request, timeout_s)
        except DomainError as error:
            raise _refused(f"the request to {lock.owner} failed: {error.message}") from None


def _refused(message: str) -> DomainError:
    return DomainError(Reason.INVALID_STATE_TRANSITION, message)
