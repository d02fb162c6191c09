"""Traffic per service, summed from the reports that proxies sent to the leader in the last seconds.

The reports are not replicated or stored. A new leader has the data again after the next reports.
"""

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass

from diegod.internal.v1 import ring_pb2 as ring
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import lrp_pb2 as api

#: A proxy that has not reported for this long has no traffic.
_KNOWN_S = 12.0


@dataclass(frozen=True)
class _Report:
    until: float
    request: ring.ReportTrafficRequest


class TrafficService:
    def __init__(self, handle: MemberHandle, monotonic: Callable[[], float]) -> None:
        self._handle = handle
        self._monotonic = monotonic
        self._reports: dict[tuple[str, bool], _Report] = {}  # each proxy's latest report

    def handlers(self) -> Handlers:
        return {
            "diegod.internal.v1.RingService/ReportTraffic": self.report,
            "diegod.v1.LrpService/GetTraffic": self.get,
        }

    async def report(
        self, request: ring.ReportTrafficRequest, caller: Principal
    ) -> ring.ReportTrafficReply:
        self._require_leader()
        if request.period_s > 0:
            key = (str(caller), request.from_outside)
            self._reports[key] = _Report(self._monotonic() + _KNOWN_S, request)
        return ring.ReportTrafficReply()

    async def get(self, request: api.GetTrafficRequest, caller: Principal) -> api.GetTrafficReply:
        self._require_leader()
        now = self._monotonic()
        self._reports = {key: each for key, each in self._reports.items() if each.until > now}
        return api.GetTrafficReply(services=together(r.request for r in self._reports.values()))

    def rates(self, process_guids: Collection[str]) -> dict[str, float]:
        """Return the requests per second of these services, internal and external combined."""
        now, rates = self._monotonic(), dict[str, float]()
        for report in (each.request for each in self._reports.values() if each.until > now):
            for counted in report.services:
                if (guid := counted.process_guid) in process_guids:
                    rates[guid] = rates.get(guid, 0.0) + counted.requests / report.period_s
        return rates

    def _require_leader(self) -> None:
        if not self._handle.member.leadership.leads:
            raise self._handle.member.not_leader()


def together(reports: Iterable[ring.ReportTrafficRequest]) -> Iterator[api.ServiceTraffic]:
    """Yield each service's total traffic, sorted by name.

    Response times are weighted by the number of requests.
    """
    services: dict[str, api.ServiceTraffic] = {}
    for report in reports:
        for counted in report.services:
            service = services.setdefault(
                counted.process_guid, api.ServiceTraffic(process_guid=counted.process_guid)
            )
            into = service.outside if report.from_outside else service.inside
            before = into.requests_per_second
            into.requests_per_second += counted.requests / report.period_s
            into.failed_per_second += counted.failed / report.period_s
            if into.requests_per_second:
                ms = before * into.mean_answer_ms + counted.answered_ms / report.period_s
                into.mean_answer_ms = ms / into.requests_per_second
    yield from (services[guid] for guid in sorted(services))
