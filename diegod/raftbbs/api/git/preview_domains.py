"""The limits of the domains of previews: one memory budget for all, and no private addresses."""

from collections.abc import Callable, Iterator
from copy import deepcopy
from ipaddress import IPv4Network, collapse_addresses

from diegod.models.cluster.quotas import effective_quota, preview_budget_mb
from diegod.models.network.public_ranges import public_ranges
from diegod.models.network.services import NETWORK as SERVICE_RANGE
from diegod.raftbbs.store.state import StateView
from diegod.v1.definition_pb2 import DomainQuota, EgressRule
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.record_pb2 import Cell, Domain, NetworkNode


def preview_domains(state: StateView) -> set[str]:
    """Return the domains that get previews, or that still have some."""
    domains: set[str] = set()
    for each in state.scan(GitConnection):
        domains.update([each.previews.domain], (x.domain for x in each.preview_branches))
    return domains - {""}


def preview_quotas_mb(
    state: StateView, default: DomainQuota, lrp_use_mb: Callable[[str], int]
) -> dict[str, int]:
    """Return the memory of each preview domain: its quota, or what the others leave of the budget.

    A higher quota raises the budget. A domain without a quota is exempt.
    """
    rows = filter(None, map(state.domain, preview_domains(state)))
    every = {x.domain: effective_quota(x.quota, default).memory_mb for x in rows if x.confined}
    if not (quotas := {name: quota_mb for name, quota_mb in every.items() if quota_mb}):
        return {}
    budget_mb = max(preview_budget_mb(state.scan(Cell)), *quotas.values())
    free_mb = budget_mb - sum(map(lrp_use_mb, quotas))
    # 0 would mean no limit.
    return {x: max(1, min(quota_mb, lrp_use_mb(x) + free_mb)) for x, quota_mb in quotas.items()}


def preview_egress(state: StateView, domain: Domain) -> Iterator[EgressRule]:
    """Yield the domain's rules. One without destinations allows only public and cluster addresses.

    A domain without rules counts as having one such rule.
    """
    nodes = [*state.scan(NetworkNode)]
    subnets = {x.allotted or x.subnet for node in nodes for x in node.subnets} - {""}
    cluster = [SERVICE_RANGE, *collapse_addresses(map(IPv4Network, subnets))]
    for rule in deepcopy([*domain.egress_rules]) or [EgressRule()]:
        if not rule.destinations:
            rule.destinations.extend([*public_ranges(), *map(str, cluster)])
            if rule.protocol in ("", "all", "tcp") and not rule.ports:
                yield from _routers(state, nodes)
        yield rule


def _routers(state: StateView, nodes: list[NetworkNode]) -> Iterator[EgressRule]:
    by_cell = {each.cell_id: each.host_addresses for each in nodes}
    for router in state.routers():
        addresses = {router.ip, *router.addresses, *by_cell.get(router.node_id, ())} - {""}
        if addresses and router.http_ports:
            ports = map(str, router.http_ports)
            yield EgressRule(protocol="tcp", destinations=sorted(addresses), ports=ports)
