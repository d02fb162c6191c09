"""Checks that this member reaches the API of each cell, and that the cells' clocks are right.

Cells open the connections for their leases, so a cell can be present although `logs` and `exec`
cannot reach it.
"""

import asyncio
import shlex
from ipaddress import ip_address

from diegod.internal.v1.ring_pb2 import PingCellReply, PingCellRequest
from diegod.models.cluster.probe_failures import ROUND_S, ProbeFailures
from diegod.models.cluster.size import timeout_factor
from diegod.models.errors import DomainError
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.change_detector import ChangeDetector
from diegod.raftbbs.core.clocks.clock_alarms import CLOCK_SKEW_S_MAX
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import CellPingApi
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Cell, NetworkNode
from diegod.world import Clock

CELLS_PER_ROUND = 32


async def ping_cell(
    dialer: Dialer, cell: Cell, timeout_s: float, *, wants_reached: bool = False
) -> PingCellReply | None:
    """Ping a cell. Return None unless this cell responds at its address."""
    try:
        reply = await dialer.call(
            cell.address, CellPingApi.PING, PingCellRequest(wants_reached=wants_reached), timeout_s
        )
    except DomainError:
        return None
    return reply if reply.cell_id == cell.cell_id else None


class CellChecks:
    def __init__(self, handle: MemberHandle, dialer: Dialer, clock: Clock) -> None:
        self._handle = handle
        self._dialer = dialer
        self._clock = clock
        self._failures = ProbeFailures()
        self._changes = ChangeDetector(handle.member.feed, "cell")
        self._present: dict[str, Cell] = {}
        self._alarms: list[Alarm] = []
        handle.member.alarm_sources.append(lambda: self._alarms)

    async def keep_checking(self) -> None:
        while True:
            await asyncio.gather(self.check(), asyncio.sleep(ROUND_S))

    async def check(self) -> None:
        cells = self._cells()
        # In a large cluster, each call needs a new TLS connection.
        chosen = self._failures.choose(cells, CELLS_PER_ROUND // timeout_factor(len(cells)))
        found = await asyncio.gather(*(self._check_cell(cells[each]) for each in chosen))
        alarms = dict(zip(chosen, found, strict=True))
        for cell_id, alarm in alarms.items():
            self._failures.note(cell_id, has_passed=alarm is None)
            if alarm is not None:
                alarm.about, alarm.node_id, alarm.is_host_fault = f"cell/{cell_id}", cell_id, True
        self._alarms = [*filter(None, map(alarms.get, self._failures.confirmed()))]

    def _cells(self) -> dict[str, Cell]:
        """Return the present cells to check.

        Return none without a leader, because leases do not expire then.
        """
        if not self._handle.member.leadership.leader_id:
            return {}
        with self._handle.state() as state:
            if self._changes.may_have_changed(state):
                present = (each for each in state.scan(Cell) if each.state == Cell.PRESENT)
                self._present = {each.cell_id: each for each in present}
        return self._present

    async def _check_cell(self, cell: Cell) -> Alarm | None:
        sent_s = self._clock.wall()
        reply = await ping_cell(self._dialer, cell, ROUND_S)
        if reply is None:
            with self._handle.state() as state:
                return _unreachable(cell, state.get(NetworkNode, cell.cell_id))
        member = self._handle.member
        if not member.leadership.leads or member.clock_alarms:  # this clock may be the wrong one
            return None
        ahead_s, behind_s = reply.wall_s - self._clock.wall(), sent_s - reply.wall_s
        if max(ahead_s, behind_s) <= CLOCK_SKEW_S_MAX:
            return None
        skew = f"{ahead_s:.0f} s ahead" if ahead_s > 0 else f"{behind_s:.0f} s behind"
        what = f"cell {cell.cell_id}: its clock is {skew}"
        return Alarm(kind="clock", what=what, command="timedatectl set-ntp true")


def _unreachable(cell: Cell, node: NetworkNode | None) -> Alarm:
    """Return the alarm for an unreachable cell.

    The text is the same on all members, so that `status` shows it once.
    """
    what = f"cell {cell.cell_id}: a BBS member cannot reach it at {cell.address}"
    port = cell.address.rpartition(":")[2]
    fix = f"allow TCP port {port} from all members in each firewall in front of {cell.cell_id}"
    if node is None or not (addresses := _other_addresses(node)):
        return Alarm(kind="cell_api", what=f"{what}, so logs and exec fail", fix=fix)
    return Alarm(
        kind="address",
        what=f"{what}, and its machine has the address {', '.join(addresses[:3])} instead",
        fix=f"if it is behind NAT, {fix}. Otherwise restore {node.host}, or adopt the new address",
        command=shlex.join(["diegod", "machine", "set-address", addresses[0]]),
    )


def _other_addresses(node: NetworkNode) -> list[str]:
    """Return the machine's addresses if the one that it advertises is not among them."""
    try:
        host = ip_address(node.host)
    except ValueError:
        return []
    if host.is_loopback or str(host) in node.host_addresses:
        return []
    return [each for each in node.host_addresses if (":" in each) == (":" in node.host)]
