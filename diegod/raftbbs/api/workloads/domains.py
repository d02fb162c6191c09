"""DomainService: the freshness, quotas, egress rules, host names and isolation of domains."""

from collections import Counter
from collections.abc import Mapping

from diegod.internal.v1 import command_pb2 as c
from diegod.models.cluster import domain_freshness
from diegod.models.cluster.quotas import effective_quota, use_of
from diegod.models.errors import Problem
from diegod.models.limits import DOMAIN_TTL_S_MAX, PRIORITY_MAX, QUOTA_MEMORY_MB_MAX
from diegod.models.network.allow_rules import changed_access
from diegod.models.network.claims import ANY_HOST
from diegod.models.network.enforcement import can_isolate_by_default
from diegod.models.network.host_names import hostname_problems
from diegod.models.network.reachability import AccessPolicy
from diegod.models.validation import field_rules as rules
from diegod.models.validation.allow_rules import allow_rule_problems
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.models.validation.dependency_rules import job_problems
from diegod.models.validation.egress_rules import egress_rules
from diegod.raftbbs.api.auth.permissions import require_admin
from diegod.raftbbs.api.cluster.network_policy import network_policy
from diegod.raftbbs.api.git.preview_domains import preview_quotas_mb
from diegod.raftbbs.api.instance_index import InstanceIndex
from diegod.raftbbs.api.member_handle import MemberHandle, invalid, unhurried
from diegod.raftbbs.api.workloads.paused_repairs import kept_while_stale
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import domain_pb2 as api
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.record_pb2 import Cell, Domain, NetworkNode, Task

_SERVICE = "diegod.v1.DomainService"


class DomainService:
    def __init__(self, handle: MemberHandle, index: InstanceIndex | None = None) -> None:
        self._handle = handle
        self._index = index or InstanceIndex()

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Upsert": self.upsert,
            f"{_SERVICE}/SetAccess": self.set_access,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Remove": self.remove,
        }

    async def upsert(
        self, request: api.UpsertDomainRequest, caller: Principal
    ) -> api.UpsertDomainReply:
        if problems := [*_problems(request)]:
            raise invalid(problems)
        self._require_admin_for_bounds(request, caller)
        upsert = c.UpsertDomain(
            domain=request.domain,
            ttl_s=request.ttl_s,
            keep_freshness=request.keep_freshness,
            add_hostnames=[name.lower() for name in request.add_hostnames],
            remove_hostnames=[name.lower() for name in request.remove_hostnames],
            jobs=request.jobs,
        )
        if request.HasField("egress"):
            upsert.egress.CopyFrom(request.egress)
        if request.HasField("quota"):
            upsert.quota.CopyFrom(request.quota)
        outcome = await self._handle.write(caller, request, c.Command(upsert_domain=upsert))
        reply = api.UpsertDomainReply()
        reply.domain.CopyFrom(outcome.domain)
        return reply

    def _require_admin_for_bounds(
        self, request: api.UpsertDomainRequest, caller: Principal
    ) -> None:
        """Require an admin to change a domain's limits.

        The domain's own users may only mark it fresh.
        """
        with self._handle.state() as state:
            row = state.domain(request.domain) or Domain()
            if request.HasField("quota") and request.quota != row.quota:
                require_admin(state, caller, f"change the quota of domain {request.domain}")
            if request.HasField("egress") and [*request.egress.rules] != [*row.egress_rules]:
                require_admin(state, caller, f"change the egress rules of domain {request.domain}")
            if request.add_hostnames or request.remove_hostnames:
                require_admin(state, caller, f"change the host names of domain {request.domain}")

    async def set_access(
        self, request: api.SetDomainAccessRequest, caller: Principal
    ) -> api.SetDomainAccessReply:
        """Set a domain's access rules.

        Only an admin can change them, but an operator may apply a spec that changes nothing.
        """
        if problems := _access_problems(request):
            raise invalid(problems)
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            row = state.domain(request.domain) or Domain(domain=request.domain)
            if changed_access(row, request.change) == row and not request.change.remove_rules:
                # No command is written, so this request cannot undo an admin's concurrent change.
                return api.SetDomainAccessReply(domain=row)
            action = f"change the isolation or the allow rules of domain {request.domain}"
            require_admin(state, caller, action)
        access = c.SetDomainAccess(domain=request.domain, change=request.change)
        outcome = await self._handle.write(caller, request, c.Command(set_domain_access=access))
        return api.SetDomainAccessReply(domain=outcome.domain)

    async def list(
        self, request: api.ListDomainsRequest, caller: Principal
    ) -> api.ListDomainsReply:
        await self._handle.read(request.stale)
        async with self._handle.snapshot() as state:
            statuses = await statuses_of(state, self._handle.member.quotas.default, self._index)
            reply = api.ListDomainsReply(revision=state.counters().revision)
        reply.default_quota.CopyFrom(self._handle.member.quotas.default)
        reply.domains.extend(statuses[name] for name in sorted(statuses))
        return reply

    async def remove(
        self, request: api.RemoveDomainRequest, caller: Principal
    ) -> api.RemoveDomainReply:
        command = c.Command(remove_domain=c.RemoveDomain(domain=request.domain))
        outcome = await self._handle.write(caller, request, command)
        return api.RemoveDomainReply(revision=outcome.revision)


def _problems(request: api.UpsertDomainRequest) -> list[Problem]:
    return [
        *rules.required("domain", request.domain),
        *rules.domain("domain", request.domain),
        *rules.between("ttl_s", request.ttl_s, 0, DOMAIN_TTL_S_MAX),
        *rules.between("quota.memory_mb", request.quota.memory_mb, 0, QUOTA_MEMORY_MB_MAX),
        *rules.between("quota.max_priority", request.quota.max_priority, 0, PRIORITY_MAX),
        *egress_rules("egress.rules", request.egress.rules),
        *job_problems(request.jobs),
        *(
            problem
            for name in request.add_hostnames
            if name != ANY_HOST
            for problem in hostname_problems("hostnames", name)
        ),
    ]


def _access_problems(request: api.SetDomainAccessRequest) -> list[Problem]:
    domain, change = request.domain, request.change
    return [
        *rules.required("domain", domain),
        *rules.domain("domain", domain),
        *rules.between("change.isolation", change.isolation, 0, api.DomainAccessChange.DEFAULT),
        *allow_rule_problems("change.add_rules", domain, change.add_rules),
        *allow_rule_problems("change.remove_rules", domain, change.remove_rules),
    ]


async def statuses_of(
    state: StateView, quota: DomainQuota | None = None, index: InstanceIndex | None = None
) -> Mapping[str, api.DomainStatus]:
    """Return the status of every domain that has a row or is in use."""
    summary = await (index or InstanceIndex()).summary(state)
    statuses = {DEFAULT_DOMAIN: _status(state, Domain(domain=DEFAULT_DOMAIN), None)}
    for row in state.scan(Domain):
        statuses[row.domain] = _status(state, row, row)

    def of(name: str) -> api.DomainStatus:
        if name not in statuses:
            statuses[name] = _status(state, Domain(domain=name), None)
        return statuses[name]

    async for _, task in unhurried(state.tables.tasks.scan(state.transaction)):
        status = of(task.domain)
        status.tasks += 1
        if task.HasField("array"):  # only its elements use the quota
            continue
        if task.state == Task.PENDING:
            status.used.tasks_pending += 1
        if task.state == Task.RUNNING or (task.state == Task.PENDING and task.placed_cell_id):
            status.used.memory_mb += task.needs.resources.memory_mb
    lrp_use_mb = Counter[str]()
    async for _, lrp in unhurried(state.tables.desired_lrps.scan(state.transaction)):
        status, use = of(lrp.domain), use_of(lrp)
        status.lrps += 1
        status.used.memory_mb += use.memory_mb
        status.used.instances += use.instances
        lrp_use_mb[lrp.domain] += use.memory_mb
    for name in {group.domain for groups in summary.lrps.values() for group in groups}:
        of(name)
    async for instance in kept_while_stale(state, summary):
        of(instance.domain).would_be_removed.append(instance)
    policy = AccessPolicy(network_policy(state))
    nodes = {node.cell_id: node for node in state.scan(NetworkNode)}
    is_enforced = all(
        can_isolate_by_default(each, nodes.get(each.cell_id)) for each in state.scan(Cell)
    )
    for name, status in statuses.items():
        status.isolated = policy.is_closed(name) if is_enforced else policy.is_isolated(name)
        own = status.domain.quota if status.domain.HasField("quota") else None
        status.quota.CopyFrom(effective_quota(own, quota or DomainQuota()))
    if any(each.domain.confined for each in statuses.values()):
        shares = preview_quotas_mb(state, quota or DomainQuota(), lrp_use_mb.__getitem__)
        for name, memory_mb in shares.items():
            statuses[name].quota.memory_mb = memory_mb
    return statuses


def _status(state: StateView, shown: Domain, row: Domain | None) -> api.DomainStatus:
    fresh = domain_freshness.is_fresh(shown.domain, row, state.counters().at_ns)
    return api.DomainStatus(domain=shown, fresh=fresh)
