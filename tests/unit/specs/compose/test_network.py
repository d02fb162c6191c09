"""Where each port of a Compose service is published, and how `network_mode` is converted."""

from pathlib import Path

import pytest

from diegod.models.network.published_ports import port_text
from diegod.specs.compose.assembly import assembled
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.exporting import exported
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition, UpdatePolicy
from tests.unit.specs.compose.projects import definitions, lrp, project, told


def web(folder: Path, keys: str, more: str = "") -> LrpDefinition:
    return lrp(project(folder, f"services:\n  web: {{image: postgres, {keys}}}\n{more}"))


def places(found: LrpDefinition) -> tuple[list[int], list[str], list[int]]:
    """Return the ports on the routers, the ports on the cell, and the declared ports."""
    routed = [each.external_port for each in found.routes.tcp]
    declared = [each.container_port for each in found.ports]
    return routed, list(map(port_text, found.published_ports)), declared


@pytest.mark.parametrize(
    ("ports", "routers", "cell", "declared"),
    [
        ("'127.0.0.1:13000:3000'", [], ["127.0.0.1:13000:3000"], []),
        ("'[::1]:81:80', '::1:82:80'", [], ["[::1]:81:80", "[::1]:82:80"], []),
        ("'0.0.0.0:81:80', '[::]:81:80'", [81], [], [80]),
        ("'5353:53/udp'", [], ["5353:53/udp"], [53]),
        ("'53:53', '53:53/udp'", [], ["53:53", "53:53/udp"], [53]),
        ("'443:443', '443:443/udp'", [443], ["443:443/udp"], [443]),
        ("'8000-8002:9000-9002'", [8000, 8001, 8002], [], [9000, 9001, 9002]),
        ("'30000-30100:30000-30100', '80:80'", [80], ["30000-30100:30000-30100"], [80]),
        ("'10000-10200/udp'", [], ["10000-10200:10000-10200/udp"], []),
        ("'8000-8010:80'", [8000], [], [80]),
        ("{target: 80, published: 81, mode: host}", [], ["81:80"], [80]),
        (
            "{target: 53, published: 54, protocol: udp, host_ip: 10.0.0.1}",
            [],
            ["10.0.0.1:54:53/udp"],
            [],
        ),
        (", ".join(f"'{n}:{n}'" for n in range(1000, 1300)), [], ["1000-1299:1000-1299"], []),
    ],
)
def test_a_port_is_published_on_the_routers_or_on_the_cell(
    tmp_path: Path, ports: str, routers: list[int], cell: list[str], declared: list[int]
) -> None:
    assert places(web(tmp_path, f"ports: [{ports}]")) == (routers, cell, declared)


@pytest.mark.parametrize(
    ("port", "is_breaking"),
    [("'25:25'", True), ("'993:993'", False), ("{target: 25, published: 25, mode: host}", False)],
)
def test_a_mail_server_needs_the_address_of_its_clients(
    tmp_path: Path, port: str, is_breaking: bool
) -> None:
    found = project(tmp_path, f"services: {{mail: {{image: postfix, ports: [{port}]}}}}")
    assert any(each.is_breaking for each in found.log.conversions) == is_breaking


def test_a_bound_port_without_a_number_gets_the_same_one_each_time(tmp_path: Path) -> None:
    first, second = (web(tmp_path, "ports: ['127.0.0.1::80']") for _ in range(2))
    (port,) = first.published_ports
    assert (port.host_ip, port.container_port, first) == ("127.0.0.1", 80, second)
    assert 10_000 <= port.host_port < 20_000


def test_expose_keeps_the_order_of_the_file_and_accepts_a_long_range(tmp_path: Path) -> None:
    found = web(tmp_path, "expose: [90, 1000-5000], ports: ['81:80']")
    assert places(found) == ([81], [], [90, 80])


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ("ports: ['1-3:1-2']", "use ranges of the same length"),
        ("ports: ['example:81:80']", '"example" is not an IP address'),
        ("ports: ['1-30000:1-30000']", "30000 ports, at most 20000"),
        ("ports: ['53:53/udp', '127.0.0.1:53:54/udp']", "127.0.0.1:53/udp is used twice"),
        ("ports: [{target: 80, mode: cell}]", "must be host or ingress"),
        ("network_mode: host, networks: [default]", "cannot be combined with `networks`"),
        ("network_mode: 'service:nobody'", "service nobody is not defined"),
        ("network_mode: 'service:web'", "has a cycle: web -> web"),
        ("network_mode: 'container:gluetun'", "container gluetun is not part of this project"),
        ("network_mode: 'service:vpn', ports: ['80:80']", "move them to that service"),
    ],
)
def test_invalid_input_is_rejected(tmp_path: Path, keys: str, message: str) -> None:
    found = project(tmp_path, f"services:\n  web: {{image: app, {keys}}}\n  vpn: {{image: app}}")
    assert message in " ".join(told(found, Conversion.REFUSED))


@pytest.mark.parametrize(("mode", "declared"), [("host", [80]), ("none", [])])
def test_without_the_bridge_nothing_is_published(
    tmp_path: Path, mode: str, declared: list[int]
) -> None:
    found = web(tmp_path, f"network_mode: {mode}, ports: ['81:80']")
    assert ContainerOptions.NetworkMode.Name(found.container.network_mode) == mode.upper()
    assert places(found) == ([], [], declared)


SHARED = """\
services:
  web: {image: postgres, network_mode: "service:side"}
  side: {image: app, network_mode: "container:tunnel"}
  my.vpn: {image: app, container_name: tunnel, ports: ["127.0.0.1:81:80", "53:53/udp", "53:53"]}
"""


def test_chained_network_modes_resolve_to_the_service_that_owns_the_network(tmp_path: Path) -> None:
    found = project(tmp_path, SHARED)
    assert not lrp(found).ports
    assert lrp(found, "my.vpn").update.order == UpdatePolicy.STOP_FIRST
    lrps = [each for each in assembled(found, {}, prefix="x-") if isinstance(each, LrpDefinition)]
    assert [each.container.network_of for each in lrps] == ["x-my-vpn", "x-my-vpn", ""]


def test_an_exported_project_has_the_same_ports_and_modes(tmp_path: Path) -> None:
    text = f"{SHARED}  hub: {{image: app, network_mode: host, expose: [8123]}}\n"
    text += "  edge: {image: app, ports: [{target: 80, published: 82, mode: host}]}\n"
    text += "  db: {image: app, networks: [back]}\nnetworks: {back: {internal: true}}"
    before = project(tmp_path, text)
    after = project(tmp_path, exported(lrp(before, each.name) for each in before.services)[0])
    for name in definitions(before):
        old, new = lrp(before, name), lrp(after, name)
        assert places(new) == places(old)
        assert new.container.network_mode == old.container.network_mode
        assert new.container.network_of == old.container.network_of
        assert new.container.internal == old.container.internal


@pytest.mark.parametrize(
    ("networks", "is_internal"), [("[back]", True), ("[back, default]", False)]
)
def test_a_service_is_internal_if_all_its_networks_are(
    tmp_path: Path, networks: str, is_internal: bool
) -> None:
    keys = f"networks: {networks}, ports: ['81:80']"
    found = web(tmp_path, keys, "networks: {back: {internal: true}}")
    assert (found.container.internal, not found.routes.tcp) == (is_internal, is_internal)


@pytest.mark.parametrize(
    ("keys", "breaks"),
    [
        ("environment: {URL: 'http://job:80/'}", True),
        ("environment: {DB_HOST: job}", True),
        ("environment: {MODE: job}, command: [run, job]", False),
        ("environment: {TARGET: 's3://job/dump', DB_HOST: db}", False),
        ("environment: {URL: 'postgres://app:pw@db/app'}, networks: [outer]", False),
        ("environment: {A_HOST: resolver, B_HOST: db.other.internal}, networks: [outer]", False),
        ("dns: 10.5.0.2", True),
        ("environment: {UPSTREAM: '10.5.0.2#53'}", True),
        ("environment: {OTHER: 10.5.0.22}", False),
    ],
)
def test_a_missing_name_or_a_static_address_is_breaking_only_if_it_is_used(
    tmp_path: Path, keys: str, breaks: bool
) -> None:
    text = (
        f"services:\n  web: {{image: app, {keys}}}\n"
        "  job: {image: app, deploy: {mode: replicated-job}}\n"
        "  resolver: {image: app, networks: {default: {ipv4_address: 10.5.0.2}}}\n"
        "networks: {outer: {external: true}}\n"
    )
    assert bool(project(tmp_path, text).log.breaking) == breaks
