"""Inconsistent rows are detected before a member serves them."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.raftbbs.backup.checking import check
from diegod.raftbbs.store import identity, quarantine, structure, verification
from diegod.raftbbs.store.environment import DATA_FILE, Environment, Table, WriteTransaction
from diegod.raftbbs.store.identity import StoreRefused
from diegod.raftbbs.store.key_registry import finished, read_registry, write_registry
from diegod.raftbbs.store.opening import open_verified
from diegod.raftbbs.store.quarantine import Mark
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables, number_key, number_of
from diegod.raftbbs.store.verification import RowsDamaged
from diegod.raftbbs.store.versions import version_key
from diegod.v1.record_pb2 import Cell, DesiredLrp, LrpVersion, Task, Transition
from tests.unit.raftbbs.store.keyrings import ring
from tests.unit.raftbbs.store.stores import MAP_SIZE, write_store

Damage = Callable[[Tables, WriteTransaction], None]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    write_store(tmp_path / "store", lrps=7)
    return tmp_path / "store"


def _first(transaction: WriteTransaction, table: Table) -> tuple[bytes, bytes]:
    return next(iter(transaction.scan(table)))


def _guid_lost(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.delete(tables.tasks.numbers, _first(transaction, tables.tasks.numbers)[0])


def _guid_of_another(tables: Tables, transaction: WriteTransaction) -> None:
    numbers = tables.desired_lrps.numbers
    (one, first), (other, second) = list(transaction.scan(numbers))[:2]
    transaction.put(numbers, one, second)
    transaction.put(numbers, other, first)


def _row_lost(tables: Tables, transaction: WriteTransaction) -> None:
    rows = tables.actual_lrps.rows
    transaction.delete(rows, _first(transaction, rows)[0])


def _row_under_another_number(tables: Tables, transaction: WriteTransaction) -> None:
    rows = tables.tasks.rows
    key, row = _first(transaction, rows)
    transaction.delete(rows, key)
    transaction.put(rows, number_key(10**6), row)


def _process_lost(tables: Tables, transaction: WriteTransaction) -> None:
    index = tables.instances_of_process
    transaction.delete(index, _first(transaction, index)[0])


def _task_definition_lost(tables: Tables, transaction: WriteTransaction) -> None:
    definitions = tables.task_definitions
    transaction.delete(definitions, _first(transaction, definitions)[0])


def _lrp_definition_lost(tables: Tables, transaction: WriteTransaction) -> None:
    definitions = tables.lrp_definitions
    transaction.delete(definitions, _first(transaction, definitions)[0])


def _orphaned_lrp_definition(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.put(tables.lrp_definitions, number_key(10**6) + number_key(1), b"x")


def _first_version_lost(tables: Tables, transaction: WriteTransaction) -> None:
    """Delete the only version of the first LRP."""
    versions = tables.lrp_versions
    transaction.delete(versions, _first(transaction, versions)[0])


def _orphaned_version(tables: Tables, transaction: WriteTransaction) -> None:
    _, stored = _first(transaction, tables.lrp_versions)
    transaction.put(tables.lrp_versions, version_key(number_key(10**6), 1), stored)


def _version_under_another_number(tables: Tables, transaction: WriteTransaction) -> None:
    key, stored = _first(transaction, tables.lrp_versions)
    transaction.put(tables.lrp_versions, version_key(key[:8], 2), stored)


def _version_without_definition(tables: Tables, transaction: WriteTransaction) -> None:
    key, stored = _first(transaction, tables.lrp_versions)
    version = LrpVersion.FromString(stored)
    version.definition_revision = 4711
    transaction.put(tables.lrp_versions, key, version.SerializeToString())


def _earlier_version_lost(tables: Tables, transaction: WriteTransaction) -> None:
    number, stored = _first(transaction, tables.desired_lrps.rows)
    row = DesiredLrp.FromString(stored)
    row.version = 2
    tables.desired_lrps.put(transaction, number, row)
    version = LrpVersion(version=2, definition_revision=row.definition_revision)
    key = version_key(number, 2)
    transaction.put(tables.lrp_versions, key, version.SerializeToString())
    transaction.delete(tables.lrp_versions, version_key(number, 1))


def _removed_cells_cut_short(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.put(tables.removed_cells, b"incarnation", b"1")


def _cell_under_another_name(tables: Tables, transaction: WriteTransaction) -> None:
    _, row = _first(transaction, tables.of(Cell).rows)
    transaction.put(tables.of(Cell).rows, b"other", row)


def _change_lost(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.delete(tables.changes, _first(transaction, tables.changes)[0])


def _counters_behind(tables: Tables, transaction: WriteTransaction) -> None:
    counters = StateView(tables, transaction).counters()
    transaction.put(tables.counters, b"counters", replace(counters, revision=3).packed())


def _compacted_ahead(tables: Tables, transaction: WriteTransaction) -> None:
    counters = StateView(tables, transaction).counters()
    ahead = replace(counters, compacted=counters.revision + 1)
    transaction.put(tables.counters, b"counters", ahead.packed())


def _change_that_was_compacted(tables: Tables, transaction: WriteTransaction) -> None:
    counters = StateView(tables, transaction).counters()
    gone = number_of(_first(transaction, tables.changes)[0]) + 1
    transaction.put(tables.counters, b"counters", replace(counters, compacted=gone).packed())


def _numbers_behind(tables: Tables, transaction: WriteTransaction) -> None:
    counters = StateView(tables, transaction).counters()
    transaction.put(tables.counters, b"counters", replace(counters, numbers=3).packed())


def _counters_cut_short(tables: Tables, transaction: WriteTransaction) -> None:
    counters = StateView(tables, transaction).counters()
    transaction.put(tables.counters, b"counters", counters.packed()[:-1])


def _unparsable_row(tables: Tables, transaction: WriteTransaction) -> None:
    key, _ = _first(transaction, tables.tasks.rows)
    transaction.put(tables.tasks.rows, key, b"\xff\xff\xff")


def _outdated_row(tables: Tables, transaction: WriteTransaction) -> None:
    """Write a valid row that is older than its last change."""
    number, stored = _first(transaction, tables.tasks.rows)
    row = Task.FromString(stored)
    row.provenance.revision -= 1
    tables.tasks.put(transaction, number, row)


def _reserved_guid_without_expiry(tables: Tables, transaction: WriteTransaction) -> None:
    ends = tables.tombstones_by_end
    transaction.delete(ends, _first(transaction, ends)[0])


def _schedule_without_a_task(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.delete(tables.schedule_task_definitions, b"nightly")


def _schedule_under_another_name(tables: Tables, transaction: WriteTransaction) -> None:
    _, row = _first(transaction, tables.task_schedules.rows)
    transaction.put(tables.task_schedules.rows, b"other", row)


def _orphaned_schedule_definition(tables: Tables, transaction: WriteTransaction) -> None:
    transaction.put(tables.schedule_definitions, b"other", b"x")


def _story_with_future_revision(tables: Tables, transaction: WriteTransaction) -> None:
    key, _ = _first(transaction, tables.stories)
    line = Transition(revision=10**9).SerializeToString()
    transaction.put(tables.stories, key, line)


def _wrong_checksum(tables: Tables, transaction: WriteTransaction) -> None:
    definitions = tables.task_definitions
    key, _ = _first(transaction, definitions)
    stored = transaction.stored(definitions, key)
    assert stored is not None
    transaction.put_stored(definitions, key, stored[:-1] + bytes([stored[-1] ^ 1]))


@pytest.mark.parametrize(
    ("damage", "pattern"),
    [
        (_guid_lost, "the table task_number does not match the table task"),
        (_guid_of_another, "the table desired_number does not match the table desired_lrp"),
        (_row_lost, "the table actual_number does not match the table actual_lrp"),
        (_row_under_another_number, "the table task_number does not match the table task"),
        (_process_lost, "the table instance_of_process does not match the instances"),
        (_task_definition_lost, "the table task_definition does not match the tasks"),
        (_lrp_definition_lost, "the table lrp_definition is missing a definition of 'lrp-0000'"),
        (_orphaned_lrp_definition, "the table lrp_definition has an entry that belongs to no LRP"),
        (_first_version_lost, "the table lrp_version is missing a version of 'lrp-0000'"),
        (_orphaned_version, "the table lrp_version has an entry that belongs to no LRP"),
        (_version_under_another_number, "lrp_version has a version that is out of sequence"),
        (_version_without_definition, "lrp_version refers to a missing definition"),
        (_earlier_version_lost, "has a version that is out of sequence"),
        (_removed_cells_cut_short, "removed_cell has an invalid row"),
        (_cell_under_another_name, "the table cell has a row under the wrong key"),
        (_change_lost, r"the table change has \d+ entries, expected \d+"),
        (_counters_behind, "the table change is ahead of the counters"),
        (_compacted_ahead, "the table counters has a compacted revision above the current"),
        (
            _change_that_was_compacted,
            "the table change has an entry that should have been compacted",
        ),
        (_numbers_behind, "the table task has a row number above the last assigned"),
        (_counters_cut_short, "unpack requires a buffer"),
        (_outdated_row, r"the task 't\S*' is outdated: it is at revision \d+, but"),
        (_unparsable_row, "Error parsing message"),
        (
            _reserved_guid_without_expiry,
            "the table tombstone_by_end does not match the reserved guids",
        ),
        (
            _schedule_without_a_task,
            "the table schedule_task_definition does not match the schedules",
        ),
        (_schedule_under_another_name, "the table task_schedule has a row under the wrong key"),
        (
            _orphaned_schedule_definition,
            "the table schedule_definition does not match the schedules",
        ),
        (_story_with_future_revision, "the table story has an entry with a future revision"),
        (_wrong_checksum, "a value in task_definition has a wrong checksum"),
    ],
)
def test_inconsistent_rows_are_rejected(directory: Path, damage: Damage, pattern: str) -> None:
    _damage(directory, damage)
    environment = Environment.open(directory, durable=False, map_size=MAP_SIZE)
    try:
        with pytest.raises(RowsDamaged, match=pattern):
            verification.verify(environment)
    finally:
        environment.close()
    with pytest.raises(StoreRefused, match="is damaged") as raised:
        open_verified(directory)
    assert "\n" not in str(raised.value)


def _damage(directory: Path, damage: Damage) -> None:
    environment = Environment.open(directory, durable=False, map_size=MAP_SIZE)
    tables = Tables.open(environment)
    with environment.begin_write() as transaction:
        damage(tables, transaction)
    environment.close()


@pytest.mark.parametrize("name", ["log", "meta"])
def test_damaged_value_in_the_log_or_meta_table_is_rejected(directory: Path, name: str) -> None:
    environment = Environment.open(directory, durable=False, map_size=MAP_SIZE)
    table = environment.table(name)
    with environment.begin_write() as transaction:
        transaction.put_stored(table, _first(transaction, table)[0], b"\2\0rubbish")
    environment.close()
    with pytest.raises(StoreRefused, match=f"a value in {name} has a wrong checksum"):
        open_verified(directory)


def test_intact_store_is_opened(directory: Path) -> None:
    entries = structure.check(directory).entries
    environment, loaded = open_verified(directory, member_id="m1")
    assert loaded.member_id == "m1"
    assert verification.verify(environment, tuple(entries)) == sum(entries.values())
    environment.close()


def _compact_as_release_0_5(tables, transaction):
    """Leave only the second change of the oldest revision, which counts as compacted."""
    key, change = _first(transaction, tables.changes)
    transaction.delete(tables.changes, key)
    transaction.put(tables.changes, number_key(number_of(key)) + b"\1", change)
    counters = replace(StateView(tables, transaction).counters(), compacted=number_of(key))
    transaction.put(tables.counters, b"counters", counters.packed())


def test_store_with_a_partly_compacted_revision_is_opened(directory):
    _damage(directory, _compact_as_release_0_5)
    environment, _ = open_verified(directory)
    assert check(environment).problems == []
    environment.close()


def test_quarantine_is_checked_before_the_data_file(directory: Path) -> None:
    quarantine.put(directory, Mark.of(1000, b"a" * 32, b"b" * 32, 0.0))
    (directory / DATA_FILE).write_bytes(b"")
    with pytest.raises(StoreRefused, match="is quarantined"):
        open_verified(directory)


def test_unreadable_data_file_is_rejected(tmp_path: Path) -> None:
    (tmp_path / DATA_FILE).mkdir()
    with pytest.raises(StoreRefused, match=r"cannot be read \(Is a directory\)"):
        open_verified(tmp_path)


def test_encrypted_store_is_verified_with_its_unencrypted_tables(directory: Path) -> None:
    """Only the identity record, the Raft term and the key names stay unencrypted."""
    keyring = ring("A")
    environment, _ = identity.load(directory, durable=False, map_size=MAP_SIZE, keyring=keyring)
    registry, table = read_registry(environment), environment.table("keys")
    names = [name for name in environment.table_names() if name not in ("keys", "meta")]
    tables = [environment.table(name) for name in names]
    with environment.begin_write() as transaction:
        for each in tables:
            for key, stored in list(transaction.scan_stored(each)):
                transaction.rewrap(each, key, stored)
        assert registry.walk is not None
        write_registry(transaction, table, finished(registry, registry.walk.target))
    environment.close()
    with pytest.raises(StoreRefused, match='encrypted with the key "A"'):
        open_verified(directory)
    environment, _ = open_verified(directory, keyring=keyring)
    assert check(environment).problems == []
    environment.close()
    _damage(directory, lambda tables, t: t.put(tables.counters, b"counters", b""))
    with pytest.raises(StoreRefused, match="is not encrypted, but all others are"):
        open_verified(directory, keyring=keyring)
