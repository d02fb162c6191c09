"""Migrating a store from an earlier format, step by step and atomically."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from diegod.raftbbs.store import migration
from diegod.raftbbs.store.envelope import FORMAT
from diegod.raftbbs.store.environment import Environment, Table, WriteTransaction
from diegod.raftbbs.store.migration import Step, readable_formats
from tests.unit.raftbbs.store.stores import write_store

LATER = FORMAT + 2


@pytest.fixture
def environment(tmp_path: Path) -> Iterator[Environment]:
    """Yield a store in the current format, from which the test steps start."""
    write_store(tmp_path / "store", lrps=1)
    environment = Environment.open(tmp_path / "store", durable=False)
    yield environment
    environment.close()


def _step(name: str, to: int) -> Step:
    """Return a step that sets the format of each envelope in this table and in `meta`."""

    def write(transaction: WriteTransaction, tables: Mapping[str, Table]) -> None:
        for each in (name, "meta"):
            for key, stored in list(transaction.scan_stored(tables[each])):
                transaction.put_stored(tables[each], key, bytes([to]) + stored[1:])

    return Step((name, "meta"), write)


STEPS = {FORMAT: _step("desired_lrp", FORMAT + 1), FORMAT + 1: _step("lrp_definition", LATER)}


def _formats(environment: Environment, name: str) -> set[int]:
    table = environment.table(name)
    with environment.begin_read() as transaction:
        return {stored[0] for _, stored in transaction.scan_stored(table)}


def test_migration_runs_every_required_step(environment: Environment) -> None:
    assert migration.migrate(environment, STEPS, LATER) == FORMAT
    assert migration.stored_format(environment) == LATER
    assert _formats(environment, "desired_lrp") == {FORMAT + 1}
    assert _formats(environment, "lrp_definition") == {LATER}
    assert migration.migrate(environment, STEPS, LATER) == LATER


def test_crash_during_migration_leaves_the_store_unchanged(environment: Environment) -> None:
    def crash() -> None:
        raise KeyboardInterrupt

    environment.before_commit = crash
    with pytest.raises(KeyboardInterrupt):
        migration.migrate(environment, STEPS, LATER)
    assert migration.stored_format(environment) == FORMAT
    assert _formats(environment, "desired_lrp") == {FORMAT}


def test_migration_does_nothing_if_a_step_is_missing(environment: Environment) -> None:
    assert migration.migrate(environment, {FORMAT: STEPS[FORMAT]}, LATER) == FORMAT
    assert migration.stored_format(environment) == FORMAT
    assert migration.migrate(environment) == FORMAT


def test_readable_formats_are_those_with_steps_to_the_latest() -> None:
    step = Step((), lambda transaction, tables: None)
    assert [*readable_formats({}, 5)] == [5]
    assert [*readable_formats({1: step, 3: step, 4: step}, 5)] == [3, 4, 5]
