"""Renders the cell's nftables tables. Pure.

The rules are fixed: services, instances and permissions are elements of sets, so a change is a
small transaction, and a connection costs the same few lookups in any cluster. Only the first packet
of a connection passes the `nat` chains, which check it and choose its instance. They use the
conntrack mark as a variable, first for the caller's scope and then for a random number, because
nft before 1.0.3 cannot look up a random number directly.

Access is checked on the caller's cell. Only that cell knows a container before it starts.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from diegod.cellruntime.network.elements import Element
from diegod.contracts.backend import DNS_QUERIES_PER_S_MAX
from diegod.contracts.network import DOCKER_RESOLVER, BridgeNetwork
from diegod.models.network.container_ipv6 import CONTAINER_RANGE_6
from diegod.models.network.floating import ROUTER_MARK
from diegod.models.network.public_ranges import NOT_INTERNET
from diegod.models.network.services import NETWORK as SERVICE_RANGE
from diegod.wireguard.addresses import NETWORK as MESH_RANGE

# The containers of this cell.
SCOPES = "scopes"  # address -> the number of its scope
RESOLVERS = "resolvers"  # address -> the address of its DNS server
HAS_RESOLVER = "has_resolver"  # the keys of RESOLVERS: Linux 6.1 cannot use a map as a set
HAIRPINS = "hairpins"  # address . the same address
INTERNAL = "internal"  # the addresses of those that must not connect to the outside
CONFINED = "confined"  # the addresses of those to which PUBLIC_PORTS does not apply
PROBES = "probes"  # the addresses of the probe endpoints, which reach only PROBE_PORT
PROBE_PORT = 9997
# The machines of the cluster.
SUBNETS = "subnets"
HOSTS = "hosts"  # every address at which host ports listen
GUARDED_PORTS = "guarded_ports"  # the host ports that need a permission
GUARDED_HOST_PORTS = "guarded_host_ports"  # address . port: fixed ports need it only on their cell
GUARDED_PUBLISHED = "guarded_published"  # address . protocol . port: the same for published ports
GUARDED_IF_CONFINED = "guarded_if_confined"  # address . protocol . port: the same, for CONFINED
VXLAN_PEERS, VXLAN_PEERS_6 = "vxlan_peers", "vxlan_peers6"
# The filter for clients outside the cluster.
PRIVATE_PORTS = "private_ports"  # host ports of this cell that only the next two sets may use
MACHINES = "machines"  # the addresses of all cells and routers
CLIENTS = "clients"  # the networks of the setting `host-port-clients`
# The filter for this cell's containers, which other machines would mistake for the host itself.
PRIVATE_RANGES = "private_ranges"  # the automatic host ports of all cells, without `publish-all`
PUBLIC_HOST_PORTS = "public_host_ports"  # address . port, despite PRIVATE_RANGES
PRIVATE_HOST_PORTS = "private_host_ports"  # address . port, despite `publish-all`
# Permissions.
OPEN = "open"  # scope . address
CLOSED = "closed"  # scope . address, despite PUBLIC_PORTS
OPEN_PORTS = "open_ports"  # scope . address . protocol . port
PUBLIC_PORTS = "public_ports"  # address . protocol . port
# Load balancing. The PORT_ maps are used only while an instance is behind a host port.
INSTANCES = "instances"  # an instance's virtual IP -> address
SERVICES = "services"  # virtual IP -> the chain that picks one of N targets
TARGETS = "targets"  # virtual IP . number -> address
PORT_SERVICES = "port_services"  # virtual IP . protocol . port -> chain
# Two maps, because nft 0.9.8 rejects a map in which both the key and the value are concatenations.
PORT_TARGETS = "port_targets"  # virtual IP . port . number -> address
PORT_NUMBERS = "port_numbers"  # the same -> port
#: Not a set: each element is a chain, with its one rule as the value.
CHAINS = "chains"
# Counters by virtual IP, which the kernel fills.
CONNECTIONS, REFUSALS = "connections", "refusals"

#: The conntrack mark of an open connection that the policy no longer permits.
CUT_MARK = 0x0D1E0000
#: The port on which the agent receives truncated DNS responses, and the mark of its own ones.
REFILL_PORT, REFILL_MARK = 9997, 0x0D1E0002

_SETS = {
    SCOPES: "map type ipv4_addr : mark",
    RESOLVERS: "map type ipv4_addr : ipv4_addr",
    HAS_RESOLVER: "set type ipv4_addr",
    HAIRPINS: "set type ipv4_addr . ipv4_addr",
    PROBES: "set type ipv4_addr",
    INTERNAL: "set type ipv4_addr",
    CONFINED: "set type ipv4_addr",
    SUBNETS: "set type ipv4_addr; flags interval",
    HOSTS: "set type ipv4_addr",
    GUARDED_PORTS: "set type inet_service; flags interval",
    GUARDED_HOST_PORTS: "set type ipv4_addr . inet_service",
    GUARDED_PUBLISHED: "set type ipv4_addr . inet_proto . inet_service",
    GUARDED_IF_CONFINED: "set type ipv4_addr . inet_proto . inet_service",
    VXLAN_PEERS: "set type ipv4_addr",
    VXLAN_PEERS_6: "set type ipv6_addr",
    PRIVATE_PORTS: "set type inet_service",
    MACHINES: "set type ipv4_addr",
    CLIENTS: "set type ipv4_addr; flags interval",
    PRIVATE_RANGES: "set type inet_service; flags interval",
    PUBLIC_HOST_PORTS: "set type ipv4_addr . inet_service",
    PRIVATE_HOST_PORTS: "set type ipv4_addr . inet_service",
    OPEN: "set type mark . ipv4_addr",
    CLOSED: "set type mark . ipv4_addr",
    OPEN_PORTS: "set type mark . ipv4_addr . inet_proto . inet_service",
    PUBLIC_PORTS: "set type ipv4_addr . inet_proto . inet_service",
    INSTANCES: "map type ipv4_addr : ipv4_addr",
    SERVICES: "map type ipv4_addr : verdict",
    TARGETS: "map type ipv4_addr . mark : ipv4_addr",
    PORT_SERVICES: "map type ipv4_addr . inet_proto . inet_service : verdict",
    PORT_TARGETS: "map type ipv4_addr . inet_service . mark : ipv4_addr",
    PORT_NUMBERS: "map type ipv4_addr . inet_service . mark : inet_service",
    CONNECTIONS: "set type ipv4_addr; flags dynamic, timeout; timeout 1m",
    REFUSALS: "set type ipv4_addr; flags dynamic, timeout; timeout 1m",
    "dns_clients": "set type ipv4_addr; flags dynamic, timeout; timeout 10s",
    # Contains 0 while refilling is active.
    "refilling": "set type mark; flags dynamic, timeout; timeout 5s",
}
#: These sets also exist for IPv6, in which containers reach only host ports and the outside.
_DUAL_STACK = (
    SCOPES,
    INTERNAL,
    CONFINED,
    HOSTS,
    MACHINES,
    CLIENTS,
    PUBLIC_HOST_PORTS,
    PRIVATE_HOST_PORTS,
    GUARDED_HOST_PORTS,
    GUARDED_PUBLISHED,
    GUARDED_IF_CONFINED,
    OPEN_PORTS,
    PUBLIC_PORTS,
)
_SETS |= {f"{name}6": _SETS[name].replace("ipv4", "ipv6") for name in _DUAL_STACK}
_TCP_OR_UDP = "meta l4proto { tcp, udp }"
_DESTINATION = "ip daddr . meta l4proto . th dport"


@dataclass(frozen=True)
class TunnelNames:
    vxlan: str
    wireguard: str
    vxlan_port: int
    vni: int  # the VXLAN network identifier, which separates our packets from other software's


@dataclass(frozen=True)
class RuleFrame:
    """Everything that is part of the rules themselves. A change replaces the complete table."""

    table: str
    bridges: tuple[BridgeNetwork, ...]
    other_bridges: tuple[str, ...]  # of the cluster's other cells on this machine
    tunnels: TunnelNames
    dns_address: str  # the DNS server of containers that have no scope; "": there is none
    dns_port: int
    #: The bridge table is installed, so all packets between containers pass this table.
    routes_bridges: bool = True
    #: The bridges of backends that have no egress rules, which would keep a preview from private
    #: addresses. This table does that for their confined containers.
    bridges_without_egress: tuple[str, ...] = ()


def set_for(name: str, address: str) -> str:
    """Return the name of a dual-stack set for the IP version of this address."""
    return f"{name}6" if ":" in address else name


def range_elements(set_name: str, ranges: Iterable[range]) -> Iterator[Element]:
    """Yield a set element for each port range.

    The ranges must not overlap. nft 0.9.8 rejects a range of one value.
    """
    for ports in ranges:
        yield Element(set_name, f"{ports[0]}-{ports[-1]}" if len(ports) > 1 else str(ports[0]))


def pick_chain(count: int) -> Element:
    """Return the chain that picks one of `count` entries of TARGETS."""
    rule = f"ct mark set numgen random mod {count} dnat ip to ip daddr . ct mark map @{TARGETS}"
    return Element(CHAINS, f"pick_{count}", rule)


def pick_port_chain(count: int) -> Element:
    """Return the chain that picks one of `count` entries of PORT_TARGETS."""
    key = "ip daddr . th dport . ct mark"
    rule = (
        f"{_TCP_OR_UDP} ct mark set numgen random mod {count} "
        f"dnat ip to {key} map @{PORT_TARGETS} : {key} map @{PORT_NUMBERS}"
    )
    return Element(CHAINS, f"pick_port_{count}", rule)


def removal(family: str, table: str) -> str:
    """Return the commands that remove a table, whether it exists or not."""
    return f"add table {family} {table}\ndelete table {family} {table}\n"


def table_text(frame: RuleFrame, elements: Iterable[Element]) -> str:
    """Return the commands that replace the table in one transaction."""
    lines = [f"table inet {frame.table} {{"]
    for name, declaration in _SETS.items():
        kind, _, properties = declaration.partition(" ")
        lines.append(f"  {kind} {name} {{ {properties}; }}")
    for name, rules in (*_nat_chains(frame), *_filter_chains(frame), *_refill_chains(frame)):
        lines += [f"  chain {name} {{", *(f"    {rule}" for rule in rules if rule), "  }"]
    table = "\n".join([*lines, "}\n"])
    return removal("inet", frame.table) + table + changes_text(frame.table, (), elements)


def changes_text(table: str, removed: Iterable[Element], added: Iterable[Element]) -> str:
    """Return the commands for one transaction. A chain must exist while an element names it."""
    old, new = _by_set(removed), _by_set(added)
    old_chains, new_chains = old.pop(CHAINS, []), new.pop(CHAINS, [])
    at, lines = f"inet {table}", []
    for chain in new_chains:
        lines += [f"add chain {at} {chain.key}", f"add rule {at} {chain.key} {chain.value}"]
    for name, elements in old.items():
        lines.append(f"delete element {at} {name} {{ {', '.join(e.key for e in elements)} }}")
    for name, elements in new.items():
        listed = ", ".join(f"{e.key} : {e.value}" if e.value else e.key for e in elements)
        lines.append(f"add element {at} {name} {{ {listed} }}")
    for chain in old_chains:
        lines += [f"flush chain {at} {chain.key}", f"delete chain {at} {chain.key}"]
    return "".join(f"{line}\n" for line in lines)


def bridge_table_text(table: str, bridges: Iterable[tuple[BridgeNetwork, str]]) -> str:
    """Return the table that makes the host route packets between the containers of one bridge.

    `bridges`: each with its MAC address. A bridge would deliver those packets directly, past the
    permissions, and a reply would keep the instance's address instead of the virtual one.
    Broadcasts and multicasts end at the host for the same reason.
    """
    rules = "".join(
        f"    ip saddr {each.subnet} ip daddr {{ {each.subnet}, 224.0.0.0/4, 255.255.255.255 }}"
        f" meta pkttype set host ether daddr set {mac}\n"
        for each, mac in bridges
    )
    hook = "type filter hook prerouting priority -250;"
    chain = f"  chain routing {{\n    {hook}\n{rules}  }}\n"
    return f"{removal('bridge', table)}table bridge {table} {{\n{chain}}}\n"


def _by_set(elements: Iterable[Element]) -> dict[str, list[Element]]:
    found = defaultdict(list)
    for element in elements:
        found[element.set_name].append(element)
    return found


def _names(interfaces: Iterable[str]) -> str:
    return "{ " + ", ".join(f'"{each}"' for each in interfaces) + " }"


def _from_container(frame: RuleFrame) -> str:
    return f"iifname {_names(each.bridge for each in frame.bridges)}"


def _nat_chains(frame: RuleFrame) -> Iterator[tuple[str, list[str]]]:
    """Yield the NAT chains.

    These run before the chains of the backends, and the first translation of a packet wins.
    """
    resolvers = ", ".join([*(each.gateway for each in frame.bridges), DOCKER_RESOLVER])
    # Used before any translation, because br_netfilter does not translate a reset back.
    yield "refuse", ["meta l4proto tcp reject with tcp reset", "reject"]
    yield (
        "check",
        [
            "ct mark set 0",
            f"ct mark set ip saddr map @{SCOPES}",
            f"ct mark . ip daddr @{OPEN} return",
            f"ct mark . ip daddr @{CLOSED} goto refuse",
            f"ip saddr != @{CONFINED} {_DESTINATION} @{PUBLIC_PORTS} return",
            f"ct mark . {_DESTINATION} @{OPEN_PORTS} return",
            "goto refuse",
        ],
    )
    yield "to_container", ["jump check", "ct mark set 0"]
    yield (
        "to_host",
        [
            *_private_port_rules("ip", ""),
            f"{_TCP_OR_UDP} th dport @{GUARDED_PORTS} goto to_container",
            f"{_TCP_OR_UDP} ip daddr . th dport @{GUARDED_HOST_PORTS} goto to_container",
            f"{_DESTINATION} @{GUARDED_PUBLISHED} goto to_container",
            f"ip saddr @{CONFINED} {_DESTINATION} @{GUARDED_IF_CONFINED} goto to_container",
        ],
    )
    yield (
        "to_service",
        [
            "jump check",
            f"update @{CONNECTIONS} {{ ip daddr counter }}",
            f"{_DESTINATION} vmap @{PORT_SERVICES}",
            f"ip daddr vmap @{SERVICES}",
            f"dnat ip to ip daddr map @{INSTANCES}",
            f"update @{REFUSALS} {{ ip daddr counter }}",
            "goto refuse",
        ],
    )
    yield (
        "to_dns",
        [
            f"{_TCP_OR_UDP} dnat ip to ip saddr map @{RESOLVERS} : {frame.dns_port}",
            f"{_TCP_OR_UDP} dnat ip to {frame.dns_address}:{frame.dns_port}",
        ]
        if frame.dns_address
        else [],
    )
    yield (
        "from_container",
        [
            f"ip daddr {SERVICE_RANGE} goto to_service",
            f"ip daddr {{ {resolvers} }} {_TCP_OR_UDP} th dport 53 goto to_dns",
            f"meta mark {ROUTER_MARK} ip saddr @{INTERNAL} goto refuse",
            "fib daddr type local goto to_host",
            f"ip saddr @{PROBES} tcp dport {PROBE_PORT} return",
            f"ip daddr @{SUBNETS} goto to_container",
            f"ip saddr @{INTERNAL} goto refuse",
            f"ip daddr @{HOSTS} goto to_host",
            *(
                f'iifname "{bridge}" ip saddr @{CONFINED} ip daddr {{ {", ".join(NOT_INTERNET)} }} '
                "goto refuse"
                for bridge in frame.bridges_without_egress
            ),
        ],
    )
    yield from _ipv6_chains()
    yield (
        "arriving",
        [
            "type nat hook prerouting priority -120;",
            f"{_from_container(frame)} meta nfproto ipv4 jump from_container",
            f"{_from_container(frame)} meta nfproto ipv6 jump from_container6",
        ],
    )
    yield "leaving", ["type nat hook postrouting priority 90;", *_source_rules(frame)]


def _private_port_rules(protocol: str, suffix: str) -> Iterator[str]:
    port = f"{protocol} daddr . th dport"
    yield f"{_TCP_OR_UDP} {port} @{PRIVATE_HOST_PORTS}{suffix} goto refuse"
    is_not_public = f"{port} != @{PUBLIC_HOST_PORTS}{suffix}"
    yield f"{_TCP_OR_UDP} th dport @{PRIVATE_RANGES} {is_not_public} goto refuse"


def _ipv6_chains() -> Iterator[tuple[str, list[str]]]:
    destination = "ip6 daddr . meta l4proto . th dport"
    yield (
        "check6",
        [
            f"ip6 saddr != @{CONFINED}6 {destination} @{PUBLIC_PORTS}6 return",
            "ct mark set 0",
            f"ct mark set ip6 saddr map @{SCOPES}6",
            f"ct mark . {destination} @{OPEN_PORTS}6 ct mark set 0 return",
            "goto refuse",
        ],
    )
    yield (
        "to_host6",
        [
            *_private_port_rules("ip6", "6"),
            f"{_TCP_OR_UDP} th dport @{GUARDED_PORTS} goto check6",
            f"{_TCP_OR_UDP} ip6 daddr . th dport @{GUARDED_HOST_PORTS}6 goto check6",
            f"{destination} @{GUARDED_PUBLISHED}6 goto check6",
            f"ip6 saddr @{CONFINED}6 {destination} @{GUARDED_IF_CONFINED}6 goto check6",
        ],
    )
    yield (
        "from_container6",
        [
            # The host's addresses in these ranges are not in the sets.
            f"ip6 daddr {{ fe80::/10, {CONTAINER_RANGE_6} }} goto refuse",
            f"meta mark {ROUTER_MARK} ip6 saddr @{INTERNAL}6 goto refuse",
            "fib daddr type local goto to_host6",
            f"ip6 saddr @{INTERNAL}6 goto refuse",
            f"ip6 daddr @{HOSTS}6 goto to_host6",
        ],
    )


def _source_rules(frame: RuleFrame) -> Iterator[str]:
    """Inside the cluster, a packet keeps its source, although the backend would masquerade it."""
    own = f"ip saddr {{ {', '.join(each.subnet for each in frame.bridges)} }}"
    yield f"{own} ct original ip daddr {SERVICE_RANGE} ct mark set 0"
    yield f"ip saddr . ip daddr @{HAIRPINS} masquerade"
    for each in () if frame.routes_bridges else frame.bridges:
        yield f"ip saddr {each.subnet} ip daddr {each.subnet} ct status dnat masquerade"
    yield f"{own} ip daddr @{SUBNETS} snat ip to ip saddr"


def _refill_chains(frame: RuleFrame) -> Iterator[tuple[str, list[str]]]:
    """See `services.truncated_answers`. The DNS header follows 8 bytes of UDP header.

    nft 1.1 rejects `udp` after a lookup of `meta l4proto`, so the heartbeat's key is its mark.
    """
    if frame.dns_address:
        is_heartbeat = f"ip daddr {frame.dns_address} udp dport {REFILL_PORT} udp length 8"
        is_empty = "@th,86,1 1 @th,112,32 0 @th,144,16 0"  # the flag TC, and no records
        yield (
            "diverting",
            [
                "type route hook output priority -300;",
                f"{is_heartbeat} update @refilling {{ meta mark }}",
                f"udp sport {frame.dns_port} {is_empty} meta mark != {REFILL_MARK} "
                f"ip saddr 127.0.0.0/8 ip daddr @{HAS_RESOLVER} meta mark @refilling notrack "
                f"ip saddr set ip daddr ip daddr set {frame.dns_address} "
                f"udp sport set udp dport udp dport set {REFILL_PORT}",
            ],
        )


def _filter_chains(frame: RuleFrame) -> Iterator[tuple[str, list[str]]]:
    tunnels, from_container = frame.tunnels, _from_container(frame)
    bridges = [*(each.bridge for each in frame.bridges), *frame.other_bridges]
    both_tunnels = (tunnels.vxlan, tunnels.wireguard)
    # The identifier follows 8 bytes of UDP header and 4 bytes of flags.
    is_vxlan = f"udp dport {tunnels.vxlan_port} @th,96,24 {tunnels.vni}"
    rate = f"{DNS_QUERIES_PER_S_MAX}/second burst {DNS_QUERIES_PER_S_MAX} packets"
    yield (
        "cutting",
        ["type filter hook prerouting priority -130;", f"ct mark {CUT_MARK} goto refuse"],
    )
    # Before any translation or proxy.
    yield (
        "private_port",
        [
            f"iifname {_names(['lo', tunnels.wireguard])} return",
            *(f"ip saddr @{each} return" for each in (MACHINES, CLIENTS)),
            *(f"ip6 saddr @{each}6 return" for each in (MACHINES, CLIENTS)),
            "goto refuse",
        ],
    )
    yield (
        "filtering",
        [
            "type filter hook prerouting priority -140;",
            f"ct state new {_TCP_OR_UDP} th dport @{PRIVATE_PORTS} fib daddr type local "
            "jump private_port",
        ],
    )
    # Also in `forwarding`: there, masquerading would give any container's packet a peer's address.
    yield (
        "vxlan_packet",
        [
            f"{from_container} drop",
            f"ip saddr @{VXLAN_PEERS} return",
            f"ip6 saddr @{VXLAN_PEERS_6} return",
            "drop",
        ],
    )
    yield (
        "to_loopback",
        [f"ip daddr {DOCKER_RESOLVER} {_TCP_OR_UDP} th dport 53 return", "drop"],
    )
    # Untracked, so that no host port can capture these packets, and they fill no conntrack table.
    yield (
        "early",
        [
            "type filter hook prerouting priority -310;",
            f"{is_vxlan} notrack",
            f"ip daddr 127.0.0.0/8 {from_container} jump to_loopback",
            f"ip saddr 127.0.0.0/8 {from_container} drop",
        ],
    )
    yield "sending", ["type filter hook output priority -310;", f"{is_vxlan} notrack"]
    yield (
        "answering",
        [
            "type filter hook output priority -10;",
            # A redirect would tell a container to bypass the host.
            f"icmp type redirect oifname {_names(each.bridge for each in frame.bridges)} drop",
        ],
    )
    unencapsulated = f"oifname != {_names([*bridges, *both_tunnels])} {from_container}"
    yield (
        "forwarding",
        [
            "type filter hook forward priority -10;",
            f"{is_vxlan} jump vxlan_packet",
            f"tcp flags & syn == syn iifname {_names(both_tunnels)} jump clamp",
            f"tcp flags & syn == syn oifname {_names(both_tunnels)} jump clamp",
            f"{unencapsulated} jump outside",
            "ct state established,related accept",
            f"ct state invalid ip saddr @{SUBNETS} ip daddr @{SUBNETS} drop",
            f'iifname "{tunnels.vxlan}" ip saddr != @{SUBNETS} drop',
            f"iifname {_names(both_tunnels)} ip saddr @{SUBNETS} oifname != {_names(bridges)} drop",
        ],
    )
    yield "clamp", ["tcp option maxseg size set rt mtu"]
    # Without a tunnel, these packets would leave by the default route, unencrypted.
    yield (
        "outside",
        [
            f"ip daddr {SERVICE_RANGE} drop",
            f"ip daddr {MESH_RANGE} reject",
            f"ip daddr @{SUBNETS} reject",
        ],
    )
    yield "from_tunnel", ["ct state established,related return", "ip protocol icmp return", "drop"]
    yield (
        "receiving",
        [
            "type filter hook input priority -10;",
            f"{is_vxlan} jump vxlan_packet",
            f"udp dport {frame.dns_port} {from_container} "
            f"update @dns_clients {{ ip saddr limit rate over {rate} }} drop",
            f'iifname "{tunnels.vxlan}" goto from_tunnel',
            f'iifname "{tunnels.wireguard}" ip saddr @{SUBNETS} goto from_tunnel',
        ],
    )
