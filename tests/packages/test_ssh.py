"""A server that only SSH and HTTP reach: its set-up, and the tunnel through the following weeks."""

import json
import shutil
import subprocess

import pytest

from diegod.client.ssh.connection import IDLE_S
from tests.cluster.waiting import until
from tests.packages.machines.cloud import Cloud
from tests.packages.machines.reboots import run_with_reboots
from tests.packages.machines.rented_servers import DEBIAN_12, install_packages
from tests.packages.releases import with_version
from tests.packages.services.ssh_server import (
    PASSWORD,
    SUDO_PROMPT,
    enable_ufw,
    require_sudo_password,
    ssh_logins,
)

pytestmark = [pytest.mark.root, pytest.mark.cluster]

PUBLIC = "203.0.113.7"
INIT = f"diegod machine init admin@{PUBLIC}"
WEB = "diegod lrp run web --port 80 --route web.test -- sh -c 'echo hi >/tmp/x; httpd -f -h /tmp'"
#: The other modules would change the kernel or the disks, which the machines share with the host.
CLOUD_INIT = """
datasource_list: [NoCloud]
network: {config: disabled}
cloud_init_modules: []
cloud_config_modules: [runcmd]
cloud_final_modules: [scripts-user]
runcmd: [sleep 30, touch /run/provisioned]
system_info: {distro: debian}
"""
#: Runs a task for each line of its input, on one connection.
SDK = """
import sys, diegod.sdk
with diegod.sdk.connect() as cluster:
    for line in sys.stdin:
        print(cluster.run("preloaded:busybox", ["echo", line.strip()]).stdout.strip(), flush=True)
"""


@pytest.fixture
def cloud(site):
    created = Cloud(site)
    created.publish(server := site.boot("m1", 1, ipv6=False), PUBLIC)
    enable_ufw(server)
    return created


def warnings(done):
    print(done.stderr)
    return [line for line in done.stderr.splitlines() if line.startswith("warning")]


def uses_ssh(laptop):
    return "ssh" in json.loads(laptop.run("diegod context show -o json").stdout)


def has_ssh_process(laptop):
    return laptop.run("pidof ssh", check=False).returncode == 0


def ask(program, text):
    print(text, file=program.stdin, flush=True)
    assert program.stdout.readline() == f"{text}\n"


def test_the_tunnel_carries_all_commands_reconnects_and_closes(site, cloud):
    laptop, server = cloud.laptop, site.hosts["m1"]
    laptop.run("mv .ssh/id_ed25519 key.pem")
    laptop.run(f"{INIT} --ssh 'ssh -i key.pem'; {INIT} --ssh 'ssh -i key.pem'")
    laptop.run(f"cd /; {WEB}; for n in $(seq 7); do diegod ps; done")
    assert laptop.run("diegod exec web -- cat /tmp/x").stdout == "hi\n"
    laptop.start("timeout 20 diegod port-forward web 8000:80", stderr=subprocess.DEVNULL)
    assert laptop.run("curl -s --retry 9 --retry-connrefused 127.0.0.1:8000/x").stdout == "hi\n"
    laptop.run("diegod upgrade check; diegod bbs compact; diegod context refresh")
    assert json.loads(laptop.run("diegod version -o json").stdout)["server"]
    assert ssh_logins(server) == 1
    assert "handshake" not in server.journal(1000).lower()

    laptop.run("diegod user add ci --role operator")
    created = laptop.run("diegod user credentials ci")
    assert f"the pipeline needs TCP access to {PUBLIC}:8889" in created.stderr
    shown = laptop.run(f"DIEGOD_CREDENTIALS={created.stdout.strip()} diegod context show").stdout
    assert f"{PUBLIC}:8889" in shown
    assert "127.0.0.1" not in shown
    assert "bob needs TCP access" in laptop.run("diegod ca issue user bob").stderr

    laptop.path("/root/tasks.py").write_text(SDK)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    program = laptop.start("/opt/diegod/bin/python3 tasks.py", **pipes)
    ask(program, "first")
    laptop.run("kill $(pidof ssh)")
    ask(program, "after ssh was killed")
    server.shut_down()
    failed = laptop.run("diegod ps", check=False)
    assert (failed.returncode, failed.stderr.count("\n")) == (5, 1)
    assert f"cannot connect to admin@{PUBLIC} over SSH" in failed.stderr
    server = site.boot("m1", 1, ipv6=False)
    server.run("systemctl is-system-running --wait")
    laptop.run("for n in $(seq 8); do diegod version & done; wait")
    ask(program, "after a reboot")
    assert ssh_logins(server) == 3

    # The laptop moves to another network, so the old connection gets no response.
    port = laptop.run("ss -Htn dport = :22").stdout.split()[3].rpartition(":")[2]
    site.switch.run(f"nft insert rule ip cloud firewall tcp sport {port} drop")
    assert laptop.run("diegod task run echo moved").stdout == "moved\n"

    server.run("systemctl stop diegod-control")
    failed = laptop.run("diegod ps", check=False)
    assert failed.returncode == 5
    assert "systemctl status diegod-control" in failed.stderr
    server.run("systemctl start diegod-control")
    until("the tunnel closes", lambda: not has_ssh_process(laptop), 2 * IDLE_S + 60)
    ask(program, "after an idle time")


def test_the_server_is_rebooted_and_upgraded_through_the_tunnel(site, cloud, package, tmp_path):
    laptop = cloud.laptop
    laptop.run(f"mv .ssh/id_ed25519 key.pem; {INIT} --ssh 'ssh -i key.pem'; {WEB}")
    assert run_with_reboots(site, laptop, "diegod machine reboot m1 -y")[1] == ["m1"]
    shutil.copy(with_version(package, "99.0.0", tmp_path), laptop.path("/root/next.deb"))
    laptop.run("dpkg -i next.deb")
    require_sudo_password(site.hosts["m1"])
    upgrade = "diegod upgrade run next.deb -y --stable-for 5s"
    status, screen = laptop.run_in_terminal(upgrade, SUDO_PROMPT, PASSWORD)
    assert status == 0, screen
    assert "99.0.0" in site.hosts["m1"].run("diegod --version").stdout
    assert laptop.run(f"curl -fsS -H 'Host: web.test' {PUBLIC}/x").stdout == "hi\n"


def test_a_slow_upload_does_not_interrupt_other_calls(site, cloud):
    laptop = cloud.laptop
    laptop.run(INIT)
    laptop.run(
        "mkdir big; head -c 6M /dev/urandom > big/data; tar -C big -cf big.tar .;"
        "tc qdisc add dev eth0 root tbf rate 1mbit burst 16k latency 200ms"
    )
    upload = laptop.start("diegod image import big.tar --name big")
    while upload.poll() is None:
        laptop.run("diegod ps")
    assert upload.returncode == 0


def test_setup_works_if_ssh_cannot_share_its_connection(site, cloud):
    """That is so on Windows."""
    laptop, server = cloud.laptop, site.hosts["m1"]
    laptop.run(f"{INIT} --ssh 'ssh -o ControlPath=none'", timeout_s=600)
    logins = ssh_logins(server)
    assert logins > 6
    laptop.run("for n in $(seq 7); do diegod ps; done")
    assert ssh_logins(server) <= logins + 1
    until("the tunnel closes", lambda: not has_ssh_process(laptop), IDLE_S + 30)

    # `timeout` interrupts the whole process group, as Ctrl-C does.
    laptop.run("timeout --signal INT 10 diegod events --follow", check=False)
    logins = ssh_logins(server)
    laptop.run("diegod ps")
    assert ssh_logins(server) == logins


def test_setup_waits_for_cloud_init(site, cloud):
    server = site.hosts["m1"]
    install_packages(server, DEBIAN_12, "cloud-init")
    server.run("cat > /etc/cloud/cloud.cfg", input=CLOUD_INIT)
    server.run("mkdir -p /var/lib/cloud/seed/nocloud; cd $_; touch user-data meta-data")
    server.shut_down()
    server = site.boot("m1", 1, ipv6=False)
    until("sshd runs", lambda: server.run("pidof sshd", check=False).stdout, 60)
    assert "waiting for cloud-init" in cloud.laptop.run(INIT).stderr
    server.run("[ -e /run/provisioned ]; [ /etc/diegod/diegod.toml -nt /run/provisioned ]")


def test_setup_names_each_obstacle_with_its_fix(site, cloud):
    laptop, server = cloud.laptop, site.hosts["m1"]
    require_sudo_password(server)
    failed = laptop.run(INIT, check=False)
    assert failed.returncode == 1
    assert "needs a password" in failed.stderr
    status, screen = laptop.run_in_terminal(INIT, SUDO_PROMPT, "a", "b", "c")
    assert (status, "has rejected the password" in screen) == (1, True)
    status, screen = laptop.run_in_terminal(INIT, SUDO_PROMPT, "\x03")
    assert (status, "Traceback" in screen) == (130, False)

    server.run("echo AllowTcpForwarding no > /etc/ssh/sshd_config.d/x.conf; systemctl restart ssh")
    laptop.run("kill $(pidof ssh)")
    status, screen = laptop.run_in_terminal(INIT, SUDO_PROMPT, "wrong", PASSWORD)
    assert (status, "AllowTcpForwarding yes" in screen) == (5, True)
    assert PASSWORD not in screen + server.run("journalctl").stdout
    server.run("rm /etc/ssh/sshd_config.d/x.conf; systemctl restart ssh")
    server.run("echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin")

    # The server's firewall rejects port 443 as a host without a listener would.
    cloud.admit_only(22, 443)
    server.run("ufw insert 1 reject 443/tcp")
    cloud.serve_dns("apps.example.com", "203.0.113.99")
    http, https, dns = warnings(laptop.run(f"{INIT} --apps-domain apps.example.com"))
    assert ("ufw allow 80/tcp" in http, "ufw allow 443/tcp" in https) == (True, True)
    assert "points at 203.0.113.99" in dns
    assert uses_ssh(laptop)

    cloud.admit_only(22, 80, 443, 8889)
    server.run("ufw delete reject 443/tcp; ufw allow 8889/tcp")
    cloud.serve_dns("apps.example.com", PUBLIC, "2001:db8::1")
    (dns,) = warnings(laptop.run(INIT))
    assert "AAAA" in dns
    cloud.serve_dns("apps.example.com", PUBLIC)
    assert not warnings(laptop.run(INIT))
    assert not uses_ssh(laptop)


def test_a_cluster_grows_and_replaces_its_ca_through_the_tunnel(site, cloud):
    laptop = cloud.laptop
    cloud.publish(site.boot("m2", 2, ipv6=False), "203.0.113.8")
    site.hosts["m1"].run("ufw allow from 10.0.0.0/24")
    cloud.admit_only(22, 80, 443)
    laptop.run(f"{INIT}; diegod machine add admin@203.0.113.8 --role bbs --role cell")
    until("m2 leads", lambda: not laptop.run("diegod bbs transfer m2", check=False).returncode, 60)
    assert laptop.run("diegod task run --on m2 echo forwarded").stdout == "forwarded\n"
    checks = laptop.run("diegod upgrade check -o json").stdout.splitlines()
    states = {each["check"]: each["state"] for each in map(json.loads, checks)}
    assert (states["member m1"], states["member m2"]) == ("ok", "ok")
    laptop.run("diegod ca rotate --emergency -y; diegod task run true")
    laptop.run("diegod machine init admin@203.0.113.8; diegod task run true")
    assert laptop.run("diegod context show").stdout.count("admin@203.0.113.8") == 1
