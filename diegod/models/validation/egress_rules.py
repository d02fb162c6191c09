"""Validates and parses egress rules, which list the external addresses that containers may reach.

`cellruntime.containers.egress` converts them to address ranges.
"""

import re
from collections.abc import Iterator, Sequence
from ipaddress import ip_address, ip_network

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.hints.did_you_mean import unknown
from diegod.models.network.container_ipv6 import NAT64
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import EgressRule

PROTOCOLS = {"": (0, 255), "all": (0, 255), "icmp": (1, 1), "tcp": (6, 6), "udp": (17, 17)}
_WITH_PORTS = ("tcp", "udp")
_PORTS = re.compile(r"([0-9]{1,5})(?:-([0-9]{1,5}))?", re.ASCII)
_PORT_MAX = 2**16 - 1


def egress_rules(path: str, given: Sequence[EgressRule]) -> Iterator[Problem]:
    if len(given) > limits.EGRESS_RULES_MAX:
        allowed = limits.EGRESS_RULES_MAX
        yield Problem(path, f"{len(given)} rules, at most {allowed} are allowed")
        return
    for number, rule in enumerate(given):
        yield from _rule(f"{path}[{number}]", rule)


def _rule(path: str, rule: EgressRule) -> Iterator[Problem]:
    if rule.protocol not in PROTOCOLS:
        yield Problem(f"{path}.protocol", unknown(rule.protocol, [*filter(None, PROTOCOLS)]))
    for name, values in (("destinations", rule.destinations), ("ports", rule.ports)):
        if len(values) > limits.EGRESS_RULES_MAX:
            yield Problem(
                f"{path}.{name}",
                f"{len(values)} {name}, at most {limits.EGRESS_RULES_MAX} are allowed",
            )
            return
    for number, text in enumerate(rule.destinations):
        if addresses(text) is None and addresses(text, 6) is None:
            shown = rules.shortened(text)
            found = f'"{shown}" is not an IP address, network or range, like 10.20.0.0/16'
            yield Problem(f"{path}.destinations[{number}]", found)
    if rule.ports and rule.protocol not in _WITH_PORTS:
        yield Problem(f"{path}.ports", "can only be used with protocol tcp or udp")
    for number, text in enumerate(rule.ports):
        if ports(text) is None:
            found = (
                f'"{rules.shortened(text)}" is not a port or a port range, like 5432 or 8000-8100'
            )
            yield Problem(f"{path}.ports[{number}]", found)


def addresses(text: str, version: int = 4) -> tuple[int, int] | None:
    """Return the first and the last address of an IP address, a network or a range, as integers.

    Return None if the text is invalid, or has another IP version than `version`.
    """
    first, dash, last = (part.strip() for part in text.partition("-"))
    try:
        network = ip_network(first, strict=False)
        low, high = (ip_address(first), ip_address(last)) if dash else (network[0], network[-1])
    except ValueError:
        return None
    is_valid = low.version == high.version == version and int(low) <= int(high) and "%" not in text
    return (int(low), int(high)) if is_valid else None


def ipv6_addresses(text: str) -> tuple[int, int] | None:
    """Return the IPv6 range of a destination. An IPv4 destination maps to its NAT64 addresses."""
    if found := addresses(text):
        return int(NAT64[found[0]]), int(NAT64[found[1]])
    return addresses(text, 6)


def ports(text: str) -> tuple[int, int] | None:
    match = _PORTS.fullmatch(text)
    if match is None:
        return None
    first = int(match[1])
    last = int(match[2] or first)
    return (first, last) if 1 <= first <= last <= _PORT_MAX else None
