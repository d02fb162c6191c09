"""Which domains a container tries for a short name."""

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
def test_services_come_before_the_hosts_domains(of_host, more):
    assert search_domains(of_host) == ["internal", *more]
