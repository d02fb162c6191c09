"""Which subnet a cell is allotted."""

from ipaddress import IPv4Network
from itertools import combinations
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.models.network.container_ranges import DEFAULT_CONTAINER_RANGES
from diegod.models.network.subnet_allotment import (
    Allotment,
    SpanUsage,
    allot_subnets,
)
from diegod.v1.record_pb2 import ContainerSubnet, NetworkNode

DEFAULT = "10.200.0.0/23"


def node(
    cell_id: str, machine: str = "", networks: tuple[str, ...] = (), **subnet: Any
) -> NetworkNode:
    fields = {"backend": "runc", "bridge": "dg0", "subnet": DEFAULT, "prefix_length": 23} | subnet
    return NetworkNode(
        cell_id=cell_id,
        machine_id=machine or cell_id,
        host_networks=networks,
        subnets=[ContainerSubnet(**fields)],
    )


def allot(
    joining: NetworkNode,
    *others: NetworkNode,
    earlier: str = "",
    ranges: tuple[str, ...] = DEFAULT_CONTAINER_RANGES,
) -> Allotment:
    stored = node(joining.cell_id, allotted=earlier) if earlier else None
    [allotment] = allot_subnets(joining, stored, others, ranges)
    return allotment


def is_in(subnet: str, network: str) -> bool:
    return IPv4Network(subnet).subnet_of(IPv4Network(network))


def test_subnet_choice_is_deterministic() -> None:
    assert allot(node("c1")) == Allotment("10.50.54.0/23")


def test_clusters_on_one_host_choose_different_subnets() -> None:
    assert allot(node("c1", bridge="dg-a")) != allot(node("c1", bridge="dg-b"))


def test_ranges_are_tried_in_order_and_default_routes_are_ignored() -> None:
    assert is_in(allot(node("c1", networks=("0.0.0.0/1", "fd00::/8"))).subnet, "10.48.0.0/12")
    assert is_in(allot(node("c1"), node("c2", networks=("10.0.0.0/8",))).subnet, "172.24.0.0/13")


@pytest.mark.parametrize("why", ["fixed", "in_use"])
def test_fixed_or_used_subnet_is_retained(why: str) -> None:
    same_machine = node("c2", "c1", (DEFAULT,), subnet="10.201.0.0/23", allotted="10.201.0.0/23")
    joining = node("c1", networks=(DEFAULT, "10.201.0.0/23"), **{why: True})
    assert allot(joining, same_machine) == Allotment(DEFAULT)


@pytest.mark.parametrize(
    ("other", "usage"),
    [
        (node("c2", "c1", allotted=DEFAULT), SpanUsage.ALLOTTED),
        (node("c2", networks=("10.200.1.0/24",), subnet="10.9.0.0/23"), SpanUsage.HOST),
        (NetworkNode(cell_id="c2", machine_id="m", host_addresses=["10.200.1.7"]), SpanUsage.HOST),
        (node("c2", in_use=True), SpanUsage.BRIDGE),
    ],
)
def test_overlapping_subnet_is_replaced_and_a_fixed_one_is_rejected(
    other: NetworkNode, usage: SpanUsage
) -> None:
    moving, fixed = allot(node("c1", in_use=True), other), allot(node("c1", fixed=True), other)
    assert moving.overlap is not None
    assert (moving.overlap.usage, moving.overlap.cell_id) == (usage, "c2")
    assert is_in(moving.subnet, "10.48.0.0/12")
    assert fixed == Allotment("", moving.overlap)


def test_subnet_with_running_containers_is_kept_when_an_overlapping_machine_joins() -> None:
    later = node("c2", networks=("10.0.0.0/8",))
    assert allot(node("c1", in_use=True), later, earlier=DEFAULT) == Allotment(DEFAULT)
    assert is_in(allot(node("c1"), later, earlier=DEFAULT).subnet, "172.24.0.0/13")


def test_cell_keeps_its_allotted_subnet_after_rebooting_with_another_subnet() -> None:
    on_the_same_subnet = node("c2", networks=("10.7.0.0/23",), subnet="10.7.0.0/23", in_use=True)
    assert allot(node("c1"), on_the_same_subnet, earlier="10.7.0.0/23").subnet == "10.7.0.0/23"


def test_backend_without_containers_gets_a_new_subnet_if_it_needs_more_addresses() -> None:
    assert allot(node("c1", prefix_length=22), earlier=DEFAULT).subnet.endswith("/22")
    assert allot(node("c1", prefix_length=24), earlier=DEFAULT).subnet == DEFAULT


def test_cell_unknown_to_a_restored_bbs_keeps_its_subnet() -> None:
    subnet = "10.50.2.0/23"
    assert allot(node("c1", networks=(subnet,), subnet=subnet)) == Allotment(subnet)


NETWORKS = st.builds(
    lambda third, length: str(IPv4Network((f"10.0.{third}.0", length), strict=False)),
    st.integers(0, 19),
    st.integers(22, 25),
)
RANGES = ("10.0.0.0/21", "10.0.8.0/22")
SUBNETS = st.builds(
    ContainerSubnet,
    subnet=NETWORKS,
    fixed=st.sampled_from([False, False, True]),
    in_use=st.booleans(),
    prefix_length=st.integers(22, 25),
)
NODES = st.builds(
    NetworkNode,
    cell_id=st.sampled_from("abcde"),
    machine_id=st.sampled_from("xyz"),
    host_networks=st.lists(NETWORKS, max_size=2),
    subnets=st.lists(SUBNETS, max_size=2),
)


def _join(nodes: dict[str, NetworkNode], joining: NetworkNode) -> list[str]:
    others = [each for each in nodes.values() if each.cell_id != joining.cell_id]
    allotments = allot_subnets(joining, nodes.get(joining.cell_id), others, RANGES)
    stored = nodes[joining.cell_id] = NetworkNode.FromString(joining.SerializeToString())
    for subnet, allotment in zip(stored.subnets, allotments, strict=True):
        subnet.allotted = allotment.subnet
    return [each.subnet for each in allotments]


@pytest.mark.integration
@given(st.lists(NODES, max_size=12))
def test_allotments_never_overlap_and_are_stable_on_rejoin(
    joins: list[NetworkNode],
) -> None:
    nodes: dict[str, NetworkNode] = {}
    for joining in joins:
        for number, subnet in enumerate(joining.subnets):
            subnet.backend = subnet.bridge = f"b{number}"
        allotted = _join(nodes, joining)
        every = [each.allotted for row in nodes.values() for each in row.subnets if each.allotted]
        assert not any(a.overlaps(b) for a, b in combinations(map(IPv4Network, every), 2))
        if all(allotted):
            for subnet, target in zip(joining.subnets, allotted, strict=True):
                assert not subnet.fixed or subnet.subnet == target
                subnet.subnet = target
            assert _join(nodes, joining) == allotted


@given(st.lists(NETWORKS, max_size=12), st.integers(20, 25), st.text("abc", min_size=1))
def test_a_free_subnet_is_found_if_one_exists(
    networks: list[str], prefix_length: int, cell_id: str
) -> None:
    other = NetworkNode(cell_id="other", machine_id="m", host_networks=networks)
    found = allot(node(cell_id, prefix_length=prefix_length), other, ranges=RANGES).subnet
    free = [
        [
            str(block)
            for block in within.subnets(new_prefix=prefix_length)
            if not any(block.overlaps(IPv4Network(each)) for each in networks)
        ]
        for within in map(IPv4Network, RANGES)
        if within.prefixlen <= prefix_length
    ]
    assert found in next(filter(None, free), [""])
