"""The lifecycle of a database with three members. The tests share it, and run in this order."""

import asyncio
import json
import re
import shlex
import shutil
import subprocess
import time
from contextlib import ExitStack

import pytest
import yaml

from diegod.database_tools import pgbackrest
from tests.cluster.browser import chromium
from tests.cluster.dashboard import visit
from tests.cluster.network_namespace import network_of
from tests.cluster.waiting import until
from tests.packages import members
from tests.packages.command_line import CommandLine
from tests.packages.machines.reboots import run_with_reboots
from tests.packages.pages import steps
from tests.packages.releases import with_version
from tests.packages.services import app_sources
from tests.packages.services.sftp_accounts import add_sftp_account
from tests.packages.test_rebuild import PAGE as BACKUP_PAGE
from tests.stress.failover.cluster import MACHINES, DatabaseCluster
from tests.stress.postgres.database import NAME, PAGE, REPOSITORY, ReplicatedDatabase

pytestmark = [pytest.mark.root, pytest.mark.cluster]

#: The pause without a switchover. This limit detects a missing switchover, and does not test speed.
LOCK_EXPIRY_S = 18
CALL_WITHOUT_CERTIFICATE = """
import ssl, sys, urllib.request
for port in (2379, 2380, 8008):
    try:
        url = "https:" + f"//0.shop-db.internal:{port}/version"
        urllib.request.urlopen(url, context=ssl._create_unverified_context())
    except OSError as error:
        print(isinstance(error, urllib.request.HTTPError) or "refused" in str(error) or "rejected")
"""


@pytest.fixture(scope="module")
def db(module_site):
    with ExitStack() as stack:
        database = ReplicatedDatabase(DatabaseCluster(module_site), stack)
        database.run(f"db create {NAME} -m 256 --cell m2")
        database.start_clients()
        image = database.client_flags().split()[1]
        app = {"name": "shop", "docker": {"image": image}, "command": "sleep 9999"}
        app |= {"no-route": True, "health-check-type": "process", "services": [NAME]}
        manifest = json.dumps({"applications": [app]})
        database.operator.run("mkdir shop; cd shop; cat >manifest.yml; diegod push", input=manifest)
        yield database


def rejected(db, arguments, status, text):
    done = db.run(arguments, check=False)
    assert (done.returncode, text in done.stderr) == (status, True), done.stderr


def as_app(db, script, **options):
    return db.run(f"exec shop -- sh -c '{script}'", **options)


def as_superuser(db, call):
    db.run(f'exec {NAME}/0 -- psql -c "select {call}"')


def command_of(heading):
    [step] = steps(PAGE, heading)
    return step.command.removeprefix("diegod ")


def run_without_client(db, arguments, kind, name=NAME, *, kills_leaders=False):
    """Kill the client when it reports the first step, and wait until the operation has succeeded.

    With `kills_leaders`, the leader is killed too, once in each step.
    """
    client, interrupted = CommandLine(db.operator), []

    def has_ended():
        time.sleep(1)
        if (running := client.record(f"db show {name}")["current_operation"]) is None:
            return True
        assert running["state"] == "running", running
        if kills_leaders and running["step"] not in interrupted:
            interrupted.append(running["step"])
            leader = db.site.hosts[members.leader(db.operator)]
            leader.run("systemctl kill --signal KILL diegod-control")
            members.wait_for_voters(db.operator, 3)
        return False

    client.kill_when(arguments, "grep -q '^-----> ' log")
    assert client.record(f"db show {name}")["operation"] == kind
    until(f"{arguments} has ended", has_ended, 900)
    last = client.record(f"db show {name}")["last_operation"]
    assert (last["kind"], last["state"]) == (kind, "succeeded"), last
    print("the leader was killed during:", interrupted)


def wait_for_tunnels(db, name):
    """A new cell can reach its peers through host ports first, and `db recover` rejects that."""
    members.run_task(db.operator, name)
    until("the tunnels work", lambda: "host ports" not in db.run("status", check=False).stdout, 120)


def switch_over(db):
    old = db.roles()["primary"].name
    db.run(f"exec {NAME}/0 -- patronictl switchover --force")
    db.wait_until("it has switched over", lambda shown: shown["primary_cell_id"] not in ("", old))
    db.roles()


def check_changes_that_exclude_members(db):
    convert = f"db update {NAME} --replicas 3 {REPOSITORY}"
    spec = yaml.safe_load(db.run(f"lrp show {NAME} -o yaml").stdout)
    db.run("apply -", input=json.dumps(spec | {"placement": {"constraints": ["cell != m3"]}}))
    rejected(db, convert, 6, 'cell m3 does not meet its constraint "cell != m3"')
    db.run("apply -", input=json.dumps(spec))

    db.run("volume create words")
    db.run(f"lrp update {NAME} -v words:/words")
    fix = f"lrp update {NAME} --mount-rm /words"
    rejected(db, convert, 4, f"First run: diegod {fix}")
    assert db.show()["operation"] == ""
    db.run(fix)
    db.run("volume rm words --yes")


def test_a_conversion_retains_the_data_and_the_bindings(db):
    rejected(db, f"db update {NAME} --replicas 3", 2, "S3 or SFTP")
    rejected(db, f"db update {NAME} --replicas 2", 2, "1 or 3")
    rejected(db, "db create jobs --engine valkey --replicas 3", 2, "Valkey")
    rejected(db, f"db recover {NAME}", 4, "is not lost")
    db.run("cell cordon m3")
    rejected(db, f"db create other --replicas 3 {REPOSITORY}", 6, "needs 3 machines, but only 2")
    db.run("cell uncordon m3")
    check_changes_that_exclude_members(db)
    db.run(f"exec {NAME} -- psql -c 'alter system set max_locks_per_transaction = 70'")
    db.sql("create unlogged table cache as select 1")
    rejected(db, f"db update {NAME} --replicas 3 {REPOSITORY}", 1, "public.cache")
    db.sql("alter table cache set logged")
    db.run(f"db update {NAME} --set wal_level=logical --set max_worker_processes=1")
    rejected(db, f"db update {NAME} --replicas 3 {REPOSITORY}", 2, "at least 2")
    db.run(f"db update {NAME} --set max_worker_processes=")
    as_superuser(db, "pg_create_logical_replication_slot('changes', 'pgoutput')")
    db.wait_for_writes(MACHINES)
    with db.pause_reported("conversion"):
        run_without_client(db, command_of("## Convert a database"), "convert", kills_leaders=True)
    db.run("lrp rm index -d packages")

    shown = db.show()
    assert (shown["primary_cell_id"], shown["can_fail_over"]) == ("m2", True)
    assert (bool(shown["trial_at"]), shown["trial_error"]) == (True, "")
    as_superuser(db, "pg_drop_replication_slot('changes')")  # it fails if Patroni has done that
    assert "primary on m2, lag" in db.run("status").stdout
    assert as_app(db, 'psql $DATABASE_URL -Atc "show max_locks_per_transaction"').stdout == "70\n"
    rejected(db, f"db update {NAME} --repository local", 2, "S3 or SFTP")
    rejected(db, f"db update {NAME} --replicas 1", 4, "db restore")
    for command in (f"lrp scale {NAME} 2", f"lrp rollback {NAME}"):
        rejected(db, command, 4, "only the 3 members")
    rejected(db, f"volume restore db_{NAME}_default", 4, "db restore")
    assert db.violations() == []


def test_an_app_reaches_only_the_primary_and_receives_no_wal(db):
    called = db.run("exec -i shop -- python3 -", input=CALL_WITHOUT_CERTIFICATE)
    assert called.stdout.split() == ["rejected"] * 3
    for option in (f"host=1.{NAME}", "replication=true"):
        assert "no pg_hba.conf" in as_app(db, f"psql $DATABASE_URL?{option}", check=False).stderr


def test_planned_maintenance_switches_over_and_stops_one_member_at_a_time(db, package, tmp_path):
    started_at, roles = time.time(), db.roles()
    first, second = roles["primary"].name, roles["standby"].name
    with db.pause_reported("drain"):
        db.run(f"cell drain {first}")
        rejected(db, f"cell drain {second} --deadline 10s", 1, f"still runs {NAME}/")
        db.run(f"cell uncordon {second}; diegod cell uncordon {first}")
        db.roles()
    with db.pause_reported("update"):
        db.run(f"db update {NAME} -m 512")
    with db.pause_reported("reboot"):
        run_with_reboots(db.site, db.operator, "diegod machine reboot --all --stable-for 5s")
    shutil.copy(with_version(package, "99.0.0", tmp_path), db.operator.path("/root"))
    with db.pause_reported("upgrade"):
        db.run("upgrade run diegod_*.deb --stable-for 5s")
    assert db.pause_since(started_at) < LOCK_EXPIRY_S
    assert db.violations() + db.restore_violations(time.time()) == []


def test_a_member_that_is_too_far_behind_gets_a_new_copy(db):
    name = db.roles()["standby"].name
    db.run(f"cell drain {name}")
    switch = "psql -c 'select pg_current_xact_id()' -c 'select pg_switch_wal()'"
    db.in_primary(f'sh -c "for _ in \\$(seq 30); do {switch}; done"')
    db.in_primary("sh -c 'python3 -m diegod.database_tools.wal_queue && psql -c checkpoint'")
    db.run(f"cell uncordon {name}")
    assert db.roles()["standby"].name == name
    assert "too far behind" in db.run(f"logs {NAME} --since 5m 2>&1").stdout


def test_a_damaged_store_is_replaced(db):
    db.run(f"exec {NAME}/1 -- sh -c 'for f in /data/etcd/member/wal/*.wal; do echo >$f; done'")
    db.run(f"lrp retire {NAME}/1", check=False)
    members.wait_for_output(db.operator, f"diegod logs {NAME} --since 5m 2>&1", "etcd cannot start")
    assert len(db.roles()) == 3


def test_patronictl_changes_settings_and_repairs_a_standby(db):
    patronictl = f"exec {NAME}/0 -- patronictl"
    db.run(f"{patronictl} edit-config --force --pg work_mem=7MB")
    switch_over(db)
    index, _ = (each["index"] for each in db.show()["members"] if each["role"] != "primary")
    assert "Success" in db.run(f"{patronictl} reinit db member{index} --force --wait").stdout
    db.roles()
    assert db.sql("show work_mem") == "7MB"
    assert db.violations() == []


def test_all_members_get_the_settings_and_a_bad_one_is_undone(db):
    shown = "show max_connections; show work_mem; select earth()"
    with db.pause_reported("settings"):
        settings = "--set max_connections=130 --set work_mem=5MB"
        db.run(f"db update {NAME} {settings} --extension earthdistance")
    assert db.sql(shown).split() == ["130", "5MB", "6378168"]
    rejected(db, f"db update {NAME} --set huge_pages=on --set huge_page_size=4GB", 1, "Rolled back")
    switch_over(db)
    assert db.sql(shown).split() == ["130", "5MB", "6378168"]
    db.run(f"db update {NAME} --set max_connections=110")
    assert db.sql("show max_connections") == "110"
    rejected(db, f"db update {NAME} --set max_connections=20", 2, "at least 25")
    assert db.violations() == []


def test_a_failover_retains_new_passwords_and_temporary_roles(db):
    def logs_in(url):
        return as_app(db, f"psql {url} -c select", check=False).returncode == 0

    connect = f"exec diegod db connect {NAME} --read-only >/root/url"
    db.operator.run(f"systemd-run --unit connect -E HOME=$HOME sh -c '{connect}'")
    local = until("the URL", lambda: db.operator.run("cat /root/url", check=False).stdout.strip())
    guest = re.sub("@.*/", f"@{NAME}/", local)
    old = as_app(db, "echo $DATABASE_URL").stdout.strip()
    db.run(f"db rotate {NAME}")
    switch_over(db)
    until("the temporary role", lambda: logs_in(guest))
    db.operator.run("systemctl stop connect")
    assert [*map(logs_in, (old, guest, "$DATABASE_URL"))] == [False, False, True]


def test_the_dashboard_follows_a_switchover(db, tmp_path):
    async def work(url):
        async with chromium(tmp_path / "profile") as tab:
            await tab.open(f"{url}#/databases")
            await tab.shows("main", NAME, "running", within_s=60)
            old = db.roles()["primary"].name
            texts = f"{old}: primary", "synchronous standby", "sftp:", "if all machines are lost"
            await visit(tab, f"database/default/{NAME}", *texts)
            await asyncio.to_thread(switch_over, db)
            new = db.roles()["primary"].name
            await tab.shows("main", f"{new}: primary", f"from {old} to {new}", within_s=60)
            assert await tab.value(r"/failover\s+ready/.test(main.innerText)")
            shown = await visit(tab, f"volume/db_{NAME}_default", "own repository", *MACHINES)
            assert "volume backup" not in shown
            await tab.click("see the database's own repository")
            await tab.shows("main", "sftp:")
            assert tab.complaints == []

    serving = db.operator.start("exec diegod dashboard --print-url", stdout=subprocess.PIPE)
    try:
        with network_of(db.operator.pid):
            asyncio.run(work(serving.stdout.readline().strip()))
    finally:
        serving.terminate()


def test_two_commands_undo_a_mistake(db):
    db.sql("create table orders as select 1 as id")
    before = db.sql("select now()")
    db.sql("delete from orders")
    restore = f"db restore {NAME} --to '{before}' --as undone --replacement"
    run_without_client(db, restore, "restore", "undone")
    db.run(f"db bind undone --from {NAME}")

    assert as_app(db, 'psql $DATABASE_URL -Atc "table orders"').stdout == "1\n"
    old, new = db.show(), json.loads(db.run("db show undone -o json").stdout)
    assert (new["can_fail_over"], new["apps"], new["operation"]) == (True, ["shop"], "")
    assert new["settings"] == old["settings"]
    assert new["repository"].startswith(old["repository"].rpartition("/")[0] + "/undone-")
    assert (bool(new["restorable"]), old["alarms"], new["alarms"]) == (True, [], [])
    db.run(f"db bind {NAME} --from undone; diegod db rm undone --delete-data")


def test_the_timeline_of_a_copy_is_not_restored(db):
    push = " ".join((*pgbackrest.COMMAND, "archive-push"))
    copy = "/tmp/000000FF0000000000000001"
    segment = "/data/postgres/pg_wal/$(psql -Atc 'select pg_walfile_name(pg_current_wal_lsn())')"
    db.in_primary(f"sh -ec {shlex.quote(f'cp {segment} {copy}; {push} {copy}')}")
    db.wait_until("it is reported", lambda shown: "a copy of" in str(shown["alarms"]))
    rejected(db, f"db restore {NAME} --as wrong", 1, "another path")
    db.run(f"db update {NAME} {REPOSITORY.replace('/srv/archive', '/srv/archive/new')}")
    db.wait_until("it has a new archive", lambda shown: shown["restorable"] and not shown["alarms"])


def test_a_removed_database_starts_again_with_its_members(db):
    db.run(f"db unbind {NAME} shop; diegod db rm {NAME}; diegod db create {NAME}")
    assert db.show()["can_fail_over"]
    db.run(f"db bind {NAME} shop")
    assert db.violations() == []


def test_one_command_replaces_a_lost_machine(db):
    lost = db.site.hosts["m2"]  # member 0 has created the store
    lost.cut_power()
    members.wait_for_alarm(db.operator, f"diegod db recover {NAME}")
    db.wait_for_writes(["m1", "m3"])
    rejected(db, f"db recover {NAME}", 6, "needs 3 machines")
    db.run("machine rm m2")
    new = db.site.boot("m4", 4, data_mb=5000)
    token = db.run("token create --role bbs --role cell").stdout
    new.run("diegod join 10.0.0.1:8889 --token-file -", input=token)
    db.run("context refresh")
    wait_for_tunnels(db, "m4")
    with db.pause_reported("replacement"):
        run_without_client(db, command_of("## Replace a lost machine"), "recover")
    assert {each.name for each in db.roles().values()} == {"m1", "m3", "m4"}

    # The failover needs the new member's vote in etcd.
    (primary := db.roles()["primary"]).cut_power()
    db.wait_for_writes({"m1", "m3"} - {primary.name})
    db.cluster.boot(primary)
    db.roles()
    assert db.violations() == []


def test_a_member_moves_to_another_machine(db):
    members.join(db.site.hosts["m1"], db.site.boot("m5", 5), "cell")
    rejected(db, f"volume move db_{NAME}_default m1 --index 0", 4, "already has member")
    with db.pause_reported("move"):
        db.run(f"volume move db_{NAME}_default m5 --index 0")
    assert {each.name for each in db.roles().values()} == {"m1", "m3", "m5"}


def test_a_rebuild_starts_from_the_repository(db):
    operator, site = db.operator, db.site
    add_sftp_account(operator, operator)
    output = operator.run(steps(BACKUP_PAGE, "## Set up off-site backups")[0].command).stderr
    assert f"db_{NAME}" not in output
    assert "crash-consistent" not in db.run(f"volume show db_{NAME}_default").stdout
    written = {each.id for each in db.clients.writes.copy()}
    time.sleep(60)  # the documented limit for a database with its own repository
    db.clients.stop()
    for name in site.hosts.keys() - {operator.name}:
        site.wipe(name)

    new = n1, *_ = site.boot("n1", 11), site.boot("m2", 12), site.boot("n3", 13)
    for host in new:
        app_sources.add_settings(host, db.settings)
    n1.run("cat > prod.recovery", input=operator.run("cat prod.recovery").stdout)
    n1.run(steps(BACKUP_PAGE, "## Rebuild from nothing")[0].command)
    for host in new[1:]:
        members.join(n1, host, "bbs", "cell")
    db.operator = n1
    db.roles()
    assert written <= db.ids()
    until("the app connects", lambda: not as_app(db, "psql $DATABASE_URL", check=False).returncode)
    db.run(f"task dispatch trial_db_{NAME}_default --wait")
    members.wait_until_healthy(n1)
