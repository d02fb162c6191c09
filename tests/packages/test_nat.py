"""Servers behind 1:1 NAT, which a laptop manages from outside, without a flag about addresses."""

import json

import pytest

from tests.cluster.waiting import until
from tests.packages.machines.cloud import Cloud
from tests.packages.pages import follow

pytestmark = [pytest.mark.root, pytest.mark.cluster]

INIT = "diegod machine init admin@203.0.113.7"
ADD = "diegod machine add admin@203.0.113.8 --role bbs --role cell --role router"
WEB = "diegod lrp run web --port 80 --route web.test -- sh -c 'echo hi >/tmp/x; httpd -f -h /tmp'"
BALANCER = """\
defaults
  mode tcp
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen bbs
  bind 198.51.100.100:9000
  server m1 203.0.113.7:8889
  server m2 203.0.113.8:8889
"""


@pytest.fixture
def cloud(site):
    created = Cloud(site)
    for number in (1, 2):
        created.publish(site.boot(f"m{number}", number, ipv6=False), f"203.0.113.{6 + number}")
    return created


def rows(host, command):
    return [json.loads(each) for each in host.run(f"{command} -o json").stdout.splitlines()]


def addresses(laptop):
    return [each["address"] for each in rows(laptop, "diegod bbs members")]


def failure(host, command):
    done = host.run(command, check=False)
    print(done.stderr)
    assert done.returncode == 1
    return done.stderr


def block(host, rule):
    host.run("nft add table ip wall; nft delete table ip wall")
    chain = f"chain input {{ type filter hook input priority 0; {rule} drop; }}"
    if rule:
        host.run("nft -f -", input=f"table ip wall {{\n{chain}\n}}\n")


def check_paths(laptop):
    fetch = "diegod task run --on m2 -- timeout 20 wget -qO- http://web.internal/x"
    assert laptop.run(fetch).stdout == "hi\n"
    for router in ("203.0.113.7", "203.0.113.8"):
        request = f"curl -fsS -m 10 --retry 5 --retry-all-errors -H 'Host: web.test' {router}/x"
        assert laptop.run(request).stdout == "hi\n"
    until("health", lambda: not laptop.run("diegod status --check", check=False).returncode, 90)


def check_client(laptop, diegod):
    assert laptop.run(f"{diegod} task run echo written").stdout == "written\n"
    assert laptop.run(f"{diegod} exec web -- cat /tmp/x").stdout == "hi\n"
    found = {each["check"]: each["state"] for each in rows(laptop, f"{diegod} upgrade check")}
    assert (found["member m1"], found["member m2"]) == ("ok", "ok")


def test_servers_on_one_private_network_use_their_private_addresses(site, cloud):
    laptop, m2 = cloud.laptop, site.hosts["m2"]
    laptop.run(f"{INIT}; {WEB}")
    block(m2, "tcp dport 8892")
    assert "10.0.0.1:8889 cannot reach 10.0.0.2 on these ports: 8892\n" in failure(laptop, ADD)
    assert addresses(laptop) == ["10.0.0.1:8889"]
    block(m2, "udp dport 8473")
    assert "UDP port 8473" in failure(laptop, ADD)
    block(m2, "")
    assert "warning" not in laptop.run(ADD).stderr
    assert addresses(laptop) == ["10.0.0.1:8889", "10.0.0.2:8889"]
    check_paths(laptop)

    laptop.run("diegod bbs transfer m2")
    check_client(laptop, "diegod")
    assert "203.0.113.7:8889, 203.0.113.8:8889\n" in laptop.run("diegod context refresh").stderr
    assert "diegod join 10.0.0." in laptop.run("diegod token create").stderr
    published = laptop.run("diegod run -d --name p -p 8080:80 preloaded:busybox httpd -f").stderr
    assert "http://203.0.113." in published
    laptop.run("diegod upgrade run; diegod bbs compact")

    laptop.run("cat > balancer.cfg; haproxy -D -f balancer.cfg", input=BALANCER)
    check_client(laptop, "DIEGOD_CONTEXT=prod DIEGOD_ADDR=198.51.100.100:9000 diegod")
    site.switch.run("nft insert rule ip cloud firewall tcp dport 8889 drop")
    follow(site, "docs/howto/nat.md", "## Connect through SSH or a load balancer", on="laptop")
    check_client(laptop, "DIEGOD_CONTEXT=prod DIEGOD_ADDR=127.0.0.1:8889 diegod")


def test_servers_of_two_providers_use_their_public_addresses(site, cloud):
    laptop, m1, m2 = cloud.laptop, site.hosts["m1"], site.hosts["m2"]
    cloud.separate(m1, m2)
    laptop.run(f"{INIT}; {WEB}; diegod config set network.mesh wireguard")
    cloud.allow(m2, m1)
    assert "203.0.113.7:8889 cannot reach 10.0.0.2 or 203.0.113.8" in failure(laptop, ADD)
    assert addresses(laptop) == ["10.0.0.1:8889"]
    cloud.allow(m1, m2)
    print(laptop.run(ADD).stderr)
    assert addresses(laptop) == ["203.0.113.7:8889", "203.0.113.8:8889"]
    check_paths(laptop)
    laptop.run("diegod bbs transfer m2")
    check_client(laptop, "diegod")


def test_a_server_works_even_if_it_cannot_reach_its_public_address(site, cloud):
    laptop = cloud.laptop
    laptop.run(f"{INIT} --host 203.0.113.7; {WEB}")
    assert addresses(laptop) == ["203.0.113.7:8889"]
    request = "curl -fsS -m 10 --retry 5 --retry-all-errors -H 'Host: web.test' 203.0.113.7/x"
    assert laptop.run(request).stdout == "hi\n"
    assert laptop.run("diegod exec web -- cat /tmp/x").stdout == "hi\n"
    laptop.run("ssh admin@203.0.113.7 diegod status --check")


def test_a_server_works_after_its_public_address_changes(site, cloud):
    """The server's firewall allows only SSH at first, like that of Oracle's Ubuntu image."""
    laptop = cloud.laptop
    for rule in ("-m state --state ESTABLISHED", "-i lo", "-p tcp --dport 22"):
        site.hosts["m1"].run(f"iptables -A INPUT {rule} -j ACCEPT")
    site.hosts["m1"].run("iptables -A INPUT -j REJECT --reject-with icmp-host-prohibited")
    assert "TCP port 443 of 203.0.113.7 is unreachable" in laptop.run(INIT).stderr
    follow(site, "docs/howto/nat.md", "## Open the server's own firewall")
    assert "unreachable" not in laptop.run(INIT).stderr
    site.switch.run(
        "nft flush map ip cloud private;"
        "nft add element ip cloud private { 203.0.113.77 : 10.0.0.1 }"
    )
    laptop.run("sed -i 's/^203.0.113.7,/203.0.113.77,/' .ssh/known_hosts")
    follow(site, "docs/howto/nat.md", "## When a public address changes", on="laptop")
    laptop.run("diegod task run true; diegod upgrade run")
