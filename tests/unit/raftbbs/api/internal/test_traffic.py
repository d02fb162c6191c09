"""The service traffic that proxies report to the leader."""

from pathlib import Path

from diegod.internal.v1.ring_pb2 import CountedTraffic, ReportTrafficRequest
from diegod.raftbbs.api.internal.traffic import TrafficService
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.v1.lrp_pb2 import GetTrafficRequest, ServiceTraffic, Traffic
from tests.unit.raftbbs.bbs import ANN, C1, C2, running


def _report(requests: int, failed: int, answered_ms: float, outside: bool) -> ReportTrafficRequest:
    web = CountedTraffic(
        process_guid="web", requests=requests, failed=failed, answered_ms=answered_ms
    )
    return ReportTrafficRequest(from_outside=outside, period_s=5, services=[web])


async def test_proxy_reports_are_summed_until_they_expire(tmp_path: Path) -> None:
    now = [100.0]
    async with running(tmp_path / "m1") as bbs:
        service = TrafficService(MemberHandle(bbs.member), lambda: now[0])
        await service.report(_report(1, 1, 1, outside=True), C1)
        await service.report(_report(50, 5, 200, outside=True), C1)  # replaces the first report
        await service.report(_report(150, 0, 300, outside=True), C2)
        await service.report(_report(10, 0, 0, outside=False), C2)
        told = await service.get(GetTrafficRequest(), ANN)
        assert list(told.services) == [
            ServiceTraffic(
                process_guid="web",
                outside=Traffic(requests_per_second=40, failed_per_second=1, mean_answer_ms=2.5),
                inside=Traffic(requests_per_second=2),
            )
        ]
        now[0] += 20
        assert not (await service.get(GetTrafficRequest(), ANN)).services
