"""The records of databases, and their operations. `diegod.sdk` has a method for each command."""

from collections.abc import AsyncIterator
from typing import Any

from diegod.client.interfaces import Cluster
from diegod.models.databases.operations import is_active
from diegod.rpc.methods.declaration import Method
from diegod.rpc.methods.resources import DatabaseApi
from diegod.v1 import database_pb2 as api
from diegod.world import Ids

OperationRequest = (
    api.CreateDatabaseRequest
    | api.ChangeDatabaseRequest
    | api.RestoreDatabaseRequest
    | api.RotateDatabaseRequest
    | api.RecoverDatabaseRequest
    | api.RemoveDatabaseRequest
    | api.UndeleteDatabaseRequest
    | api.LeaseDatabaseRequest
)
_METHODS: dict[type, Method[Any, api.DatabaseOperationReply]] = {
    each.request: each for each in vars(DatabaseApi).values() if isinstance(each, Method)
}
#: An operation outlasts the election of a leader, and so does its watch.
_WATCH_TIMEOUT_S = 60.0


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

    async def get(self, name: str, *, domain: str = "") -> api.Database:
        """Return a database's record."""
        request = api.GetDatabaseRequest(domain=domain, name=name)
        return (await DatabaseApi.GET.call(self._cluster, request, self._timeout_s)).database

    async def start(self, request: OperationRequest) -> api.DatabaseOperation:
        """Send a request such as `CreateDatabaseRequest`, and return its operation at once.

        It fails with LOCK_COLLISION while another operation of the database runs.
        """
        request.request_id = request.request_id or self._ids.new_id()
        reply = await _METHODS[type(request)].call(self._cluster, request, self._timeout_s)
        return reply.operation

    async def watch(
        self, name: str, operation_id: int, *, domain: str = ""
    ) -> AsyncIterator[api.DatabaseOperation]:
        """Yield an operation after each change, until it ends. Leaving does not stop it."""
        request = api.AwaitDatabaseRequest(domain=domain, name=name, operation_id=operation_id)
        timeout_s = max(self._timeout_s, _WATCH_TIMEOUT_S)
        while True:
            operation = (await DatabaseApi.AWAIT.call(self._cluster, request, timeout_s)).operation
            if operation.revision != request.known_revision:
                request.known_revision = operation.revision
                yield operation
            if not is_active(operation):
                return

    async def update(self, changes: api.UpdateDatabaseRequest) -> int:
        """For 0.6 only: update the record of a database whose parts the caller writes."""
        request = api.UpdateDatabaseRequest(request_id=self._ids.new_id())
        request.MergeFrom(changes)
        return (await DatabaseApi.UPDATE.call(self._cluster, request, self._timeout_s)).revision
