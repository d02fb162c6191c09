"""Decides whether one workload can connect to another, and which rule stops it. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv4Address

from diegod.models.network.allow_rules import rule_text
from diegod.models.network.enforcement import can_confine, can_isolate, isolation_obstacle
from diegod.models.network.reachability import (
    TCP,
    AccessPolicy,
    AccessRule,
    Callee,
    NetworkAccess,
    NetworkPort,
    Scope,
)
from diegod.models.validation.egress_rules import addresses, ports
from diegod.status.network_findings import SUBNET_NOT_ROUTED, host_port_findings
from diegod.status.peer_findings import NetworkFinding, named, peer_findings
from diegod.v1.cluster_pb2 import GetNetworkReply
from diegod.v1.definition_pb2 import EgressRule
from diegod.v1.record_pb2 import AllowRule, Cell, PeerProblem

_OF_ONE_DOMAIN = (AccessRule.SHARED_NETWORK, AccessRule.NO_SHARED_NETWORK)


class ReachResult(StrEnum):
    OK = "ok"
    PARTLY = "partly"  # it depends on the cell, or on the size of the packets
    BLOCKED = "blocked"


@dataclass(frozen=True)
class ReachCheck:
    check: str  # network, access, egress, instances or path
    result: ReachResult
    rule: str  # for scripts, such as isolated or vxlan_blocked
    text: str
    fix: str = ""


@dataclass(frozen=True)
class ReachSource:
    """The workload that connects."""

    name: str
    guid: str
    is_task: bool
    scope: Scope
    cell_ids: frozenset[str]  # where it runs now
    egress_rules: Sequence[EgressRule] = ()
    domain_egress_rules: Sequence[EgressRule] = ()


@dataclass(frozen=True)
class ReachTarget:
    """An LRP, one of its instances, or a task."""

    name: str
    guid: str
    callee: Callee
    address: str  # the virtual IP, or a task's container address; "": none
    cell_ids: Sequence[str]  # one for each container that accepts connections now
    is_service: bool = True  # False: one container, which does not have to be ready


@dataclass(frozen=True)
class ReachQuestion:
    source: ReachSource
    destination: ReachTarget
    port: NetworkPort | None  # None: any port


def reach_checks(
    connection: ReachQuestion, network: GetNetworkReply, cells: Mapping[str, Cell]
) -> list[ReachCheck]:
    policy = AccessPolicy(network.policy)
    access = policy.access(connection.source.scope, connection.destination.callee)
    by_policy = _access(connection, access, policy)
    if not connection.destination.callee.name and access.rule not in _OF_ONE_DOMAIN:
        return [by_policy]  # no change to anything else can open a task of another domain
    return [
        by_policy,
        *(
            _unenforced(connection, network, cells, by_policy.rule)
            if by_policy.result is ReachResult.BLOCKED
            else ()
        ),
        *_egress(connection, access),
        _instances(connection.destination),
        *_paths(connection, network, cells),
    ]


def result_of(checks: Sequence[ReachCheck]) -> ReachResult:
    results = {check.result for check in checks}
    return next(
        (each for each in (ReachResult.BLOCKED, ReachResult.PARTLY) if each in results),
        ReachResult.OK,
    )


def port_text(port: NetworkPort) -> str:
    return f"{port.number}/{port.protocol}"


def _access(connection: ReachQuestion, access: NetworkAccess, policy: AccessPolicy) -> ReachCheck:
    source, to, port = connection.source, connection.destination, connection.port
    own, theirs = source.scope, to.callee.scope
    if access.is_complete:
        domain, _, shared = min(own.full_networks & theirs.full_networks).partition("/")
        text = f"both are in network {shared} of domain {domain}, so every port is open"
        return ReachCheck("access", ReachResult.OK, access.rule.value, text)
    if access.rule is AccessRule.NO_SHARED_NETWORK:
        text = (
            f"they share no network: {source.name} is in {', '.join(own.networks)}, and {to.name} "
            f"is in {', '.join(theirs.networks)}"
        )
        flags = " ".join(f"--network {each}" for each in (*own.networks, theirs.networks[0]))
        fix = f"diegod lrp update {source.guid} {flags}"
        fix = f"run the task again with {flags}" if source.is_task else fix
        return ReachCheck("access", ReachResult.BLOCKED, access.rule.value, text, fix)
    opened = ", ".join(map(port_text, sorted(access.ports, key=lambda each: each[::-1])))
    if access.is_any if port is None else access.permits(port):
        text = f"domain {theirs.domain} is not isolated, so the declared ports are open: {opened}"
        if access.rule is AccessRule.ALLOW_RULE:
            text = f"domain {theirs.domain} has an allow rule for {own.domain}. Open: {opened}"
        return ReachCheck("access", ReachResult.OK, access.rule.value, text)
    if not to.callee.name:
        text = f"{to.name} is a task, which only the containers of domain {theirs.domain} can reach"
        return ReachCheck("access", ReachResult.BLOCKED, "task_of_other_domain", text)
    number = port.number if port else 0
    allow = AllowRule(from_domain=own.domain, service=to.callee.name, port=number)
    needs_port = ":PORT" if port is None and not to.callee.declared else ""
    fix = f"diegod domain allow {rule_text(theirs.domain, allow)}{needs_port}"
    what = "any port" if port is None else f"port {port_text(port)}"
    others = f". Open: {opened}" if opened else ""
    if own.domain in policy.confined:
        text = (
            f"domain {own.domain} is confined, and no allow rule of domain {theirs.domain} opens "
            f"{what} of {to.callee.name} to it{others}"
        )
        return ReachCheck("access", ReachResult.BLOCKED, AccessRule.CONFINED.value, text, fix)
    if policy.is_closed(theirs.domain):
        text = (
            f"domain {theirs.domain} is isolated, and no allow rule opens {what} of "
            f"{to.callee.name} to domain {own.domain}{others}"
        )
        return ReachCheck("access", ReachResult.BLOCKED, AccessRule.ISOLATED.value, text, fix)
    if to.callee.inferred if port is None else port in to.callee.inferred:
        text = f"{to.callee.name} has its ports from its image, so they are closed to other domains"
        fix = f"list the port under `expose` in its Compose file, or run: {fix}"
        return ReachCheck("access", ReachResult.BLOCKED, "inferred_port", text, fix)
    text = (
        f"other domains can reach only declared ports, and {to.callee.name} does not declare "
        f"{what}{others}"
    )
    return ReachCheck("access", ReachResult.BLOCKED, "undeclared_port", text, fix)


def _unenforced(
    connection: ReachQuestion, network: GetNetworkReply, cells: Mapping[str, Cell], rule: str
) -> Iterator[ReachCheck]:
    """Yield a check for each cell that cannot enforce the rule that denies the connection."""
    nodes = {node.cell_id: node for node in network.nodes}
    can_enforce = can_confine if rule == AccessRule.CONFINED.value else can_isolate
    for cell_id in sorted(connection.source.cell_ids.intersection(cells)):
        if not can_enforce(cells[cell_id], nodes.get(cell_id)):
            why, fix = isolation_obstacle(cells[cell_id], nodes.get(cell_id))
            text = (
                f"{cell_id} does not enforce this rule ({why}), so declared ports work from there"
            )
            yield ReachCheck("access", ReachResult.PARTLY, "cannot_isolate", text, fix)


def _egress(connection: ReachQuestion, access: NetworkAccess) -> Iterator[ReachCheck]:
    """Check the egress rules of the workload and of its domain. A connection must pass both."""
    source, address, port = connection.source, connection.destination.address, connection.port
    if not address:
        return
    wanted: Sequence[NetworkPort | None] = [port] if port else sorted(access.ports) or [None]
    for rule, whose, rules in (
        ("egress_rules", source.name, source.egress_rules),
        ("domain_egress_rules", f"domain {source.scope.domain}", source.domain_egress_rules),
    ):
        if not rules:
            continue
        allowed = [each for each in wanted if any(_allows(r, address, each) for r in rules)]
        if allowed:
            yield ReachCheck(
                "egress", ReachResult.OK, rule, f"the rules of {whose} allow {address}"
            )
            wanted = allowed
            continue
        first = wanted[0]
        on_port = f", port {port_text(first)}" if first else ""
        new = f"protocol: {first.protocol if first else TCP}, destinations: [{address}]"
        new += f', ports: ["{first.number}"]' if first else ""
        text = f"the egress rules of {whose} do not allow {address}{on_port}"
        fix = f"add {{{new}}} to egress_rules in the spec of {whose}, then run diegod apply"
        yield ReachCheck("egress", ReachResult.BLOCKED, rule, text, fix)


def _allows(rule: EgressRule, address: str, port: NetworkPort | None) -> bool:
    number = int(IPv4Address(address))
    if rule.destinations and not any(_within(number, addresses(d)) for d in rule.destinations):
        return False
    if port is None:
        return rule.protocol != "icmp"
    if rule.protocol not in ("", "all", port.protocol):
        return False
    return not rule.ports or any(_within(port.number, ports(each)) for each in rule.ports)


def _within(number: int, bounds: tuple[int, int] | None) -> bool:
    return bounds is not None and bounds[0] <= number <= bounds[1]


def _instances(to: ReachTarget) -> ReachCheck:
    if not to.cell_ids:
        text = f"{to.name} has no ready instance" if to.is_service else f"{to.name} is not running"
        rule = "no_ready_instance" if to.is_service else "not_running"
        return ReachCheck("instances", ReachResult.BLOCKED, rule, text, f"diegod explain {to.guid}")
    if not to.address:
        text = f"{to.name} has no address in the cluster network"
        return ReachCheck("instances", ReachResult.BLOCKED, "no_address", text, "diegod status")
    where = named(sorted(set(to.cell_ids)))
    state = f"{len(to.cell_ids)} ready" if to.is_service else "running"
    return ReachCheck("instances", ReachResult.OK, "ready", f"{state} on {where}, at {to.address}")


def _paths(
    connection: ReachQuestion, network: GetNetworkReply, cells: Mapping[str, Cell]
) -> Iterator[ReachCheck]:
    """Check each pair of a cell of the source and a cell of the destination."""
    source, to, port = connection.source, connection.destination, connection.port
    if not source.cell_ids:
        text = f"{source.name} is not running, so the path between the cells is not checked"
        yield ReachCheck("path", ReachResult.OK, "source_not_running", text)
        return
    pairs = {frozenset((a, b)) for a in source.cell_ids for b in to.cell_ids}
    involved = [cells[each] for each in sorted({*source.cell_ids, *to.cell_ids} & {*cells})]
    problems = [p for p in network.problems if frozenset((p.cell_id, p.peer_cell_id)) in pairs]
    has_host_port = bool(to.callee.declared) if port is None else port in to.callee.declared
    failures: list[NetworkFinding] = []
    broken = {
        frozenset((each.cell_id, each.peer_cell_id))
        for each in problems
        if not (each.uses_host_ports and has_host_port)
        and each.cause != PeerProblem.PACKETS_TOO_LARGE  # a connection opens, and then stalls
    }
    for finding in peer_findings(problems, network.nodes):
        if finding.is_failure or not has_host_port:
            failures.append(finding)
    for finding in () if has_host_port else host_port_findings(network, involved):
        is_local_routed = finding.kind == SUBNET_NOT_ROUTED  # within one cell, every port works
        affected = {
            pair
            for pair in pairs
            if pair.intersection(finding.cell_ids) and not (is_local_routed and len(pair) == 1)
        }
        if affected:
            broken |= affected
            failures.append(finding)
    result = ReachResult.BLOCKED if broken == pairs else ReachResult.PARTLY
    for finding in failures:
        only_declared = "" if finding.is_failure else ". The port is not declared"
        yield ReachCheck("path", result, finding.kind, finding.text + only_declared, finding.fix)
    if pairs and not failures:
        text = "the cells use host ports" if problems else "no cell reports a problem"
        yield ReachCheck("path", ReachResult.OK, "connected", text)
