"""Disk space: what uses the cells' disks, and pruning them."""

from collections.abc import Iterable, Sequence

from diegod.client.interfaces import Cluster
from diegod.rpc.methods.cluster import ClusterApi
from diegod.rpc.methods.declaration import Method, Reply, Request
from diegod.rpc.methods.resources import DiskApi
from diegod.v1 import disk_pb2 as api
from diegod.v1.cluster_pb2 import GetVersionRequest

_TIMEOUT_S = 180.0


class Disks:
    """Disk operations, available as `Client.disks`.

    The result for a cell that is missing or fails has an `error`.
    """

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s

    async def measure(self, cell_id: str = "") -> Sequence[api.CellDisk]:
        """Return what uses the disk of one cell or of each cell."""
        request = api.MeasureDisksRequest(cell_id=cell_id)
        return list((await self._run_on_cells(DiskApi.MEASURE, request)).cells)

    async def prune(
        self, kinds: Iterable["api.DiskPart.Kind.ValueType"], cell_id: str = "", *, cause: str = ""
    ) -> Sequence[api.PrunedDisk]:
        """Delete the reclaimable data of these kinds on one cell or on each cell."""
        request = api.PruneDisksRequest(kinds=kinds, cell_id=cell_id, cause=cause)
        return list((await self._run_on_cells(DiskApi.PRUNE, request)).cells)

    async def _run_on_cells(self, method: Method[Request, Reply], request: Request) -> Reply:
        """Call a DiskService method, and return each cell's result.

        A quick request is sent first, so that an unreachable cluster fails within the usual
        timeout.
        """
        await ClusterApi.GET_VERSION.call(self._cluster, GetVersionRequest(), self._timeout_s)
        return await method.call(self._cluster, request, max(self._timeout_s, _TIMEOUT_S))
