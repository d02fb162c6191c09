"""ListProblems: the leader collects the facts, and `status.problems` finds the problems."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass, field

from diegod.raftbbs.api.auth.own_hostnames import hide_ingress
from diegod.raftbbs.api.cluster.overview import WorkloadRows, overview
from diegod.raftbbs.api.cluster.service import ClusterService
from diegod.raftbbs.api.instance_index import InstanceIndex
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.api.resources.deleted_data import purge_alarms
from diegod.raftbbs.api.resources.volume_alarms import read_obstacles, volume_alarms
from diegod.raftbbs.api.workloads.lock_admission import lock_alarms
from diegod.raftbbs.core.apps.records import release_of
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.specs.databases.credentials import binding_of
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.status.database_notes import database_notes
from diegod.status.problems import LrpFacts, ProblemFacts, ProblemStarts, find_problems
from diegod.status.problems.facts import cluster_time
from diegod.v1.cluster_pb2 import GetBbsStatusRequest, GetNetworkReply, GetNetworkRequest
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.ingress_pb2 import GetIngressReply, GetIngressRequest
from diegod.v1.problem_pb2 import ListProblemsReply, ListProblemsRequest
from diegod.v1.record_pb2 import ActualLrp, App, Cell, DesiredLrp, Volume
from diegod.v1.user_pb2 import User

_Version = tuple[str, int]


@dataclass
class ProblemService:
    handle: MemberHandle
    dialer: Dialer | None
    index: InstanceIndex
    cluster: ClusterService
    get_network: Callable[[GetNetworkRequest, Principal], Awaitable[GetNetworkReply]]
    get_ingress: Callable[[GetIngressRequest, Principal], Awaitable[GetIngressReply]]
    wall: Callable[[], float]
    _term: int = 0
    _starts: ProblemStarts = field(default_factory=dict)
    _has_recipients: bool = False
    #: The bound databases of each LRP, so that a definition is parsed only once.
    _bound: dict[_Version, Collection[str]] = field(default_factory=dict)

    def handlers(self) -> Handlers:
        return {"diegod.v1.ClusterService/ListProblems": self.list_problems}

    async def list_problems(
        self, request: ListProblemsRequest, caller: Principal
    ) -> ListProblemsReply:
        """The active brain calls this regularly, so the leader sees when each problem starts."""
        if request.unless_notified and self._has_recipients and self.handle.member.leadership.leads:
            return ListProblemsReply(has_recipients=True)
        facts = await self._read(caller)
        if (term := facts.status.bbs.term) != self._term:
            self._term, self._starts = term, {}
        if caller.role is Role.BRAIN:
            self._has_recipients = request.has_recipients
        with self.handle.state() as state:
            user = state.user(caller.id) if caller.role is Role.USER else None
            if domains := (user or User()).domains:
                hide_ingress(facts.ingress, domains, state)
        now = cluster_time(facts.status.bbs, self.wall())
        # A large outage takes a second to list, and the event loop sends the Raft heartbeats.
        reply, starts = await asyncio.to_thread(find_problems, facts, now, self._starts, domains)
        self._starts = self._starts if domains else starts
        reply.has_recipients = self._has_recipients
        return reply

    async def _read(self, caller: Principal) -> ProblemFacts:
        """Raises NOT_LEADER, because only the leader has the reports of cells and routers."""
        network = await self.get_network(GetNetworkRequest(), caller)
        bbs = await self.cluster.get_bbs_status(GetBbsStatusRequest(), caller)
        ingress, obstacles, others = await asyncio.gather(
            self.get_ingress(GetIngressRequest(), caller),
            read_obstacles(self.handle, self.dialer),
            asyncio.gather(*map(self.cluster.ask_member, self.cluster.other_addresses())),
        )
        answers = [bbs, *filter(None, others)]
        rows, now = WorkloadRows(), cluster_time(bbs, self.wall())
        async with self.handle.snapshot() as state:
            facts = ProblemFacts(await overview(state, self.index, rows))
            facts.cells, facts.volumes = [*state.scan(Cell)], [*state.scan(Volume)]
            facts.databases, facts.apps = [*state.scan(Database)], [*state.scan(App)]
            facts.connections = [*state.scan(GitConnection)]
            undeployed = (x for x in facts.apps if x.last_release != x.current_release)
            last = (release_of(state, each, each.last_release) for each in undeployed)
            facts.last_releases = [*filter(None, last)]
            facts.lrps = await self._lrps(state, rows, {each.domain for each in facts.databases})
            derived = volume_alarms(state, facts.volumes, now, bbs.members, obstacles)
            derived += [*await lock_alarms(state, ()), *purge_alarms(state, ())]
        derived += database_notes(facts.databases, TOOLS_VERSION, now)
        facts.status.bbs.CopyFrom(bbs)
        facts.network, facts.ingress, facts.undesired = network, ingress, rows.undesired
        facts.pending_tasks, facts.schedules = rows.pending_tasks, rows.schedules
        facts.backup_tasks = rows.backup_tasks
        reported = ((each.member_id, alarm) for each in answers for alarm in each.known_alarms)
        facts.alarms = [*reported, *(("", each) for each in derived)]
        facts.silent_members = {x.member_id for x in bbs.members} - {x.member_id for x in answers}
        return facts

    async def _lrps(
        self, state: StateView, rows: WorkloadRows, with_databases: Collection[str]
    ) -> list[LrpFacts]:
        """Read only the instances that can explain a problem, and one of those that wait."""
        found, bound, waiting = [], {}, Counter[str]()
        troubled = defaultdict[str, list[ActualLrp]](list)
        async for instance, (guid, is_waiting) in unhurried(iter(rows.summary.troubled.items())):
            waiting[guid] += is_waiting
            if not (is_waiting and waiting[guid] > 1):
                troubled[guid] += filter(None, [state.actual_lrp(instance)])
        async for lrp in unhurried(iter(rows.lrps)):
            guid, version = lrp.process_guid, (lrp.process_guid, lrp.definition_revision)
            if lrp.domain in with_databases:
                known = self._bound.get(version)
                bound[version] = _bound_databases(state, lrp) if known is None else known
            read, unread = troubled[guid], max(0, waiting[guid] - 1)
            serving = sum(rows.summary.lrps.get(guid, {}).values()) - len(read) - unread
            found.append(LrpFacts(lrp, read, serving, bound.get(version, ()), unread))
        self._bound = bound
        return found


def _bound_databases(state: StateView, lrp: DesiredLrp) -> Collection[str]:
    stored = state.lrp_definition(lrp.process_guid, lrp.definition_revision)
    secrets = LrpDefinition.FromString(stored or b"").secrets
    return sorted({binding_of(each.name).database for each in secrets} - {""})
