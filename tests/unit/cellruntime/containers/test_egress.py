"""Egress rules, and the address and port ranges that are computed from them."""

from ipaddress import IPv4Address, ip_address

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.cellruntime.containers.egress import reachable
from diegod.cellruntime.core.container import Container, note_row
from diegod.cellruntime.core.keys import TaskKey
from diegod.cellruntime.core.states import State
from diegod.models.validation import admission
from diegod.v1.definition_pb2 import EgressRule
from diegod.v1.record_pb2 import Task
from tests.unit.models.samples import a_task

DB = EgressRule(protocol="tcp", destinations=["10.20.0.0/16"], ports=["5432"])


def may(found, protocol, address, port):
    at = (protocol, int(IPv4Address(address)), port)
    hits = [
        all(low <= x <= high for x, (low, high) in zip(at, each, strict=True)) for each in found
    ]
    assert sum(hits) <= 1, "ranges overlap"
    return any(hits)


def test_egress_is_unrestricted_without_rules() -> None:
    assert reachable([], []) is None


def test_only_destinations_listed_in_a_rule_are_reachable() -> None:
    found = reachable([DB, EgressRule(protocol="icmp")])
    assert may(found, 6, "10.20.255.255", 5432)
    assert not may(found, 6, "10.21.0.0", 5432)
    assert not may(found, 6, "10.20.0.1", 5433)
    assert not may(found, 17, "10.20.0.1", 5432)
    assert may(found, 1, "192.0.2.1", 0)


def test_a_destination_is_unreachable_unless_the_domain_allows_it() -> None:
    assert reachable([DB], [EgressRule(destinations=["192.0.2.0/24"])]) == []
    assert reachable([], [DB]) == reachable([DB], []) == reachable([DB], [EgressRule()])


rules = st.builds(
    EgressRule,
    protocol=st.sampled_from(["", "tcp", "udp"]),
    destinations=st.lists(
        st.tuples(st.integers(0, 15), st.integers(0, 15)).map(
            lambda pair: f"0.0.0.{min(pair)}-0.0.0.{max(pair)}"
        ),
        max_size=2,
    ),
).flatmap(
    lambda rule: (
        st.just(rule)
        if not rule.protocol
        else st.lists(st.integers(1, 5).map(str), max_size=2).map(
            lambda ports: EgressRule(
                protocol=rule.protocol, destinations=rule.destinations, ports=ports
            )
        )
    )
)


def allows(rule, protocol, address, port):
    number = {"": protocol, "tcp": 6, "udp": 17}[rule.protocol]
    spans = [[int(IPv4Address(end)) for end in each.split("-")] for each in rule.destinations]
    return (
        number == protocol
        and (not spans or any(low <= address <= high for low, high in spans))
        and (not rule.ports or str(port) in rule.ports)
    )


@pytest.mark.integration
@settings(max_examples=150)
@given(
    st.lists(rules, min_size=1, max_size=4),
    st.lists(rules, max_size=3),
    st.tuples(st.sampled_from([6, 17]), st.integers(0, 15), st.integers(1, 6)),
)
def test_the_computed_ranges_are_equivalent_to_the_rules(own, of_domain, at) -> None:
    expected = any(allows(rule, *at) for rule in own)
    expected &= not of_domain or any(allows(rule, *at) for rule in of_domain)
    assert may(reachable(own, of_domain), at[0], at[1], at[2]) == expected


@pytest.mark.parametrize(
    ("rule", "place", "why"),
    [
        ({"protocol": "tpc"}, "protocol", "did you mean tcp"),
        ({"destinations": ["db.example.com"]}, "destinations[0]", "not an IP address"),
        ({"destinations": ["10.0.0.9-10.0.0.1"]}, "destinations[0]", "not an IP address"),
        ({"destinations": ["10.0.0.9-fd00::1"]}, "destinations[0]", "not an IP address"),
        ({"ports": ["80"]}, "ports", "only be used with protocol tcp or udp"),
        ({"protocol": "tcp", "ports": ["http"]}, "ports[0]", "not a port or a port range"),
        ({"protocol": "udp", "ports": ["9-1"]}, "ports[0]", "not a port or a port range"),
    ],
)
def test_an_invalid_rule_is_reported_with_its_field_path(rule, place, why) -> None:
    [found] = admission.problems(a_task(egress_rules=[rule]))
    assert found.path == f"egress_rules[0].{place}"
    assert why in found.message


def test_the_domains_rules_are_retained_after_a_command_reply() -> None:
    """The container is created after the start grant, whose row has no definition and no rules."""
    key, rule = TaskKey("job", 1), EgressRule(protocol="icmp")
    container = Container(key.handle, key, next(iter(State)))
    note_row(container, Task(definition=a_task(), domain_egress_rules=[rule]), 1, "c")
    note_row(container, Task(state=Task.RUNNING), 2, "c")
    assert container.work().domain_egress == (rule,)


def test_each_ip_version_gets_its_own_destinations() -> None:
    given = [EgressRule(protocol="icmp", destinations=["10.0.0.1", "fd00::1-fd00::9"])]
    assert not admission.problems(a_task(egress_rules=given))
    found = [
        (each.protocols[0], *(str(ip_address(end)) for end in each.addresses))
        for version in (4, 6)
        for each in reachable(given, version=version)
    ]
    assert found == [
        (1, "10.0.0.1", "10.0.0.1"),
        (58, "64:ff9b::a00:1", "64:ff9b::a00:1"),
        (58, "fd00::1", "fd00::9"),
    ]
