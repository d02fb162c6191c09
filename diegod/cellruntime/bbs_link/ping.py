"""CellPingService: lets BBS members check this cell's address and clock."""

from diegod.internal.v1.ring_pb2 import PingCellReply, PingCellRequest
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.record_pb2 import Cell
from diegod.world import Clock


class CellPingService:
    def __init__(self, cell: Cell, clock: Clock) -> None:
        self._cell = cell
        self._clock = clock

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.CellPingService/Ping": self.ping}

    async def ping(self, request: PingCellRequest, caller: Principal) -> PingCellReply:
        cell, now = self._cell, self._clock.wall()
        return PingCellReply(cell_id=cell.cell_id, machine_id=cell.machine_id, wall_s=now)
