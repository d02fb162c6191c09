"""A container's /etc/hosts and /etc/resolv.conf."""

import pytest
from diegod.oci.etc import hosts, name_servers, resolv_conf, with_search, with_servers

STUB = "nameserver 127.0.0.53\noptions edns0\nsearch example.com\n"
REAL = "nameserver 10.0.0.53\nsearch example.com\n"


@pytest.mark.parametrize(
    ("host", "systemd", "container"),
    [
        pytest.param(REAL, "", REAL, id="real servers are taken over"),
        pytest.param(STUB, REAL, REAL, id="behind systemd-resolved's stub are the real ones"),
        pytest.param(REAL, STUB, REAL, id="systemd-resolved that is not asked"),
        pytest.param(
            STUB, "", "options edns0\nsearch example.com\n", id="a dead server is left out"
        ),
        pytest.param("nameserver ::1\n", "", "", id="loopback of IPv6"),
        pytest.param("nameserver fe80::1%eth0\n", "", "nameserver fe80::1%eth0\n", id="zone"),
        pytest.param("nameserver what?\n", "", "nameserver what?\n", id="nonsense is passed on"),
    ],
)
def test_resolv_conf_omits_the_hosts_loopback_servers(
    host: str, systemd: str, container: str
) -> None:
    assert resolv_conf(host, systemd) == container


def test_name_servers_skips_comments_and_incomplete_lines() -> None:
    assert name_servers(f"# nameserver 1.1.1.1\n{REAL}nameserver\n") == ["10.0.0.53"]


def test_hosts_file_has_the_hostname_and_localhost() -> None:
    assert "10.1.0.2\tweb-0\n" in hosts("10.1.0.2", "web-0")
    assert hosts("10.1.0.2", "").startswith("127.0.0.1\tlocalhost\n")


@pytest.mark.parametrize(
    ("before", "search"),
    [
        ("nameserver 9.9.9.9\n", "search internal"),
        ("search old\ndomain a.example\n", "search internal a.example"),
        ("search b.example internal\n", "search internal b.example"),
    ],
)
def test_service_domain_comes_first_in_the_search_list(before: str, search: str) -> None:
    lines = with_search(before, "internal").splitlines()
    assert lines[-1] == search
    assert sum(line.startswith(("search", "domain")) for line in lines) == 1


def test_configured_dns_servers_replace_the_hosts_servers() -> None:
    text = with_servers("search example.com\nnameserver 127.0.0.1\n", ["9.9.9.9"])
    assert text == "nameserver 9.9.9.9\nsearch example.com\n"


def test_a_host_name_with_dots_also_resolves_by_its_first_label() -> None:
    assert "10.9.0.2\tdb.example.com db\n" in hosts("10.9.0.2", "db.example.com")
