"""Replicated volumes during an upgrade, and after the loss of one of two machines."""

import os
import shutil

import pytest

from tests.cluster.waiting import until
from tests.compose.test_volumes import root_file_system
from tests.images.packing import pack, run
from tests.packages.machines.installed import layers_with
from tests.packages.members import wait_for_output, wait_until_healthy
from tests.packages.pages import follow
from tests.packages.releases import FORMAT_5_COMMIT, PREVIOUS_RELEASE, package_of, with_version

pytestmark = [pytest.mark.root, pytest.mark.cluster]
WRITER = "echo start >>/d/log; trap 'echo stop >>/d/log; exit' TERM; while :; do sleep 0.1; done"
SLOW_START = "/etc/systemd/system/diegod-cell.service.d"


def start_database(host):
    """Start a database on a new volume, and return the output of `volume create`."""
    created = host.run("diegod volume create data --replicas 2 --size 20 --cell m1")
    host.run(f'diegod lrp run db -v data:/d -- sh -c "{WRITER}"')
    wait_for_output(host, "diegod volume show data", ": current")
    return created.stderr


def test_an_upgrade_moves_the_primary_before_a_slow_restart(site, package, tmp_path):
    hosts = m1, _, _ = site.cluster(3, data_mb=4000)
    site.allow_ssh(*hosts)
    wait_until_healthy(m1)
    assert "warning" not in start_database(m1)
    assert "would work now" in m1.run("diegod status").stdout
    for host in hosts:
        drop_in = "[Service]\nExecStartPre=sleep 20\n"  # longer than a write lease
        host.run(f"mkdir -p {SLOW_START}; cat >{SLOW_START}/slow.conf", input=drop_in)
    shutil.copy(with_version(package, "99.0.0", tmp_path), m1.path("/root"))
    printed = m1.run("diegod upgrade run diegod_*.deb --stable-for 5s", timeout_s=900).stderr
    print(printed)
    assert "its workloads paused for" in printed
    assert "unexpectedly" not in printed
    log = m1.run("diegod exec db/0 -- cat /d/log").stdout.split()
    assert log == ["start", "stop"] * printed.count("paused for") + ["start"]

    primary = m1.run("diegod lrp ps db -o wide").stdout
    skipped = " ".join(f"--skip {each.name}" for each in hosts if each.name not in primary)
    m1.run("rm diegod_*.deb")
    shutil.copy(with_version(package, "99.0.1", tmp_path), m1.path("/root"))
    forced = f"diegod upgrade run diegod_*.deb --stable-for 5s --ignore volume_primary {skipped}"
    assert "db/0 stopped unexpectedly" in m1.run(forced, timeout_s=600).stderr


def test_an_upgrade_warns_about_data_in_an_image_volume_below_a_volume(
    site, package, tmp_path, tmp_path_factory
):
    previous = package_of(FORMAT_5_COMMIT, tmp_path_factory.mktemp("source"))
    site.layers = layers_with(previous, tmp_path_factory.mktemp("previous"))
    hosts = m1, _, _ = site.cluster(3, data_mb=4000)
    site.allow_ssh(*hosts)
    root = root_file_system(tmp_path / "root")
    (root / "srv/db").mkdir(parents=True)
    os.chown(root / "srv/db", 7, 7)
    pack(tmp_path / "image", "1", root, "--config.volume=/srv/db", "--config.user=7")
    run("tar", "-cf", str(m1.path("/root/image.tar")), "-C", str(tmp_path / "image"), ".")
    m1.run("diegod image import image.tar --name nested:1 --wait")
    for name, replicas in (("plain", 1), ("moved", 2)):
        m1.run(f"diegod volume create {name} --replicas {replicas} --size 20")
        mount = f"source={name},target=/srv,nocopy"  # its mount point for /srv/db belongs to root
        m1.run(f"diegod lrp run {name} --image nested:1 -v {mount} -- sleep 9999")
    wait_for_output(m1, "diegod volume show moved", ": current")
    wait_until_healthy(m1)
    shutil.copy(package_of(PREVIOUS_RELEASE, tmp_path_factory.mktemp("0.6")), m1.path("/root"))
    shutil.copy(package, m1.path("/root"))
    m1.run("diegod upgrade run diegod-*.deb --stable-for 3s --ignore unsaved_data", timeout_s=900)
    wait_until_healthy(m1)

    # The container of 0.4 outlives both upgrades.
    wait_for_output(m1, "diegod upgrade check diegod_*.deb", "LRP plain stores /srv/db")
    m1.run("diegod upgrade run diegod_*.deb --stable-for 3s", timeout_s=900)

    wait_for_output(m1, "diegod status", "LRP plain stores /srv/db")
    assert "deletes that data" in m1.run("diegod lrp restart plain").stderr
    for name in ("moved", "plain"):
        m1.run(f"diegod exec {name} -- sh -c 'echo 42 >/srv/db/table'; diegod lrp restart {name}")
        assert m1.run(f"diegod exec {name} -- cat /srv/db/table").stdout == "42\n"
    until("no warning", lambda: "/srv/db" not in m1.run("diegod status").stdout, 30)


def test_a_primary_resumes_after_the_loss_of_the_other_machine(site):
    m1, m2 = site.cluster(2, data_mb=4000)
    wait_until_healthy(m1, voters=2)
    assert "cannot keep its majority without m1 or m2" in start_database(m1)
    assert "would NOT work now" in m1.run("diegod status --check").stdout
    assert m1.run("diegod volume resume --yes", check=False).returncode == 4

    m2.cut_power()
    wait_for_output(m1, "pgrep -f 'echo [s]tart' || echo fenced", "fenced")
    assert "these machines are off: m2" in m1.run("diegod volume resume", check=False).stderr
    follow(site, "docs/howto/replicated-volumes.md", "### With two machines")
    assert m1.run("diegod exec db/0 -- grep -c start /d/log").stdout == "2\n"
