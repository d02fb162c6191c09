"""Brains (schedulers): the active one, its settings, and its explanations of placement."""

from collections.abc import Sequence

from diegod.client.interfaces import Cluster, begun_within
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.rpc.methods.cluster import BrainApi
from diegod.v1 import event_pb2, record_pb2
from diegod.v1.brain_pb2 import (
    Crowding,
    ExplainReply,
    ExplainRequest,
    TestAlertsReply,
    TestAlertsRequest,
)

#: The brain waits up to a minute for each address.
_TEST_ALERTS_S = 75.0


class Brains:
    """Queries for the active brain, available as `Client.brains`.

    The `explain_*` methods and `crowded` raise DomainError with INVALID_STATE_TRANSITION if no
    brain is active or reachable.
    """

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s

    async def lock(self) -> record_pb2.Lock:
        """Return the brain lock with its holder's settings, or an empty lock if none exists."""
        request = event_pb2.WatchRequest(kinds=["lock"])
        async for reply in begun_within(self._cluster.watch(request), self._timeout_s):
            for change in reply.rows:
                if change.lock.name == BRAIN_LOCK:
                    return change.lock
            if reply.rows_end:
                break
        return record_pb2.Lock()

    async def explain_task(self, task_guid: str) -> ExplainReply:
        """Explain a task's placement or why it is unplaced, the next step, and each cell's fit."""
        return await self._explain(ExplainRequest(task_guid=task_guid))

    async def explain_instance(self, process_guid: str, index: int) -> ExplainReply:
        """Explain the placement of one LRP instance, as `explain_task` does for a task."""
        return await self._explain(ExplainRequest(process_guid=process_guid, index=index))

    async def explain_lrp(self, process_guid: str) -> ExplainReply:
        """Return the planned actions for an LRP, and whether its instances could spread further."""
        return await self._explain(ExplainRequest(process_guid=process_guid))

    async def crowded(self) -> Sequence[Crowding]:
        """Return the instances that run together but could be spread out, for up to 100 LRPs."""
        return (await self._explain(ExplainRequest())).crowded

    async def test_alerts(self) -> TestAlertsReply:
        """Send a test notification from the active brain to each alert address."""
        await self.lock()  # fails within the usual timeout if no member responds
        request = TestAlertsRequest()
        return await BrainApi.TEST_ALERTS.call(self._cluster, request, _TEST_ALERTS_S)

    async def _explain(self, request: ExplainRequest) -> ExplainReply:
        return await BrainApi.EXPLAIN.call(self._cluster, request, self._timeout_s)
