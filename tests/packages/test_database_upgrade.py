"""The databases of release 0.5 through two upgrades. The tests share them, and run in this order.

Afterwards, `db.old` is the client of 0.6. The upgrade installs the package, so
`DIEGOD_TEST_WORK_TREE` changes only the new client.
"""

import re
import shutil
import time
from contextlib import ExitStack
from typing import NamedTuple

import pytest

from diegod import __version__
from diegod.database_tools.layout import VALKEY_DIRECTORY
from diegod.models.databases.names import volume_name
from diegod.models.definitions.features import DATABASE_MEMBER_TAG
from diegod.models.git.branches import preview_name
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from tests.cluster.waiting import until
from tests.packages import members
from tests.packages.databases_of_0_5 import (
    ABANDONED,
    APP,
    BOUND,
    HALF_DELETED,
    INCOMPLETE,
    REMOVED,
    REPLICATED,
    SINGLE,
    USER_FILE,
    USER_TEXT,
    VALKEY,
    DatabaseClient,
    DatabaseSite,
    time_text,
)
from tests.packages.machines.installed import layers_with
from tests.packages.pages import follow
from tests.packages.releases import FORMAT_6_COMMIT, PREVIOUS_RELEASE, package_of
from tests.packages.test_rebuild import PAGE as BACKUP_PAGE
from tests.stress.failover.cluster import MACHINES
from tests.stress.failover.history import longest_pause_s, wrongly_restored
from tests.stress.postgres.database import REPOSITORY

pytestmark = [pytest.mark.root, pytest.mark.cluster]

OLD_VERSION, OLD_TOOLS_VERSION = "0.6.0.dev0", 5
FIRST_TOOLS_VERSION = 1
UNFINISHED, OUTDATED = "database_unfinished", "database_outdated"
SERVERS_OF_0_5 = (VALKEY, SINGLE, BOUND, REPLICATED)
SERVERS = (*SERVERS_OF_0_5, ABANDONED)
#: The engine, state, memory and unfinished operation of each database that 0.5 has left.
DATABASES = {
    VALKEY: ("valkey", "running", 100, ""),
    SINGLE: ("postgres", "running", 256, ""),
    BOUND: ("postgres", "running", 200, ""),
    REPLICATED: ("postgres", "running", 400, ""),
    REMOVED: ("postgres", "removed", 160, ""),
    INCOMPLETE: ("postgres", "incomplete", None, "restore"),
}
DELETIONS = {
    ABANDONED: ("postgres", "running", 144, "delete"),
    HALF_DELETED: ("postgres", "removed", 144, "delete"),
}


class BeforeUpgrade(NamedTuple):
    moment: int  # the target of the interrupted restore too
    containers: dict[str, list[str]]


@pytest.fixture(scope="module")
def db(module_site, layers, tmp_path_factory):
    old = package_of(FORMAT_6_COMMIT, tmp_path_factory.mktemp("source"))
    module_site.layers = layers_with(old, tmp_path_factory.mktemp("old"))
    with ExitStack() as stack:
        site = DatabaseSite(module_site, stack, layers)
        site.create_databases()
        site.connect_app()
        site.start_writers()
        yield site


@pytest.fixture(scope="module", autouse=True)
def before(db, package, tmp_path_factory):
    """Interrupt a restore, save a backup, and upgrade the cluster. Return its earlier state."""
    moment = db.moment_between_writes()
    restore = f"db restore {SINGLE} --to {time_text(moment)} --as {INCOMPLETE}"
    db.old.kill_when(restore, "grep -q Restoring log")
    assert db.old.databases()[INCOMPLETE]["state"] == "incomplete"
    members.wait_until_healthy(db.old.host)
    db.old.run("bbs snapshot save /mnt/shared/prod.backup")
    db.site.hosts["m1"].run("cp /etc/diegod/keys/first.key /mnt/shared")
    assert (db.visit(), runner_version(db)) == (1, "0.5.0.dev0")
    earlier = BeforeUpgrade(moment, containers(db.old, SERVERS_OF_0_5))

    previous = package_of(PREVIOUS_RELEASE, tmp_path_factory.mktemp("previous"))
    shutil.copy(previous, db.old.host.path("/root/previous.deb"))
    db.old.shell("apt-get install -y ./previous.deb")
    db.old.run("upgrade run previous.deb --stable-for 5s")
    members.wait_until_healthy(db.old.host)
    db.abandon_deletions()
    earlier.containers.update(containers(db.old, [ABANDONED]))
    db.wait_for_writes()
    shutil.copy(package, db.new.host.path("/root"))
    print(db.new.run("upgrade run diegod_*.deb --stable-for 5s").stderr)
    wait_for_format(db.new)
    db.wait_for_writes()
    for each in db.writers.values():
        each.stop()
    return earlier


def containers(client, names=SERVERS):
    """Return each instance's guid, which changes with its container."""
    listed = {name: client.record(f"lrp show {name}")["instances"] for name in names}
    return {name: [x["instance_guid"] for x in instances] for name, instances in listed.items()}


def runner_version(db):
    program = "import diegod; print(diegod.__version__)"
    return db.old.run(f"exec git_poller -- python3 -c '{program}'").stdout.strip()


def wait_for_format(client):
    def is_raised():
        return members.bbs_status(client.host).get("cluster_format") == CLUSTER_FORMAT

    until("the cluster format is raised", is_raised, 120)


def described(client):
    keys = ("engine", "state", "memory_mb", "operation")
    return {name: tuple(x[key] for key in keys) for name, x in client.databases().items()}


def warning(client, kind, name):
    found = until(f"{name} has {kind}", lambda: client.warnings(kind).get(f"default/{name}"), 180)
    print(found)
    assert found["is_warning"]
    return found


def wait_until_resolved(client, kind, name):
    until(f"{name} has no {kind}", lambda: f"default/{name}" not in client.warnings(kind), 60)


def cancel(client, name):
    """Run the command that the warning of an unfinished operation advises for that."""
    client.shell(re.search("cancel it with `(.*?)`", warning(client, UNFINISHED, name)["fix"])[1])
    wait_until_resolved(client, UNFINISHED, name)


def has_volume(client, name):
    volumes = (each["volume"] for each in client.records("volume ls"))
    return volume_name("default", name) in {x["name"] for x in volumes if not x.get("removing")}


def lost_writes(db, name):
    writes, rows = db.writers[name].writes, db.new.ids(name)
    assert rows <= db.writers[name].sent
    return [each for each in writes if each.id not in rows]


def test_the_upgrade_loses_no_write_and_restarts_no_server(db, before):
    for name in MACHINES:
        assert __version__ in db.site.hosts[name].run("diegod --version").stdout
    assert OLD_VERSION in db.old.run("--version").stdout
    for name, writer in db.writers.items():
        pause_s = longest_pause_s(writer.since(before.moment))
        print(f"{name}: {len(writer.writes)} writes, {writer.failures}, paused {pause_s:.1f} s")
        assert lost_writes(db, name) == []
    assert db.replicated.violations() == []
    assert [len(before.containers[name]) for name in SERVERS] == [1, 1, 1, 3, 1]
    assert containers(db.new) == before.containers
    for name in (
        SINGLE,
        REPLICATED,
        ABANDONED,
    ):  # a session has its server's address and start time
        assert len({each.writer for each in db.writers[name].writes}) == 1
    assert (db.visit(), runner_version(db)) == (2, __version__)


def test_each_database_is_listed_with_its_state(db):
    until("all servers report", lambda: "unknown" not in str(described(db.new)), 90)
    assert described(db.new) == DATABASES | DELETIONS
    assert db.new.databases()[BOUND]["apps"] == [APP]
    assert db.old.databases().keys() == {*DATABASES, *DELETIONS}


def test_both_clients_warn_of_the_unfinished_operations_and_the_outdated_tools(db):
    warnings = [warning(db.new, UNFINISHED, name) for name in (INCOMPLETE, *DELETIONS)]
    for name in SERVERS:
        warnings.append(warning(db.new, OUTDATED, name))
        assert warnings[-1]["command"] == f"diegod db update {name} -d default"
    assert db.new.warnings(UNFINISHED).keys() == {f"default/{x}" for x in (INCOMPLETE, *DELETIONS)}
    for client in (db.new, db.old):
        print(printed := client.run("status --check").stdout)
        for each in warnings:
            assert each["what"].partition(",")[0] in printed  # an age can follow
            assert each["command"] in printed


def test_a_deletion_of_0_6_waits_until_a_user_finishes_or_cancels_it(db, before):
    new, first = db.new, members.leader(db.new.host)
    new.run(f"bbs transfer {next(each for each in MACHINES if each != first)}")
    time.sleep(5)  # a leader reviews the operations every second
    assert described(new).items() >= DELETIONS.items()
    assert all(has_volume(new, name) for name in DELETIONS)

    cancel(new, ABANDONED)
    assert containers(new) == before.containers
    assert lost_writes(db, ABANDONED) == []
    new.shell(warning(new, UNFINISHED, HALF_DELETED)["command"])
    assert HALF_DELETED not in new.databases()
    assert not has_volume(new, HALF_DELETED)


def test_the_original_command_finishes_the_restore(db, before):
    """The record of a restore by 0.5 has neither its source nor its moment."""
    assert "db restore SOURCE" in warning(db.new, UNFINISHED, INCOMPLETE)["command"]
    db.new.run(f"db restore {SINGLE} --to {time_text(before.moment)} --as {INCOMPLETE}")
    assert described(db.new)[INCOMPLETE] == ("postgres", "running", 256, "")
    rows = db.new.ids(INCOMPLETE)
    assert wrongly_restored(db.writers[SINGLE].writes, rows, before.moment) == []
    wait_until_resolved(db.new, UNFINISHED, INCOMPLETE)
    db.new.run(f"db rm {INCOMPLETE} --delete-data")


@pytest.mark.parametrize("name", [SINGLE, REPLICATED])
def test_a_moment_before_the_upgrade_is_restored(db, before, name):
    db.new.run(f"db restore {name} --to {time_text(before.moment)} --as earlier")
    rows = db.new.ids("earlier")
    db.new.run("db rm earlier --delete-data")
    print(f"{name}: {len(rows)} rows")
    assert wrongly_restored(db.writers[name].writes, rows, before.moment) == []


def test_the_removed_database_starts_with_its_memory_and_data(db):
    db.new.run(f"db create {REMOVED}")
    assert described(db.new)[REMOVED] == ("postgres", "running", 160, "")
    assert db.new.sql(REMOVED, "table retained") == "the last row"
    db.new.run(f"db rm {REMOVED} --delete-data")


def test_no_operation_but_an_update_changes_the_tools(db, before):
    """The servers have also been the sources of restores."""
    for command in (f"create {VALKEY}", f"create {REPLICATED}", f"recover {REPLICATED}"):
        db.new.run(f"db {command}")
    db.new.run(f"db rotate {ABANDONED}")
    tools = {name: db.new.databases()[name]["tools_version"] for name in SERVERS}
    assert tools == dict.fromkeys(SERVERS, FIRST_TOOLS_VERSION) | {ABANDONED: OLD_TOOLS_VERSION}
    assert containers(db.new) == before.containers


def test_the_client_of_0_6_creates_binds_restores_and_removes_a_database(db):
    def as_app(script):
        connect = 'import os, psycopg; db = psycopg.connect(os.environ["NOTES_URL"])'
        program = f'{connect}; print(*db.execute("{script}").fetchone())'
        return old.run(f"exec -i {APP} -- python -", input=program).stdout.strip()

    old, earlier = db.old, db.new.databases().keys()
    old.run("db create notes -m 144")
    assert described(db.new)["notes"] == ("postgres", "running", 144, "")
    old.sql("notes", "create table notes as select 'first' as text")
    old.run(f"db bind notes {APP} --as NOTES_URL")
    assert as_app("table notes") == "first"
    assert db.new.databases()["notes"]["apps"] == [APP]

    old.run("db restore notes --as copy")
    assert described(db.new)["copy"] == ("postgres", "running", 144, "")
    old.sql("notes", "update notes set text = 'second'")
    old.run(f"db bind copy {APP} --as NOTES_URL --replace")
    assert as_app("table notes") == "first"

    old.run("db rm notes")
    assert described(db.new)["notes"] == ("postgres", "removed", 144, "")
    old.run("db create notes")
    assert old.sql("notes", "table notes") == "second"
    old.run("db rm notes")
    old.run("db rm notes --delete-data")
    old.run(f"db unbind copy {APP}")
    old.run("db rm copy --delete-data")
    assert db.new.databases().keys() == old.databases().keys() == earlier
    assert not {"default/notes", "default/copy"} & db.new.warnings(UNFINISHED).keys()


def test_the_runner_of_0_6_creates_and_binds_a_previews_database_until_its_removal(db):
    old, domain = db.old, f"{APP}-previews"
    preview = preview_name(domain, "feature/a")
    old.run("lrp rm git_poller")  # the upgrade has rebuilt its image
    old.run(f"app connect {APP}")
    assert runner_version(db) == OLD_VERSION
    old.run(f"app previews {APP} --branch 'feature/*' --route '*.example.com' -m 128 --yes")
    old.run(f"domain allow {domain} packages")
    db.git_push("main:feature/a")
    old.run(f"app deploy {APP} --branch feature/a")

    [created] = db.new.databases(domain).values()
    assert (created["state"], created["apps"]) == ("running", [preview])
    assert created["tools_version"] == OLD_TOOLS_VERSION
    assert db.visit(f"{preview}.example.com") == 1

    db.git_push(":feature/a")
    until("the database is removed", lambda: not db.new.databases(domain), 300)
    until("its data is deleted", lambda: preview not in old.run("volume ls").stdout, 120)
    assert not any(each.startswith(domain) for each in db.new.warnings(UNFINISHED))
    assert runner_version(db) == OLD_VERSION


def test_the_client_of_0_6_retains_the_newer_tools(db):
    def state():
        shown = db.new.record(f"db show {BOUND}")
        trial = db.new.run(f"task schedule show trial_db_{BOUND}_default -o json").stdout
        return {
            "memory_mb": shown["memory_mb"],
            "tools": shown["tools_version"],
            "trial_tools": [*map(int, re.findall(r"database tools, version (\d+)", trial))],
            "containers": containers(db.new)[BOUND],
        }

    db.new.shell(warning(db.new, OUTDATED, BOUND)["command"])
    wait_until_resolved(db.new, OUTDATED, BOUND)
    updated = state()
    assert (updated["tools"], updated["trial_tools"]) == (TOOLS_VERSION, [TOOLS_VERSION])

    db.old.run(f"db create {BOUND}")
    assert state() == updated
    db.old.run(f"db update {BOUND} -m 300")
    resized = state()
    assert resized == updated | {"memory_mb": 300, "containers": resized["containers"]}
    db.new.run(f"task dispatch trial_db_{BOUND}_default --wait")
    assert db.visit() == 3


def test_an_interrupted_conversion_of_0_6_is_finished_with_the_users_file(db):
    new = db.new
    assert new.databases()[SINGLE]["tools_version"] == FIRST_TOOLS_VERSION
    is_member = f"diegod lrp show {SINGLE} -o json | grep -qF '\"{DATABASE_MEMBER_TAG}\"'"
    db.old.kill_when(f"db update {SINGLE} --replicas 3 {REPOSITORY}", is_member)
    assert new.record(f"lrp show {SINGLE}")["desired_lrp"]["instances"] == 1

    found = warning(new, UNFINISHED, SINGLE)
    assert new.databases()[SINGLE]["operation"] == "convert"
    assert found["command"] in new.run("status", check=False).stdout
    new.shell(found["command"])

    shown = new.record(f"db show {SINGLE}")
    assert (shown["can_fail_over"], shown["operation"]) == (True, "")
    for index in range(3):
        assert new.run(f"exec {SINGLE}/{index} -- cat {USER_FILE}").stdout == USER_TEXT
    for kind in (UNFINISHED, OUTDATED):
        wait_until_resolved(new, kind, SINGLE)
    assert lost_writes(db, SINGLE) == []


def test_the_remaining_servers_get_the_new_tools_and_retain_their_writes(db):
    for name in (VALKEY, REPLICATED):
        printed = db.new.shell(warning(db.new, OUTDATED, name)["command"]).stderr
        assert (f"Saving the current data of {name}" in printed) == (name == VALKEY)
        wait_until_resolved(db.new, OUTDATED, name)
        assert lost_writes(db, name) == []
    db.new.run(f"exec {VALKEY} -- test -d {VALKEY_DIRECTORY}-0.5")
    assert db.new.warnings(OUTDATED).keys() == {f"default/{ABANDONED}"}
    assert db.new.warnings(UNFINISHED) == {}
    members.wait_until_healthy(db.new.host)


def test_the_client_of_0_6_works_during_operations_which_a_backup_then_has(db):
    """A workload that mounts the volume holds up the deletion. A build delays the update."""
    new, old, volume = db.new, db.old, volume_name("default", VALKEY)
    image = db.replicated.client_flags().split()[1]
    new.run(f"lrp run holder --image {image} -m 32 -v {volume}:/held:ro -- sleep 9999")
    assert "is stuck" in new.run(f"db rm {VALKEY} --delete-data", check=False).stderr
    new.kill_when(f"db update {ABANDONED}", "grep -q Building log")
    new.run("bbs snapshot save /mnt/shared/running.backup")

    rejected = old.run(f"db rm {ABANDONED} --delete-data", check=False)
    assert (rejected.returncode, "has not finished" in rejected.stderr) == (4, True), rejected
    assert old.databases().keys() == new.databases().keys()
    assert old.record(f"db show {ABANDONED}")["state"] == "running"
    assert old.sql(ABANDONED, "select 1") == "1"
    assert "has a stuck deletion" in old.run("status", check=False).stdout


def test_the_operations_of_a_restored_backup_wait_for_a_user(db):
    new = db.new
    for name in MACHINES:
        db.site.hosts[name].run("systemctl stop diegod-control")
    db.site.hosts["m1"].run("cp /mnt/shared/running.backup prod.backup")
    follow(db.site, BACKUP_PAGE, "## Restore a backup")
    members.wait_for_leader(new.host, "m1")
    for name in (VALKEY, ABANDONED):
        assert "before the cluster was restored" in warning(new, UNFINISHED, name)["what"]
    new.run("lrp rm holder")
    time.sleep(5)  # an active deletion tries again every second
    assert has_volume(new, VALKEY)
    assert new.databases()[ABANDONED]["tools_version"] == OLD_TOOLS_VERSION

    cancel(new, VALKEY)
    new.shell(warning(new, UNFINISHED, ABANDONED)["command"])
    assert new.databases()[ABANDONED]["tools_version"] == TOOLS_VERSION
    assert lost_writes(db, VALKEY) == lost_writes(db, ABANDONED) == []
    assert new.warnings(OUTDATED) == new.warnings(UNFINISHED) == {}


def test_a_backup_of_0_5_is_restored_with_protected_databases(db):
    for name in MACHINES:
        db.site.wipe(name)
    n1 = DatabaseClient(db.site.boot("n1", 11))
    n1.shell("cp /mnt/shared/prod.backup /mnt/shared/first.key .")
    follow(db.site, BACKUP_PAGE, "### Rebuild from a snapshot file")
    wait_for_format(n1)

    # A snapshot has no volume data, so no server runs.
    print(listed := described(n1))
    assert listed.keys() == DATABASES.keys()
    for name, (engine, _, memory_mb, operation) in DATABASES.items():
        assert (listed[name][0], *listed[name][2:]) == (engine, memory_mb, operation)
    for name in SERVERS_OF_0_5:
        rejected = n1.run(f"lrp scale {name} 2", check=False)
        assert rejected.returncode == 4, rejected.stderr
