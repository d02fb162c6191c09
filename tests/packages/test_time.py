"""A long downtime, a wrong clock, a lost laptop and a year of operation, with a faked clock."""

import json
import time

import pytest

from tests.packages.machines.clocks import install_clock, set_clock
from tests.packages.members import join, run_task, wait_for_output, wait_until_healthy
from tests.packages.pages import follow

pytestmark = [pytest.mark.root, pytest.mark.cluster]
PAGE = "docs/howto/expired-certificates.md"
STEP_DAYS = 14
#: These tables are limited by their number of entries, which this test does not reach.
HISTORIES = ("log", "change", "story", "audit")
SCHEDULE = """\
kind: task_schedule
name: daily
cron: 0 3 * * *
task: {rootfs: preloaded:busybox, action: {run: {path: /bin/true}}}
"""


def start(site, *roles):
    """Return m1, and a machine for each of the other roles."""
    m1, *others = hosts = [site.boot(f"m{n}", n) for n in range(1, len(roles) + 2)]
    for host in hosts:
        install_clock(site, host)
    m1.run(f"diegod init prod --host {m1.address}")
    for host, each in zip(others, roles, strict=True):
        join(m1, host, *each.split())
    m1.run("diegod context refresh; diegod volume create data --size 10 --cell m1")
    m1.run("diegod lrp run db -v data:/d -- sh -c 'echo row >>/d/rows; exec sleep 2000000000'")
    return hosts


def test_a_cluster_recovers_after_its_certificates_have_expired(site):
    hosts = m1, _, _, removed = start(site, "bbs cell", "cell router", "cell")
    wait_until_healthy(m1, voters=2)
    removed.run("systemctl stop diegod-cell")
    wait_for_output(m1, "diegod machine rm m4 --yes && echo done", "done")
    for host in hosts:
        host.power_off()
    set_clock(site, 400)
    m1, m2, m3, removed = (site.boot(host.name, host.number) for host in hosts)
    wait_for_output(m2, "journalctl -u diegod-control", "run as root: diegod machine renew")
    assert "--replace-certificates" in m3.run("diegod machine renew", check=False).stderr

    m2.run("systemctl stop diegod-control; diegod ca csr --role bbs --id m2 --host m2 --dir new")
    m2.run("diegod ca sign new/bbs.csr; test -s new/bbs.crt")

    follow(site, PAGE, "## Renew the members")
    wait_for_output(m1, "diegod cell ls | grep m3", "MISSING")
    follow(site, PAGE, "## Reconnect the other machines")
    wait_until_healthy(m1, voters=2)
    run_task(m1, on="m3")
    wait_for_output(m1, "diegod exec db/0 -- wc -l /d/rows", "2 /d/rows")
    assert "m4" not in m1.run("diegod cell ls").stdout


#: Release 0.4 dated the CA from its creation.
_INIT_LIKE_0_4 = """
file=$(echo /opt/diegod/lib/python3*/site-packages)/diegod/security/authority.py
sed -i.new 's/^_CA_START = .*/_CA_START = datetime.now(UTC)/' $file
rm -f $(dirname $file)/__pycache__/authority.*
diegod init prod --host 10.0.0.1 && mv $file.new $file
"""


def start_with_wrong_clock(site, days):
    """Return a member whose clock has just been corrected."""
    m1 = site.boot("m1", 1)
    install_clock(site, m1)
    set_clock(site, days)
    m1.run(_INIT_LIKE_0_4)
    m1.run("diegod lrp run db -- sleep 2000000000")
    set_clock(site, 0)
    assert "diegod machine renew" in m1.run("diegod status", check=False).stderr
    return m1


def test_a_cluster_whose_clock_was_a_year_ahead_is_repaired(site):
    m1, m2 = start_with_wrong_clock(site, 365), site.boot("m2", 2)
    m2.run("base64 -d | tar x", input=m1.run("tar c .config/diegod | base64").stdout)
    assert "--reset-time" in m1.run("diegod machine renew").stderr
    wait_for_output(m1, "diegod status", "--reset-time")
    site.allow_ssh(m2, m1)  # m2 is also the laptop
    assert "diegod machine init" in m2.run("diegod lrp ls", check=False).stderr
    init = "diegod machine init root@10.0.0.1 --name prod && diegod lrp ls"
    m2.run(init)
    join(m1, m2, "cell", "router")
    run_task(m1, on="m2")
    instance = m1.run("diegod exec db/0 -- cut -d' ' -f22 /proc/1/stat").stdout
    old_ca = m1.run("cat /etc/diegod/tls/ca.crt").stdout

    follow(site, PAGE, "## Reset the cluster time")
    assert old_ca not in m1.run("cat /etc/diegod/tls/ca.crt").stdout
    wait_for_output(m1, "diegod cell ls | grep m2", "MISSING")
    token = m1.run("diegod token create --role cell --role router").stdout
    m2.run("diegod join 10.0.0.1:8889 --token-file - --replace-certificates", input=token)
    wait_until_healthy(m1, voters=1)
    assert "ahead" not in m1.run("diegod status").stdout
    assert m1.run("diegod exec db/0 -- cut -d' ' -f22 /proc/1/stat").stdout == instance
    run_task(m1, on="m2")
    m1.run("diegod user add ci --role reader")
    m1.run("DIEGOD_CREDENTIALS=$(diegod user credentials ci --ttl 1h) diegod lrp ls")
    assert table_sizes(m1)
    assert "user revoke --user" in m2.run(f"diegod context rm prod; {init}").stderr
    assert "not ahead" in m1.run("diegod machine renew --reset-time", check=False).stderr


def test_a_cluster_whose_clock_was_behind_is_repaired_and_revokes_a_lost_laptop(site):
    m1, m2 = start_with_wrong_clock(site, -20 * 365), site.boot("m2", 2)
    m1.run("diegod machine renew")
    wait_until_healthy(m1, voters=1)
    join(m1, m2, "bbs")
    wait_until_healthy(m1, voters=2)

    m1.run("diegod ca issue user ann")
    m1.run("diegod context add lost --address 10.0.0.2:8889 --cert ann")
    m1.run("diegod --context lost context renew")  # the follower forwards this request
    for heading in ("## Regain access", "## Revoke the old certificates"):
        follow(site, "docs/howto/lost-laptop.md", heading)
    for command in ("lrp ls", "lrp rm db --yes", "context renew"):
        assert "was revoked" in m1.run(f"diegod --context lost {command}", check=False).stderr
    m2.run("diegod exec db/0 -- true")
    site.allow_ssh(m2, m1)
    m2.run(init := "diegod machine init root@10.0.0.1 --name prod")
    assert "of ann still have" in m1.run("diegod user revoke --user root").stderr
    assert "was revoked" in m2.run("diegod lrp ls", check=False).stderr
    m2.run(init)

    set_clock(site, 400)
    renewed = m1.run("diegod machine renew").stderr
    assert ('context "prod"' in renewed, 'context "lost"' in renewed) == (True, False)


def table_sizes(host):
    host.run("rm -f store.backup; diegod bbs snapshot save store.backup")
    return json.loads(host.run("diegod bbs snapshot inspect store.backup -o json").stdout)["counts"]


@pytest.mark.timeout(1800)
def test_a_cluster_stays_healthy_for_a_year_without_growing_tables(site):
    m1, m2 = start(site, "cell")
    m1.run("cat > daily.yaml; diegod apply daily.yaml", input=SCHEDULE)
    m1.run("diegod config set backup.keep 3; diegod config set backup.keep_weekly 0")
    m1.run("install -d -o diegod /var/backups/diegod; diegod backup setup /var/backups/diegod")
    m1.run("diegod user add ci --role operator")
    credentials, sizes = [], {}
    for day in range(STEP_DAYS, 400, STEP_DAYS):
        set_clock(site, day)
        time.sleep(6)  # a role compares its certificate with the clock every 5 s
        if day == 25 * STEP_DAYS:
            m1.run("diegod context renew")
        run_task(m1, on="m2")
        credentials.append(m1.run("diegod user credentials ci --ttl 20d").stdout.strip())
        m1.run("diegod token create; diegod lrp restart db; diegod backup now")
        sizes[day] = table_sizes(m1)
        print(day, sizes[day])

    wait_until_healthy(m1, voters=1)
    m1.run("diegod status --check")
    assert len(m1.run("diegod backup ls -o name").stdout.split()) == 3
    assert m1.run("diegod volume backups data").stdout.count("off-site") == 3
    m1.run("diegod backup verify")
    use = "DIEGOD_CREDENTIALS=$(cat) diegod lrp ls"
    assert "db" in m2.run(use, input=credentials[-1]).stdout
    assert "expired" in m2.run(use, input=credentials[0], check=False).stderr
    for table in sizes[day].keys() - HISTORIES:
        rows = [int(each.get(table, 0)) for each in sizes.values()]
        assert max(rows[-7:]) <= max(rows[:-7]) + 1, (table, rows)
