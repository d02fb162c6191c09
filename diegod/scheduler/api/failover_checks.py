"""Serves FailoverCheckService, which reports the volume replicas whose cells could not run the
volume's workloads after a failover.

The result is computed for each request and is not stored, because it changes with the cells' load.
"""

import asyncio

from diegod.internal.v1 import volume_replication_pb2 as api
from diegod.rpc.handlers import Handlers
from diegod.scheduler.core.convergence.replica_cells import replica_obstacles
from diegod.scheduler.snapshot_watch import SnapshotWatch
from diegod.security.identity import Principal


class FailoverCheckService:
    def __init__(self, watch: SnapshotWatch) -> None:
        self._watch = watch

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.FailoverCheckService/ListObstacles": self.list_obstacles}

    async def list_obstacles(
        self, request: api.ListObstaclesRequest, caller: Principal
    ) -> api.ListObstaclesReply:
        reply = api.ListObstaclesReply()
        for name in list(self._watch.snapshot.replicated):
            snapshot, now = self._watch.snapshot, self._watch.now()
            if (volume := snapshot.volumes.get(name)) is not None:
                for (folder_id, cell_id), why in replica_obstacles(snapshot, volume, now).items():
                    reply.obstacles.add(folder_id=folder_id, cell_id=cell_id, reason=why)
            await asyncio.sleep(0)
        return reply
