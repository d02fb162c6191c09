"""After the loss of all machines, the manual's rebuild restores an app with its databases."""

import time
from contextlib import ExitStack

import pytest

from tests.cluster.waiting import until
from tests.packages.members import wait_for_output
from tests.packages.pages import follow, steps
from tests.packages.services import app_sources
from tests.packages.services.sftp_accounts import add_sftp_account
from tests.packages.test_rebuild import PAGE, start_sftp_server, status

pytestmark = [pytest.mark.root, pytest.mark.cluster]

ADD_ORDER = "diegod db shell orders -- -c 'insert into orders default values'"
#: A sparse file counts as data, so the cell has no space for a copy of the tables.
ENLARGE = "diegod exec orders -- sh -c 'cd /data/postgres/base/1???? && truncate -s 1T 99999999'"


def visit(host):
    command = f"curl -fsm 20 -H 'Host: visits.example.com' {host.address}/"
    return host.run(command, check=False).stdout.strip()


def deploy(site, m1):
    m1.run("diegod init prod --host 10.0.0.1 --role bbs --role cell --role router")
    start_sftp_server(site, m1)
    add_sftp_account(site.hosts["vault"], m1, "archive", "/srv/archive", "archive-key")
    app_sources.start_package_index(site, m1)
    app_sources.write_files(m1)
    for command in (
        "db create own --repository sftp:archive@10.0.0.9:/srv/archive --ssh-key archive-key",
        "db create orders -m 256",
        "db create jobs --engine valkey",
        "push visits --route visits.example.com --db own --db jobs -m 128",
        "db shell orders -- -c 'create table orders (id serial)'",
        "db shell jobs -- set job waiting",
        "lrp rm index -d packages",
    ):
        m1.run(f"diegod {command}", timeout_s=900)


def check_drill(site, recovery):
    """The copy has the newest rows, and changes no file of the living cluster's repositories."""
    d1, vault = site.boot("d1", 21), site.hosts["vault"]
    d1.run("cat > prod.recovery", input=recovery)
    listing = "find /srv/backups /srv/archive -type f -path '/srv/backups/*' -o -name '00000002*'"
    before = vault.run(listing).stdout
    follow(site, "docs/reference/backups.md", "### Drills")
    assert until("the copy serves", lambda: visit(d1), 600) == "3 visits"
    d1.run("diegod backup now; diegod lrp restart own", timeout_s=600)
    d1.run("diegod db restore own --as copy", timeout_s=600)
    assert until("the copy serves again", lambda: visit(d1), 60) == "4 visits"
    assert vault.run(listing).stdout == before
    site.wipe("d1")


def test_an_app_and_its_databases_are_restored_without_a_registry_or_mirror(site, tmp_path):
    m1 = site.boot("m1", 1)
    with ExitStack() as stack:
        app_sources.add_settings(m1, app_sources.start_registry(stack, site, tmp_path))
        deploy(site, m1)
    m1.run(ENLARGE)
    wait_for_output(m1, "diegod db show orders", "1.0 TB")
    m1.run(ADD_ORDER)
    moment = m1.run("diegod db shell orders -- -Atc 'select now()'").stdout.strip()
    m1.run(ADD_ORDER)
    assert visit(m1) == "1 visits"
    m1.run(steps(PAGE, "## Set up off-site backups")[0].command, timeout_s=600)
    saved = m1.run("cat prod.recovery").stdout
    assert visit(m1) == "2 visits"
    time.sleep(60)  # the documented limit for a database with its own repository
    check_drill(site, saved)

    site.wipe("m1")
    n1 = site.boot("n1", 11)
    n1.run("cat > prod.recovery", input=saved)
    n1.run(steps(PAGE, "## Rebuild from nothing")[0].command, timeout_s=600)

    assert until("the app is back", lambda: visit(n1), 600) == "3 visits"
    wait_for_output(n1, "diegod db shell jobs -- get job", "waiting")
    count = "-- -Atc \"select count(*) || ' orders' from orders\""
    wait_for_output(n1, f"diegod db shell orders {count}", "2 orders")
    assert "omits the tables" in n1.run("diegod logs orders 2>&1").stdout
    n1.run(f"diegod db restore orders --to '{moment}' --as earlier", timeout_s=600)
    assert n1.run(f"diegod db shell earlier {count}").stdout == "1 orders\n"
    n1.run("diegod db restore own --as copy; diegod db bind copy visits --replace", timeout_s=600)
    assert visit(n1) == "4 visits"
    until("the cluster is healthy", lambda: status(n1)["healthy"], 120)
