"""Tables, transactions, and the errors of a store that cannot write."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from diegod.raftbbs.store.environment import Environment, StoreFailed, StoreMissing, Table
from tests.small_disk import tmpfs
from tests.unit.process.descriptors import open_files_under


@pytest.fixture
def environment(tmp_path: Path) -> Iterator[Environment]:
    environment = Environment.open(tmp_path / "store", create=True, map_size=1 << 20)
    yield environment
    environment.close()


@pytest.fixture
def fruits(environment: Environment) -> Table:
    table = environment.table("fruits")
    with environment.begin_write() as transaction:
        for key in (b"apple", b"apricot", b"banana", b"cherry", b"\xff\xff", b"\xff\xffz"):
            transaction.put(table, key, key.upper())
    return table


def test_committed_data_survives_a_restart(tmp_path: Path) -> None:
    environment = Environment.open(tmp_path, create=True)
    table = environment.table("t")
    with environment.begin_write() as transaction:
        transaction.put(table, b"k", b"v")
    environment.close()
    environment = Environment.open(tmp_path)
    table = environment.table("t")
    with environment.begin_read() as view:
        assert view.get(table, b"k") == b"v"
    environment.close()


def test_opening_a_missing_store_fails_without_creating_files(tmp_path: Path) -> None:
    with pytest.raises(StoreMissing, match="no store found in"):
        Environment.open(tmp_path)
    assert list(tmp_path.iterdir()) == []


def test_store_is_accessible_only_to_its_owner(tmp_path: Path) -> None:
    Environment.open(tmp_path / "new" / "store", create=True).close()
    assert (tmp_path / "new" / "store").stat().st_mode & 0o077 == 0
    assert (tmp_path / "new" / "store" / "data.mdb").stat().st_mode & 0o077 == 0


def test_store_file_grows_only_as_data_is_written(tmp_path: Path) -> None:
    environment = Environment.open(tmp_path, create=True)
    used = environment.used_bytes()
    assert used < 1 << 20
    table = environment.table("t")
    with environment.begin_write() as transaction:
        transaction.put(table, b"k", b"v" * (1 << 20))
    assert environment.used_bytes() >= used + (1 << 20)
    assert (tmp_path / "data.mdb").stat().st_blocks * 512 < 4 << 20
    environment.close()


def test_read_transaction_does_not_see_later_writes(
    environment: Environment, fruits: Table
) -> None:
    with environment.begin_read() as view:
        with environment.begin_write() as transaction:
            transaction.put(fruits, b"apple", b"other")
            assert transaction.delete(fruits, b"banana")
            assert not transaction.delete(fruits, b"banana")
        assert view.get(fruits, b"apple") == b"APPLE"
        assert view.get(fruits, b"banana") == b"BANANA"
    with environment.begin_read() as view:
        assert view.get(fruits, b"apple") == b"other"
        assert view.get(fruits, b"banana") is None


def test_reference_to_a_closed_transaction_does_not_hold_a_reader_slot(
    environment: Environment, fruits: Table
) -> None:
    remembered = []
    for _ in range(300):  # LMDB has 126 reader slots
        with environment.begin_read() as view:
            rows = view.scan(fruits)
            assert next(rows) == (b"apple", b"APPLE")
        remembered.append((view, rows))
    with pytest.raises(RuntimeError, match="is closed"):
        view.get(fruits, b"apple")


def test_an_exception_undoes_a_transaction(environment: Environment, fruits: Table) -> None:
    def fail() -> None:
        with environment.begin_write() as transaction:
            transaction.put(fruits, b"apple", b"other")
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    with environment.begin_read() as view:
        assert view.get(fruits, b"apple") == b"APPLE"


def test_an_abort_undoes_a_transaction(environment: Environment, fruits: Table) -> None:
    with environment.begin_write() as transaction:
        transaction.put(fruits, b"apple", b"other")
        transaction.abort()
    with environment.begin_read() as view:
        assert view.get(fruits, b"apple") == b"APPLE"


ALL = [b"apple", b"apricot", b"banana", b"cherry", b"\xff\xff", b"\xff\xffz"]


@pytest.mark.parametrize(
    ("bounds", "expected"),
    [
        ({}, ALL),
        ({"prefix": b"ap"}, ALL[:2]),
        ({"prefix": b"apple"}, ALL[:1]),
        ({"prefix": b"b"}, ALL[2:3]),
        ({"prefix": b"bb"}, []),
        ({"prefix": b"\xff"}, ALL[4:]),
        ({"prefix": b"\xff\xffz"}, ALL[5:]),
        ({"start": b"apr"}, ALL[1:]),
        ({"start": b"apricot", "stop": b"cherry"}, ALL[1:3]),
        ({"stop": b"apple"}, []),
        ({"stop": b"b"}, ALL[:2]),
        ({"start": b"\xff\xffzz"}, []),
    ],
)
def test_scan_respects_its_bounds_in_both_directions(
    environment: Environment, fruits: Table, bounds: dict[str, bytes], expected: list[bytes]
) -> None:
    with environment.begin_read() as view:
        up = list(view.scan(fruits, **bounds))  # type: ignore[arg-type]
        down = list(view.scan(fruits, **bounds, reverse=True))
    assert up == [(key, key.upper()) for key in expected]
    assert down == up[::-1]


def test_an_empty_table_has_no_last_key(environment: Environment, fruits: Table) -> None:
    empty = environment.table("empty")
    with environment.begin_read() as view:
        assert view.last_key(empty) is None
        assert view.count(empty) == 0
        assert list(view.scan(empty, reverse=True)) == []
        assert view.last_key(fruits) == b"\xff\xffz"
        assert view.count(fruits) == 6


def test_append_requires_a_greater_key(environment: Environment, fruits: Table) -> None:
    with environment.begin_write() as transaction:
        transaction.put(fruits, b"\xff\xffzz", b"", append=True)
        with pytest.raises(ValueError, match="is not greater than the last key in fruits"):
            transaction.put(fruits, b"grape", b"", append=True)


@pytest.mark.parametrize("key", [b"", b"x" * 512])
def test_empty_or_oversized_key_is_rejected(
    environment: Environment, fruits: Table, key: bytes
) -> None:
    with environment.begin_write() as transaction:
        for act in (
            lambda: transaction.put(fruits, key, b"v"),
            lambda: transaction.get(fruits, key),
            lambda: transaction.delete(fruits, key),
        ):
            with pytest.raises(ValueError, match="a key must be 1 to 511 bytes"):
                act()
        transaction.put(fruits, b"x" * 511, b"v")


def test_write_to_a_full_lmdb_map_raises_store_failed(
    environment: Environment, fruits: Table
) -> None:
    def fill() -> None:
        with environment.begin_write() as transaction:
            for number in range(1000):
                transaction.put(fruits, b"%d" % number, b"x" * 4000)

    with pytest.raises(StoreFailed, match=r"cannot write: it is full"):
        fill()
    with environment.begin_write() as transaction:
        transaction.put(fruits, b"apple", b"small")
    with environment.begin_read() as view:
        assert view.get(fruits, b"apple") == b"small"
        assert view.get(fruits, b"0") is None


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A disk of one megabyte."""
    with tmpfs(tmp_path / "disk", "size=1m") as directory:
        yield directory


@pytest.mark.root
def test_full_disk_raises_store_failed_and_preserves_committed_data(small_disk: Path) -> None:
    environment = Environment.open(small_disk, create=True)
    table = environment.table("t")
    with environment.begin_write() as transaction:
        transaction.put(table, b"k", b"v")
    transaction = environment.begin_write()
    transaction.put(table, b"big", b"x" * (2 << 20))
    with pytest.raises(StoreFailed, match=r"cannot commit: .*No space left on device"):
        transaction.commit()
    environment.close()
    environment = Environment.open(small_disk)
    table = environment.table("t")
    with environment.begin_read() as view:
        assert view.get(table, b"k") == b"v"
        assert view.count(table) == 1
    environment.close()


@pytest.mark.root
@pytest.mark.parametrize("free_pages", range(6))
def test_full_disk_is_reported_even_after_a_partial_write(
    small_disk: Path, free_pages: int
) -> None:
    """LMDB reports ENOSPC only if a write stores nothing, and EIO if it stores a part."""
    with closing(Environment.open(small_disk, create=True)) as environment:
        table = environment.table("t")
        filler = environment.free_disk_bytes() - free_pages * os.statvfs(small_disk).f_frsize
        (small_disk / "filler").write_bytes(bytes(filler))
        transaction = environment.begin_write()
        transaction.put(table, b"big", bytes(500_000))
        with pytest.raises(StoreFailed, match=r"cannot commit: .*No space left on device"):
            transaction.commit()


def test_opening_an_invalid_file_raises_store_failed(tmp_path: Path) -> None:
    (tmp_path / "data.mdb").write_bytes(b"no" * 9000)
    with pytest.raises(StoreFailed, match="the store cannot open"):
        Environment.open(tmp_path)


def test_failure_before_commit_leaves_the_store_unchanged(
    environment: Environment, fruits: Table
) -> None:
    def crash() -> None:
        raise ZeroDivisionError

    environment.before_commit = crash
    transaction = environment.begin_write()
    transaction.put(fruits, b"apple", b"other")
    with pytest.raises(ZeroDivisionError):
        transaction.commit()
    transaction.abort()
    with environment.begin_read() as view:
        assert view.get(fruits, b"apple") == b"APPLE"


def test_nested_write_in_one_thread_raises_instead_of_deadlocking(environment: Environment) -> None:
    for act in (environment.begin_write, lambda: environment.table("new")):
        with (
            environment.begin_write(),
            pytest.raises(RuntimeError, match="already has an open write transaction"),
        ):
            act()
    environment.table("new")


def test_copy_contains_the_committed_data(
    environment: Environment, fruits: Table, tmp_path: Path
) -> None:
    directory = tmp_path / "copy"
    directory.mkdir()
    environment.copy(directory)
    copy = Environment.open(directory)
    table = copy.table("fruits")
    with copy.begin_read() as view:
        assert view.count(table) == 6
    copy.close()
    with pytest.raises(StoreFailed, match="cannot copy"):
        environment.copy(tmp_path / "nowhere")


def test_child_processes_do_not_inherit_the_store_file(environment: Environment) -> None:
    seen = subprocess.run(
        ["ls", "-l", "/proc/self/fd"], close_fds=False, capture_output=True, text=True, check=True
    )
    assert open_files_under(environment.path / "data.mdb")
    assert str(environment.path) not in seen.stdout


@pytest.mark.parametrize("durable", [True, False])
def test_a_durable_store_flushes_each_commit(tmp_path: Path, durable: bool) -> None:
    """Both data and meta pages are flushed, except in simulations.

    The file is never written through the memory map, where a crash of the process would leave a
    partial transaction.
    """
    environment = Environment.open(tmp_path, create=True, durable=durable)
    flags = environment._environment.flags()
    environment.close()
    assert (flags["sync"], flags["metasync"]) == (durable, durable)
    assert not flags["writemap"]
    assert not flags["map_async"]


def fill(environment: Environment, table: Table) -> None:
    for number in range(1000):
        with environment.begin_write() as transaction:
            transaction.put(table, number.to_bytes(4, "big"), bytes(20_000))


def test_full_store_can_be_opened_cleaned_up_and_enlarged(
    tmp_path: Path,
) -> None:
    size = 1 << 20
    environment = Environment.open(tmp_path / "full", create=True, durable=False, map_size=size)
    table = environment.table("rows")
    with pytest.raises(StoreFailed, match=r"it is full\. Raise max_store_mb"):
        fill(environment, table)
    environment.close()
    for map_size in (size, 4 * size):
        environment = Environment.open(tmp_path / "full", durable=False, map_size=map_size)
        table = environment.table("rows")
        assert (environment.available_bytes() > size) == (map_size > size)
        with environment.begin_write() as transaction:
            transaction.put(table, b"one more", bytes(20_000))
            transaction.delete(table, (0).to_bytes(4, "big"))
        environment.close()


def test_writes_invalidate_the_read_cache_of_a_transaction(tmp_path: Path) -> None:
    environment = Environment.open(tmp_path, create=True, durable=False)
    table = environment.table("rows")
    with environment.begin_write() as transaction:
        for remove in (
            lambda: transaction.delete(table, b"a"),
            lambda: transaction.clear(table),
        ):
            for value in (b"1", b"2"):
                transaction.put(table, b"a", value)
                assert transaction.get(table, b"a") == value
            remove()
            assert transaction.get(table, b"a") is None
        for key in (b"a1", b"a2", b"c", b"\xff1"):
            transaction.put(table, key, b"")
        lasts = [transaction.last_key(table, prefix) for prefix in (b"0", b"a", b"b", b"\xff")]
        assert lasts == [None, b"a2", None, b"\xff1"]
    environment.close()
