"""CellPingService: lets BBS members check this cell's address, clock and tunnels."""

from collections.abc import Callable, Iterable

from diegod.internal.v1.ring_pb2 import PingCellReply, PingCellRequest
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.record_pb2 import Cell
from diegod.world import Clock


class CellPingService:
    def __init__(
        self, cell: Cell, clock: Clock, reached: Callable[[], Iterable[str]] = tuple
    ) -> None:
        self._reached = reached
        self._cell = cell
        self._clock = clock

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.CellPingService/Ping": self.ping}

    async def ping(self, request: PingCellRequest, caller: Principal) -> PingCellReply:
        cell, now = self._cell, self._clock.wall()
        reached = [cell.cell_id, *self._reached()] if request.wants_reached else []
        return PingCellReply(
            cell_id=cell.cell_id, machine_id=cell.machine_id, wall_s=now, reached_cell_ids=reached
        )
