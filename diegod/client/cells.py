"""Cells (worker nodes): the machines that run containers."""

from collections.abc import Sequence

from diegod.client.interfaces import Cluster, begun_within
from diegod.v1 import cell_pb2, container_pb2
from diegod.world import Ids

_SERVICE = "diegod.v1.CellService"
Verb = cell_pb2.ControlCellRequest.Verb


class Cells:
    """Cell operations, available as `Client.cells`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def get(self, cell_id: str) -> cell_pb2.CellStatus:
        """Return a cell's status. Raise DomainError with RESOURCE_NOT_FOUND if it is unknown."""
        reply: cell_pb2.GetCellReply = await self._cluster.call(
            f"{_SERVICE}/Get", cell_pb2.GetCellRequest(cell_id=cell_id), self._timeout_s
        )
        return reply.cell

    async def list(self) -> list[cell_pb2.CellStatus]:
        """Return every cell and its workloads, from one consistent revision."""
        replies = self._cluster.stream(f"{_SERVICE}/List", cell_pb2.ListCellsRequest())
        return [
            cell async for reply in begun_within(replies, self._timeout_s) for cell in reply.cells
        ]

    async def usage(
        self, cell_id: str = "", *, instance_guids: Sequence[str] = ()
    ) -> container_pb2.GetUsageReply:
        """Return the resource usage of one cell and its containers, or of all present cells.

        `instance_guids` limits the measurement to these instances and their cells.
        """
        reply: container_pb2.GetUsageReply = await self._cluster.call(
            "diegod.v1.ContainerService/GetUsage",
            container_pb2.GetUsageRequest(cell_id=cell_id, instance_guids=instance_guids),
            self._timeout_s,
        )
        return reply

    async def control(
        self, cell_id: str, verb: Verb.ValueType, *, deadline_ms: int = 0, cause: str = ""
    ) -> cell_pb2.ControlCellReply:
        """Apply CORDON, UNCORDON, DRAIN, REMOVE or ACCEPT_LOSS to a cell, and return its record.

        `deadline_ms` is the time limit of a DRAIN; 0 means 10 minutes.
        """
        request = cell_pb2.ControlCellRequest(
            request_id=self._ids.new_id(),
            cell_id=cell_id,
            verb=verb,
            deadline_ms=deadline_ms,
            cause=cause,
        )
        reply: cell_pb2.ControlCellReply = await self._cluster.call(
            f"{_SERVICE}/Control", request, self._timeout_s
        )
        return reply
