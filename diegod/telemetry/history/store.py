"""Stores the samples and events of one role in an SQLite file. All methods block.

Each sample is added to its interval of every length, so no job has to aggregate them later. Rows
are ordered by time, so a sample writes to few pages, however many LRPs it covers.
"""

import json
import sqlite3
import threading
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import structlog
from google.protobuf.message import DecodeError

from diegod.internal.v1.node_history_pb2 import HistoryQuery, NodeHistory
from diegod.models import limits
from diegod.models.history.failing import STREAK_PERCENT
from diegod.models.history.samples import RETENTION_BY_INTERVAL, Sample, SeriesKey, is_maximum
from diegod.telemetry.history import retention
from diegod.v1.history_pb2 import HistoryEvent

#: With an exclusive lock, SQLite maps no file into memory, which a full disk would make fatal.
_SCHEMA = """
PRAGMA locking_mode = EXCLUSIVE;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA journal_size_limit = 4194304;
PRAGMA cache_size = -512;
PRAGMA max_page_count = {pages};
CREATE TABLE IF NOT EXISTS series (
    id INTEGER PRIMARY KEY, domain TEXT, process_guid TEXT, UNIQUE (domain, process_guid)
);
CREATE TABLE IF NOT EXISTS samples (
    interval_s, at, series INTEGER, {columns}, PRIMARY KEY (interval_s, at, series)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS events (
    series INTEGER, kind, at, number, message, PRIMARY KEY (series, kind, at, number)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS recorded (since INTEGER PRIMARY KEY, until);
CREATE TABLE IF NOT EXISTS trimmed (interval_s INTEGER PRIMARY KEY, until);
"""
_SELECTED = """
SELECT id FROM series
WHERE domain = :domain AND process_guid IN (SELECT value FROM json_each(:guids))
"""
_INSERT = """
INSERT INTO samples (interval_s, at, series, {names}) VALUES (?, ?, ?{marks})
ON CONFLICT (interval_s, at, series) DO UPDATE SET {updates}
"""
#: With a list of times, SQLite looks up each row. With a range, it would read those of all LRPs.
_INTERVALS = """
SELECT at, {totals} FROM samples
WHERE interval_s = :interval_s AND at IN (SELECT value FROM json_each(:times))
    AND series IN ({selected})
GROUP BY at
"""
_EVENTS = """
SELECT message FROM events
WHERE series IN ({selected}) AND kind = :kind AND at >= :since AND at < :until
ORDER BY at DESC LIMIT {count}
"""
_RECORDED = """
SELECT max(since, :floor), until FROM recorded WHERE until > :floor AND since < :until
"""
_SUSPECTS = """
SELECT process_guid FROM samples JOIN series ON id = series
WHERE interval_s = ? AND at >= ? AND errors AND 100 * errors >= ? * requests AND NOT max_paused
GROUP BY id ORDER BY sum(errors) DESC LIMIT ?
"""
_PAGE_BYTES = 4096
_EXPIRE_EVERY_S = 1800
_DAMAGED = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)

_log = structlog.get_logger(__name__)


class HistoryStoreError(Exception):
    """The file cannot be read or written. The next call opens it again."""


class HistoryStore:
    def __init__(
        self, path: Path, columns: Sequence[str], bytes_max: int = limits.HISTORY_BYTES_MAX
    ) -> None:
        self.path, self._columns, self._pages_max = path, columns, bytes_max // _PAGE_BYTES
        self._lock = threading.Lock()
        self._db: sqlite3.Connection | None = None
        self._expired_at = 0
        merged = ("max({0}, excluded.{0})", "{0} + excluded.{0}")
        self._insert = _INSERT.format(
            names=", ".join(columns),
            marks=", ?" * len(columns),
            updates=", ".join(f"{c} = {merged[not is_maximum(c)].format(c)}" for c in columns),
        )
        totals = ", ".join(f"{'max' if is_maximum(each) else 'sum'}({each})" for each in columns)
        self._select = _INTERVALS.format(totals=totals, selected=_SELECTED)

    def add(self, since: int, until: int, samples: Mapping[SeriesKey, Sample]) -> None:
        """Store what was measured between these times. An LRP without a sample had no activity."""
        with self._transaction() as db:
            if db.execute(_RECORDED, {"floor": since, "until": until}).fetchone():
                return  # the clock was set back, and this time has its samples already
            retention.limit_size(db, until, self._pages_max)
            extend = "UPDATE recorded SET until = ? WHERE until = ?"
            if not db.execute(extend, (until, since)).rowcount:
                db.execute("INSERT INTO recorded VALUES (?, ?)", (since, until))
            for key, sample in samples.items():
                db.executemany(self._insert, self._rows(since, until, _series(db, key), sample))
            if abs(until - self._expired_at) >= _EXPIRE_EVERY_S:
                retention.expire(db, until)
                self._expired_at = until

    def add_events(self, events: Iterable[tuple[str, HistoryEvent]]) -> None:
        """Store events, each with its domain. A new restart is also counted in the samples."""
        with self._transaction() as db:
            for domain, each in events:
                series = _series(db, SeriesKey(domain, each.process_guid))
                at = each.at.ToMilliseconds() / 1000
                row = (series, each.kind, at, each.number, each.SerializeToString())
                if each.kind not in (HistoryEvent.CRASH, HistoryEvent.REBOOT):
                    db.execute("INSERT OR REPLACE INTO events VALUES (?, ?, ?, ?, ?)", row)
                elif db.execute(
                    "INSERT OR IGNORE INTO events VALUES (?, ?, ?, ?, ?)", row
                ).rowcount:
                    counted = self._rows(int(at), int(at) + 1, series, Counter(restarts=1))
                    db.executemany(self._insert, counted)

    def query(self, query: HistoryQuery) -> NodeHistory:
        since, until, interval_s = query.since, query.until, query.interval_s
        with self._transaction() as db:
            if query.lists_suspects:
                bounds = (interval_s, since, STREAK_PERCENT, limits.FAILING_SITES_MAX)
                return NodeHistory(suspects=(guid for (guid,) in db.execute(_SUSPECTS, bounds)))
            values = {
                "domain": query.domain,
                "guids": json.dumps([*query.process_guids] or [""]),
                "times": json.dumps([*range(since, until, interval_s)]),
                "since": since,
                "until": until,
                "interval_s": interval_s,
                "floor": min(until, max(since, retention.trimmed_until(db, interval_s))),
            }
            [first_at] = db.execute("SELECT min(since) FROM recorded").fetchone()
            found = NodeHistory(columns=self._columns, first_at=first_at)
            found.knows_lrps = bool(db.execute(_SELECTED, values).fetchall())
            for at, *totals in db.execute(self._select, values):
                found.intervals.add(at=at, values=totals)
            for start, end in db.execute(_RECORDED + "ORDER BY recorded.since", values):
                found.recorded.add(since=start, until=end)
            events = _EVENTS.format(selected=_SELECTED, count=limits.HISTORY_EVENTS_MAX)
            for kind in HistoryEvent.Kind.values():
                rows = db.execute(events, {**values, "kind": kind})
                found.events.extend(HistoryEvent.FromString(message) for (message,) in rows)
            return found

    def close(self) -> None:
        with self._lock:
            self._disconnect()

    def _rows(self, since: int, until: int, series: int, sample: Sample) -> Iterator[list[int]]:
        """Yield the rows for a sample.

        A late sample covers several intervals, which get equal shares of its sums.
        """
        values, length_s = [sample.get(name, 0) for name in self._columns], until - since
        for interval_s in RETENTION_BY_INTERVAL:
            for at in range(since - since % interval_s, until, interval_s):
                start, end = max(at - since, 0), min(at + interval_s - since, length_s)
                shares = (
                    n if is_maximum(name) else n * end // length_s - n * start // length_s
                    for name, n in zip(self._columns, values, strict=True)
                )
                yield [interval_s, at, series, *(values if end - start == length_s else shares)]

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        with self._lock:
            try:
                with self._db or self._connect() as db:
                    yield db
            except (sqlite3.Error, OSError, DecodeError) as error:
                self._disconnect()
                if getattr(error, "sqlite_errorcode", 0) & 0xFF in _DAMAGED:
                    self._set_aside()
                raise HistoryStoreError(f"{self.path}: {error}") from None

    def _connect(self) -> sqlite3.Connection:
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._db = sqlite3.connect(self.path, timeout=0, check_same_thread=False)
        columns = ", ".join(self._columns)
        self._db.executescript(_SCHEMA.format(pages=self._pages_max, columns=columns))
        present = {name for _, name, *_ in self._db.execute("PRAGMA table_info(samples)")}
        for name in self._columns:
            if name not in present:  # an earlier release has created the file
                self._db.execute(f"ALTER TABLE samples ADD COLUMN {name} DEFAULT 0")
        return self._db

    def _disconnect(self) -> None:
        if self._db is not None:
            self._db.close()
            self._db = None

    def _set_aside(self) -> None:
        with suppress(OSError):  # the caller reports the damage, and the next call tries again
            moved = self.path.replace(self.path.with_suffix(".damaged"))
            _log.warning("history.set_aside", path=str(moved))


def _series(db: sqlite3.Connection, key: SeriesKey) -> int:
    known = "SELECT id FROM series WHERE domain = ? AND process_guid = ?"
    if (row := db.execute(known, key).fetchone()) is None:
        row = [db.execute("INSERT INTO series VALUES (NULL, ?, ?)", key).lastrowid]
    return int(row[0])
