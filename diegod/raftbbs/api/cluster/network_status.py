"""Reports the state of the cluster network: nodes, policy, and the problems that cells report.

The problems are not replicated or stored. A new leader has them again after the next reports.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import islice, takewhile

from diegod.internal.v1 import ring_pb2 as ring
from diegod.models.limits import NAME_BYTES_MAX
from diegod.raftbbs.api.cluster.network_policy import network_policy
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.cell_checks import ping_cell
from diegod.raftbbs.core.cluster.isolation_default import isolating_members
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import cluster_pb2 as api
from diegod.v1.record_pb2 import NetworkNode, PeerProblem

#: A cell repeats its report every 5 s while it has problems.
REPORT_TTL_S = 15.0
PROBLEMS_PER_CELL_MAX = 256
DETAIL_CHARACTERS_MAX = 200
#: The maximum size of the problems in one reply. Most gRPC clients accept 4 MiB.
_REPLY_BYTES_MAX = 2 << 20
_PING_S = 2.0


@dataclass(frozen=True)
class _Report:
    until: float
    problems: Sequence[PeerProblem]


class NetworkStatusService:
    def __init__(
        self, handle: MemberHandle, monotonic: Callable[[], float], dialer: Dialer | None = None
    ) -> None:
        self._dialer = dialer
        self._handle = handle
        self._monotonic = monotonic
        self._reports: dict[str, _Report] = {}  # each cell's latest report, oldest first

    def handlers(self) -> Handlers:
        return {
            "diegod.internal.v1.RingService/ReportPeers": self.report,
            "diegod.v1.ClusterService/GetNetwork": self.get,
        }

    async def report(
        self, request: ring.ReportPeersRequest, caller: Principal
    ) -> ring.ReportPeersReply:
        """Record a cell's problems. The cell's ID comes from its certificate."""
        self._require_leader()
        self._reports.pop(caller.id, None)
        self._expire_reports()
        problems = [_bounded(caller.id, p) for p in islice(request.problems, PROBLEMS_PER_CELL_MAX)]
        self._reports[caller.id] = _Report(self._monotonic() + REPORT_TTL_S, problems)
        return ring.ReportPeersReply()

    async def get(self, request: api.GetNetworkRequest, caller: Principal) -> api.GetNetworkReply:
        self._require_leader()
        await self._handle.read(stale=False)
        self._expire_reports()
        with self._handle.state() as state:
            reply = api.GetNetworkReply(
                nodes=(node for node in state.scan(NetworkNode) if not node.HasField("removed_at")),
                policy=network_policy(state),
                isolating_members=isolating_members(state),
                has_restricted_users=any(user.domains for user in state.users()),
                cluster_format=state.cluster_format(),
            )
            routers = state.routers()
            reply.routers = len(routers)
            reply.router_http_ports.extend(sorted({p for r in routers for p in r.http_ports}))
            cell_ids = {node.cell_id for node in reply.nodes}
            cell = (
                state.cell(request.probing_cell_id) if request.probing_cell_id in cell_ids else None
            )
        reply.problems.extend(self._problems(cell_ids))
        if cell and self._dialer:
            ping = await ping_cell(self._dialer, cell, _PING_S, wants_reached=True)
            reply.reached_cell_ids.extend(ping.reached_cell_ids if ping else ())
        return reply

    def _problems(self, cell_ids: set[str]) -> Iterable[PeerProblem]:
        size = 0
        for cell_id in sorted(cell_ids.intersection(self._reports)):
            for problem in self._reports[cell_id].problems:
                size += problem.ByteSize()
                if size > _REPLY_BYTES_MAX:
                    return
                if problem.peer_cell_id in cell_ids:
                    yield problem

    def _expire_reports(self) -> None:
        now = self._monotonic()
        for key in list(takewhile(lambda key: self._reports[key].until <= now, self._reports)):
            del self._reports[key]

    def _require_leader(self) -> None:
        if not self._handle.member.leadership.leads:
            raise self._handle.member.not_leader()


def _bounded(cell_id: str, problem: PeerProblem) -> PeerProblem:
    return PeerProblem(
        cell_id=cell_id,
        peer_cell_id=problem.peer_cell_id[:NAME_BYTES_MAX],
        cause=problem.cause,
        uses_host_ports=problem.uses_host_ports,
        udp_port=problem.udp_port,
        detail=problem.detail[:DETAIL_CHARACTERS_MAX],
    )
