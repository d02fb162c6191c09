"""Summarises the cells' reports about unreachable peers, with the likely cause and its fix. Pure.

Both directions of a pair are one finding, and so are all pairs that share one machine.
"""

import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address

from diegod.v1.record_pb2 import NetworkNode, PeerProblem

_NAMED_MAX = 10
#: Causes on the reporting cell's own machine.
_OF_REPORTER = (PeerProblem.NO_TUNNEL, PeerProblem.SUBNET_CONFLICT)
#: What cells report if a NAT translates only one direction between them.
_LIKE_NAT = (PeerProblem.VXLAN_BLOCKED, PeerProblem.WIREGUARD_BLOCKED, PeerProblem.PUBLIC_ADDRESSES)
_VAGUE = (PeerProblem.UNKNOWN, PeerProblem.NO_ANSWER)


@dataclass(frozen=True)
class NetworkFinding:
    about: str  # network, host ports or isolation
    kind: str  # for scripts, such as vxlan_blocked
    cell_ids: tuple[str, ...]
    text: str
    fix: str = ""
    is_failure: bool = False  # connections fail, or isolation is not enforced


@dataclass(frozen=True, order=True)
class _Machine:
    cell_ids: tuple[str, ...]
    host: str
    own_addresses: tuple[str, ...] = ()  # empty: not known

    @property
    def name(self) -> str:
        return "+".join(self.cell_ids)

    @property
    def address(self) -> str:
        """The machine's IP address, as a word of a shell command."""
        try:
            return str(ip_address(self.host))
        except ValueError:
            return f"$(getent hosts {shlex.quote(self.host)} | cut -d' ' -f1)"


@dataclass(frozen=True)
class _Pair:
    reporter: _Machine
    peer: _Machine
    problem: PeerProblem


@dataclass(frozen=True)
class _Group:
    """The pairs of `hub` with each of `others`. Without a hub: all pairs of `others`."""

    hub: _Machine | None
    others: Sequence[_Machine]
    problem: PeerProblem

    @property
    def machines(self) -> list[_Machine]:
        return [self.hub, *self.others] if self.hub else list(self.others)


def peer_findings(
    problems: Iterable[PeerProblem], nodes: Iterable[NetworkNode]
) -> list[NetworkFinding]:
    machines = _machines(nodes)
    pairs: dict[frozenset[_Machine], _Pair] = {}
    ports: dict[tuple[int, _Machine], int] = {}
    for problem in sorted(problems, key=_precedence):
        reporter, peer = machines.get(problem.cell_id), machines.get(problem.peer_cell_id)
        if reporter is not None and peer is not None:
            if reporter == peer:  # two cells of one machine
                reporter = _Machine((problem.cell_id,), peer.host)
                peer = _Machine((problem.peer_cell_id,), peer.host)
            pairs.setdefault(frozenset((reporter, peer)), _Pair(reporter, peer, problem))
            ports[problem.cause, peer] = problem.udp_port
    alike: dict[tuple[int, bool], list[_Pair]] = {}
    for pair in pairs.values():
        alike.setdefault((pair.problem.cause, pair.problem.uses_host_ports), []).append(pair)
    return [_finding(group, ports) for key in sorted(alike) for group in _groups(alike[key])]


def _precedence(problem: PeerProblem) -> tuple[bool, ...]:
    """Return a sort key that puts the most reliable report first.

    A cell detects a fault of its own machine, whereas its peer can only suspect a firewall.
    """
    return problem.cause not in _OF_REPORTER, problem.cause in _VAGUE, problem.uses_host_ports


def named(names: Sequence[str]) -> str:
    more = f" and {len(names) - _NAMED_MAX} more" if len(names) > _NAMED_MAX else ""
    return ", ".join(names[:_NAMED_MAX]) + more


def _machines(nodes: Iterable[NetworkNode]) -> dict[str, _Machine]:
    """Return each cell's machine. Cells with the same host are on one machine."""
    cells: dict[str, list[str]] = {}
    own: dict[str, tuple[str, ...]] = {}
    for node in nodes:
        own[node.host] = tuple(node.host_addresses)
        cells.setdefault(node.host, []).append(node.cell_id)
    machines = [_Machine(tuple(sorted(ids)), host, own[host]) for host, ids in cells.items()]
    return {cell_id: machine for machine in machines for cell_id in machine.cell_ids}


def _groups(pairs: Sequence[_Pair]) -> Iterator[_Group]:
    """Cover pairs that have the same cause with few groups."""
    if pairs[0].problem.cause in _OF_REPORTER:
        own: dict[tuple[_Machine, str], list[_Pair]] = {}
        for pair in pairs:
            own.setdefault((pair.reporter, pair.problem.detail), []).append(pair)
        for (reporter, _), some in sorted(own.items(), key=lambda each: each[0]):
            yield _Group(reporter, sorted(pair.peer for pair in some), some[0].problem)
        return
    machines = sorted({each for pair in pairs for each in (pair.reporter, pair.peer)})
    if len(machines) > 2 and len(pairs) == len(machines) * (len(machines) - 1) // 2:
        yield _Group(None, machines, pairs[0].problem)
        return
    while pairs:
        as_peer = Counter(pair.peer for pair in pairs)
        in_all = as_peer + Counter(pair.reporter for pair in pairs)
        hub = max(machines, key=lambda each: (in_all[each], as_peer[each]))
        covered = [pair for pair in pairs if hub in (pair.reporter, pair.peer)]
        others = sorted(pair.reporter if pair.peer == hub else pair.peer for pair in covered)
        yield _Group(hub, others, covered[0].problem)
        pairs = [pair for pair in pairs if hub not in (pair.reporter, pair.peer)]


def _finding(group: _Group, ports: Mapping[tuple[int, _Machine], int]) -> NetworkFinding:
    problem, others = group.problem, named([each.name for each in group.others])
    if group.hub is None:
        who = f"{others} cannot reach each other's containers"
    elif len(group.others) == 1:
        who = f"{group.hub.name} and {others} cannot reach each other's containers"
    else:
        who = f"{group.hub.name} cannot reach the containers of {others}, nor they its own"
    why, fix = _cause_and_fix(group, ports)
    if problem.cause == PeerProblem.PACKETS_TOO_LARGE:
        who = f"large packets are lost between {_between(group)}"
    detail = f" ({problem.detail})" if problem.detail else ""
    fallback = ". Declared ports still work, through host ports" if problem.uses_host_ports else ""
    if problem.cause in _LIKE_NAT and (outside := _outside_nat(group.machines)):
        why = f"{outside.name} is recorded at {outside.host}, outside its NAT, unlike the others"
        fix = (
            f"if they share a private network, run on {outside.name}: diegod machine set-address "
            "PRIVATE_ADDRESS. Otherwise set the public addresses of the others, with --nat"
        )
        fallback = ""  # host ports reject the translated source address
    is_known = problem.cause in PeerProblem.Cause.values()
    return NetworkFinding(
        "network",
        PeerProblem.Cause.Name(problem.cause).lower() if is_known else "unknown",
        tuple(cell_id for machine in group.machines for cell_id in machine.cell_ids),
        f"{who}: {why}{detail}{fallback}",
        fix,
        is_failure=not problem.uses_host_ports,
    )


def _outside_nat(machines: Sequence[_Machine]) -> _Machine | None:
    """Return a machine that lacks its recorded address, if another one has a private address."""
    known = [each for each in machines if each.own_addresses and each.address == each.host]
    if any(each.host in each.own_addresses and ip_address(each.host).is_private for each in known):
        return next((each for each in known if each.host not in each.own_addresses), None)
    return None


def _between(group: _Group) -> str:
    others = named([each.name for each in group.others])
    return f"{group.hub.name} and {others}" if group.hub else others


def _cause_and_fix(group: _Group, ports: Mapping[tuple[int, _Machine], int]) -> tuple[str, str]:
    hub = group.hub or group.others[0]
    everyone = named([each.name for each in group.machines])
    match group.problem.cause:
        case PeerProblem.NO_ANSWER if group.hub is not None:
            return (
                f"the machine of {hub.name} does not answer, so it is probably down or cut off",
                f"check that it is up, from {group.others[0].name}: ping {shlex.quote(hub.host)}",
            )
        case PeerProblem.NO_ANSWER:
            return (
                "their machines do not answer each other",
                f"check the network, from {group.others[1].name}: ping {shlex.quote(hub.host)}",
            )
        case PeerProblem.VXLAN_BLOCKED | PeerProblem.WIREGUARD_BLOCKED:
            tunnel = "VXLAN" if group.problem.cause == PeerProblem.VXLAN_BLOCKED else "WireGuard"
            return (
                f"a firewall probably blocks UDP port {group.problem.udp_port} for {tunnel}",
                _firewall_commands(group, ports),
            )
        case PeerProblem.AGENT_STARTING:
            return (
                f"the machine of {hub.name} answers, but its agent is starting or is not running",
                f"wait a moment, or read `journalctl -u diegod-cell` on {hub.name}",
            )
        case PeerProblem.PUBLIC_ADDRESSES:
            return (
                "they have no WireGuard tunnel, and VXLAN is not used with public addresses",
                f"on {everyone}, upgrade diegod, allow WireGuard's UDP port, and leave "
                "network.mesh unset (or, on a trusted network, set [network] vxlan_over_public = "
                "true and restart diegod)",
            )
        case PeerProblem.MESH_MISMATCH:
            return (
                "one side requires WireGuard, and the other does not use it",
                f'on {everyone}, set [network] mesh = "wireguard" and restart diegod',
            )
        case PeerProblem.SUBNET_CONFLICT:
            cell_id = group.problem.peer_cell_id
            return (
                f"a container subnet overlaps a network of the host of {hub.name}",
                f"diegod cell drain {cell_id} (the empty cell moves to a free subnet "
                f"automatically), then diegod cell uncordon {cell_id}. If its subnet is fixed "
                f"or none is free, renumber that network on {hub.name}",
            )
        case PeerProblem.NO_TUNNEL:
            return (
                f"{hub.name} cannot create the tunnel",
                f"on {hub.name}, run diegod doctor, and check that [network] vxlan_port is free "
                "and that the machines' host names resolve to addresses of one IP version",
            )
        case PeerProblem.PACKETS_TOO_LARGE:
            return (
                "the path has a smaller MTU than the machines' interfaces",
                f"find the path's MTU (tracepath {shlex.quote(hub.host)}), then on {everyone}: "
                "ip link set INTERFACE mtu MTU",
            )
    return "the cause is unknown", f"read the log on {everyone}: journalctl -u 'diegod*'"


def _firewall_commands(group: _Group, ports: Mapping[tuple[int, _Machine], int]) -> str:
    """Return the firewall commands for both sides, because a probe needs both directions."""

    def allow(on: Sequence[_Machine], sources: Sequence[_Machine]) -> Iterator[str]:
        by_port: dict[int, list[str]] = {}
        for machine in on:
            port = ports.get((group.problem.cause, machine)) or group.problem.udp_port
            by_port.setdefault(port, []).append(machine.name)
        addresses = " ".join(each.address for each in sources)
        for port, names in by_port.items():
            command = f"ufw allow from {addresses} to any port {port} proto udp"
            if len(sources) > 1:
                each_one = f"ufw allow from $ip to any port {port} proto udp"
                command = f"for ip in {addresses}; do {each_one}; done"
            yield f"on {named(names)}: `{command}`"

    if group.hub is None:
        return ", ".join(allow(group.others, group.others))
    return ", and ".join([*allow([group.hub], group.others), *allow(group.others, [group.hub])])
