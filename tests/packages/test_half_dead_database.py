"""What an operator sees of a half-dead database. `make stress KIND=postgres` has all the faults."""

import time
from contextlib import ExitStack
from random import Random

import pytest

from tests.cluster.waiting import until
from tests.packages.machines.half_dead import stalled
from tests.stress.failover.cluster import MACHINES, DatabaseCluster
from tests.stress.postgres.database import NAME, ReplicatedDatabase
from tests.stress.postgres.faults import run_fault

pytestmark = [pytest.mark.root, pytest.mark.cluster]

RECEIVER = """
from http.server import BaseHTTPRequestHandler, HTTPServer
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(200)
        self.end_headers()
HTTPServer(("", 9999), Handler).serve_forever()
"""
SEGMENT = "select pg_walfile_name(pg_current_wal_lsn())"


@pytest.fixture(scope="module")
def db(module_site):
    with ExitStack() as stack:
        database = ReplicatedDatabase(DatabaseCluster(module_site), stack)
        database.operator.run("cat >receiver.py", input=RECEIVER)
        database.operator.start("python3 receiver.py >notifications 2>/dev/null")
        database.run(f"config set alerts.to json://{database.operator.address}:9999/")
        database.create()
        database.start_clients()
        yield database


def await_notification(db, text):
    until(text, lambda: text in db.operator.path("/root/notifications").read_text(), 120)


def as_superuser(db, statement):
    return db.in_primary(f'psql -Atc "{statement}"').strip()


def test_a_hanging_disk_is_notified_as_the_cause_of_a_failover(db):
    old = db.roles()["primary"].name
    assert run_fault(db, Random(1), "hanging_disk")[1] == []
    last = db.show()["failovers"][-1]
    moved = f"from {old} to {last['to_cell_id']}"
    await_notification(db, f"failed over {moved} at {last['at']}: the primary's disk did not")
    assert f"{moved}: the primary's disk" in db.run(f"story {NAME}").stdout
    assert "restart" not in db.run("status").stdout


def test_a_slow_standby_is_notified_with_its_machine(db):
    slow = db.roles()["standby"].name
    assert run_fault(db, Random(1), "slow_standby")[1] == []
    await_notification(db, f" on {slow}, which delayed its commits")


def test_a_missing_primary_is_a_problem_until_its_machine_resumes(db):
    primary = db.roles()["primary"]
    db.in_primary("patronictl pause --wait")
    with stalled(primary):
        db.wait_until("it is reported", lambda shown: "no_primary" in str(shown["alarms"]))
        assert f"The last was on {primary.name}" in db.run("status --check", check=False).stdout
    db.in_primary("patronictl resume")
    db.wait_for_writes(MACHINES)
    db.roles()
    assert db.violations() == []


def test_a_primary_that_accepts_no_new_connections_is_not_failing(db):
    primary = db.roles()["primary"]
    chain = "chain input { type filter hook input priority 0; tcp dport 1801 drop; }"
    primary.run("nft -f -", input=f"table inet outage {{\n{chain}\n}}")
    try:
        shown = db.wait_until("its report is missing", lambda shown: shown["state"] != "running")
        db.wait_for_writes(MACHINES)
    finally:
        primary.run("nft delete table inet outage")
    assert (shown["state"], shown["restorable"]) == ("unknown", None)


def test_a_longer_interval_postpones_the_switch_but_not_a_restore(db):
    db.run(f"db update {NAME} --set archive_timeout=10min")
    db.roles()
    db.wait_until("the new primary has archived", lambda shown: shown["restorable"])
    first = as_superuser(db, SEGMENT)
    time.sleep(65)
    assert as_superuser(db, SEGMENT) == first
    assert db.restore_violations(time.time()) == []


def test_the_checks_of_an_idle_database_write_no_wal(db):
    db.clients.stop()
    time.sleep(1)
    transactions = as_superuser(db, "select pg_current_snapshot()")
    time.sleep(35)
    assert as_superuser(db, "select pg_current_snapshot()") == transactions
