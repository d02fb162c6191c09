"""Puts a marked secret wherever users put one, and searches the debug bundle for it."""

import tarfile

import pytest

from tests.packages.pages import follow

pytestmark = [pytest.mark.root, pytest.mark.cluster]

SETTINGS = """
[alerts]
to = ["http://10.0.0.254:9/hooks/CANARY-alert"]
[bbs.backup]
directory = "/var/lib/diegod/backups"
after = ["/bin/false", "--login", "CANARY-hook"]
"""
WORKLOADS = """
printf CANARY-secret > value; diegod secret set db PASSWORD=@value
diegod config set alerts.to json://me:CANARY-cluster@10.0.0.254:9/
diegod lrp run web --port 80 --publish 80:80 -e KEY=CANARY-env -- httpd -f -r CANARY-argument
curl --retry 30 --retry-connrefused --retry-delay 1 http://10.0.0.1/CANARY-path
diegod lrp run crash --detach -e KEY=CANARY-crash -- sh -c 'echo $KEY; exit 1'
diegod task run --callback http://10.0.0.254:9/CANARY-callback -- sh -c 'echo CANARY-log'
diegod task run -- sh -c 'echo CANARY-failure >&2; exit 1' || true
"""


def files_of(host, name):
    with tarfile.open(host.path(f"/root/{name}")) as archive:
        return {
            each.name.partition("/")[2]: archive.extractfile(each).read().decode()
            for each in archive
        }


def test_the_bundle_has_the_state_of_all_machines_and_no_secret(site):
    m1, m2 = site.cluster(2)
    site.allow_ssh(m1, m2)
    for host in (m1, m2):
        host.run("cat >> /etc/diegod/diegod.toml; systemctl restart diegod-control", input=SETTINGS)
    m1.run("mkdir -p /etc/diegod/conf.d; echo 'cell.router = true' > /etc/diegod/conf.d/r.toml")
    m1.run("systemctl restart diegod-cell")
    m1.run(WORKLOADS)

    follow(site, "docs/howto/debug-bundle.md", "# Collect a debug bundle")

    files = files_of(m1, "report.tar.gz")
    key = m1.run("cat /etc/diegod/keys/first.key").stdout.strip()
    lines = [f"{name}: {line}" for name, text in files.items() for line in text.splitlines()]
    assert [line for line in lines if "CANARY" in line or key in line] == []
    assert [line for line in lines if line.startswith("cluster/") and "(exit status" in line] == []
    assert "2 PRESENT" in files["cluster/status.txt"]
    assert "crash" in files["cluster/workloads.txt"]
    assert 'node.id = "m2"' in files["machines/m2/settings.txt"]
    assert "cell.registered" in files["machines/m2/log.txt"]
    assert "10.0.0.2/24" in files["machines/m2/network.txt"]

    m2.power_off()
    m1.run("systemctl stop diegod-control; echo 'CANARY-typo' >> /etc/diegod/diegod.toml")
    m1.run("diegod debug bundle down.tar.gz --host m2=10.0.0.2")
    files = files_of(m1, "down.tar.gz")
    missing = [line.partition(":")[0] for line in files["missing.txt"].splitlines()]
    assert missing == ["the cluster's status", "m1", "m2"]
    assert "bbs.started" in files["machines/m1/log.txt"]
    assert not any("CANARY" in text for text in files.values())
