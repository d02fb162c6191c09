"""Addresses and names of services."""

from ipaddress import IPv4Address

import pytest

from diegod.models.network.services import (
    BLOCKS,
    INSTANCE_INDEX_MAX,
    NETWORK,
    block_addresses,
    instance_address,
    names,
)


@pytest.mark.integration
def test_block_addresses_yields_every_block_once() -> None:
    blocks = list(block_addresses("web"))
    assert len(set(blocks)) == BLOCKS
    assert blocks[0] != next(block_addresses("db"))
    last = max(map(IPv4Address, blocks))
    assert IPv4Address(instance_address(str(last), INSTANCE_INDEX_MAX)) == NETWORK[-1]


def test_instance_addresses_follow_the_service_address() -> None:
    assert instance_address("240.0.8.0", 0) == "240.0.8.1"
    assert instance_address("240.0.8.0", INSTANCE_INDEX_MAX) == "240.0.15.255"
    assert instance_address("240.0.8.0", INSTANCE_INDEX_MAX + 1) == ""


def test_dns_names_are_lowercase_and_omit_overlong_labels() -> None:
    assert names("Web", "shop") == ["web", "web.shop"]
    assert names("web", "eu.shop") == ["web", "web.eu.shop"]
    assert names("web", "s" * 64) == ["web"]
    assert names("w" * 64, "shop") == []
