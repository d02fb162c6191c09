"""Simulated apps that listen late and have slow requests, and the checks of what the cluster does.

An instance that listens is replaced only by one that listens, and an instance that may finish its
requests is not stopped during one, unless the drain has timed out.
"""

import math
import random
from typing import TYPE_CHECKING

from diegod.cellruntime.core.sockets import SocketTable, TcpConnection, TcpListener
from diegod.contracts.backend import ContainerStatus
from diegod.internal.v1.command_pb2 import Command
from diegod.v1.record_pb2 import ActualLrp, Cell, Change
from tests.sim.checks.availability_check import max_unavailable, serves
from tests.sim.rows import Row

if TYPE_CHECKING:
    from tests.sim.ring import Ring

PORT = 8080
_DRAIN_TIMEOUT_S = 30.0


def _finishes_requests(row: ActualLrp) -> bool:
    return row.may_finish_requests or row.pauses_requests


class SimSockets:
    def __init__(self, ring: "Ring") -> None:
        self._ring = ring
        self._rows = ring.history.rows
        #: By instance guid, on the clock of the event loop.
        self._listens_at: dict[str, float] = {}
        self._stopping_since: dict[str, float] = {}
        self._last_full_drain_at = -math.inf

    async def read(self, status: ContainerStatus, *, with_connections: bool) -> SocketTable | None:
        guid, now = status.handle.removeprefix("l-"), self._ring.loop.time()
        delay_s = self._chance(guid).choice((0.0, 0.0, 0.5, 3.0))
        if now < self._listens_at.setdefault(guid, now + delay_s):
            return SocketTable()
        is_busy = with_connections and self._is_busy(guid)
        self._ring.counts["busy instances found"] += is_busy
        request = TcpConnection(PORT, is_unanswered=True)
        return SocketTable((TcpListener(PORT),), (request,) if is_busy else ())

    def judge(self, command: Command, before: Row | None, change: Change) -> None:
        """Check that a listening instance is not retired before its replacement listens."""
        after = change.actual_lrp
        if not isinstance(before, ActualLrp) or before.stopping or not after.stopping:
            return
        since = self._stopping_since.setdefault(after.instance_guid, self._ring.loop.time())
        self._ring.counts["pauses for a replacement"] += after.pauses_requests
        if _finishes_requests(after) and self._request_s(after.instance_guid) > _DRAIN_TIMEOUT_S:
            self._last_full_drain_at = since
        if command.HasField("retire_instance") and self._must_stay_until_replaced(before):
            self._ring.counts["listening instances replaced"] += 1
            for other in self._rows.instances_of(before.process_guid):
                is_successor = other.index == before.index and other.presence == ActualLrp.ORDINARY
                if is_successor and other.listening.closed_ports:
                    self._ring.complain(f"{other.instance_guid} took over before it listened")

    def stopped(self, cell_id: str, handle: str) -> None:
        """Check that a container is not stopped during a request before its drain timeout."""
        guid = handle.removeprefix("l-")
        row = self._rows.instances.get(guid)
        if row is None or row.cell_id != cell_id or not _finishes_requests(row):
            return
        if row.listening.open_ports and self._is_busy(guid):
            drained_s = self._ring.loop.time() - self._stopping_since[guid]
            if drained_s < _DRAIN_TIMEOUT_S - 1:  # the clocks of machines drift
                self._ring.complain(f"{guid} was stopped in a request after {drained_s:.1f} s")

    def delay_s(self, since: float) -> float:
        """Return the drain timeout if a drain that began after `since` must use all of it."""
        return _DRAIN_TIMEOUT_S if self._last_full_drain_at >= since else 0.0

    def _must_stay_until_replaced(self, row: ActualLrp) -> bool:
        lrp, cell = self._rows.lrps.get(row.process_guid), self._rows.cells.get(row.cell_id)
        if lrp is None or lrp.stopped or lrp.removing or row.index >= lrp.instances:
            return False
        if cell is None or cell.state != Cell.PRESENT or cell.HasField("drain"):
            return False
        is_leaving = row.presence == ActualLrp.EVACUATING and not max_unavailable(lrp)
        return is_leaving and serves(row) and bool(row.listening.open_ports)

    def _is_busy(self, guid: str) -> bool:
        since = self._stopping_since.get(guid)
        return since is not None and self._ring.loop.time() < since + self._request_s(guid)

    def _request_s(self, guid: str) -> float:
        return self._chance(guid).choices((0.0, 2.0, 6.0, 60.0), (10, 6, 3, 1))[0]

    def _chance(self, guid: str) -> random.Random:
        return random.Random(f"{self._ring.seed} sockets {guid}")
