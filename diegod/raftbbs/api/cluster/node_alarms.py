"""Holds the alarms that cells and routers report, in the leader's memory.

They are not replicated or stored. A new leader has them again after the next reports.
"""

from collections.abc import Callable, Sequence
from itertools import islice

from diegod.internal.v1 import ring_pb2 as ring
from diegod.models.limits import NAME_BYTES_MAX
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.cluster_pb2 import Alarm

#: A node repeats its report every 4 s while it has alarms.
REPORT_TTL_S = 15.0
ALARMS_PER_NODE_MAX = 20
ALARMS_MAX = 100
TEXT_CHARACTERS_MAX = 1000


class NodeAlarmService:
    def __init__(self, handle: MemberHandle, monotonic: Callable[[], float]) -> None:
        self._member = handle.member
        self._monotonic = monotonic
        self._reports: dict[str, tuple[float, Sequence[Alarm]]] = {}  # with their expiry
        handle.member.alarm_sources.append(self.alarms)

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.RingService/ReportAlarms": self.report}

    async def report(
        self, request: ring.ReportAlarmsRequest, caller: Principal
    ) -> ring.ReportAlarmsReply:
        """A node reports only in its own name: the ID comes from its certificate."""
        if not self._member.leadership.leads:
            raise self._member.not_leader()
        alarms = [_bounded(caller, each) for each in islice(request.alarms, ALARMS_PER_NODE_MAX)]
        self._reports[str(caller)] = (self._monotonic() + REPORT_TTL_S, alarms)
        return ring.ReportAlarmsReply()

    def alarms(self) -> list[Alarm]:
        """If there are too many, warnings are omitted first."""
        now, leads = self._monotonic(), self._member.leadership.leads
        self._reports = {k: each for k, each in self._reports.items() if leads and each[0] > now}
        found = [alarm for key in sorted(self._reports) for alarm in self._reports[key][1]]
        return sorted(found, key=lambda each: each.is_warning)[:ALARMS_MAX]


def _bounded(caller: Principal, alarm: Alarm) -> Alarm:
    """A command that would be changed is omitted, because it could then do something else."""
    return Alarm(
        kind=_printable(alarm.kind)[:NAME_BYTES_MAX],
        about=str(caller),
        what=f"{caller.role} {caller.id}: {_printable(alarm.what)}",
        fix=_printable(alarm.fix),
        command=alarm.command if alarm.command == _printable(alarm.command) else "",
        node_id=caller.id,
        is_warning=alarm.is_warning,
        is_host_fault=True,
    )


def _printable(text: str) -> str:
    return "".join(each if each.isprintable() else " " for each in text[:TEXT_CHARACTERS_MAX])
