"""A database's report becomes alarms, and a summary that claims only what was checked."""

import json
import shlex
from dataclasses import replace

import pytest

from diegod.dashboard.database_rows import database_row
from diegod.database_tools.layout import REPOSITORY_KEY, RESTORING_KEY
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.databases.summary import summary_of
from diegod.engines.postgres import POSTGRES
from diegod.engines.valkey import VALKEY
from diegod.status.database_alarms import DatabaseServer, database_status, has_complete_archive
from diegod.status.quorum import cells_with_store_elsewhere
from diegod.v1.cluster_pb2 import BbsMember
from diegod.v1.database_pb2 import Database, DatabaseReport
from diegod.v1.record_pb2 import Cell, DesiredLrp
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.views.databases import database_fields, status_fields

NOW, DAY_S, GB = 1_800_000_000, 86_400, 1 << 30
SERVER = DatabaseServer("db", "shop", "db_db_shop", "trial", 256, is_ready=True)
CRASHED = replace(SERVER, is_ready=False)
FULL = {"connections": 89, "connections_max": 93, "busiest_role": "evil"}
LOST = "if its machine is lost"


def ago(seconds):
    return {"seconds": NOW - seconds}


def status_of(server=SERVER, watched_s=600, **fields):
    report = DatabaseReport(checked_at=ago(5), disk_free_bytes=9 * GB, disk_total_bytes=20 * GB)
    report.recovery.windows.add(start=ago(DAY_S), end=ago(20))
    report.recovery.last_backup_at.seconds = NOW - DAY_S
    report.MergeFrom(DatabaseReport(**fields))
    return database_status(server, report, watched_s, NOW)


def stored(status=None, **lrp):
    directory = {"cell_id": "c1", "backup": {"taken_at": ago(7200)}}
    volume = VolumeStatus(volume={"name": SERVER.volume, "folders": [directory]}, database=status)
    server = DesiredLrp(**{"instances": 1, "counts": {"running": 1}, **lrp})
    return StoredDatabase(
        Database(name="db", domain="shop", data_format=POSTGRES.data_format),
        POSTGRES,
        Secret(name="db_db", domain="shop"),
        volume,
        server,
    )


def shown(database):
    return dict(database_fields(summary_of(database), NOW))


@pytest.mark.parametrize(
    ("fields", "kind"),
    [
        ({}, ""),
        ({"server_error": "evil"}, "server"),
        ({"checked_at": ago(200)}, "report"),
        ({"checked_at": ago(-DAY_S)}, "report"),
        ({"checked_at": ago(200), "watched_s": 5}, ""),
        ({"server": replace(SERVER, is_ready=False), "server_error": "old"}, ""),
        ({"server": replace(SERVER, is_ready=False), "watched_s": 1000}, "server"),
        ({"disk_free_bytes": 2 * GB - 1}, "disk"),
        ({"disk_free_bytes": GB // 2, "disk_total_bytes": GB}, ""),
        ({"disk_free_bytes": 50 * GB, "disk_total_bytes": 1000 * GB}, ""),
        ({"memory_percent": 79}, ""),
        ({"memory_percent": 80}, "memory"),
        ({"disk_needed_bytes": 1}, "read_only"),
        ({"activity": {"connections": 88, "connections_max": 93}}, ""),
        ({"activity": FULL}, "connections"),
        ({"activity": {"transaction_id_age": 999_999_999, "multixact_age": 400_000_000}}, ""),
        ({"activity": {"transaction_id_age": 10**9}}, "wraparound"),
        ({"activity": {"multixact_age": 10**9}}, "wraparound"),
        ({"server": replace(SERVER, memory_killed_at=NOW - 60)}, "memory_kill"),
        ({"server": replace(SERVER, memory_killed_at=NOW - 2 * DAY_S)}, ""),
        ({"damage": {"id": 7}}, ""),
        ({"server": CRASHED, "damage": {"id": 7}}, "damage"),
        ({"server": CRASHED, "disk_free_bytes": 1}, "disk"),
        ({"server": CRASHED, "activity": FULL}, "connections"),
        ({"server": CRASHED, "activity": FULL, "checked_at": ago(200)}, ""),
        ({"server": CRASHED, "activity": {"multixact_age": 10**9}}, "wraparound"),
        ({"server": replace(CRASHED, memory_killed_at=NOW)}, "memory_kill"),
        ({"recovery": {"archive_error": "evil", "repository": "evil"}}, "archive"),
        ({"recovery": {"has_open_gap": True}}, "gap"),
        ({"recovery": {"backup_error": "evil"}}, "backup"),
        ({"recovery": {"trial_error": "evil"}}, "trial"),
        ({"recovery": {"created_at": ago(10 * DAY_S)}}, "trial"),
        ({"recovery": {"created_at": ago(99 * DAY_S), "trial_at": ago(8 * DAY_S)}}, ""),
    ],
)
def test_each_fault_has_one_alarm_with_a_fix(fields, kind):
    alarms = status_of(**fields).alarms
    assert [each.kind for each in alarms] == ([f"database_{kind}"] if kind else [])
    for each in alarms:
        assert (each.domain, each.about) == ("shop", "shop/db")
        assert each.fix
        assert "evil" not in each.fix + each.command


FAILED_TRIAL = {"trial_error": "x", "trial_at": ago(0), "created_at": ago(99 * DAY_S)}
AT_LIMIT = {"connections": 93, "connections_max": 93}


@pytest.mark.parametrize(
    ("fields", "kind", "is_problem"),
    [
        ({"server_error": "x"}, "server", True),
        ({"cannot_rewrite": True}, "server", False),
        ({"server": CRASHED, "watched_s": 1000}, "server", True),
        ({"server": replace(CRASHED, member=1), "watched_s": 1000}, "server", False),
        ({"checked_at": ago(200)}, "report", True),
        ({"disk_free_bytes": GB}, "disk", False),
        ({"disk_free_bytes": 1, "server_error": "x"}, "disk", True),
        ({"disk_free_bytes": 1, "server": replace(SERVER, member=1)}, "disk", False),
        ({"is_read_only": True}, "read_only", True),
        ({"is_read_only": True, "disk_needed_bytes": 1}, "read_only", True),
        ({"memory_percent": 98}, "memory", False),
        ({"memory_percent": 99}, "memory", True),
        ({"server": replace(SERVER, memory_killed_at=NOW)}, "memory_kill", False),
        ({"activity": FULL}, "connections", False),
        ({"activity": AT_LIMIT, "server_error": "x"}, "connections", True),
        ({"activity": {"multixact_age": 2 * 10**9}}, "wraparound", False),
        ({"activity": {"multixact_age": 2145 * 10**6}}, "wraparound", True),
        ({"activity": {"blocked_s": 60}}, "lock", True),
        ({"recovery": {"backup_error": "x"}}, "backup", False),
        ({"recovery": {"backup_error": "x", "last_backup_at": ago(2 * DAY_S)}}, "backup", True),
        ({"recovery": FAILED_TRIAL | {"trial_passed_at": ago(7 * DAY_S)}}, "trial", False),
        ({"recovery": FAILED_TRIAL | {"trial_passed_at": ago(14 * DAY_S)}}, "trial", True),
        ({"recovery": {"trial_error": "x", "has_damaged_backup": True}}, "trial", True),
        ({"recovery": {"created_at": ago(30 * DAY_S)}}, "trial", False),
    ],
)
def test_rejected_writes_and_lapsed_backups_are_problems(fields, kind, is_problem):
    (alarm,) = status_of(**fields).alarms
    assert (alarm.kind, alarm.is_warning) == (f"database_{kind}", not is_problem)
    assert alarm.subject == "database/shop/db"


def test_a_lock_alarm_names_the_blocker_and_its_start():
    blocker = {"pid": 7, "role": "web", "state": "idle"}
    activity = {"blocker": blocker, "blocked_s": 120, "lock_waiters": 3}
    (alarm,) = status_of(activity=activity).alarms
    assert "for 2m by a lock of session 7 (role web, idle). 3 queries are waiting" in alarm.what
    assert (alarm.since.seconds, alarm.command) == (NOW - 125, "diegod db show db -d shop")
    assert not status_of(activity=activity | {"blocked_s": 59}).alarms


@pytest.mark.parametrize(
    ("recovery", "problems"),
    [
        ({"created_at": ago(60)}, []),
        ({"created_at": ago(60), "backup_error": "timeout"}, ["database_no_backup"]),
        ({"created_at": ago(3600)}, ["database_no_backup"]),
        ({"created_at": ago(3600), "archive_error": "unreadable"}, ["database_archive"]),
        ({"created_at": ago(3600), "backup_error": "timeout", "last_backup_at": ago(60)}, []),
    ],
)
def test_a_repository_without_a_base_backup_is_a_problem(recovery, problems):
    report = DatabaseReport(checked_at=ago(5), recovery=recovery)
    alarms = database_status(SERVER, report, 600, NOW).alarms
    assert [each.kind for each in alarms if not each.is_warning] == problems


def test_show_names_the_blocker_and_each_wait():
    sessions = [
        {"pid": 1, "role": "a\x1b[2J", "state": "idle in transaction", "transaction_s": 300},
        {"pid": 3, "role": "web", "transaction_s": 70, "waiting_s": 9, "blocked_by": [2]},
        {"pid": 2, "role": "web", "transaction_s": 60, "waiting_s": 60, "blocked_by": [1]},
    ]
    activity = {"connections": 3, "connections_max": 93, "transaction_id_age": 5}
    summary = summary_of(stored(status_of(activity=activity | {"sessions": sessions})))
    fields = [*database_fields(summary, NOW)]
    first = "session 1 (a [2J, idle in transaction, transaction of 5m)"
    command = "diegod db shell db -d shop -- -c 'select pg_terminate_backend(1)'"
    assert fields[fields.index(("connections", "3 of 93")) + 1 :][:4] == [
        ("longest transaction", first),
        ("blocker", f"{first}. To terminate it: {command}"),
        ("blocked", "session 2 (web, transaction of 1m) has waited 1m for session 1"),
        ("blocked", "session 3 (web, transaction of 1m) has waited 9s for session 2"),
    ]
    assert {each["query"] for each in summary.form()["sessions"]} == {None}


def test_older_tools_report_no_connections_or_sessions():
    summary = summary_of(stored(status_of()))
    assert (summary.connections, summary.sessions) == (None, None)
    assert not {"connections", "longest transaction"} & shown(stored(status_of())).keys()


@pytest.mark.parametrize(("engine", "event"), [(POSTGRES, "restore"), (VALKEY, "restart")])
def test_show_names_the_settings_that_would_not_last(engine, event):
    database = replace(stored(status_of(unrecorded_settings="a b")), known_engine=engine)
    database.record.settings["c"] = "1"
    assert shown(database)["setting"] == "c=1"
    assert shown(database)["unrecorded settings"].startswith("a, b: ")
    assert f"through a {event}" in shown(database)["unrecorded settings"]


def test_a_command_quotes_the_domain():
    (alarm,) = status_of(replace(SERVER, domain="a;b c"), memory_percent=90).alarms
    assert shlex.split(alarm.command)[-4:] == ["-d", "a;b c", "-m", "512"]


@pytest.mark.parametrize(
    ("database", "state"),
    [
        (stored(), "unknown"),
        (stored(status_of(checked_at=ago(200))), "unknown"),
        (stored(status_of(recovery={"archive_error": "unreadable"})), "running"),
        (stored(counts={"crashed": 1}), "crashed"),
        (stored(status_of(), stopped=True), "stopped"),
        (replace(stored(status_of()), lrp=None), "removed"),
        (replace(stored(), lrp=None, volume=None), "incomplete"),
        (replace(stored(), lrp=None, secret=Secret(keys=[RESTORING_KEY])), "incomplete"),
    ],
)
def test_nothing_is_restorable_without_a_current_check(database, state):
    assert (summary_of(database).state, summary_of(database).restorable) == (state, None)
    assert shown(database)["restorable"].startswith("unknown")


def test_show_names_the_copy_that_survives_the_machine():
    database = stored(status_of())
    assert shown(database)["last trial"] == "no trial restore yet"
    assert shown(database)[LOST].startswith("nothing survives")
    assert "diegod backup setup" in shown(database)[LOST]
    assert shown(stored())[LOST].startswith("unknown")
    assert "until 20s ago" in shown(stored(status_of(recovery={"repository": "s3:x"})))[LOST]
    database.volume.backed_up_indexes.append(0)
    assert "volume backup has the data of 2h ago" in shown(database)[LOST]


@pytest.mark.parametrize("repository", ["", "s3:x"])
def test_a_replicated_volume_is_restorable_only_from_its_own_repository(repository):
    database = stored(status_of(recovery={"repository": repository}))
    database.volume.volume.replicas = 2
    summary = summary_of(database)
    assert bool(summary.restorable) == bool(repository) != bool(summary.restore_obstacle)


def test_the_dashboard_names_a_missing_plugin():
    database = stored(status_of())
    database.record.engine, database.record.data_format = "acme", "acme-8-debian-13"
    database = replace(database, known_engine=None)
    row = database_row(database, summary_of(database, ["web"]), NOW, None)
    assert (row["engine"].split()[0], row["apps"]) == ("acme", ("web",))
    assert "the engine plugin acme is not installed" in row["plugin"]


LOCAL = {"cell_id": "c1", "count": 9, "oldest_at": ago(3 * DAY_S), "newest_at": ago(600)}


@pytest.mark.parametrize(
    ("local", "status", "text"),
    [
        (None, {}, "nothing"),
        (None, {"gets_local_backups": True}, "no backup yet"),
        ({"cell_id": "c1", "problem": "no restic"}, {"gets_local_backups": True}, "nothing"),
        (LOCAL, {}, "backups of 3d ago to 10m ago"),
        (LOCAL, {"missing_cells": ["c1"]}, "nothing"),
        (LOCAL, {"missing_cells": ["c1"], "backed_up_indexes": [0]}, "off-site backups until 2h"),
    ],
)
def test_local_backups_are_restorable_but_do_not_survive_their_machine(local, status, text):
    database = replace(stored(), known_engine=VALKEY)
    database.volume.MergeFrom(
        VolumeStatus(volume={"local_backups": filter(None, [local])}, **status)
    )
    fields = shown(database)
    assert fields["restorable"].startswith(text)
    assert fields[LOST].startswith("nothing survives") == ("backed_up_indexes" not in status)
    assert (local or {}).get("problem", "") in fields.get("local backups", "")


def test_the_json_form_is_stable():
    form = summary_of(stored(status_of(memory_percent=90)), ["web"]).form()
    assert json.loads(json.dumps(form)) == form
    assert " ".join(form) == (
        "name domain engine version state host port cell_id memory_mb volume apps alarms "
        "volume_backup_at has_offsite_repository replica_cell_ids checked_at data_bytes "
        "disk_free_bytes disk_total_bytes repository restorable archived_until base_backup_at "
        "trial_at trial_error restore_obstacle members primary_cell_id can_fail_over "
        "failover_obstacle bbs_needs_cell_ids tools_version key_survives image_checked_at "
        "operation operation_command settings extensions unrecorded_settings connections "
        "connections_max transaction_id_age multixact_age sessions workloads read_only failovers "
        "engine_title has_archive missing_plugin unenforced_policy_tables revision "
        "current_operation last_operation gets_local_backups local_backups "
        "restored_from restored_at"
    )
    assert form["restorable"] == [{"start": "2027-01-14T08:00:00Z", "end": "2027-01-15T07:59:40Z"}]
    assert list(form["alarms"][0]) == ["kind", "what", "fix", "command"]


def test_status_lists_few_databases_with_the_failing_first():
    rows = [summary_of(stored(status_of(server_error=each))) for each in [""] * 50 + ["down"]]
    lines = [text for _, text in status_fields(rows, NOW, 5)]
    assert lines[0].startswith("shop/db: failing, 1 alarm")
    assert lines[5:] == ["46 more. diegod db ls"]


@pytest.mark.parametrize(
    ("age_s", "fields", "expected"),
    [
        (5, {}, True),
        (600, {}, False),
        (5, {"windows": []}, False),
        (5, {"archive_error": "denied"}, False),
        (5, {"has_open_gap": True}, False),
        (5, {"trial_error": "damaged"}, False),
    ],
)
def test_only_a_checked_archive_can_replace_the_tables_in_a_backup(age_s, fields, expected):
    recovery = {"windows": [{"start": ago(DAY_S), "end": ago(30)}]} | fields
    report = DatabaseReport(checked_at=ago(age_s), recovery=recovery)
    assert has_complete_archive(report, NOW) is expected


def replicated(**fields):
    members = [{"role": "STANDBY", "lag_bytes": 2048}, {"index": 1, "role": "PRIMARY"}]
    members.append({"index": 2, "role": "SYNCHRONOUS"})
    database = stored(status_of(**{"replication": {"members": members}, **fields}))
    database.volume.volume.replicated_by = "db"
    for index in (1, 2):
        database.volume.volume.folders.add(index=index, cell_id=f"c{index + 1}")
    return database


def test_a_failover_is_ready_only_with_a_current_primary_all_cells_and_the_bbs():
    database = replicated()
    [(_, line)] = status_fields([summary_of(database)], NOW, 5)
    assert "running; primary on c2, lag 2.0 KB; failover ready" in line
    assert "majority without c3" in summary_of(database, bbs_needs={"c3"}).failover_obstacle
    database.volume.missing_cells.append("c1")
    assert shown(database)["failover"] == "not ready: cell c1 is missing"
    assert not summary_of(replicated(checked_at=ago(30))).can_fail_over
    of_standby = summary_of(replicated(replication=None))
    assert (of_standby.state, of_standby.can_fail_over) == ("failing", False)


def test_a_ready_primary_without_a_report_is_unknown_and_not_failing():
    database = replicated(replication=None)
    database.record.primary.cell_id = "c2"
    assert summary_of(database).state == "unknown"
    database.record.primary.lost_at.seconds = NOW
    assert summary_of(database).state == "failing"


def test_a_new_primary_that_has_not_listed_its_repository_claims_nothing_about_it():
    database = replicated(recovery={"is_unchecked": True})
    database.volume.database.report.recovery.ClearField("windows")
    assert shown(database)["restorable"] == "unknown"


def test_db_show_has_the_newest_failover_first():
    database = replicated()
    database.record.failovers.add(at=ago(900), from_cell_id="c3", to_cell_id="c1", cause="PLANNED")
    database.record.failovers.add(at=ago(0), from_cell_id="c1", to_cell_id="c2", cause="DISK_HANGS")
    summary = summary_of(database)
    assert [text for name, text in database_fields(summary, NOW) if name == "primary moved"] == [
        "2027-01-15T08:00:00Z from c1 to c2: the primary's disk did not complete writes",
        "2027-01-15T07:45:00Z from c3 to c1: the primary was stopped for planned work",
    ]
    assert json.loads(json.dumps(summary.form()))["failovers"][1]["cause"] == "disk_hangs"


def test_waiting_commits_and_a_slow_standby_are_problems_while_the_report_is_current():
    member = replace(SERVER, member=0, member_cells={2: "c3"})
    replication = {"commit_wait_s": 20, "members": [{"index": 2, "is_slow": True}]}
    commits, slow = status_of(member, replication=replication).alarms
    assert (commits.kind, commits.is_warning, slow.is_warning) == ("database_commits", False, False)
    assert "has excluded member 2 on c3" in slow.what
    assert not status_of(member, replication={"commit_wait_s": 12}).alarms
    [stale] = status_of(member, replication=replication, checked_at=ago(30)).alarms
    assert stale.kind == "database_report"


def test_a_member_that_has_stalled_needs_no_restart():
    [alarm] = status_of(replace(SERVER, member=1), checked_at=ago(900)).alarms
    assert (alarm.kind, alarm.is_warning) == ("database_report", True)
    assert "restart" not in str(alarm)


@pytest.mark.parametrize(("degraded_s", "kinds"), [(60, []), (200, ["database_failover"])])
def test_a_planned_restart_of_a_member_raises_no_alarm(degraded_s, kinds):
    report = status_of(replication={"failover_obstacle": "member 1 is unreachable"}).report
    alarms = database_status(SERVER, report, 600, NOW, degraded_s).alarms
    assert [each.kind for each in alarms if not each.is_warning] == kinds


@pytest.mark.parametrize(
    ("bbs_hosts", "has_backup", "has_members", "survives"),
    [
        (["10.0.0.1"], False, False, False),
        (["127.0.0.1"] * 3, False, False, False),
        (["10.0.0.1"], True, False, True),
        (["10.0.0.1", "10.0.0.2", "10.0.0.3"], False, False, True),
        (["10.0.0.1", "10.0.0.2", "10.0.0.3"], False, True, False),
        (["10.0.0.1", "10.0.0.2", "10.0.0.3"], True, True, True),
    ],
)
def test_a_repository_survives_only_with_its_key(bbs_hosts, has_backup, has_members, survives):
    recovery = {"repository": "s3:x"}
    database = (
        replicated(recovery=recovery) if has_members else stored(status_of(recovery=recovery))
    )
    database.secret.keys.append(REPOSITORY_KEY)
    database.volume.has_key_backup = has_backup
    members = [BbsMember(address=f"{each}:8889", connected=True) for each in bbs_hosts]
    elsewhere = cells_with_store_elsewhere(members, [Cell(cell_id="c1", address="10.0.0.1:1801")])
    text = str([*database_fields(summary_of(database, store_elsewhere=elsewhere), NOW)])
    assert ("its own repository has the writes" in text) is survives
    assert ("key is not backed up" in text) is not survives
