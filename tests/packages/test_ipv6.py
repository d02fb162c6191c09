"""Follows the IPv6 page, and uses each kind of connection on IPv6-only and dual-stack machines."""

import json
import re
import socket
import subprocess

import pytest

from tests.cluster.waiting import until
from tests.packages.machines.site import GATEWAY, GATEWAY6
from tests.packages.pages import follow
from tests.packages.services.outside_servers import OUTSIDE6, outside_servers
from tests.packages.services.request_load import no_request_lost, request_failure

pytestmark = [pytest.mark.root, pytest.mark.cluster]

PAGE = "docs/howto/ipv6.md"
SERVER = "httpd -f -p 0.0.0.0:8080 -h /www"
UDP_ECHO = """
from socket import *
server = socket(AF_INET6, SOCK_DGRAM)
server.bind(("::", 53))
print("ready")
while client := server.recvfrom(99)[1]:
    server.sendto(client[0].encode(), client)
"""


@pytest.fixture(scope="module")
def ipv6_site(module_site):
    with outside_servers(module_site):
        for number in (1, 2, 3):
            module_site.boot(f"m{number}", number, ipv4=False, data_mb=4000)
        follow(module_site, PAGE, "## Create a cluster on IPv6-only machines")
        follow(module_site, PAGE, "## Run a service")
        module_site.hosts["m1"].run(f"diegod config set host-port-clients {GATEWAY6}")
        yield module_site


@pytest.fixture
def m1(ipv6_site):
    return ipv6_site.hosts["m1"]


def fetch(client, container, *authorities):
    """Return the first line of each server's response, or "" if the container gets none."""
    script = "".join(f'echo "$(timeout 3 wget -qO- http://{a}/ | head -1)";' for a in authorities)
    return client.run(f"diegod {container} -- sh -c '{script}'").stdout.splitlines()


def places(client, lrp):
    """Return each instance's machine address and host port."""
    shown = json.loads(client.run(f"diegod lrp show {lrp} -o json").stdout)
    infos = [each["net_info"] for each in shown["instances"] if not each["stopping"]]
    return sorted((each["address"], each["ports"][0]["host_port"]) for each in infos)


def host_at(site, address):
    return next(each for each in site.hosts.values() if each.address6 == address)


def reconfigure(host, settings):
    host.run("cat >> /etc/diegod/diegod.toml", input=settings)
    host.run("systemctl try-restart diegod-cell diegod-router")


def udp_socket(site):
    with site.switch.entered():
        opened = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    opened.settimeout(30)
    return opened


def assert_bulk_transfers(m1):
    for index in range(3):
        m1.run(f"diegod exec web/{index} -- dd if=/dev/zero of=/www/big bs=1M count=4")
    script = "for n in 0 1 2; do timeout 30 wget -qO- $n.web:8080/big | wc -c; done"
    command = f"diegod task run -- sh -c '{script}'"
    until("all data arrives", lambda: m1.run(command).stdout.split() == [str(4 << 20)] * 3, 60)


def test_the_cluster_is_healthy(m1):
    until("healthy", lambda: not m1.run("diegod status --check", check=False).returncode, 60)


def test_containers_exchange_full_packets_over_vxlan(m1):
    assert len({address for address, _ in places(m1, "web")}) == 3
    assert "mtu 1430" in m1.run("ip link show type vxlan").stdout
    assert_bulk_transfers(m1)


def test_a_container_reaches_outside_servers_but_not_its_host(m1):
    got = fetch(m1, "task run --on m1", "outside.test", "[fd00::1]")
    assert got == ["fd00::1", ""]
    attempt = m1.run(f"diegod task run -- nc -w 3 {GATEWAY} 80", check=False)
    assert "Connection refused" in attempt.stdout + attempt.stderr


@pytest.mark.parametrize(
    ("restriction", "expected"),
    [
        (f"egress_rules: [{{protocol: tcp, destinations: ['{OUTSIDE6}/64']}}]", [True, False]),
        ("egress_rules: [{destinations: [0.0.0.0/0]}]", [False, False]),
        ("egress_rules: [{protocol: tcp, ports: ['80']}]", [True, True]),
        ("container: {internal: true}", [False, False]),
    ],
)
def test_egress_restrictions_apply(m1, restriction, expected):
    spec = "kind: lrp\nprocess_guid: limited\ninstances: 1\nrootfs: preloaded:busybox\n"
    spec += f"action: {{run: {{path: sleep, args: ['999']}}}}\n{restriction}\n"
    m1.run("diegod apply -", input=spec)
    got = fetch(m1, "exec limited", "outside.test", f"[{GATEWAY6}]")
    m1.run("diegod lrp rm limited")
    assert list(map(bool, got)) == expected


def test_an_isolated_domain_is_closed_at_ipv6_addresses(ipv6_site, m1):
    for host in ipv6_site.hosts.values():  # see the page's limitations
        host.run("sysctl -e net.bridge.bridge-nf-call-ip6tables=0")
    m1.run("diegod domain isolate shop --off")
    m1.run(f"diegod lrp run db -d shop -p 0:8080 -p 7000-7001:8080-8081 -- {SERVER}")
    [(address, port)] = places(m1, "db")
    targets = (f"[{address}]:{port}", f"[{address}]:7000")
    callers = [f"exec web/{index}" for index in range(3)]
    assert all(all(fetch(m1, caller, *targets)) for caller in callers)
    m1.run("diegod domain isolate shop")
    until("closed", lambda: not any(any(fetch(m1, caller, *targets)) for caller in callers), 60)
    assert all(fetch(m1, "task run -d shop", *targets))


def test_a_published_udp_port_accepts_ipv6_clients(ipv6_site, m1):
    m1.run("diegod lrp run udp -p 7100:53/udp -p 7200-7201:52-53/udp -- sleep 999")
    [(address, _)] = places(m1, "udp")
    host = host_at(ipv6_site, address)
    pid = host.run("pgrep -nxf 'sleep 999'").stdout.strip()
    server = host.start(f"nsenter -n -t {pid} python3 -uc '{UDP_ECHO}'", stdout=subprocess.PIPE)
    server.stdout.readline()
    for port in (7100, 7201):
        with udp_socket(ipv6_site) as client:
            client.connect((address, port))
            client.send(b"request")
            assert client.recv(512).decode() == GATEWAY6


def test_images_are_copied_and_volumes_move(m1):
    m1.run("mkdir -p root/bin; cp /bin/busybox root/bin/sh; tar -C root -cf root.tar .")
    m1.run("diegod image import root.tar --name own:1 --cmd /bin/sh --wait")
    for cell in ("m1", "m2", "m3"):
        assert (
            m1.run(f"diegod task run --on {cell} --image own:1 -- sh -c 'echo ok'").stdout == "ok\n"
        )
    m1.run("diegod volume create data --size 10 --cell m2")
    m1.run("diegod task run -v data:/data -- sh -c 'echo row > /data/file'")
    m1.run("diegod volume move data m3 --yes")
    assert m1.run("diegod task run --on m3 -v data:/data -- cat /data/file").stdout == "row\n"


def test_metrics_logs_and_the_dashboard_work_over_ipv6(ipv6_site, m1):
    with udp_socket(ipv6_site) as syslog:
        syslog.bind((GATEWAY6, 514))
        telemetry = f'metrics = "[fd00::3]:9100"\nlog_to = "syslog://[{GATEWAY6}]:514"'
        reconfigure(ipv6_site.hosts["m3"], f"[telemetry]\n{telemetry}\n")
        assert b"diegod-" in syslog.recv(65536)
    assert "diegod_" in m1.run("curl -fsS 'http://[fd00::3]:9100/metrics'").stdout
    command = "DIEGOD_DASHBOARD__LISTEN='[::1]:8900' diegod dashboard --print-url"
    url = m1.start(command, stdout=subprocess.PIPE).stdout.readline().strip()
    assert url.startswith("http://[::1]:8900/")
    assert "<html" in m1.run(f"curl -fsSL -b '' '{url}'").stdout


def test_a_cell_restart_and_a_rolling_update_lose_no_request(ipv6_site, m1):
    with no_request_lost(ipv6_site, "fd00::1"):
        ipv6_site.hosts["m2"].run("systemctl restart diegod-cell")
        m1.run("diegod lrp update web -e VERSION=2")


def test_the_cell_repairs_its_relay_and_its_rules(ipv6_site, m1):
    address, port = places(m1, "web")[0]
    host = host_at(ipv6_site, address)
    [pid] = re.findall(r"(\d+) \S*haproxy .*ipv6-relay", host.run("ps -eo pid,args").stdout)
    host.run(f"kill -9 {pid}; echo 0 > /proc/sys/net/ipv6/conf/all/forwarding; nft flush ruleset")
    until("the port is open", lambda: not request_failure(ipv6_site, address, port), 60)
    assert fetch(m1, f"task run --on {host.name}", "outside.test") == [address]


def test_ipv6_works_with_the_documented_ufw_rules(ipv6_site, m1):
    ipv6_site.hosts["m2"].run(
        "ufw allow proto tcp from fd00::/64 to any port 8889,8892,9016,1801,61000:62999;"
        "ufw allow proto udp from fd00::/64 to any port 8473,51820; ufw --force enable"
    )
    until("open", lambda: fetch(m1, "task run --on m2", "outside.test") == ["fd00::2"], 60)
    assert not any(request_failure(ipv6_site, *each) for each in places(m1, "web"))


def test_containers_exchange_full_packets_over_wireguard(ipv6_site, m1):
    for host in ipv6_site.hosts.values():
        reconfigure(host, '[network]\nmesh = "wireguard"\n')
    until("routed", lambda: m1.run("ip route show proto 173").stdout.count("dev diegod-") == 2, 60)
    assert re.search(r"diegod-.* mtu 1420", m1.run("ip link").stdout)
    assert_bulk_transfers(m1)
    until("the router uses the mesh", lambda: not request_failure(ipv6_site, "fd00::1"), 60)


def test_a_dual_stack_machine_enables_ipv6_for_running_containers(site):
    with outside_servers(site):
        m1 = site.boot("m1", 1, data_mb=4000)
        m1.run("diegod init prod --host 10.0.0.1 --role bbs --role cell --role router")
        flags = "--port 8080 -p 7000-7001:8080-8081 --check http:8080 --route web.example.com"
        m1.run(f"diegod lrp run web {flags} -- {SERVER}")
        until("the route is served", lambda: not request_failure(site, m1.address6))
        assert request_failure(site, m1.address6, 7000)
        servers = (GATEWAY, f"[{OUTSIDE6}]", f"[{GATEWAY6}]")
        assert fetch(m1, "exec web", *servers) == [m1.address, "", ""]

        with no_request_lost(site, m1.address, m1.address6):
            follow(site, PAGE, "## Enable IPv6 on a dual-stack machine")
        assert fetch(m1, "exec web", *servers) == [m1.address, m1.address6, m1.address6]
        assert not any(request_failure(site, each, 7000) for each in (m1.address, m1.address6))
        assert m1.run("cat /proc/sys/net/ipv6/conf/eth0/accept_ra").stdout == "2\n"

        reconfigure(m1, f'deny = ["{OUTSIDE6}"]\n')
        assert fetch(m1, "exec web", *servers) == [m1.address, "", m1.address6]

        m1.run("sed -i /^ipv6/d /etc/diegod/diegod.toml; systemctl restart diegod-cell")
        assert fetch(m1, "exec web", *servers) == [m1.address, "", ""]
        assert m1.run("cat /proc/sys/net/ipv6/conf/all/forwarding").stdout == "0\n"


def test_the_docker_backend_serves_routes_and_reports_its_limitation(site):
    m1 = site.boot("m1", 1, ipv4=False, data_mb=4000)
    m1.run("systemctl start docker")
    m1.run(
        "diegod init prod --host '[FD00::01]' --backend docker --role bbs --role cell --role router"
    )
    m1.run(f"diegod lrp run web --port 8080 --check http:8080 --route web.example.com -- {SERVER}")
    until("the route is served", lambda: not request_failure(site, m1.address6))
    until("a warning", lambda: "have only IPv4" in m1.run("diegod status 2>&1").stdout)
