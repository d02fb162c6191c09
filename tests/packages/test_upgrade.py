"""Follows docs/howto/upgrade.md with real packages, apt, sshd and systemd."""

import json
import os
import re
import shutil
import signal
import subprocess
from collections import Counter
from contextlib import ExitStack
from itertools import dropwhile
from pathlib import Path

import pytest

from diegod import __version__
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from tests.cluster import steady_client
from tests.cluster.waiting import until
from tests.packages.machines.installed import layers_with
from tests.packages.members import wait_for_output
from tests.packages.pages import follow
from tests.packages.releases import (
    FORMAT_6_COMMIT,
    FORMAT_7_COMMIT,
    PREVIOUS_RELEASE,
    package_of,
    with_version,
)
from tests.packages.services import app_sources
from tests.push.database_packages import BASE_IMAGE

pytestmark = [pytest.mark.root, pytest.mark.cluster]

PAGE = "docs/howto/upgrade.md"
NEXT = "99.0.0"
RUN = "diegod upgrade run diegod_*.deb"
WEB = "diegod lrp run web -n 3 --port 8080 --check http:8080 {} -- httpd -f -p 8080 -h /www"
PROJECTS = ("shop", "blog")
#: A project whose caller requests the other project's API by its full name.
PROJECT = """
diegod lrp run {project}-api -d {project} -n 2 --port 8080 -- httpd -f -p 8080 -h /www &&
diegod lrp run {project}-caller -d {project} --detach -- sh -c 'while sleep 0.2; do
    wget -qO /dev/null http://{other}-api.{other}.internal:8080/ && echo answered || echo lost
done'
"""
_SQL = ("create table notes as select 'retained' as note;", "select note from notes;")
#: The statements that write to a database of each engine, and that read it.
ENGINES = {"postgres": _SQL, "mariadb": _SQL, "valkey": ("set note retained\n", "get note\n")}


@pytest.fixture(scope="module")
def old_layers(tmp_path_factory):
    old = package_of(PREVIOUS_RELEASE, tmp_path_factory.mktemp("source"))
    return layers_with(old, tmp_path_factory.mktemp("old"))


@pytest.fixture(scope="module")
def next_package(package, tmp_path_factory):
    return with_version(package, NEXT, tmp_path_factory.mktemp("next"))


def versions(*hosts):
    return [host.run("diegod --version").stdout.split()[1] for host in hosts]


def servers(*hosts):
    return [host.run("pgrep -x httpd --oldest", check=False).stdout for host in hosts]


def wait_for_health(host):
    until("health", lambda: not host.run("diegod status --check", check=False).returncode, 90)


def join(first, host, role):
    token = first.run(f"diegod token create --role {role}").stdout
    host.run(f"diegod join {first.address}:8889 --token-file -", input=token)


def upgrade_under_load(site, section, router, package):
    """Follow a section on m1, m2 and m3, and return what its commands printed."""
    members = m1, *_ = [site.hosts[name] for name in ("m1", "m2", "m3")]
    machines, visitor = list(site.hosts.values()), site.boot("visitor", 100)
    site.allow_ssh(*machines)
    shutil.copy(package, m1.path("/root"))
    m1.run(WEB.format("--publish 80:8080"))
    request = f"curl -f {router.address}"
    until("the route", lambda: not visitor.run(request, check=False).returncode, 30)
    before = servers(*members)
    assert __version__ not in versions(*machines)
    visitor.run("cat > client.py", input=Path(steady_client.__file__).read_text())
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    requests = visitor.start(f"python3 client.py {router.address} 80 0.05", **pipes)
    m1.run("diegod ca issue user load --out /mnt/shared/load")
    addresses = " ".join(f"--address {host.address}:8889" for host in members)
    visitor.run(f"diegod context add prod {addresses} --cert /mnt/shared/load --use")
    task = "diegod task run -q -- echo ran 2>&1 || echo failed"
    tasks = visitor.start(f"until [ -e stop ]; do {task}; sleep 3; done", **pipes)

    printed = follow(site, PAGE, section)

    visitor.run("touch stop")
    result, outcomes = json.loads(requests.communicate()[0]), tasks.communicate()[0].splitlines()
    print(*printed, len(result["answered"]), "requests;", Counter(outcomes))
    assert set(versions(*machines)) == {__version__}
    status = json.loads(m1.run("diegod status -o json").stdout)
    assert status["bbs"]["cluster_format"] == CLUSTER_FORMAT
    assert all(before)
    assert servers(*members) == before
    assert result["answered"]
    assert result["lost"] == []
    assert set(outcomes) == {"ran"}
    assert [each["connected"] for each in status["bbs"]["members"]] == [True] * len(members)
    for host in members:
        assert "bbs.quarantined" not in host.run("journalctl -o cat -u diegod-control").stdout
    return printed


@pytest.mark.ci
def test_an_upgrade_from_the_previous_release_loses_no_request(site, package, old_layers):
    site.layers = old_layers
    m1, m2, _ = site.cluster(3)
    join(m1, m2, "router")
    m1.run("diegod config set cell.router true")
    for project, other in (("shop", "blog"), ("blog", "shop")):
        m1.run(PROJECT.format(project=project, other=other))
    m1.run("diegod lrp run old -d wiki -n 0 -e URL=http://shop-api:8080/ -- true")
    until("both projects call each other", lambda: all(calls(m1).values()), 60)
    before = calls(m1)

    printed = upgrade_under_load(site, "## Upgrade all machines", m2, package)

    assert printed[-1].endswith(f"upgraded to {__version__}: m2, m3, m1\n")
    saved = re.search(r"for a week\. On (\w+): (\S+)", printed[-1])
    assert "is intact" in site.hosts[saved[1]].run(f"diegod bbs snapshot verify {saved[2]}").stderr
    assert "use shop-api.shop.internal" in m1.run("diegod upgrade check").stdout
    for project, results in calls(m1).items():
        assert len(results) > len(before[project])
        assert set(results) == {"answered"}
    check_domains_after_the_upgrade(m1)


def calls(host):
    """Return the results of each project's calls, from its first answered one on."""
    logs = {each: host.run(f"diegod logs {each}-caller -d {each}").stdout for each in PROJECTS}
    results = {each: re.findall("answered|lost", log) for each, log in logs.items()}
    return {each: [*dropwhile("lost".__eq__, found)] for each, found in results.items()}


def check_domains_after_the_upgrade(host):
    def reaches(name):
        fetch = f"diegod exec -d blog blog-caller -- wget -qO- http://{name}:8080/"
        return not host.run(fetch, check=False).returncode

    assert "diegod domain isolate NAME --default" in host.run("diegod status --check").stdout
    host.run("diegod lrp run news -d news --port 8080 -- httpd -f -p 8080 -h /www")
    names = ("shop-api.shop.internal", "shop-api", "news.news.internal")
    assert [reaches(each) for each in names] == [True, False, False]
    host.run("diegod domain isolate shop --default")
    until("shop is closed", lambda: not reaches(names[0]), 30)


def test_one_machine_of_0_5_is_migrated_and_its_valkey_server_is_repaired(site, package, tmp_path):
    def enqueue(job):
        m1.run("diegod db shell jobs", input=f"multi\nrpush queue {job}\nexec\n")

    (source := tmp_path / "source").mkdir()
    site.layers = layers_with(package_of(FORMAT_6_COMMIT, source), tmp_path)
    m1, repair = site.boot("m1", 1, data_mb=4000), "diegod db update jobs -d default"
    site.allow_ssh(m1, m1)
    shutil.copy(package, m1.path("/root"))
    with ExitStack() as stack:
        settings = app_sources.start_registry(stack, site, tmp_path, [BASE_IMAGE])
        app_sources.add_settings(m1, settings)
        m1.run(f"diegod init prod --host {m1.address}")
        app_sources.start_debian_mirror(site, m1)
        m1.run("diegod db create jobs --engine valkey", timeout_s=600)
        enqueue("first")
        wait_for_health(m1)

        refused = m1.run(f"{RUN} --stable-for 5s", check=False)
        assert (refused.returncode, versions(m1)) == (1, ["0.5.0.dev0"]), refused.stderr
        assert "diegod 0.6" in refused.stdout + refused.stderr
        m1.run("apt-get install -y ./diegod_*.deb", timeout_s=600)
        wait_for_health(m1)
        assert repair in m1.run("diegod status --check").stdout
        enqueue("second")
        m1.run(repair, timeout_s=600)

    assert repair not in m1.run("diegod status --check").stdout
    enqueue("third")
    m1.cut_power()
    m1 = site.boot("m1", 1)
    wait_for_output(m1, "diegod db shell jobs -- lrange queue 0 -1", "first\nsecond\nthird")


def test_a_database_of_each_engine_survives_an_upgrade_from_0_6(site, package, tmp_path):
    def contents():
        return [m1.run(f"diegod db shell {x}", input=y).stdout for x, (_, y) in ENGINES.items()]

    def containers():
        shown = (json.loads(m1.run(f"diegod lrp show {x} -o json").stdout) for x in ENGINES)
        return [each["instances"][0]["instance_guid"] for each in shown]

    (source := tmp_path / "source").mkdir()
    site.layers = layers_with(package_of(FORMAT_7_COMMIT, source), tmp_path)
    m1 = site.boot("m1", 1, data_mb=8000)
    site.allow_ssh(m1, m1)
    shutil.copy(package, m1.path("/root"))
    with ExitStack() as stack:
        settings = app_sources.start_registry(stack, site, tmp_path, [BASE_IMAGE])
        app_sources.add_settings(m1, settings)
        m1.run(f"diegod init prod --host {m1.address}")
        app_sources.start_debian_mirror(site, m1)
        for engine, (write, _) in ENGINES.items():
            m1.run(f"diegod db create {engine} --engine {engine} -m 256", timeout_s=600)
            m1.run(f"diegod db shell {engine}", input=write)
        wait_for_health(m1)
        rows, before = contents(), containers()
        assert all("retained" in each for each in rows)

        m1.run(f"{RUN} --stable-for 5s", timeout_s=600)
        assert (versions(m1), contents(), containers()) == ([__version__], rows, before)
        for engine in ENGINES:
            wait_for_output(
                m1, f"diegod status | grep -o 'db update {engine}'", f"db update {engine}"
            )
            m1.run(f"diegod db update {engine}", timeout_s=600)
    assert contents() == rows
    wait_for_health(m1)


def test_a_slowly_upgraded_cell_works_under_an_old_leader(site, old_layers, package):
    site.layers = old_layers
    (m1,), m2 = site.cluster(1), site.boot("m2", 2)
    join(m1, m2, "cell")
    shutil.copy(package, m2.path("/root"))
    m1.run("diegod lrp run web -n 2 -- httpd -f")
    before = servers(m2)
    drop_ins = "/etc/systemd/system/diegod-cell.service.d"
    longer_than_the_lease = "[Service]\nExecStartPre=sleep 15\n"
    m2.run(f"mkdir -p {drop_ins}; cat > {drop_ins}/slow.conf", input=longer_than_the_lease)
    assert "lease" not in follow(site, PAGE, "## Upgrade one machine manually")[0]
    for _ in range(3):
        done = m1.run("time diegod task run --on m2 -- echo ran; sleep 5")
        print(done.stderr)
        assert done.stdout == "ran\n"
    assert all(before)
    assert servers(m2) == before
    lines = m2.run("journalctl -o cat -u diegod-cell").stdout.splitlines()
    events = [json.loads(line) for line in lines if line.startswith("{")]
    warnings = Counter(each["event"] for each in events if each["level"] != "info")
    print(len(lines), warnings)
    assert max(warnings.values(), default=0) <= 2


def test_a_failed_preflight_check_changes_no_machine(site, next_package):
    m1, m2, m3 = site.cluster(3)
    shutil.copy(next_package, m1.path("/root"))
    site.allow_ssh(m1, m2)
    wait_for_health(m1)

    def rejected(options, status, *texts):
        done = m1.run(f"{RUN} {options}", check=False)
        assert done.returncode == status, done.stderr
        assert all(text in done.stderr for text in texts), done.stderr

    rejected("", 5, "Connection refused", "--host m3=USER@HOST")
    rejected("--host m3=10.0.0.2", 4, "is m2 of cluster prod, not m3")
    site.allow_ssh(m1, m3)
    m3.run("dpkg --remove --force-depends conntrack")
    rejected("--ignore program", 1, "conntrack", "m3: 99.0.0 cannot be installed")
    m3.run("systemctl stop diegod-control")
    rejected("--skip m3 --ignore member_disconnected", 1, "quorum")

    assert versions(m1, m2, m3) == [__version__] * 3
    for host in (m1, m2, m3):
        assert "diegod" not in host.run("ls /var/cache").stdout


def test_the_upgrade_stops_at_a_problem_and_continues_later(site, next_package, package):
    m1, m2, m3 = site.cluster(3)
    shutil.copy(next_package, m1.path("/root"))
    site.allow_ssh(m1, m2, m3)
    for host in (m2, m3):
        host.run("useradd -m admin; cp -r .ssh ~admin; chown -R admin ~admin")
        host.run("echo 'admin ALL=NOPASSWD: ALL' > /etc/sudoers.d/admin")
        host.run("sed -i '1i echo Welcome' /etc/bash.bashrc .bashrc")
    wait_for_health(m1)
    assert m1.run(f"{RUN} --user admin --dry-run -o name").stdout.split() == ["m2", "m3", "m1"]

    # The installation on m2 succeeds, but its cell does not stay up.
    hook = "/etc/apt/apt.conf.d/99fault"
    m2.run(f"""echo 'DPkg::Post-Invoke {{"systemctl stop diegod-cell"}};' > {hook}""")
    done = m1.run(f"{RUN} --user admin --wait-timeout 20s", check=False)
    assert done.returncode == 1
    assert "not healthy after the upgrade of m2" in done.stderr
    assert versions(m1, m2, m3) == [__version__, NEXT, __version__]
    assert "--ignore cell_missing" in m1.run(RUN, check=False).stderr
    m2.run("systemctl start diegod-cell")
    wait_for_health(m1)

    # Ctrl-C during the installation on m3 lets it finish.
    m3.run(f"""echo 'DPkg::Pre-Invoke {{"touch /root/started; sleep 3"}};' > {hook}""")
    upgrade = m1.start(RUN, stderr=subprocess.PIPE, start_new_session=True)
    until("m3 installs", m3.path("/root/started").exists, 240)
    os.killpg(upgrade.pid, signal.SIGINT)
    interrupted = upgrade.communicate()[1]
    assert "Run it again to continue" in interrupted
    assert "Traceback" not in interrupted
    assert versions(m1, m3) == [__version__, NEXT]
    wait_for_health(m1)

    assert follow(site, PAGE, "## Upgrade all machines")[-1].endswith(f"to {NEXT}: m1\n")
    assert versions(m1) == [NEXT]
    shutil.copy(package, m1.path("/root/older.deb"))
    assert m1.run("diegod upgrade run older.deb", check=False).returncode == 4
