"""Wraps one LMDB environment: tables, transactions, and a single exception for store failures.

This is the only module that imports `lmdb`, and it treats keys and values as bytes. `put` wraps
every value in an envelope, and `get` and `scan` unwrap it, so that no caller can skip the checksum
or the encryption. The caller must lock the data directory first. `envelope` defines the envelope's
format, and `key_registry` records which encryption keys a store needs.

Constraints:

* Every commit is flushed to disk (`sync` on). Otherwise a power failure can leave a file that makes
  LMDB abort the process. `durable=False` is for simulations, which model crashes themselves.
* A write transaction belongs to the thread that started it. There is one writer at a time.
* A failed commit is never retried: the kernel may have dropped the pages that it failed to write.
  A process that gets `StoreFailed` must exit. The file holds everything committed before.
"""

import errno
import os
import shutil
import struct
import sys
import threading
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import Any, Protocol, Self

from diegod.raftbbs import failpoints
from diegod.raftbbs.store.envelope import PLAIN_ENVELOPE, Envelope
from diegod.security.at_rest import NO_KEYS, Keyring

# A client may lack lmdb, but imports the store's constants and formats. See `require_lmdb`.
with suppress(ModuleNotFoundError):
    import lmdb

KEY_BYTES_MAX = 511  # LMDB's own limit
MAP_SIZE_BYTES = 64 << 30  # address space, not disk: the file grows as it is used
_HEADROOM_BYTES = 16 << 20  # the minimum extra space for a store that is nearly full when opened
_FULL_DISK_BYTES = 1 << 20  # some file systems reject writes before the last block is used
_TABLES_MAX = 64
_LMDB_0_9 = 0  # the file format of liblmdb 0.9, which cannot read later formats
STORE_DIRECTORY = "store"  # a subdirectory of the member's data directory
DATA_FILE = "data.mdb"
KEYS_TABLE = "keys"
_NEVER_SEALED = ("meta", KEYS_TABLE)  # these hold no secrets, and are read before any key is known
_WRITTEN = struct.Struct(">HI")  # lengths of key and value, in the digest of a write set
_READ_CACHE_SIZE = 64
_META_PAGES = 2
_DELETED = 0xFFFFFFFF  # the value length that marks a deletion


class StoreFailed(Exception):  # noqa: N818  # named for the event
    """The store cannot be read or written: the disk is full or broken. The process must exit."""


class StoreMissing(Exception):  # noqa: N818  # named for the condition
    """The directory does not contain a store."""


def require_lmdb() -> None:
    """Raise ModuleNotFoundError if lmdb is not installed. The CLI adds the fix."""
    import lmdb  # noqa: F401


class Hash(Protocol):
    """The part of a `hashlib` digest's interface that a transaction uses."""

    def update(self, data: bytes, /) -> None: ...


class Table:
    """A named table of one environment. Pass it to the methods of a transaction."""

    __slots__ = ("handle", "hashed", "name", "never_sealed", "place")

    def __init__(self, name: str, handle: "lmdb._Database", hashed: bool) -> None:
        self.name = name
        self.handle = handle
        self.place = name.encode() + b"\0"
        """The prefix that, followed by a key, forms the place that a value's envelope is bound to.
        """
        self.hashed = hashed
        """Whether writes to this table go into the digest of a write set."""
        self.never_sealed = name in _NEVER_SEALED
        """Whether the table's values stay unencrypted, even in an encrypted store."""

    def __repr__(self) -> str:
        return f"Table({self.name!r})"


class _ClosedTransaction:
    """Replaces a closed LMDB transaction, so that any further use raises an error."""

    def __getattr__(self, name: str) -> Any:
        raise RuntimeError("the transaction is closed")


_CLOSED: Any = _ClosedTransaction()


class ReadTransaction:
    """A snapshot of the store. Close it promptly, because LMDB retains old pages for it."""

    def __init__(self, transaction: "lmdb.Transaction[bytes]", envelope: Envelope) -> None:
        self._transaction = transaction
        self._envelope = envelope

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.abort()

    def get(self, table: Table, key: bytes) -> bytes | None:
        """Return the value of a key, or None. Raises EnvelopeError."""
        stored = self.stored(table, key)
        if stored is None:
            return None
        return self._envelope_in(table).unwrap(table.place + key, stored)

    def stored(self, table: Table, key: bytes) -> bytes | None:
        """Return the value of a key without removing its envelope, or None."""
        if not 0 < len(key) <= KEY_BYTES_MAX:
            raise _illegal_key(key)
        try:
            return self._transaction.get(key, None, table.handle)
        except lmdb.Error as error:
            raise _store_error("read", error) from error

    def scan(
        self,
        table: Table,
        prefix: bytes = b"",
        *,
        start: bytes | None = None,
        stop: bytes | None = None,
        reverse: bool = False,
    ) -> Iterator[tuple[bytes, bytes]]:
        """Yield keys and values in key order, either under a prefix or in the range [start, stop).

        The transaction may write during the scan. A key behind the cursor is not yielded again if
        it changes, and a key that is added ahead of the cursor is yielded. Raises EnvelopeError.
        """
        unwrap, place = self._envelope_in(table).unwrap, table.place
        for key, stored in self.scan_stored(table, prefix, start=start, stop=stop, reverse=reverse):
            yield key, unwrap(place + key, stored)

    def scan_stored(
        self,
        table: Table,
        prefix: bytes = b"",
        *,
        start: bytes | None = None,
        stop: bytes | None = None,
        reverse: bool = False,
    ) -> Generator[tuple[bytes, bytes], None, None]:
        """Like `scan`, but without removing the envelopes."""
        first, end = (prefix, _after_prefix(prefix)) if prefix else (start or b"", stop)
        try:
            with self._transaction.cursor(db=table.handle) as cursor:
                yield from (_scan_backward if reverse else _scan_forward)(cursor, first, end)
        except lmdb.Error as error:
            raise _store_error("read", error) from error

    def whole(self, table: Table) -> Iterator[tuple[bytes, bytes]]:
        """Yield every key and value. Raises EnvelopeError.

        This is faster than `scan`, but the caller must not write during the iteration.
        """
        unwrap, place = self._envelope_in(table).unwrap, table.place
        try:
            with self._transaction.cursor(db=table.handle) as cursor:
                for key, stored in cursor.iternext():
                    yield key, unwrap(place + key, stored)
        except lmdb.Error as error:
            raise _store_error("read", error) from error

    def first_key(self, table: Table) -> bytes | None:
        """Return the smallest key of a table, or None if it is empty."""
        try:
            with self._transaction.cursor(db=table.handle) as cursor:
                return cursor.key() if cursor.first() else None
        except lmdb.Error as error:
            raise _store_error("read", error) from error

    def last_key(self, table: Table, prefix: bytes = b"") -> bytes | None:
        """Return the greatest key with this prefix, or None."""
        end = _after_prefix(prefix)
        try:
            with self._transaction.cursor(table.handle) as cursor:
                found = cursor.prev() if end and cursor.set_range(end) else cursor.last()
                return key if found and (key := cursor.key()).startswith(prefix) else None
        except lmdb.Error as error:
            raise _store_error("read", error) from error

    def count(self, table: Table) -> int:
        """Return the number of rows in a table."""
        try:
            return self._transaction.stat(table.handle)["entries"]
        except lmdb.Error as error:
            raise _store_error("read", error) from error

    def abort(self) -> None:
        """Close the transaction and discard its writes. A second call does nothing.

        LMDB has 126 reader slots, and frees one only when its transaction is no longer referenced.
        This object may live on in a traceback, so it drops its reference.
        """
        if self._transaction is not _CLOSED:
            self._transaction.abort()
            self._transaction = _CLOSED

    def _envelope_in(self, table: Table) -> Envelope:
        return PLAIN_ENVELOPE if table.never_sealed else self._envelope


class WriteTransaction(ReadTransaction):
    """An atomic transaction. As a context manager it commits, unless the block raises."""

    def __init__(self, transaction: "lmdb.Transaction[bytes]", environment: "Environment") -> None:
        super().__init__(transaction, environment.envelope)
        self._environment = environment
        self._open = True
        self.digest: Hash | None = None
        """A digest that receives every write to a `hashed` table."""
        #: A cache of read values by place, because guards and rules read the same rows. A write
        #: invalidates its entry.
        self._read_cache: dict[bytes, bytes | None] = {}

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if error is None and self._open:
            self.commit()
        else:
            self.abort()

    def get(self, table: Table, key: bytes) -> bytes | None:
        place, read = table.place + key, self._read_cache
        if place in read:
            return read[place]
        if len(read) >= _READ_CACHE_SIZE:
            read.clear()
        stored = self.stored(table, key)
        found = None if stored is None else self._envelope_in(table).unwrap(place, stored)
        read[place] = found
        return found

    def put(self, table: Table, key: bytes, value: bytes, *, append: bool = False) -> None:
        """Set a key. `append` is faster, but requires the key to be greater than all others."""
        place = table.place + key
        envelope = PLAIN_ENVELOPE if table.never_sealed else self._envelope
        self._write(table, key, place, envelope.wrap(place, value), append)
        if table.hashed and self.digest is not None:
            self.digest.update(place + _WRITTEN.pack(len(key), len(value)) + value)

    def put_stored(self, table: Table, key: bytes, stored: bytes, *, append: bool = False) -> None:
        """Set a key to a value that is already wrapped in its envelope."""
        self._write(table, key, table.place + key, stored, append)

    def _write(self, table: Table, key: bytes, place: bytes, stored: bytes, append: bool) -> None:
        if place in self._read_cache:
            del self._read_cache[place]
        if not 0 < len(key) <= KEY_BYTES_MAX:
            raise _illegal_key(key)
        try:
            # Pass the defaults of dupdata and overwrite by position: keywords are slow in py-lmdb.
            written = self._transaction.put(key, stored, True, True, append, table.handle)
        except lmdb.Error as error:
            raise _write_error("write", error, self._environment.path) from error
        if not written:
            raise ValueError(f"the key {key!r} is not greater than the last key in {table.name}")

    def rewrap(self, table: Table, key: bytes, stored: bytes) -> None:
        """Rewrite a stored value in the current envelope, and thus with the active key."""
        envelope, place = self._envelope_in(table), table.place + key
        self.put_stored(table, key, envelope.wrap(place, envelope.unwrap(place, stored)))

    def delete(self, table: Table, key: bytes) -> bool:
        """Remove a key. Return whether it existed."""
        self._read_cache.pop(table.place + key, None)
        if not 0 < len(key) <= KEY_BYTES_MAX:
            raise _illegal_key(key)
        if table.hashed and self.digest is not None:
            self.digest.update(table.place + key + _WRITTEN.pack(len(key), _DELETED))
        try:
            return self._transaction.delete(key, db=table.handle)
        except lmdb.Error as error:
            raise _write_error("write", error, self._environment.path) from error

    def clear(self, table: Table) -> None:
        """Remove all keys of a table."""
        self._read_cache.clear()
        try:
            self._transaction.drop(table.handle, delete=False)
        except lmdb.Error as error:
            raise _write_error("write", error, self._environment.path) from error

    def commit(self) -> None:
        """Commit durably, with one flush to disk regardless of the number of writes."""
        if self._environment.before_commit is not None:
            self._environment.before_commit()
        failpoints.passes("before_commit")
        self._release()
        try:
            self._transaction.commit()
        except lmdb.Error as error:
            raise _write_error("commit", error, self._environment.path) from error
        failpoints.passes("after_commit")

    def abort(self) -> None:
        self._release()
        super().abort()

    def _release(self) -> None:
        self._read_cache.clear()
        if self._open:
            self._open = False
            self._environment.writing_thread = None


class Environment:
    """An open store, created by `Environment.open`. A process opens each directory only once."""

    def __init__(
        self, path: Path, environment: "lmdb.Environment", durable: bool, map_size: int
    ) -> None:
        self.path = path
        self.durable = durable
        self.map_size = map_size
        self._environment = environment
        self._tables: dict[str, Table] = {}
        self.envelope: Envelope = PLAIN_ENVELOPE
        """The envelope that new transactions use to wrap and unwrap values."""
        self.keyring: Keyring = NO_KEYS
        """The keys that are available for this store and its copies; see `key_registry`."""
        self.before_commit: Callable[[], None] | None = None
        """Called before each commit. A simulation raises an exception here to model a crash."""
        self.writing_thread: int | None = None
        """The thread that has the write transaction."""

    @classmethod
    def open(
        cls,
        path: Path,
        *,
        create: bool = False,
        durable: bool = True,
        map_size: int = MAP_SIZE_BYTES,
    ) -> Self:
        """Open the store in a directory. It must exist, unless `create` is set.

        `durable=False` disables flushing, and is only for simulations.
        """
        require_lmdb()
        if not create and not (path / DATA_FILE).exists():
            raise StoreMissing(f"no store found in {path}")
        if create:
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
        try:
            environment = lmdb.open(
                str(path),
                map_size=_with_headroom(path, map_size),
                max_dbs=_TABLES_MAX,
                max_spare_txns=8,
                mode=0o600,
                sync=durable,
                metasync=durable,
                create=create,
                lib_version=_LMDB_0_9,
            )
        except lmdb.Error as error:
            raise _store_error(f"open {path}", error) from error
        _set_close_on_exec(path)
        return cls(path, environment, durable, map_size)

    def table(self, name: str, *, hashed: bool = False) -> Table:
        """Return a table, and create it if it is missing.

        With `hashed`, writes to the table are added to the transaction's digest, even if later
        calls omit the flag. Call this before starting a transaction that uses the table: a
        transaction can access only the tables that were open when it started.
        """
        if name not in self._tables:
            self._prevent_self_deadlock()
            try:
                handle = self._environment.open_db(name.encode())
                self._tables[name] = Table(name, handle, hashed)
            except lmdb.Error as error:
                raise _write_error(f"open the table {name}", error, self.path) from error
        table = self._tables[name]
        table.hashed = table.hashed or hashed
        return table

    def table_names(self) -> list[str]:
        """Return the sorted names of all tables in the file."""
        try:
            with self._environment.begin() as transaction, transaction.cursor() as cursor:
                return [name.decode() for name in cursor.iternext(values=False)]
        except lmdb.Error as error:
            raise _store_error("read", error) from error

    @property
    def tables(self) -> tuple[Table, ...]:
        """The tables that were opened with `table`, in the order in which they were opened."""
        return tuple(self._tables.values())

    def begin_read(self) -> ReadTransaction:
        """Start a read transaction on the committed state. Any thread can call this."""
        # Read the envelope first: a later one may lack a key that the snapshot still needs.
        envelope = self.envelope
        try:
            return ReadTransaction(self._environment.begin(), envelope)
        except lmdb.Error as error:
            raise _store_error("start a read transaction", error) from error

    def begin_write(self) -> WriteTransaction:
        """Start the write transaction. Block while another thread has it."""
        self._prevent_self_deadlock()
        try:
            transaction = WriteTransaction(self._environment.begin(write=True), self)
        except lmdb.Error as error:
            raise _store_error("start a write transaction", error) from error
        self.writing_thread = threading.get_ident()
        return transaction

    def copy(self, directory: Path) -> None:
        """Write a compact copy of the committed state to an empty directory."""
        try:
            self._environment.copy(str(directory), compact=True)
        except lmdb.Error as error:
            raise _store_error(f"copy to {directory}", error) from error

    def used_bytes(self) -> int:
        """Return how much of the file LMDB has used, including free pages."""
        pages = self._environment.info()["last_pgno"] + 1
        return pages * self._environment.stat()["psize"]

    def available_bytes(self) -> int:
        """Return how much more data fits within the map size. Free pages count as available."""
        return self.map_size - self.needed_bytes()

    def free_disk_bytes(self) -> int:
        """Return the free space that this process can use on the store's file system."""
        try:
            file_system = os.statvfs(self.path)
        except OSError as error:
            raise StoreFailed(f"cannot read the free space on the store's disk: {error}") from error
        return file_system.f_bavail * file_system.f_frsize

    def needed_bytes(self) -> int:
        """Return the size of a compact copy, counting only the tables that were opened."""
        psize = self._environment.stat()["psize"]
        try:
            with self._environment.begin() as transaction:
                stats = [self._environment.stat()]
                stats += [transaction.stat(table.handle) for table in self.tables]
        except lmdb.Error as error:
            raise _store_error("read", error) from error
        pages = sum(s["branch_pages"] + s["leaf_pages"] + s["overflow_pages"] for s in stats)
        return psize * (_META_PAGES + pages)

    def _prevent_self_deadlock(self) -> None:
        """Raise RuntimeError if this thread has the write transaction. LMDB would hang silently."""
        if self.writing_thread == threading.get_ident():
            raise RuntimeError("this thread already has an open write transaction")

    def close(self) -> None:
        """Close the store, and discard any open transaction."""
        self._environment.close()


def _with_headroom(path: Path, map_size: int) -> int:
    """Return LMDB's map size, with headroom so that a full store can be opened and cleaned up.

    `core.cluster.load_limits` enforces the configured size limit, by rejecting new data before the
    map is full.
    """
    if sys.maxsize <= 2**32:
        return min(map_size, 1 << 30)
    file = path / DATA_FILE
    file_bytes = file.stat().st_size if file.exists() else 0
    if file_bytes < map_size - map_size // 8:
        return map_size
    return file_bytes + max(file_bytes // 8, _HEADROOM_BYTES)


def _store_error(action: str, error: "lmdb.Error") -> StoreFailed:
    if isinstance(error, lmdb.MapFullError):
        return StoreFailed(f"the store cannot {action}: it is full. Raise max_store_mb in [bbs]")
    return StoreFailed(f"the store cannot {action}: {error}")


def _write_error(action: str, error: "lmdb.Error", path: Path) -> StoreFailed:
    """Return the error for a failed write, and detect whether a full disk caused it.

    LMDB reports a partial write as EIO, so a disk that fills up would look broken.
    """
    with suppress(OSError):
        if type(error) is lmdb.Error and shutil.disk_usage(path).free < _FULL_DISK_BYTES:
            return StoreFailed(
                f"the store cannot {action}: {os.strerror(errno.ENOSPC)}; LMDB reported {error}"
            )
    return _store_error(action, error)


def _illegal_key(key: bytes) -> ValueError:
    return ValueError(f"a key must be 1 to {KEY_BYTES_MAX} bytes long, not {len(key)}")


def _after_prefix(prefix: bytes) -> bytes | None:
    """Return the smallest key that sorts after all keys with this prefix, or None."""
    stripped = prefix.rstrip(b"\xff")
    return stripped[:-1] + bytes([stripped[-1] + 1]) if stripped else None


def _scan_forward(
    cursor: "lmdb.Cursor[bytes]", first: bytes, end: bytes | None
) -> Iterator[tuple[bytes, bytes]]:
    found = cursor.set_range(first) if first else cursor.first()
    while found:
        key, value = cursor.item()
        if end is not None and key >= end:
            return
        yield key, value
        found = cursor.next()


def _scan_backward(
    cursor: "lmdb.Cursor[bytes]", first: bytes, end: bytes | None
) -> Iterator[tuple[bytes, bytes]]:
    found = cursor.prev() if end is not None and cursor.set_range(end) else cursor.last()
    while found:
        key, value = cursor.item()
        if key < first:
            return
        yield key, value
        found = cursor.prev()


def _set_close_on_exec(path: Path) -> None:
    """Set close-on-exec on LMDB's files. Otherwise every child process inherits the data file."""
    listing = Path("/proc/self/fd")
    if not listing.exists():
        return
    directory = os.path.realpath(path)
    for entry in os.listdir(listing):
        try:
            target = os.readlink(f"{listing}/{entry}")
        except OSError:
            continue  # closed since it was listed, like the descriptor of the listing itself
        if os.path.dirname(target) == directory:
            os.set_inheritable(int(entry), False)
