"""HistoryService on the leader: queries the cells and routers, and merges their samples."""

import asyncio
from collections.abc import Iterable, Sequence

from diegod.internal.v1.node_history_pb2 import HistoryQuery, ListHistoryEventsRequest, NodeHistory
from diegod.internal.v1.ring_pb2 import AccessLogQuery
from diegod.models import limits
from diegod.models.errors import DomainError, Reason
from diegod.models.history.merging import merge_history
from diegod.models.history.samples import RETENTION_S, HistoryPeriod, period_of
from diegod.models.timestamps import seconds
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.auth.permissions import require_domains
from diegod.raftbbs.api.history.events import events_of
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.router_streams import ANSWERS_WITHIN_S, RouterStreams
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.internal import NodeHistoryApi
from diegod.security.identity import Principal
from diegod.v1.history_pb2 import HistoryEvent, HistoryGap, ReadHistoryReply, ReadHistoryRequest
from diegod.v1.record_pb2 import Cell, DesiredLrp
from diegod.world import Clock


class HistoryService:
    def __init__(
        self, handle: MemberHandle, dialer: Dialer, routers: RouterStreams, clock: Clock
    ) -> None:
        self._handle, self._dialer, self._routers, self._clock = handle, dialer, routers, clock

    def handlers(self) -> Handlers:
        return {
            "diegod.v1.HistoryService/Read": self.read,
            "diegod.internal.v1.NodeHistoryService/ListEvents": self.list_events,
        }

    async def read(self, request: ReadHistoryRequest, caller: Principal) -> ReadHistoryReply:
        self._routers.require_leadership()
        period = _valid_period(request, self._clock.wall())
        query, node_id = HistoryQuery(**period._asdict()), request.node_id
        router_ids = self._routers.router_ids()
        with self._handle.state() as state:
            cells = [each for each in state.scan(Cell) if node_id in ("", each.cell_id)]
            if not node_id:
                query.domain = request.domain or DEFAULT_DOMAIN
                query.process_guids.extend(sorted({*request.process_guids}))
                require_domains(state.user(caller.id), [query.domain])
            lrps = [*filter(None, map(state.desired_lrp, query.process_guids))]
        if node_id:
            if not cells and node_id not in router_ids:
                raise DomainError(Reason.RESOURCE_NOT_FOUND, f"{node_id} is no cell and no router")
            router_ids = [] if cells else [node_id]
        of_cells, of_routers, events = await asyncio.gather(
            asyncio.gather(*(self._query_cell(each, query) for each in cells)),
            query_routers(self._routers, router_ids, query),
            self._events(each for each in lrps if each.domain == query.domain),
        )
        by_cell = {cell.cell_id: found for cell, found in zip(cells, of_cells, strict=True)}
        return await asyncio.to_thread(
            merge_history, period, by_cell, of_routers, events, is_machine=bool(node_id)
        )

    async def list_events(
        self, request: ListHistoryEventsRequest, caller: Principal
    ) -> NodeHistory:
        """List history events.

        A cell receives only the events of the LRPs whose instance 0 it runs.
        """
        self._routers.require_leadership()
        with self._handle.state() as state:
            rows = (row for guid in request.process_guids for row in state.instances_at(guid, 0))
            own = sorted({row.process_guid for row in rows if row.cell_id == caller.id})
            lrps = [*filter(None, map(state.desired_lrp, own))]
        return NodeHistory(events=await self._events(lrps))

    async def _events(self, lrps: Iterable[DesiredLrp]) -> list[HistoryEvent]:
        found: list[HistoryEvent] = []
        for lrp in lrps:
            with self._handle.state() as state:
                found += events_of(state, lrp)
            await asyncio.sleep(0)
        return found

    async def _query_cell(self, cell: Cell, query: HistoryQuery) -> NodeHistory:
        if cell.state != Cell.PRESENT:
            return NodeHistory(failure=HistoryGap.UNREACHABLE)
        try:
            return await self._dialer.call(
                cell.address, NodeHistoryApi.QUERY, query, ANSWERS_WITHIN_S
            )
        except DomainError:
            return NodeHistory(failure=HistoryGap.UNREACHABLE)


async def query_routers(
    streams: RouterStreams, router_ids: Sequence[str], query: HistoryQuery
) -> dict[str, NodeHistory]:
    async def query_one(router_id: str) -> tuple[str, NodeHistory]:
        answer = await streams.query(router_id, AccessLogQuery(history=query))
        return router_id, answer.history if answer else NodeHistory(failure=HistoryGap.UNREACHABLE)

    return dict(await asyncio.gather(*map(query_one, router_ids)))


def _valid_period(request: ReadHistoryRequest, now: float) -> HistoryPeriod:
    """Return the requested period. Raises DomainError if any part of the request is invalid."""
    since = seconds(request.since)
    until = seconds(request.until) if request.HasField("until") else now
    if bool(request.node_id) == bool(request.process_guids):
        problem = "set either process_guids or node_id"
    elif len(request.process_guids) > limits.HISTORY_LRPS_MAX:
        problem = f"one query covers at most {limits.HISTORY_LRPS_MAX} LRPs. Select fewer"
    elif since >= min(until, now):
        problem = "the period is empty: its start must be before its end, and in the past"
    elif until <= now - RETENTION_S:
        problem = f"the period is too old: history is retained for {RETENTION_S // 86_400} days"
    else:
        return period_of(since, until, now)
    raise DomainError(Reason.INVALID_REQUEST, problem)
