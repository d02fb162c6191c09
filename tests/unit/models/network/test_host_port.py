"""HOST:PORT is joined and split as in a URL."""

import random
from contextlib import suppress
from urllib.parse import urlsplit

import pytest

from diegod.models.network.host_port import canonical_host, host_of, join_host_port, split_host_port


@pytest.mark.parametrize("host", ["10.0.0.1", "m1.test", "fd00::2", "::", "::ffff:10.0.0.1"])
def test_formatted_host_and_port_can_be_parsed_as_in_a_url(host):
    address = join_host_port(host, 8889)
    url = urlsplit(f"//{address}")
    assert split_host_port(address) == (url.hostname, url.port) == (host, 8889)
    assert host_of(address) == host_of(host) == host


def test_an_ipv6_address_has_one_canonical_form():
    assert canonical_host("[FD00:0::02]") == "fd00::2"
    assert canonical_host("M1.test") == "M1.test"


def test_brackets_are_not_doubled():
    assert join_host_port("[fd00::2]", 1) == "[fd00::2]:1"
    assert host_of("[fd00::2]") == "fd00::2"


@pytest.mark.parametrize("text", ["", "m1", ":80", "m1:", "fd00::2:8889", "[fd00::2]", "[::1:80"])
def test_an_incomplete_or_ambiguous_address_is_rejected(text):
    with pytest.raises(ValueError, match="is not HOST:PORT"):
        split_host_port(text)


def test_random_text_is_rejected_or_survives_a_round_trip():
    source = random.Random(1)
    for _ in range(5000):
        text, parts = "".join(source.choices("[]::a.19٣", k=source.randrange(9))), None
        with suppress(ValueError):
            parts = split_host_port(text)
        assert parts is None or split_host_port(join_host_port(*parts)) == parts
