"""RingService/ReadLoad: collects the metrics of autoscaled LRPs and of machines for the brain.

The leader queries only the cells that the request names. It stores and replicates nothing.
"""

import asyncio
from collections.abc import Collection
from contextlib import suppress

from diegod.internal.v1 import ring_pb2 as ring
from diegod.models.errors import DomainError
from diegod.raftbbs.api.cluster.ingress import IngressService
from diegod.raftbbs.api.internal.traffic import TrafficService
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.workloads import ContainerApi
from diegod.security.identity import Principal
from diegod.v1.container_pb2 import GetUsageRequest
from diegod.v1.record_pb2 import Cell

_CELL_TIMEOUT_S = 2.0


class LoadService:
    def __init__(
        self, handle: MemberHandle, dialer: Dialer, traffic: TrafficService, ingress: IngressService
    ) -> None:
        self._handle = handle
        self._dialer = dialer
        self._traffic = traffic
        self._ingress = ingress

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.RingService/ReadLoad": self.read}

    async def read(self, request: ring.ReadLoadRequest, caller: Principal) -> ring.ReadLoadReply:
        reply = ring.ReadLoadReply()
        if request.process_guids:
            reply.missing_requests = self._ingress.missing_request_counts()
            reply.has_counting_router = self._ingress.has_counting_router()
            reply.requests_per_second.update(self._traffic.rates(set(request.process_guids)))
        with self._handle.state() as state:
            cells = [*filter(None, map(state.cell, sorted(request.cells)))]
            hosts = [*filter(None, map(state.cell, request.host_cell_ids))]
        await asyncio.gather(
            *(self._add_host(reply, cell) for cell in hosts),
            *(
                self._add_counters(reply, cell.address, request.cells[cell.cell_id].instance_guids)
                for cell in cells
            ),
        )
        return reply

    async def _add_host(self, reply: ring.ReadLoadReply, cell: Cell) -> None:
        request = GetUsageRequest(host_only=True)
        with suppress(DomainError):  # the brain's measurement of this cell gets older
            usage = await self._dialer.call(
                cell.address, ContainerApi.GET_USAGE, request, _CELL_TIMEOUT_S
            )
            for each in (x for x in usage.cells if x.HasField("host")):
                each.ClearField("containers")
                reply.hosts[cell.cell_id].CopyFrom(each)

    async def _add_counters(
        self, reply: ring.ReadLoadReply, address: str, instance_guids: Collection[str]
    ) -> None:
        request = GetUsageRequest(instance_guids=instance_guids)
        try:
            usage = await self._dialer.call(
                address, ContainerApi.GET_USAGE, request, _CELL_TIMEOUT_S
            )
        except DomainError:
            return  # the brain reports the instances without counters as missing metrics
        for cell in usage.cells:
            for container in cell.containers:
                counter = reply.cpu_counters[container.instance_guid]
                counter.cpu_ns, counter.at_ns = container.usage.cpu_ns, cell.at_ns
