"""The text of the nftables table, and the commands that update its port map."""

import json
from dataclasses import replace
from ipaddress import IPv4Network

from diegod.contracts.backend import Destination, ServicePorts
from diegod.oci.network.nat import Rules, changes, limit_changes, listed

RULES = Rules("diegod_ab", "dgab", IPv4Network("10.1.0.0/23"), (), host_access=False)
WEB = {61001: ("10.1.0.2", 8080)}


def test_new_table_contains_the_mapped_ports() -> None:
    text = RULES.text({61002: ("10.1.0.3", 80), **WEB})
    assert "elements = { 61001 : 10.1.0.2 . 8080, 61002 : 10.1.0.3 . 80 }" in text
    assert "elements" not in RULES.text({})


def test_nft_commands_affect_only_the_cells_own_table() -> None:
    tables = [line.split()[-1] for line in RULES.text({}).splitlines() if "table inet" in line]
    assert tables == ["diegod_ab", "diegod_ab", "{"]
    assert "flush" not in RULES.text(WEB)


def test_containers_cannot_reach_the_hosts_loopback() -> None:
    assert 'iifname "dgab" ip daddr 127.0.0.0/8 drop' in RULES.text({})


def test_host_access_removes_the_rule_that_blocks_the_host() -> None:
    closed = 'iifname "dgab" goto refuse'
    assert closed in RULES.text({})
    opened = Rules("t", "dgab", RULES.subnet, (), host_access=True)
    assert closed not in opened.text({})


def test_traffic_to_denied_networks_is_dropped() -> None:
    deny = (IPv4Network("169.254.0.0/16"), IPv4Network("192.168.0.0/16"))
    text = Rules("t", "dgab", RULES.subnet, deny, host_access=True).text({})
    assert 'iifname "dgab" ip daddr { 169.254.0.0/16, 192.168.0.0/16 } drop' in text


def test_only_an_explicit_egress_rule_opens_a_restricted_network() -> None:
    named, all_of_them = ((0xA9FEA9FE, 0xA9FEA9FE), (0, 2**32 - 1))
    closed = replace(RULES, unless_named=(IPv4Network("169.254.0.0/16"),))
    limits = {
        "10.1.0.2": [Destination((6, 6), named, (80, 80))],
        "10.1.0.3": [Destination((6, 6), all_of_them, (0, 65535))],
    }
    only = "10.1.0.2 . 6 . 169.254.169.254 . 80"
    assert f"elements = {{ {only} }}" in closed.text({}, limits)
    added = limit_changes("t", {}, limits, closed.unless_named)
    assert f"add element inet t named {{ {only} }}" in added


def test_unchanged_port_map_produces_no_nft_command() -> None:
    assert changes("t", WEB, dict(WEB)) == ""


def test_several_new_ports_are_added_with_one_nft_command() -> None:
    more = {**WEB, 61003: ("10.1.0.4", 1), 61002: ("10.1.0.3", 2)}
    assert changes("t", WEB, more) == (
        "add element inet t ports { 61002 : 10.1.0.3 . 2, 61003 : 10.1.0.4 . 1 }\n"
    )


def test_port_with_a_new_target_is_deleted_before_it_is_added_again() -> None:
    assert changes("t", WEB, {61001: ("10.1.0.9", 80)}) == (
        "delete element inet t ports { 61001 }\n"
        "add element inet t ports { 61001 : 10.1.0.9 . 80 }\n"
    )


def test_forwarding_between_the_hosts_own_interfaces_is_dropped() -> None:
    links = ("eth0", "eth1")
    closed = Rules("t", "dgab", RULES.subnet, (), host_access=True, closed_links=links)
    assert 'iifname { "eth0", "eth1" } oifname { "eth0", "eth1" } drop' in closed.text({})
    assert "oifname { " not in RULES.text({})


def test_only_containers_with_egress_rules_may_use_non_uplink_interfaces() -> None:
    rules = Rules("t", "dgab", RULES.subnet, (), host_access=True, uplinks=("eth0",))
    assert (
        'iifname "dgab" ct state new ct status & dnat == 0 ip saddr != @limited'
        ' oifname != { "dgab", "eth0" } goto refuse'
    ) in rules.text({})


def test_nft_listing_is_parsed_into_rule_count_and_ports() -> None:
    concat = {"concat": ["10.1.0.2", 8080]}
    entries = [
        {"metainfo": {}},
        {"table": {"name": "t"}},
        {"map": {"name": "ports", "elem": [[61001, concat]]}},
        {"chain": {"name": "early"}},
        {"rule": {"chain": "early"}},
        {"rule": {"chain": "early"}},
    ]
    assert listed(json.dumps({"nftables": entries})) == (2, WEB)
    assert listed(json.dumps({"nftables": entries[:2]})) == (0, {})


def test_service_ports_are_open_only_to_containers() -> None:
    assert "redirect" not in RULES.text({})
    text = replace(
        RULES, services=ServicePorts("240.0.0.0/5", 9999, 9998), gateway="10.1.0.1"
    ).text({})
    assert 'iifname "dgab" ip daddr 240.0.0.0/5 meta l4proto tcp redirect to :9999' in text
    assert 'iifname "dgab" ip daddr 10.1.0.1 udp dport 53 redirect to :9998' in text
    assert "ip daddr 10.1.0.1 meta l4proto { tcp, udp } th dport { 9999, 9998 } drop" in text
