"""Subnets and addresses."""

from ipaddress import IPv4Network

import pytest
from diegod.contracts.backend import BackendError
from diegod.oci.network.addresses import Subnet, choose, host_network

SMALL = Subnet(IPv4Network("10.1.2.0/29"))


def test_slot_determines_the_ip_and_mac_address() -> None:
    assert SMALL.gateway == "10.1.2.1"
    assert [SMALL.address(slot) for slot in SMALL.slots] == [f"10.1.2.{n}" for n in range(2, 7)]
    assert SMALL.mac(6) == "02:64:0a:01:02:06"


def test_subnet_with_prefix_23_has_509_slots() -> None:
    assert len(Subnet(IPv4Network("10.0.0.0/23")).slots) == 509


def test_subnet_search_starts_at_an_offset_derived_from_the_cells_short_id() -> None:
    assert choose("00000000", []).network == IPv4Network("10.0.0.0/23")
    assert choose("00000001", []).network == IPv4Network("10.0.2.0/23")
    assert choose("00008000", []).network == IPv4Network("172.16.0.0/23")


@pytest.mark.parametrize(
    ("taken", "chosen"),
    [
        (["10.0.0.0/24"], "10.0.2.0/23"),
        (["10.0.1.7/32"], "10.0.2.0/23"),
        (["10.0.0.0/22", "192.168.0.0/16"], "10.0.4.0/23"),
        (["10.0.0.0/8"], "172.16.0.0/23"),
    ],
)
def test_subnets_that_overlap_a_route_are_skipped(taken: list[str], chosen: str) -> None:
    routes = [IPv4Network(network) for network in taken]
    assert choose("00000000", routes).network == IPv4Network(chosen)


def test_search_for_a_subnet_wraps_around() -> None:
    last = f"{(1 << 15) + (1 << 11) - 1:08x}"
    assert choose(last, [IPv4Network("172.31.0.0/16")]).network == IPv4Network("10.0.0.0/23")


def test_error_names_the_setting_when_no_subnet_is_free() -> None:
    everything = [IPv4Network("10.0.0.0/8"), IPv4Network("172.16.0.0/12")]
    with pytest.raises(BackendError, match="Set subnet under"):
        choose("12345678", everything)


def test_only_an_ipv4_address_converts_to_a_single_address_network() -> None:
    assert host_network("10.255.255.53") == IPv4Network("10.255.255.53/32")
    assert host_network("fd00::1") is None
    assert host_network("nonsense") is None
