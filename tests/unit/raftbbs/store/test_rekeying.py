"""Re-encrypting a store in batches, with writes, crashes and key changes between the batches."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from diegod.raftbbs.store.envelope import EnvelopeError
from diegod.raftbbs.store.environment import DATA_FILE, KEYS_TABLE, Environment
from diegod.raftbbs.store.key_registry import Pass, read_registry, unlock
from diegod.raftbbs.store.rekeying import NEVER, Rekeying, RekeyingProgress, Slice
from diegod.security.at_rest import NO_KEYS, Keyring
from tests.unit.raftbbs.store.keyrings import ring

SMALL = Slice(values=7, skipped=20)
TABLES = {"log": 40, "task": 25, "task_number": 3, "empty": 0, "zone": 1}
PAUSE_S = SMALL.pause_s


@contextmanager
def opened(directory: Path, keyring: Keyring = NO_KEYS) -> Iterator[Environment]:
    environment = Environment.open(directory, create=True, durable=False, map_size=8 << 20)
    try:
        unlock(environment, keyring)
        yield environment
    finally:
        environment.close()


def fill(environment: Environment) -> None:
    tables = {name: environment.table(name) for name in (*TABLES, "meta")}
    with environment.begin_write() as transaction:
        for name, values in TABLES.items():
            for number in range(values):
                value = f"{name} {number} canary".encode()
                transaction.put(tables[name], number.to_bytes(2, "big"), value)
        transaction.put(tables["meta"], b"raft", b"term and vote")


def content(environment: Environment) -> dict[str, dict[bytes, bytes]]:
    """Return the decrypted values of every table except `keys`."""
    names = [name for name in environment.table_names() if name != KEYS_TABLE]
    tables = {name: environment.table(name) for name in names}
    with environment.begin_read() as transaction:
        return {name: dict(transaction.scan(table)) for name, table in tables.items()}


def labels(environment: Environment) -> set[int]:
    """Return the key labels in use, except in the tables that are never encrypted."""
    names = [name for name in environment.table_names() if name not in ("meta", KEYS_TABLE)]
    tables = [environment.table(name) for name in names]
    with environment.begin_read() as transaction:
        return {value[1] for table in tables for _, value in transaction.scan_stored(table)}


def one_slice(environment: Environment, rekeying: Rekeying, now: float = 0.0) -> bool:
    with environment.begin_write() as transaction:
        rekeying.run_slice(transaction, now)
    return rekeying.committed()


def finish(environment: Environment, limits: Slice = SMALL) -> Rekeying:
    rekeying = Rekeying(environment, limits)
    while rekeying.due_at() != NEVER:
        one_slice(environment, rekeying)
    return rekeying


@pytest.mark.parametrize(
    ("before", "after", "label", "names"),
    [
        (NO_KEYS, ring("A"), 1, ("A",)),
        (ring("A"), ring("B", "A"), 2, ("B",)),
        (ring("A"), ring("", "A"), 0, ()),
    ],
    ids=["encrypted", "another key", "decrypted"],
)
def test_rekeying_encrypts_rotates_or_decrypts_every_value(
    tmp_path: Path, before: Keyring, after: Keyring, label: int, names: tuple[str, ...]
) -> None:
    with opened(tmp_path, before) as environment:
        fill(environment)
        expected = content(environment)
        finish(environment)
    with opened(tmp_path, after) as environment:
        rekeying = finish(environment)
        assert content(environment) == expected
        assert labels(environment) == {label}
        assert rekeying.progress == RekeyingProgress(100, after.active, names)
        assert read_registry(environment).named() == names
    without_old = ring(after.active)
    with opened(tmp_path, without_old) as environment:
        assert content(environment) == expected
        assert Rekeying(environment).due_at() == NEVER


def test_compact_copy_has_no_plaintext_after_encryption(tmp_path: Path) -> None:
    with opened(tmp_path / "store") as environment:
        fill(environment)
    assert b"canary" in (tmp_path / "store" / DATA_FILE).read_bytes()
    with opened(tmp_path / "store", ring("A")) as environment:
        rekeying = finish(environment)
        (tmp_path / "copy").mkdir()
        environment.copy(tmp_path / "copy")  # a compact copy omits the free pages
    assert b"canary" not in (tmp_path / "copy" / DATA_FILE).read_bytes()
    assert any("may contain unencrypted data" in notice for notice in rekeying.notices)


def test_rekeying_batch_stays_within_its_size_limits(tmp_path: Path) -> None:
    with opened(tmp_path) as environment:
        fill(environment)
    with opened(tmp_path, ring("A")) as environment:
        rekeying = Rekeying(environment, SMALL)
        assert rekeying.due_at() < 0
        slices, encrypted = 0, 0
        while rekeying.due_at() != NEVER:
            one_slice(environment, rekeying, now=100.0 + slices)
            done = sum(value[1] for table in TABLES for value in stored(environment, table))
            assert done - encrypted <= SMALL.values
            encrypted, slices = done, slices + 1
            assert rekeying.due_at() in (NEVER, 100.0 + slices - 1 + PAUSE_S)
        assert encrypted == sum(TABLES.values())
        assert slices == -(-encrypted // SMALL.values)


def stored(environment: Environment, name: str) -> list[bytes]:
    table = environment.table(name)
    with environment.begin_read() as transaction:
        return [value for _, value in transaction.scan_stored(table)]


def test_large_values_end_a_rekeying_batch_early(tmp_path: Path) -> None:
    with opened(tmp_path) as environment:
        table = environment.table("definition")
        with environment.begin_write() as transaction:
            for number in range(4):
                transaction.put(table, bytes([number]), bytes(1000))
    with opened(tmp_path, ring("A")) as environment:
        rekeying = Rekeying(environment, Slice(bytes=1500))
        one_slice(environment, rekeying)
        assert [value[1] for value in stored(environment, "definition")] == [1, 1, 0, 0]


def test_progress_stays_below_100_until_the_pass_finishes(tmp_path: Path) -> None:
    with opened(tmp_path) as environment:
        fill(environment)
    with opened(tmp_path, ring("A")) as environment:
        rekeying = Rekeying(environment, SMALL)
        seen = [rekeying.progress.percent]
        while rekeying.due_at() != NEVER:
            one_slice(environment, rekeying)
            seen.append(rekeying.progress.percent)
        assert seen == sorted(seen)
        assert (seen[0], max(seen[:-1]) <= 99, seen[-1]) == (0, True, 100)


class Crashed(Exception):  # noqa: N818 - it names an event
    """A simulated crash of the process."""


def crash_at(number: int) -> Callable[[], None]:
    commits = count(1)

    def before_commit() -> None:
        if next(commits) == number:
            raise Crashed

    return before_commit


@pytest.mark.parametrize("writes_meanwhile", [False, True])
def test_rekeying_resumes_after_a_crash_between_any_two_batches(
    tmp_path: Path, writes_meanwhile: bool
) -> None:
    slices = -(-sum(TABLES.values()) // SMALL.values)
    for crash in range(1, slices + 2):
        directory = tmp_path / str(crash)
        with opened(directory) as environment:
            fill(environment)
            expected = content(environment)
        with opened(directory, ring("A")) as environment:
            environment.before_commit = crash_at(crash)
            rekeying = Rekeying(environment, SMALL)
            try:
                while rekeying.due_at() != NEVER:
                    one_slice(environment, rekeying)
            except Crashed:
                pass
            else:
                assert crash == slices + 1
        with opened(directory, ring("A")) as environment:
            walk = read_registry(environment).walk
            assert (walk is None) == (crash > slices)
            if walk is not None:
                assert walk.walked == (crash - 1) * SMALL.values
            if writes_meanwhile:
                overwrite(environment, expected)
            finish(environment)
            assert content(environment) == expected
            assert labels(environment) == {1}


def overwrite(environment: Environment, expected: dict[str, dict[bytes, bytes]]) -> None:
    """Change values before and after the position of the pass, remove one, and add one."""
    log, zone = environment.table("log"), environment.table("zone")
    with environment.begin_write() as transaction:
        for key in (b"\0\1", b"\0\x27"):
            transaction.put(log, key, b"changed")
            expected["log"][key] = b"changed"
        transaction.delete(log, b"\0\2")
        del expected["log"][b"\0\2"]
        transaction.put(zone, b"\0\0\0", b"added")
        expected["zone"][b"\0\0\0"] = b"added"


def test_rekeying_can_return_to_the_old_key_halfway(tmp_path: Path) -> None:
    """Switch from A to B, and back to A before all values use B."""
    with opened(tmp_path, ring("A")) as environment:
        fill(environment)
        expected = content(environment)
        finish(environment)
    with opened(tmp_path, ring("B", "A")) as environment:
        rekeying = Rekeying(environment, SMALL)
        for _ in range(4):
            one_slice(environment, rekeying)
        assert labels(environment) == {1, 2}
        assert rekeying.progress.key_names == ("A", "B")
    with opened(tmp_path, ring("A", "B")) as environment:
        assert read_registry(environment).walk == Pass(target=1)
        rekeying = finish(environment)
        assert content(environment) == expected
        assert labels(environment) == {1}
        assert any(
            'the key "B" can now be removed from this member' in notice
            for notice in rekeying.notices
        )


def test_open_read_transaction_still_works_after_rekeying_finishes(tmp_path: Path) -> None:
    with opened(tmp_path, ring("A")) as environment:
        fill(environment)
        expected = content(environment)
        finish(environment)
    with opened(tmp_path, ring("B", "A")) as environment:
        task = environment.table("task")
        before = environment.begin_read()
        finish(environment)
        assert dict(before.scan(task)) == expected["task"]
        before.abort()
        with environment.begin_read() as after:
            assert dict(after.scan(task)) == expected["task"]


class Interrupted:
    """An LMDB environment that calls a function right after a read transaction starts."""

    def __init__(self, inner: Any, callback: Callable[[], object]) -> None:
        self.inner, self.callback = inner, [callback]

    def begin(self, **options: Any) -> Any:
        transaction = self.inner.begin(**options)
        if not options and self.callback:
            self.callback.pop()()
        return transaction

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)


def test_read_transaction_that_races_with_the_last_rekeying_batch_can_decrypt(
    tmp_path: Path,
) -> None:
    """The reader and the re-encryption pass run in different threads."""
    with opened(tmp_path, ring("A")) as environment:
        fill(environment)
        expected = content(environment)
        finish(environment)
    with opened(tmp_path, ring("B", "A")) as environment:
        task = environment.table("task")
        rekeying = Rekeying(environment, Slice(values=10_000))
        environment._environment = Interrupted(  # type: ignore[assignment]
            environment._environment, lambda: one_slice(environment, rekeying)
        )
        with environment.begin_read() as view:
            assert rekeying.due_at() == NEVER
            assert dict(view.scan(task)) == expected["task"]


def test_old_key_is_rejected_after_rekeying_finishes(tmp_path: Path) -> None:
    with opened(tmp_path, ring("A")) as environment:
        fill(environment)
        old = stored(environment, "task")[0]
        finish(environment)
    with opened(tmp_path, ring("B", "A")) as environment:
        finish(environment)
        task = environment.table("task")
        with environment.begin_write() as transaction:
            transaction.put_stored(task, b"\0\0", old)
        with environment.begin_read() as view, pytest.raises(EnvelopeError, match="key 1, which"):
            view.get(task, b"\0\0")


def test_damaged_value_stops_rekeying(tmp_path: Path) -> None:
    """The value is not re-encrypted, and the store keeps requiring its old key."""
    with opened(tmp_path) as environment:
        fill(environment)
        task = environment.table("task")
        with environment.begin_write() as transaction:
            transaction.put_stored(task, b"\0\0", b"\x02\0damaged")
    with opened(tmp_path, ring("A")) as environment:
        with pytest.raises(EnvelopeError, match="a value in task has a wrong checksum"):
            finish(environment)
        assert read_registry(environment).walk is not None
