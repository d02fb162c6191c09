"""`join`, `machine add` and `upgrade run` set up WireGuard between public addresses.

The addresses exist only in the site's namespaces, which reach nothing else.
"""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from diegod import __version__
from tests.cluster import steady_client
from tests.cluster.captured_packets import captured
from tests.cluster.machines import Machine
from tests.cluster.waiting import until
from tests.packages.machines.installed import layers_with
from tests.packages.releases import FORMAT_7_COMMIT, package_of

pytestmark = [pytest.mark.root, pytest.mark.cluster]

#: The volume places the only instance on m2.
WEB = (
    "diegod volume create web --size 8 --cell m2; diegod lrp run web --mount source=web,target=/v "
    "--port 8080 --check http:8080 --publish 80:8080 -- httpd -f -p 8080 -h /www"
)
WALL = "table ip wall { chain in { type filter hook input priority 0; udp dport 51820 drop; }; }"
OPEN = "nft delete table ip wall"


def boot(site, name, number):
    host = site.boot(name, number, ipv6=False)
    host.address = f"11.78.0.{number}"
    host.network.run(f"ip address add {host.address}/24 dev eth0")
    return host


def join(first, host, role="cell"):
    token = first.run(f"diegod token create --role {role}").stdout
    return host.run(f"diegod join {first.address}:8889 --token-file -", input=token, check=False)


def await_health(host):
    until("health", lambda: not host.run("diegod status --check", check=False).returncode, 90)


def problems(host):
    return json.loads(host.run("diegod status -o json").stdout)["problems"]


def is_served(router):
    request = f"curl -f -m 2 -H 'Cookie: canary' {router.address}"
    return not router.run(request, check=False).returncode


def is_plain(router, cell):
    with captured(Machine(cell.pid, cell.address)) as packets:
        until("the route", lambda: is_served(router), 60)
    return any(b"canary" in each for each in packets)


def test_a_second_machine_joins_with_wireguard_and_never_without(site):
    m1, m2, r3 = boot(site, "m1", 1), boot(site, "m2", 2), boot(site, "r3", 3)
    m1.run(f"diegod init prod --host {m1.address} --role bbs --role cell --role router")
    await_health(m1)
    assert not m1.run("wg show interfaces").stdout
    assert "51820" not in m1.run("diegod doctor", check=False).stdout
    for host in (m1, m2):  # ufw needs no rule for WireGuard, because both sides send
        host.run("systemctl enable --now ufw; ufw allow 22,80,1801,8889,8892,9016/tcp")
        host.run("ufw --force enable")
    site.allow_ssh(m1, m2)
    m2.run(f"nft '{WALL}'")

    failed = m1.run(f"diegod machine add root@{m2.address}", check=False)
    print(failed.stderr)
    assert failed.returncode == 1
    assert "UDP port 51820" in failed.stderr
    m1.run(WEB)
    with captured(Machine(m2.pid, m2.address)) as packets:
        assert not is_served(m1)
    assert not any(b"canary" in each for each in packets)
    m2.run(OPEN)
    print(m1.run(f"diegod machine add root@{m2.address}").stderr)
    assert not is_plain(m1, m2)
    assert "WireGuard" in m1.run("diegod doctor", check=False).stdout

    r3.run("mv /usr/bin/wg /root")
    failed = join(m1, r3, "router")
    print(failed.stderr)
    assert failed.returncode == 1
    assert "apt-get install wireguard-tools" in failed.stderr
    assert not is_served(r3)
    r3.run("mv /root/wg /usr/bin")
    assert not is_plain(r3, m2)
    await_health(m1)

    m2.shut_down()
    m2 = boot(site, "m2", 2)
    assert not is_plain(r3, m2)
    m4 = boot(site, "m4", 4)
    joined = join(m1, m4)
    assert joined.returncode == 0, joined.stderr
    await_health(m1)


def test_an_upgrade_converts_each_pair_as_soon_as_it_can(site, package, tmp_path_factory):
    previous = package_of(FORMAT_7_COMMIT, tmp_path_factory.mktemp("source"))
    site.layers = layers_with(previous, tmp_path_factory.mktemp("previous"))
    m1, m2, r3 = boot(site, "m1", 1), boot(site, "m2", 2), boot(site, "r3", 3)
    m1.run(f"diegod init prod --host {m1.address} --role bbs --role cell --role router")
    assert [join(m1, m2).returncode, join(m1, r3, "router").returncode] == [0, 0]
    site.allow_ssh(m1, m1, m2, r3)
    shutil.copy(package, m1.path("/root"))
    m1.run(WEB)
    assert is_plain(m1, m2)
    assert is_plain(r3, m2)
    await_health(m1)
    r3.run(f"nft '{WALL}'")
    visitor = boot(site, "visitor", 100)
    visitor.run("cat > client.py", input=Path(steady_client.__file__).read_text())
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    clients = [visitor.start(f"python3 client.py {e.address} 80 0.05", **pipes) for e in (m1, r3)]

    m1.run(f"echo {r3.address} r3 >> /etc/hosts; ssh-keyscan r3 >> .ssh/known_hosts")
    printed = m1.run("diegod upgrade run -y diegod_*.deb --stable-for 3s", timeout_s=900).stderr
    print(printed)
    assert f"upgraded to {__version__}" in printed
    assert "UDP port 51820" in printed
    assert not is_plain(m1, m2)
    assert is_plain(r3, m2)
    assert [(each["kind"], each["about"]) for each in problems(m1)] == [
        ("unencrypted", "router/r3")
    ]
    assert m1.run("diegod status --check", check=False).returncode == 1
    m1.run("diegod upgrade run --dry-run")

    r3.run(OPEN)
    assert "now uses WireGuard" in m1.run("diegod upgrade run").stderr
    assert not is_plain(r3, m2)
    await_health(m1)
    for each in clients:
        result = json.loads(each.communicate()[0])
        assert result["answered"]
        assert result["lost"] == []

    r3.shut_down()
    m2.run(f"nft '{WALL}'")
    r3 = boot(site, "r3", 3)
    until("the alarm", lambda: "router/r3" in [each["about"] for each in problems(m1)], 90)
    assert not is_served(r3)  # a converted machine does not fall back
