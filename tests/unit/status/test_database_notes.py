"""`status` names unfinished operations and old software, with the command for each."""

import shlex

import pytest

from diegod.cli.terminal.moments import parse_moment
from diegod.status.database_notes import database_notes, failover_alarms, primary_alarms
from diegod.v1.database_pb2 import Database
from tests.unit.status.problems.clusters import alerts_of

NOW, DAY_S = 1_800_000_000, 86_400


def database(image_days=1, **fields):
    image = {"checked_at": {"seconds": NOW - image_days * DAY_S}}
    usual = {"name": "db", "tools_version": 2, "has_server": True, "image": image}
    return Database(domain="shop", **usual | fields)


def notes(*databases):
    return database_notes(databases, 2, NOW)


@pytest.mark.parametrize(
    ("operation", "command"),
    [
        ({"kind": "CREATE"}, "create db"),
        ({"kind": "RESTORE", "source": "old"}, "restore old --as db"),
        ({"kind": "CONVERT"}, "update db --replicas 3"),
        ({"kind": "CONVERT", "memory_mb": 900}, "update db --replicas 3 -m 900"),
        ({"kind": "RECOVER"}, "recover db"),
        ({"kind": "REMOVE"}, "rm db"),
        ({"kind": "DELETE"}, "rm db --delete-data"),
    ],
)
def test_an_unfinished_operation_is_a_warning_with_its_command(operation, command):
    started = {"by": "user/ann", "since": {"seconds": NOW - 180}}
    (note,) = notes(database(operation=operation | started))
    assert (note.kind, note.about, note.domain) == ("database_unfinished", "shop/db", "shop")
    assert note.command == f"diegod db {command} -d shop"
    assert "user/ann started 3m ago" in note.what
    assert note.is_warning


def test_the_command_of_a_restore_has_its_exact_moment():
    moment = {"seconds": NOW - 5, "nanos": 123_456_000}
    record = database(operation={"kind": "RESTORE", "source": "old", "moment": moment})
    words = shlex.split(notes(record)[0].command)
    parsed = parse_moment("--to", words[words.index("--to") + 1], NOW)
    assert parsed == record.operation.moment.ToDatetime(parsed.tzinfo)


@pytest.mark.parametrize(
    ("fields", "texts"),
    [
        ({"image_days": 89}, []),
        ({"image_days": 90}, ["90 days"]),
        ({"image": {}}, []),
        ({"tools_version": 3}, []),
        ({"tools_version": 1}, ["version 1 of diegod's tools"]),
        ({"tools_version": 1, "image_days": 200}, ["version 1", "200 days"]),
        ({"tools_version": 1, "has_server": False}, []),
        ({"tools_version": 1, "is_preview": True, "operation": {"kind": "DELETE"}}, []),
        ({"operation": {"kind": 99}}, []),
    ],
)
def test_old_tools_and_an_old_image_are_one_warning(fields, texts):
    found = notes(database(**fields))
    expected = [("database_outdated", "diegod db update db -d shop", True)] if texts else []
    assert [(x.kind, x.command, x.is_warning) for x in found] == expected
    assert all(text in found[0].what for text in texts)


def test_operations_come_before_old_software():
    found = notes(database(tools_version=1), database(name="new", operation={"kind": "CREATE"}))
    assert [each.about for each in found] == ["shop/new", "shop/db"]


@pytest.mark.parametrize(("lost_s", "count"), [(25, 0), (40, 1)])
def test_a_database_without_a_primary_is_a_problem_after_the_time_for_a_failover(lost_s, count):
    record = database(primary={"cell_id": "c1", "lost_at": {"seconds": NOW - lost_s}})
    assert [each.is_warning for each in primary_alarms(record, NOW)] == [False] * count
    assert not [*primary_alarms(database(primary={"cell_id": "c1"}), NOW)]


def test_each_unplanned_failover_is_notified_with_its_time_machines_and_cause():
    record = database()
    for age_s, cause in (4000, "EXITED"), (90, "CELL_MISSING"), (60, "PLANNED"), (30, "SLOW_LINK"):
        at = {"seconds": NOW - age_s}
        record.failovers.add(at=at, from_cell_id="c1", to_cell_id="c2", cause=cause)
    alarms = [*failover_alarms(record, NOW)]
    assert all(each.is_warning for each in alarms)
    alerts = alerts_of(alarms, NOW)
    moved = "database shop/db failed over from c1 to c2 at 2027-01-15T"
    assert [(name, text.splitlines()[0]) for (name, _), text in alerts.items()] == [
        ("DiegodDatabaseFailedOver", f"{moved}07:58:30Z: the primary's cell was missing"),
        ("DiegodDatabaseFailedOver", f"{moved}07:59:30Z: the primary's network was too slow"),
    ]
    assert [len([*failover_alarms(record, NOW + each)]) for each in (600, 3600)] == [1, 0]
