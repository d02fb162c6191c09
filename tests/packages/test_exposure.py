"""Outsiders reach only what a user has published, on both backends and over IPv4 and IPv6."""

import json
import shutil

import pytest

from tests.cluster.waiting import until
from tests.packages.machines.installed import layers_with
from tests.packages.machines.site import GATEWAY, GATEWAY6
from tests.packages.releases import FORMAT_4_COMMIT, package_of
from tests.packages.services.outsider import (
    USUAL_PORTS,
    doctor_list,
    host_port,
    http_status,
    import_busybox,
    open_ports,
)

pytestmark = [pytest.mark.root, pytest.mark.cluster]

AUTOMATIC = range(61_000, 61_020)
PROJECT = """\
x-server: &server
  image: box
  command: [/bin/httpd, -f, -p, "8000", -h, /www]
  stop_grace_period: 1s
  deploy: {placement: {constraints: [node.hostname == m1]}}
services:
  db: {<<: *server, expose: ["8000"]}
  any: {<<: *server, ports: ["8000"]}
  web: {<<: *server, ports: ["18081:8000"]}
  direct: {<<: *server, ports: [{target: 8000, published: 18082, mode: host}]}
"""
SERVER = "--image box -p 8000 {} -- /bin/httpd -f -p 8000 -h /www"


def deploy(host):
    return host.run(
        "mkdir -p shop; cd shop; cat > compose.yaml; diegod compose up -d", input=PROJECT
    )


def init(site, backend):
    m1 = site.boot("m1", 1)
    if backend == "docker":
        m1.run("systemctl enable --now docker")
    else:
        settings = "[backends.runc]\nipv6 = true\n"
        m1.run("mkdir /etc/diegod/conf.d; cat > /etc/diegod/conf.d/ipv6.toml", input=settings)
    roles = "--role bbs --role cell --role router"
    m1.run(f"diegod init prod --host {m1.address} {roles} --backend {backend}")
    m1.run("systemctl start ssh; diegod config set router.domain apps.test")
    import_busybox(m1)
    return m1


def join(site, m1, name, number, role):
    host = site.boot(name, number)
    token = m1.run(f"diegod token create --role {role}").stdout
    host.run(f"diegod join {m1.address}:8889 --token-file -", input=token)
    return host


def fetch(m1, cell, url, *, hostname="", flags=""):
    """Return what a new container prints for a request. It fails the test if the request hangs."""
    header = f"--header 'Host: {hostname}'" if hostname else ""
    task = f"diegod task run --image box --on {cell} {flags} -- /bin/wget -qO- {header} {url}"
    return m1.run(f"{task} 2>&1", check=False, timeout_s=30).stdout


@pytest.mark.parametrize("backend", ["runc", "docker"])
def test_outsiders_reach_only_published_ports_and_requested_names(site, backend):
    m1 = init(site, backend)
    deploy(m1)
    m1.run(f"diegod lrp run plain {SERVER.format('')}")
    m1.run(f"diegod lrp run named {SERVER.format('--automatic-hostname')}")
    private, public = host_port(m1, "db", "shop"), host_port(m1, "any", "shop")
    published = {18081, 18082, public}
    for address in (m1.address, m1.address6):
        assert open_ports(site, address) == USUAL_PORTS | published
    names = {"named.apps.test", "named.default.apps.test"}
    until("doctor's list", lambda: doctor_list(m1) == (USUAL_PORTS | published, names), 20)
    as_user = m1.run("setpriv --reuid=nobody env HOME=/nonexistent diegod doctor", check=False)
    assert as_user.stdout.startswith("CHECK"), as_user.stderr
    assert http_status(site, m1.address, "named.apps.test") == 200
    assert http_status(site, m1.address, "plain.apps.test") == 404

    # The host itself, another cell's host and a separate router are part of the cluster.
    m2, r1 = join(site, m1, "m2", 2, "cell"), join(site, m1, "r1", 9, "router")
    until("the new router", lambda: http_status(site, r1.address, "named.apps.test") == 200, 30)
    for host in (m1, m2, r1):
        for address in (m1.address, f"[{m1.address6}]"):
            assert host.run(f"curl -gsS http://{address}:{private}").stdout == "hello\n"

    # A container does not pass the filter with the address of its host.
    for cell in ("m1", "m2"):
        assert "refused" in fetch(m1, cell, f"http://{m1.address}:{private}")
        for port in published:
            assert fetch(m1, cell, f"http://{m1.address}:{port}") == "hello\n"

    m1.run("systemctl stop diegod-cell")
    for address in (m1.address, m1.address6):
        assert open_ports(site, address, AUTOMATIC) == {public}
    m1.run("systemctl start diegod-cell")
    assert open_ports(site, m1.address, AUTOMATIC) == {public}
    # The scans can outlast the cell's lease. A task runs only after the agent has registered again.
    assert fetch(m1, "m1", f"http://{m1.address}:{public}").endswith("hello\n")
    assert open_ports(site, m1.address, AUTOMATIC) == {public}

    m1.run(f"diegod config set host-port-clients {GATEWAY} {GATEWAY6}/127")
    private = host_port(m1, "db", "shop")
    for address in (m1.address, m1.address6):
        until("the listed client", lambda a=address: open_ports(site, a, [private]), 30)
    m1.run("diegod config unset host-port-clients")
    until("the port closes", lambda: not open_ports(site, m1.address, [private]), 30)


def test_a_container_reaches_the_router_of_its_machine_and_no_other_host_service(site):
    m1 = init(site, "runc")
    routes = "--route site.test --publish 18081 --publish 22"
    m1.run(f"diegod lrp run web {SERVER.format(routes)}")
    m1.run(f"diegod lrp run admin {SERVER.format(f'--route admin.test --allow-from {m1.address}')}")
    until("the routes", lambda: http_status(site, m1.address, "admin.test") == 403, 30)
    assert m1.run(f"curl -sS -H 'Host: admin.test' {m1.address}").stdout == "hello\n"
    gateway = "--add-host host.docker.internal:host-gateway"
    for address in (m1.address, f"[{m1.address6}]", "host.docker.internal"):
        url = f"http://{address}"
        assert fetch(m1, "m1", url, hostname="site.test", flags=gateway) == "hello\n"
        assert fetch(m1, "m1", f"{url}:18081", flags=gateway) == "hello\n"
        assert "403" in fetch(m1, "m1", url, hostname="admin.test", flags=gateway)
        assert "refused" in fetch(m1, "m1", f"{url}:22", flags=gateway), "sshd has that port"
        assert "refused" in fetch(m1, "m1", f"{url}:8889", flags=gateway)

    closed = {"kind": "task", "task_guid": "closed", "rootfs": "docker://box"}
    closed["action"] = {"run": {"path": "/bin/nc", "args": ["-w3", m1.address, "18081"]}}
    for guid, limit in (
        ("internal", {"container": {"internal": True}}),
        ("egress", {"egress_rules": [{"destinations": ["192.0.2.1"]}]}),
    ):
        m1.run("diegod apply -", input=json.dumps(closed | limit | {"task_guid": guid}))
        assert m1.run(f"diegod task wait {guid}", check=False).returncode == 1
        assert "nc:" in m1.run(f"diegod logs {guid} 2>&1").stdout

    m1.run("ip link add vpn up type veth peer name office; ip link set office up")
    m1.run("ip address add 10.8.0.1/24 dev vpn")
    assert "refused" in fetch(m1, "m1", "http://10.8.0.2")
    assert (
        'uplinks = [\\"eth0\\", \\"vpn\\"]' in m1.run("diegod doctor -o json", check=False).stdout
    )


def test_an_upgrade_leaves_ports_open_until_the_user_closes_them(site, package, tmp_path_factory):
    previous = package_of(FORMAT_4_COMMIT, tmp_path_factory.mktemp("source"))
    site.layers = layers_with(previous, tmp_path_factory.mktemp("previous"))
    m1 = init(site, "runc")
    m1.network.run("ip address add 198.51.100.1 dev eth0")
    deploy(m1)
    m1.run(f"diegod lrp run plain {SERVER.format('')}")
    db, public = host_port(m1, "db", "shop"), host_port(m1, "any", "shop")
    plain, before = host_port(m1, "plain"), open_ports(site, m1.address, AUTOMATIC)
    assert before >= {db, public, plain}
    servers = m1.run("pgrep -x httpd").stdout

    shutil.copy(package, m1.path("/root/diegod.deb"))
    m1.run("apt-get install -y ./diegod.deb")

    def status():
        return m1.run("diegod status", check=False).stdout

    def statuses():
        names = ("db.shop", "web.shop", "plain")
        return [http_status(site, m1.address, f"{name}.apps.test") for name in names]

    until("the warning", lambda: "diegod config set publish-all false" in status(), 60)
    until("the cell's list", lambda: doctor_list(m1)[0] >= before, 30)
    assert open_ports(site, m1.address, AUTOMATIC) == before
    assert statuses() == [200, 200, 200]

    assert "the ports of db that are not listed under `ports` become private" in deploy(m1).stderr
    until("db closes", lambda: open_ports(site, m1.address, AUTOMATIC) == before - {db}, 30)
    until("db loses its name", lambda: statuses() == [404, 200, 200], 30)

    m1.run("diegod config set publish-all false")
    until("all others close", lambda: open_ports(site, m1.address, AUTOMATIC) == {public}, 30)
    until("all lose their names", lambda: statuses() == [404, 404, 404], 30)
    assert "publish-all" not in status()
    assert m1.run("pgrep -x httpd").stdout == servers
