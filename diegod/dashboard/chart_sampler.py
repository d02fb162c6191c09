"""Measures the LRPs' live resource usage and request rates, for the tables and their sparklines.

There is no background task: a page with charts requests them every few seconds while it is
visible, and all pages share one measurement. In a large cluster, only the LRPs whose own pages are
open are measured.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from math import inf
from typing import TYPE_CHECKING, Any

from diegod.dashboard.board import Board
from diegod.dashboard.chart_history import ChartHistory, LrpSample, traffic_values, usage_values
from diegod.models.errors import DomainError
from diegod.v1.container_pb2 import GetUsageReply
from diegod.v1.lrp_pb2 import ServiceTraffic
from diegod.views.usage import INSTANCE, Figures, figures
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

INTERVAL_S = 2.5
#: A measurement that takes long is repeated less often, so that it adds little load.
_INTERVAL_FACTOR = 5
#: If a measurement is this late, no page was open, and the charts get a gap.
GAP_S = 10.0


class ChartSampler:
    def __init__(self, client: "Client", board: Board, clock: Clock) -> None:
        self._client, self._board, self._clock = client, board, clock
        self._history = ChartHistory()
        self._lock = asyncio.Lock()
        self._due_at = -inf
        self._usage = GetUsageReply()
        self._instances: Mapping[str, Sequence[Figures]] = {}
        self._viewed: set[str] = set()  # the LRPs whose pages were loaded since the last sample

    async def overview(self, process_guids: Collection[str]) -> Mapping[str, Any]:
        """Return the recent totals of each LRP, for sparklines."""
        if self._board.is_large:
            return {"lrps": {}}
        await self._sample()
        return {"lrps": {guid: self._history.series(guid) for guid in process_guids}}

    async def of_lrp(self, process_guid: str) -> Mapping[str, Any]:
        self._viewed.add(process_guid)
        await self._sample()
        return {
            "instances": {
                f"{each.name} {each.cell_id}": {
                    "cpu": each.cpu_percent,
                    "memory": each.memory_bytes,
                }
                for each in self._instances.get(process_guid, ())
            }
        }

    async def _sample(self) -> None:
        async with self._lock:
            started_at = self._clock.monotonic()
            if started_at < self._due_at:
                return
            if started_at > self._due_at + GAP_S:
                self._history.add_gap(self._clock.wall())
                self._usage = GetUsageReply()  # CPU must not be averaged over the gap
            guids = list(self._viewed if self._board.is_large else self._board.lrps)
            self._viewed = set()
            usage, traffic = await asyncio.gather(self._read_usage(guids), self._read_traffic())
            self._record(guids, usage, traffic)
            took_s = self._clock.monotonic() - started_at
            self._due_at = started_at + max(INTERVAL_S, _INTERVAL_FACTOR * took_s)

    def _record(
        self, guids: Sequence[str], usage: GetUsageReply, traffic: Sequence[ServiceTraffic] | None
    ) -> None:
        instances: dict[str, list[Figures]] = {}
        for each in figures(self._usage, usage):
            if each.kind == INSTANCE:
                instances.setdefault(each.name.rpartition("/")[0], []).append(each)
        self._usage, self._instances = usage, instances
        rates = {each.process_guid: each for each in traffic or ()}
        unreachable, now = {each.cell_id for each in usage.unheard}, self._clock.wall()
        self._history.retain(self._board.lrps)
        for guid in guids:
            values: dict[str, float] = {}
            # The total of the other cells alone would look like a drop in usage.
            if not any(row.cell_id in unreachable for row in self._board.instances_of(guid)):
                values |= usage_values(instances.get(guid, ()))
            if traffic is not None:
                values |= traffic_values(rates.get(guid, ServiceTraffic()))
            self._history.add(guid, LrpSample(now, **values))

    async def _read_usage(self, guids: Sequence[str]) -> GetUsageReply:
        selected: list[str] = []
        if self._board.is_large:
            selected = [
                row.instance_guid for guid in guids for row in self._board.instances_of(guid)
            ]
            if not selected:
                return GetUsageReply()
        try:
            return await self._client.cells.usage(instance_guids=selected)
        except DomainError:  # it becomes a gap
            return GetUsageReply()

    async def _read_traffic(self) -> Sequence[ServiceTraffic] | None:
        try:
            return await self._client.lrps.traffic()
        except DomainError:
            return None
