"""The records of databases. `diegod.sdk` has the operations of `diegod db`."""

from diegod.client.interfaces import Cluster
from diegod.rpc.methods.resources import DatabaseApi
from diegod.v1 import database_pb2 as api
from diegod.world import Ids


class DatabaseRecords:
    """Database records, available as `Client.databases`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def list(self, *, domain: str = "") -> list[api.Database]:
        """Return the databases of `domain`, or by default of all the caller's domains."""
        request = api.ListDatabasesRequest(domain=domain)
        reply = await DatabaseApi.LIST.call(self._cluster, request, self._timeout_s)
        return list(reply.databases)

    async def update(self, changes: api.UpdateDatabaseRequest) -> int:
        """Update a database's record. Return the revision of the change."""
        request = api.UpdateDatabaseRequest(request_id=self._ids.new_id())
        request.MergeFrom(changes)
        return (await DatabaseApi.UPDATE.call(self._cluster, request, self._timeout_s)).revision
