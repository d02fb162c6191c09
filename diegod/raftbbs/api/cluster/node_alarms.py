"""Holds the alarms that cells and routers report, in the leader's memory.

They are not replicated or stored. A new leader has them again after the next reports.
"""

from collections.abc import Callable, Sequence
from itertools import islice

from diegod.internal.v1 import ring_pb2 as ring
from diegod.models.limits import NAME_BYTES_MAX
from diegod.models.network.host_port import host_of
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.cluster_pb2 import Alarm

#: A node repeats its report every 4 s while it has alarms.
REPORT_TTL_S = 15.0
ALARMS_PER_NODE_MAX = 20
ALARMS_MAX = 100
TEXT_CHARACTERS_MAX = 1000
#: The end of the year 9999. Later times cannot be formatted.
_SINCE_S_MAX = 253_402_300_799


class NodeAlarmService:
    def __init__(self, handle: MemberHandle, monotonic: Callable[[], float]) -> None:
        self._handle = handle
        self._member = handle.member
        self._monotonic = monotonic
        #: (caller, whether it is a clone) -> (expiry, alarms).
        self._reports: dict[tuple[str, bool], tuple[float, Sequence[Alarm]]] = {}
        handle.member.alarm_sources.append(self.alarms)

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.RingService/ReportAlarms": self.report}

    async def report(
        self, request: ring.ReportAlarmsRequest, caller: Principal
    ) -> ring.ReportAlarmsReply:
        """Record a node's alarms. The node's ID comes from its certificate."""
        if not self._member.leadership.leads:
            raise self._member.not_leader()
        clone = _printable(request.clone_name)[:NAME_BYTES_MAX]
        of_host = (_bounded(caller, each) for each in request.alarms if not each.domain)
        alarms = [*islice(of_host, ALARMS_PER_NODE_MAX)]
        for each in alarms:
            each.node_id = clone or caller.id
        of_databases = (_of_database(caller, each) for each in request.alarms if each.domain)
        alarms += islice(of_databases, ALARMS_MAX)
        self._reports[str(caller), bool(clone)] = (self._monotonic() + REPORT_TTL_S, alarms)
        return ring.ReportAlarmsReply()

    def alarms(self) -> list[Alarm]:
        """Return the current alarms.

        If a cell reports its own firewall, omit its peers' alarms about it, because its own alarm
        has the better fix.
        """
        now, leads = self._monotonic(), self._member.leadership.leads
        self._reports = {k: each for k, each in self._reports.items() if leads and each[0] > now}
        found = [alarm for key in sorted(self._reports) for alarm in self._reports[key][1]]
        blocking = {each.node_id for each in found if each.kind == "forwarding"}
        with self._handle.state() as state:
            blocking |= {host_of(cell.address) for cell in map(state.cell, blocking) if cell}
        found = [each for each in found if not each.peer or each.peer not in blocking]
        found.sort(key=lambda each: (each.is_warning or each.is_summary, bool(each.domain)))
        return found[:ALARMS_MAX]


def _bounded(caller: Principal, alarm: Alarm) -> Alarm:
    """Return a sanitized and truncated copy of an alarm.

    A command that this would alter is omitted, because it could then do something else.
    """
    return Alarm(
        kind=_printable(alarm.kind)[:NAME_BYTES_MAX],
        about=str(caller),
        what=f"{caller.role} {caller.id}: {_printable(alarm.what)}",
        fix=_printable(alarm.fix),
        command=alarm.command if alarm.command == _printable(alarm.command) else "",
        peer=alarm.peer[:NAME_BYTES_MAX],
        process_guid=alarm.process_guid[:TEXT_CHARACTERS_MAX],
        is_summary=alarm.is_summary,
        is_warning=alarm.is_warning,
        is_host_fault=True,
        since=stamp(alarm.since.seconds * NS_PER_S)
        if 0 < alarm.since.seconds < _SINCE_S_MAX
        else None,
    )


def _of_database(caller: Principal, alarm: Alarm) -> Alarm:
    """Sanitize a database alarm. It is not a host fault, and its command runs on any client."""
    bounded = _bounded(caller, alarm)
    bounded.domain, bounded.about = _printable(alarm.domain), _printable(alarm.about)
    bounded.is_host_fault = False
    return bounded


def _printable(text: str) -> str:
    return "".join(each if each.isprintable() else " " for each in text[:TEXT_CHARACTERS_MAX])
