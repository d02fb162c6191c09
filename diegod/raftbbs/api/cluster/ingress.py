"""Reports the state of the routers and their certificates, from the reports that routers send.

The reports are not replicated or stored. Routers repeat them every few seconds, and a new leader
waits briefly for them before it replies.
"""

import asyncio
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from diegod.internal.v1 import ring_pb2 as ring
from diegod.models.cluster.oldest_release import is_old_version
from diegod.models.network.certificate_states import ALARMING, certificate_state
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.raftbbs.api.cluster.floating_holders import (
    AgedReports,
    HolderAlarms,
    floating_addresses,
)
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import ingress_pb2 as api
from diegod.v1.cluster_pb2 import Alarm
from diegod.world import Clock

#: A router reports every 2 s.
REPORTING_WITHIN_S = 15.0
#: The proxy of a stopped router still serves its certificates, so its last report stays useful.
FORGOTTEN_AFTER_S = 86_400.0
#: A silent router must be noticed before its last request counts expire.
_COUNTING_WITHIN_S = 6.0
_NEW_LEADER_WAITS_S = 3.0
_HOLDER_CHECK_S = 1.0
_POLL_S = 0.1
#: Most gRPC clients accept 4 MiB.
_CERTIFICATE_BYTES_MAX = 3 << 20


@dataclass
class _Report:
    digest: bytes
    content: ring.RouterReport
    received_s: float = 0.0  # monotonic


class IngressService:
    def __init__(
        self,
        handle: MemberHandle,
        clock: Clock,
        new_leader_waits_s: float = _NEW_LEADER_WAITS_S,
        old_nodes: OldNodes | None = None,
    ) -> None:
        self._old_nodes = old_nodes or OldNodes(handle.member, clock.monotonic)
        self._handle = handle
        self._clock = clock
        self._new_leader_waits_s = new_leader_waits_s
        self._reports: dict[str, _Report] = {}  # each router's latest report
        self._term = 0
        self._leads_since_s = 0.0
        self._holder_alarms = HolderAlarms()
        handle.member.alarm_sources.append(self._floating_alarms)

    def handlers(self) -> Handlers:
        return {
            "diegod.internal.v1.RingService/ReportRouter": self.report,
            "diegod.v1.IngressService/Get": self.get,
        }

    async def report(
        self, request: ring.ReportRouterRequest, caller: Principal
    ) -> ring.ReportRouterReply:
        """Record a router's report. The router's ID comes from its certificate."""
        self._require_leader()
        if request.HasField("report"):
            self._reports[caller.id] = _Report(request.digest, request.report)
        known = self._reports.get(caller.id)
        if known is None or known.digest != request.digest:
            return ring.ReportRouterReply(needs_report=True)
        known.received_s = self._clock.monotonic()
        self._old_nodes.note(caller, is_old=is_old_version(known.content.router.version))
        if known.received_s - self._holder_alarms.checked_s >= _HOLDER_CHECK_S:
            self._floating_alarms()  # records when each fault started
        return ring.ReportRouterReply()

    async def get(self, request: api.GetIngressRequest, caller: Principal) -> api.GetIngressReply:
        self._require_leader()
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            registered = {router.node_id for router in state.routers()}
        while self._awaits_reports(registered, self._new_leader_waits_s):  # noqa: ASYNC110
            await asyncio.sleep(_POLL_S)
        self._forget(registered)
        reply = api.GetIngressReply(
            routers=map(self._router, sorted({*registered, *self._reports})),
            is_partial=self._awaits_reports(registered, REPORTING_WITHIN_S),
            floating_addresses=floating_addresses(self._aged_reports()),
            failing_sites=self._handle.member.failing_sites,
        )
        size = 0
        for certificate in sorted(self._certificates(), key=_is_healthy):
            size += certificate.ByteSize()
            if size > _CERTIFICATE_BYTES_MAX:
                reply.is_partial = True
                break
            reply.certificates.append(certificate)
        reply.certificates.sort(key=lambda each: (each.name, each.fingerprint))
        return reply

    def missing_request_counts(self) -> str:
        """Return why this leader may lack some of the current request counts, or ""."""
        self._require_leader()
        if self._clock.monotonic() < self._leads_since_s + REPORTING_WITHIN_S:
            return "the BBS leader is new, and is still collecting request counts"
        with self._handle.state() as state:
            registered = sorted(router.node_id for router in state.routers())
        for node_id in registered:
            report = self._reports.get(node_id)
            if report is None or self._age_s(report) >= _COUNTING_WITHIN_S:
                return f"router {node_id} is not reporting"
            if report.content.counting == ring.RouterReport.FAILING:
                return f"router {node_id} cannot read its request counts"
        return ""

    def has_counting_router(self) -> bool:
        return any(
            each.content.counting == ring.RouterReport.COUNTING
            and self._age_s(each) < _COUNTING_WITHIN_S
            for each in self._reports.values()
        )

    def _floating_alarms(self) -> list[Alarm]:
        leadership = self._handle.member.leadership
        is_current = leadership.leads and leadership.term == self._term
        reports = self._aged_reports() if is_current else {}
        return self._holder_alarms.check(reports, self._clock.monotonic())

    def _aged_reports(self) -> AgedReports:
        return {key: (each.content, self._age_s(each)) for key, each in self._reports.items()}

    def _awaits_reports(self, registered: Collection[str], within_s: float) -> bool:
        is_new = self._clock.monotonic() < self._leads_since_s + within_s
        return is_new and any(node_id not in self._reports for node_id in registered)

    def _forget(self, registered: Collection[str]) -> None:
        """Drop expired reports.

        Those of unregistered routers expire sooner. A router is not registered if its machine was
        removed.
        """
        for node_id, report in [*self._reports.items()]:
            limit_s = FORGOTTEN_AFTER_S if node_id in registered else REPORTING_WITHIN_S
            if self._age_s(report) >= limit_s:
                del self._reports[node_id]

    def _age_s(self, report: _Report) -> float:
        return self._clock.monotonic() - report.received_s

    def _router(self, node_id: str) -> api.IngressRouter:
        router = api.IngressRouter()
        if (report := self._reports.get(node_id)) is not None:
            age_s = self._age_s(report)
            router.CopyFrom(report.content.router)
            router.is_reporting = age_s < REPORTING_WITHIN_S
            router.reported_at.CopyFrom(stamp(int((self._clock.wall() - age_s) * NS_PER_S)))
        router.node_id = node_id
        return router

    def _certificates(self) -> Iterator[api.IngressCertificate]:
        """Return one entry for each certificate, with the details of the most recent report."""
        merged: dict[tuple[object, ...], api.IngressCertificate] = {}
        for node_id, report in sorted(self._reports.items(), key=lambda each: -each[1].received_s):
            for each in report.content.certificates:
                key = (each.source, each.name, each.secret, each.fingerprint, *each.hostnames)
                if key not in merged:
                    merged[key] = api.IngressCertificate()
                    merged[key].CopyFrom(each)
                    merged[key].ClearField("router_ids")
                merged[key].router_ids.append(node_id)
        now = self._clock.wall()
        for certificate in merged.values():
            certificate.router_ids.sort()
            certificate.state = certificate_state(certificate, now)
            yield certificate

    def _require_leader(self) -> None:
        """Raise unless this member is the leader, and drop the reports of earlier terms.

        They are out of date, because another member may have been the leader since.
        """
        leadership = self._handle.member.leadership
        if not leadership.leads:
            raise self._handle.member.not_leader()
        if leadership.term != self._term:
            self._term, self._leads_since_s = leadership.term, self._clock.monotonic()
            self._reports.clear()
            self._holder_alarms = HolderAlarms()


def _is_healthy(certificate: api.IngressCertificate) -> bool:
    return certificate.state not in ALARMING and not certificate.last_error
