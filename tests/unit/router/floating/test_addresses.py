"""The validation of floating addresses, and the choice of their interface and VRRP identity."""

import random
from contextlib import suppress
from ipaddress import ip_network

import pytest

from diegod.config import rules
from diegod.config.schema import RouterSettings
from diegod.node.roles.floating import unserved_addresses
from diegod.router.floating.configuration import multicast_group, virtual_router_id
from diegod.router.floating.host_network import FloatingError, choose_interface

ROUTES = [
    {"dst": "default", "gateway": "10.0.0.254", "dev": "eth0"},
    {"dst": "10.0.0.0/16", "dev": "eth1"},
    {"dst": "10.0.0.0/24", "dev": "eth2"},
    {"dst": "10.0.0.0/25", "gateway": "10.0.0.253", "dev": "eth3"},
]


@pytest.mark.parametrize(
    ("value", "why"),
    [
        (["10.0.0.100/24"], "omit the prefix length"),
        (["www.example.com"], "is not an IP address"),
        *(([each], "special") for each in ("::", "127.0.0.2", "fe80::1", "fd00::1%a }", "ff02::1")),
        (["fd00::1", "FD00:0::1"], "listed twice"),
        ([f"10.0.0.{number}" for number in range(1, 10)], "at most 8"),
    ],
)
def test_an_unusable_value_is_rejected(value, why):
    with pytest.raises(ValueError, match=why):
        rules.floating_addresses(value)


def test_an_accepted_address_is_safe_in_a_configuration_file():
    source, accepted = random.Random(1), ""
    for _ in range(5000):
        text = "".join(source.choices(["fd00::", "10.0.0.", "1", "A", "%", "\n", "}", "/"], k=3))
        with suppress(ValueError):
            accepted += rules.floating_addresses([text])[0]
    assert set(accepted) == set("fd01a:.")


@pytest.mark.parametrize("network", ["10.0.0.0/20", "fd00::/116"])
def test_the_addresses_of_one_network_have_separate_elections(network):
    addresses = list(map(str, ip_network(network)))
    assert len({(multicast_group(e), virtual_router_id(e)) for e in addresses}) == len(addresses)


def test_the_most_specific_attached_network_selects_the_interface():
    assert choose_interface("10.0.0.100", ROUTES, "") == "eth2"
    assert choose_interface("192.0.2.1", ROUTES[:1], "eth9") == "eth9"
    with pytest.raises(FloatingError, match="none of this machine's networks"):
        choose_interface("192.0.2.1", ROUTES[:1], "")
    with pytest.raises(FloatingError, match="gateway"):
        choose_interface("10.0.0.254", ROUTES, "eth0")


@pytest.mark.parametrize(
    ("emitters", "unserved"),
    [
        ({}, []),
        ({"haproxy": {"address": "0.0.0.0"}}, ["fd00::9"]),
        ({"haproxy": {"address": "10.0.0.1"}}, ["10.0.0.9", "fd00::9"]),
        ({"file": {}}, ["10.0.0.9", "fd00::9"]),
    ],
)
def test_the_proxy_must_listen_on_the_address(emitters, unserved):
    router = RouterSettings(emitters=emitters, floating_addresses=("10.0.0.9", "fd00::9"))
    assert unserved_addresses(router) == unserved
