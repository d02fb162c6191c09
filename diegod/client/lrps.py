"""LRPs (long-running processes): replicated services whose instances are kept running."""

from collections.abc import AsyncIterator

from diegod.client.cluster_format import FormatCheck
from diegod.client.interfaces import Cluster, begun_within, time_to_desire
from diegod.models.definitions.field_formats import newer_fields
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.workloads import LrpApi
from diegod.v1 import definition_pb2, lrp_pb2, record_pb2
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.world import Ids

Verb = lrp_pb2.ControlLrpRequest.Verb


class Lrps:
    """LRP operations, available as `Client.lrps`.

    `guid` is the LRP's `process_guid`; an unknown one raises DomainError with RESOURCE_NOT_FOUND.
    If `expected_revision` is not 0, a change is rejected unless the LRP is at that revision.
    If `app_lock_token` is not 0, it is rejected unless the lock of the LRP's app has that token.
    """

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._format = FormatCheck(cluster, timeout_s)
        self._ids = ids
        self._timeout_s = timeout_s

    async def desire(
        self,
        definition: definition_pb2.LrpDefinition,
        *,
        expected_revision: int = 0,
        cause: str = "",
        by_name: bool = False,
        app_lock_token: int = 0,
    ) -> lrp_pb2.DesireLrpReply:
        """Create an LRP or replace its definition. The reply has `already_there` if it is equal.

        With `by_name`, `process_guid` is a name in the definition's domain. If another domain uses
        it as a guid, the LRP gets a generated guid, which the reply contains. Removing a route
        that the LRP received with `move_routes` requires `expected_revision`.
        """
        await self._format.require(newer_fields(definition))
        request = lrp_pb2.DesireLrpRequest(
            request_id=self._ids.new_id(),
            definition=definition,
            expected_revision=expected_revision,
            cause=cause,
            by_name=by_name,
            replace_route_options=True,
            app_lock_token=app_lock_token,
        )
        timeout_s = time_to_desire(self._timeout_s, [definition.rootfs])
        return await LrpApi.DESIRE.call(self._cluster, request, timeout_s)

    async def get(self, guid: str, *, in_domain: str = "") -> lrp_pb2.GetLrpReply:
        """Return the desired LRP and its instances.

        With `in_domain`, return the LRP of that domain that has `guid` as its name or guid.
        """
        request = lrp_pb2.GetLrpRequest(process_guid=guid, in_domain=in_domain)
        return await LrpApi.GET.call(self._cluster, request, self._timeout_s)

    async def find(self, name: str, domain: str) -> lrp_pb2.GetLrpReply:
        """Return the LRP with this name in the domain, or else the LRP with this guid."""
        try:
            return await self.get(name, in_domain=domain)
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_NOT_FOUND:
                raise
        return await self.get(name)

    async def traffic(self) -> list[lrp_pb2.ServiceTraffic]:
        """Return the current request rates of each LRP, omitting LRPs that receive no traffic."""
        reply = await LrpApi.GET_TRAFFIC.call(
            self._cluster, lrp_pb2.GetTrafficRequest(), self._timeout_s
        )
        return list(reply.services)

    async def instances(
        self, *, process_guid: str = "", cell_id: str = "", domain: str = ""
    ) -> list[record_pb2.ActualLrp]:
        """Return every instance (actual LRP) that matches the filters, from one revision."""
        request = lrp_pb2.ListInstancesRequest(
            process_guid=process_guid, cell_id=cell_id, domain=domain
        )
        replies = LrpApi.LIST_INSTANCES.stream(self._cluster, request)
        return [
            instance
            async for reply in begun_within(replies, self._timeout_s)
            for instance in reply.actual_lrps
        ]

    async def scale(
        self,
        guid: str,
        instances: int,
        *,
        expected_revision: int = 0,
        cause: str = "",
        app_lock_token: int = 0,
    ) -> record_pb2.DesiredLrp:
        """Set the number of instances, and return the updated LRP."""
        request = lrp_pb2.ScaleLrpRequest(
            request_id=self._ids.new_id(),
            process_guid=guid,
            instances=instances,
            expected_revision=expected_revision,
            cause=cause,
            app_lock_token=app_lock_token,
        )
        reply = await LrpApi.SCALE.call(self._cluster, request, self._timeout_s)
        return reply.desired_lrp

    async def remove(self, guid: str, cause: str = "", *, app_lock_token: int = 0) -> int:
        """Remove the LRP and stop all of its instances. Return the revision of the removal."""
        request = lrp_pb2.RemoveLrpRequest(
            request_id=self._ids.new_id(),
            process_guid=guid,
            cause=cause,
            app_lock_token=app_lock_token,
        )
        reply = await LrpApi.REMOVE.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def control(
        self,
        guid: str,
        verb: Verb.ValueType,
        *,
        to_version: int = 0,
        expected_revision: int = 0,
        cause: str = "",
        after_dependencies: bool = False,
        app_lock_token: int = 0,
    ) -> lrp_pb2.ControlLrpReply:
        """Apply STOP, START, RESTART, PAUSE, RESUME, PROMOTE or ROLLBACK, and return the result.

        PAUSE, RESUME and PROMOTE apply to a rolling update in progress. `to_version` is the target
        of a ROLLBACK; 0 means the last stable version with another definition. With
        `after_dependencies`, a RESTART waits until the LRP's dependencies are met.
        """
        request = lrp_pb2.ControlLrpRequest(
            request_id=self._ids.new_id(),
            process_guid=guid,
            verb=verb,
            to_version=to_version,
            after_dependencies=after_dependencies,
            expected_revision=expected_revision,
            cause=cause,
            app_lock_token=app_lock_token,
        )
        return await LrpApi.CONTROL.call(self._cluster, request, self._timeout_s)

    async def move_routes(
        self,
        routes: definition_pb2.Routes,
        guid: str,
        *,
        port: int = 0,
        force: bool = False,
        cause: str = "",
    ) -> lrp_pb2.MoveRoutesReply:
        """Move routes, with their options, from the LRPs that have them to the LRP `guid`.

        Either all routes move or none does. `port` is the container port to forward to; 0 selects
        the port with the same number or name, or the only port. Without `force`, the LRP must have
        a ready instance.
        """
        request = lrp_pb2.MoveRoutesRequest(
            request_id=self._ids.new_id(),
            process_guid=guid,
            routes=routes,
            port=port,
            force=force,
            cause=cause,
        )
        return await LrpApi.MOVE_ROUTES.call(self._cluster, request, self._timeout_s)

    async def retire(self, guid: str, index: int, cause: str = "") -> record_pb2.ActualLrp:
        """Request the replacement of one instance. Return its record at the time of the request."""
        request = lrp_pb2.RetireInstanceRequest(
            request_id=self._ids.new_id(), process_guid=guid, index=index, cause=cause
        )
        reply = await LrpApi.RETIRE.call(self._cluster, request, self._timeout_s)
        return reply.instance

    async def history(self, guid: str) -> lrp_pb2.LrpHistoryReply:
        """Return the retained versions and their definitions, newest first."""
        request = lrp_pb2.LrpHistoryRequest(process_guid=guid)
        whole = await LrpApi.HISTORY.call(self._cluster, request, self._timeout_s)
        while whole.page_token:
            request.page_token = whole.page_token
            whole.ClearField("page_token")
            older = await LrpApi.HISTORY.call(self._cluster, request, self._timeout_s)
            whole.MergeFrom(older)
        return whole

    async def list(self, *, domain: str = "") -> list[record_pb2.DesiredLrp]:
        """Return every desired LRP with its instance counts, from one revision."""
        replies = LrpApi.LIST.stream(self._cluster, lrp_pb2.ListLrpsRequest(domain=domain))
        return [
            lrp
            async for reply in begun_within(replies, self._timeout_s)
            for lrp in reply.desired_lrps
        ]

    def watch(self, guid: str) -> AsyncIterator[WatchReply]:
        """Yield the current LRP and its instances, then every change, indefinitely."""
        request = WatchRequest(guid=guid, kinds=["desired_lrp", "actual_lrp"])
        return begun_within(self._cluster.watch(request), self._timeout_s)
