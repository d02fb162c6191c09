"""The search domains that a container uses for short names."""

import pytest

from diegod_docker.services import search_domains


@pytest.mark.parametrize(
    ("of_host", "more"),
    [
        ("", []),
        ("nameserver 127.0.0.53\nsearch .\n", []),
        ("domain old\n\n# search no\nsearch\tlan internal corp\r\n", ["lan", "corp"]),
    ],
)
def test_service_zone_precedes_the_host_search_domains(of_host, more):
    assert search_domains(of_host) == ["internal", *more]
