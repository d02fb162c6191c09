"""Verifies the rows of a store and the consistency between its tables.

    verify                   before a member uses a store: raises on the first problem
    Verification.problems    for an offline store (`raftbbs.backup.checking`): the first problem
                             of each check

The file's structure was checked before LMDB opened it (`structure`), so a lookup finds everything
that a scan finds. This module unwraps every value, parses every row, and cross-checks the tables:
rows match their guid index, definitions belong to rows, instances are indexed under their LRP, the
counters are not behind the data, and rows match their last change (`freshness`). Tables that map to
each other are compared by sums of hashes, which takes one scan of each and constant memory.

The Raft log is verified by `raftbbs.raft.journal` when it is opened.
"""

import struct
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from google.protobuf.message import DecodeError

from diegod.internal.v1.command_pb2 import RecentRequest
from diegod.models.network.routes import claims
from diegod.raftbbs.core.kinds import key_of
from diegod.raftbbs.store import claims as claim_index
from diegod.raftbbs.store import freshness, recent_requests, tombstones
from diegod.raftbbs.store.arrays import OutcomeCheck
from diegod.raftbbs.store.counters import HASH_BYTES, Counters
from diegod.raftbbs.store.envelope import EnvelopeError
from diegod.raftbbs.store.environment import Environment, ReadTransaction, Table
from diegod.raftbbs.store.migration import CLAIMS_FORMAT
from diegod.raftbbs.store.state import StateView, process_key
from diegod.raftbbs.store.tables import (
    KeyedRows,
    NumberedRows,
    R,
    Tables,
    number_key,
    number_of,
    route_key,
)
from diegod.raftbbs.store.versions import VERSIONS_KEPT, version_key
from diegod.v1.record_pb2 import (
    ActualLrp,
    Change,
    DesiredLrp,
    LrpVersion,
    Task,
    TaskSchedule,
    Transition,
)

_NUMBER_BYTES = 8


class RowsDamaged(Exception):  # noqa: N818  # named for the condition
    """The store's rows are invalid or inconsistent. The message names the table."""


@dataclass(slots=True)
class _Sum:
    """An order-independent digest of byte strings: their count and the sum of their hashes."""

    count: int = 0
    total: int = 0

    def add(self, item: bytes) -> None:
        self.count += 1
        self.total += hash(item)


def verify(environment: Environment, names: Sequence[str] = ()) -> int:
    """Verify a store, and return its number of values. Raises RowsDamaged.

    `names` lists all tables in the file. In tables that are not part of the state, such as the Raft
    log, each value is only checked against its checksum or decrypted.
    """
    tables = Tables.open(environment)
    named = [environment.table(name) for name in names]
    with environment.begin_read() as transaction:
        verification = Verification(tables, transaction)
        for problem in verification.problems(named):
            raise RowsDamaged(problem)
        return verification.values


class Verification:
    """One pass over all tables, in a single read transaction."""

    def __init__(
        self,
        tables: Tables,
        transaction: ReadTransaction,
        newest_changes: int | None = freshness.NEWEST,
    ) -> None:
        """Prepare to compare the rows with the last `newest_changes` changes, or all if None."""
        self._tables = tables
        self._newest_changes = newest_changes
        self._transaction = transaction
        self._counters = Counters()
        self._reading = tables.counters
        self._read: set[str] = set()
        self.values = 0

    def problems(self, named: Iterable[Table] = ()) -> Iterator[str]:
        """Run all consistency checks, and yield the first problem that each check finds.

        For the `named` tables that no check reads, verify only each value's checksum or encryption.
        """
        for part in self._parts():
            yield from self._first_problem(part)
        for table in named:
            if table.name not in self._read:
                yield from self._first_problem(partial(self._unwrap_values, table))

    def _parts(self) -> Sequence[Callable[[], None]]:
        tables = self._tables
        return (
            self._read_counters,
            self._check_tasks,
            self._check_tombstones,
            self._check_schedules,
            self._check_desired_lrps,
            self._check_actual_lrps,
            self._check_lrp_versions,
            *(partial(self._check_keyed, rows, key_of) for rows in tables.plain.values()),
            self._check_removed_cells,
            self._check_claims,
            self._check_requests,
            self._check_changes,
            self._check_freshness,
            self._check_stories,
            self._check_comparisons,
        )

    def _first_problem(self, part: Callable[[], None]) -> Iterator[str]:
        try:
            part()
        except (RowsDamaged, EnvelopeError) as error:
            yield str(error)
        except (DecodeError, ValueError, struct.error) as error:
            yield f"the table {self._reading.name} has an invalid row: {error}"

    def _read_counters(self) -> None:
        self._counters = StateView(self._tables, self._transaction).counters()
        compacted, revision = self._counters.compacted, self._counters.revision
        _require(
            compacted <= revision,
            self._tables.counters,
            "has a compacted revision above the current revision",
        )

    def _unwrap_values(self, table: Table) -> None:
        deque(self._scan(table), maxlen=0)

    def _check_tasks(self) -> None:
        tables, numbers = self._tables, _Sum()
        outcomes = OutcomeCheck(tables, self._transaction)

        def visit(number: bytes, row: Task) -> str:
            if not row.HasField("element"):
                numbers.add(number)
            _require(outcomes.matches_row(row), tables.array_outcomes, "does not match the tasks")
            return row.task_guid

        self._check_numbered(tables.tasks, visit)
        definitions = _Sum()
        for key, _ in self._scan(tables.task_definitions):
            definitions.add(key)
        _require(definitions == numbers, tables.task_definitions, "does not match the tasks")
        matches = outcomes.matches_chunks(self._scan(tables.array_outcomes))
        _require(matches, tables.array_outcomes, "does not match the arrays")

    def _check_tombstones(self) -> None:
        """Check that the index by guid and the index by expiry list the same reservations."""
        tables, by_guid, by_end = self._tables, _Sum(), _Sum()
        for guid, stored in self._scan(tables.tombstones):
            by_guid.add(tombstones.key_by_end(number_of(stored), guid))
        for key, _ in self._scan(tables.tombstones_by_end):
            by_end.add(key)
        _require(by_guid == by_end, tables.tombstones_by_end, "does not match the reserved guids")

    def _check_requests(self) -> None:
        tables, expected, found = self._tables, _Sum(), _Sum()
        for key, stored in self._scan(tables.requests):
            expected.add(recent_requests.expiry_key(key, RecentRequest.FromString(stored)))
        for key, _ in self._scan(tables.requests_by_expiry):
            found.add(key)
        _require(found == expected, tables.requests_by_expiry, "does not match the requests")

    def _check_schedules(self) -> None:
        """Check that each schedule has both its definitions, and that no definition is orphaned."""
        tables, names = self._tables, _Sum()

        def name_of(schedule: TaskSchedule) -> str:
            names.add(schedule.name.encode())
            return schedule.name

        self._check_keyed(tables.task_schedules, name_of)
        for table in (tables.schedule_definitions, tables.schedule_task_definitions):
            found = _Sum()
            for key, _ in self._scan(table):
                found.add(key)
            _require(found == names, table, "does not match the schedules")

    def _check_stories(self) -> None:
        stories, newest = self._tables.stories, self._counters.revision
        for _, stored in self._scan(stories):
            line = Transition.FromString(stored)
            _require(line.revision <= newest, stories, "has an entry with a future revision")

    def _check_desired_lrps(self) -> None:
        """Check each LRP's definitions, version, address and routes.

        The definitions are sorted in the same order as their LRPs, so one parallel scan of both
        tables is enough.
        """
        tables, transaction = self._tables, self._transaction
        addresses, routes = _Sum(), _Sum()
        definitions = self._scan(tables.lrp_definitions)
        following = next(definitions, (b"", b""))[0]

        def visit(number: bytes, row: DesiredLrp) -> str:
            nonlocal following
            if row.virtual_address:
                addresses.add(f"{row.virtual_address} {row.process_guid}".encode())
            for claim in claims(row.routes):
                routes.add(route_key(claim) + row.process_guid.encode())
            current, found = number + number_key(row.definition_revision), False
            while following[:_NUMBER_BYTES] == number:
                found |= following == current
                following = next(definitions, (b"", b""))[0]
            _require(
                found, tables.lrp_definitions, f"is missing a definition of {row.process_guid!r}"
            )
            if row.HasField("waiting"):
                waiting = number + number_key(row.waiting.definition_revision)
                _require(
                    transaction.get(tables.lrp_definitions, waiting) is not None,
                    tables.lrp_definitions,
                    f"is missing the waiting definition of {row.process_guid!r}",
                )
            version = version_key(number, row.version)
            is_there = transaction.get(tables.lrp_versions, version) is not None
            has_history = is_there or not row.version
            _require(
                has_history, tables.lrp_versions, f"is missing a version of {row.process_guid!r}"
            )
            return row.process_guid

        self._check_numbered(tables.desired_lrps, visit)
        _require(not following, tables.lrp_definitions, "has an entry that belongs to no LRP")
        found = _Sum()
        for address, guid in self._scan(tables.virtual_addresses):
            found.add(address + b" " + guid)
        _require(found == addresses, tables.virtual_addresses, "does not match the LRPs")
        found = _Sum()
        for key, guid in self._scan(tables.routes):
            found.add(key + guid)
        _require(found == routes, tables.routes, "does not match the LRPs")

    def _check_claims(self) -> None:
        tables, expected, found = self._tables, _Sum(), _Sum()
        if self._counters.cluster_format >= CLAIMS_FORMAT:
            for key in claim_index.expected_keys(tables, self._transaction):
                expected.add(key)
        for key, _ in self._scan(tables.claims):
            found.add(key)
        _require(found == expected, tables.claims, "does not match the LRPs, tasks and domains")

    def _check_lrp_versions(self) -> None:
        """Check that an LRP's recent versions have consecutive numbers, and each has a definition.

        Older versions may precede them: stable ones, and the one that a failed update would roll
        back to.
        """
        tables, transaction = self._tables, self._transaction
        number, following, latest, stable = b"", 0, 0, 0
        for key, stored in self._scan(tables.lrp_versions):
            if key[:_NUMBER_BYTES] != number:
                _require(
                    following == latest,
                    tables.lrp_versions,
                    "is missing the latest version of an LRP",
                )
                number = key[:_NUMBER_BYTES]
                latest, following, stable = self._kept_versions(number)
            version = LrpVersion.FromString(stored)
            is_target = version.outcome == version.STABLE or stable == version.definition_revision
            if is_target and version.version <= following:
                expected = version.version
            else:
                following = expected = following + 1
            in_order = version_key(number, expected) == key and version.version == expected
            _require(in_order, tables.lrp_versions, "has a version that is out of sequence")
            definition = number + number_key(version.definition_revision)
            is_kept = transaction.get(tables.lrp_definitions, definition) is not None
            _require(is_kept, tables.lrp_versions, "refers to a missing definition")
        _require(
            following == latest, tables.lrp_versions, "is missing the latest version of an LRP"
        )

    def _kept_versions(self, number: bytes) -> tuple[int, int, int]:
        """Return three numbers of an LRP, for checking its stored versions.

        They are its current version, the newest version beyond the retention limit, and the
        revision of the definition that a failed update would roll back to.
        """
        row = self._tables.desired_lrps.at(self._transaction, number)
        _require(row is not None, self._tables.lrp_versions, "has an entry that belongs to no LRP")
        latest = row.version if row is not None else 0
        stable = row.rollout.stable_definition_revision if row is not None else 0
        return latest, max(0, latest - VERSIONS_KEPT), stable

    def _check_removed_cells(self) -> None:
        for _, stored in self._scan(self._tables.removed_cells):
            number_of(stored)

    def _check_actual_lrps(self) -> None:
        tables, expected = self._tables, _Sum()

        def visit(number: bytes, row: ActualLrp) -> str:
            expected.add(process_key(row, number))
            return row.instance_guid

        self._check_numbered(tables.actual_lrps, visit)
        found = _Sum()
        for key, _ in self._scan(tables.instances_of_process):
            found.add(key)
        _require(found == expected, tables.instances_of_process, "does not match the instances")

    def _check_numbered(self, rows: NumberedRows[R], visit: Callable[[bytes, R], str]) -> None:
        """Check that the rows match their guid index. `visit` returns a row's guid."""
        by_number, by_guid, parse = _Sum(), _Sum(), rows.message.FromString
        number = b""
        for number, stored in self._scan(rows.rows):
            by_number.add(number + visit(number, parse(stored)).encode())
        for guid, stored in self._scan(rows.numbers):
            by_guid.add(stored + guid)
        _require(by_number == by_guid, rows.numbers, f"does not match the table {rows.rows.name}")
        last = number_of(number) if number else 0
        _require(
            last <= self._counters.numbers,
            rows.rows,
            "has a row number above the last assigned one",
        )

    def _check_keyed(self, rows: KeyedRows[R], name_of: Callable[[R], str]) -> None:
        for key, stored in self._scan(rows.rows):
            row = rows.message.FromString(stored)
            _require(name_of(row).encode() == key, rows.rows, "has a row under the wrong key")

    def _check_changes(self) -> None:
        """Check the change history's length, and that it has no future or compacted revision."""
        changes, counters = self._tables.changes, self._counters
        first = self._transaction.first_key(changes)
        # Release 0.5 and earlier could remove only some changes of the compacted revision.
        is_kept = first is None or number_of(first) >= counters.compacted
        _require(is_kept, changes, "has an entry that should have been compacted")
        key, count = b"", 0
        for key, stored in self._scan(changes):
            count += 1
            revision = Change.FromString(stored).revision
            _require(number_of(key) == revision, changes, "has an entry under the wrong revision")
        _require(
            count == counters.changes, changes, f"has {count} entries, expected {counters.changes}"
        )
        is_known = not key or number_of(key) <= counters.revision
        _require(is_known, changes, "is ahead of the counters")

    def _check_freshness(self) -> None:
        found = freshness.outdated_row(self._tables, self._transaction, self._newest_changes)
        if found:
            raise RowsDamaged(found)

    def _check_comparisons(self) -> None:
        for _, stored in self._scan(self._tables.comparisons):
            _require(len(stored) == HASH_BYTES, self._tables.comparisons, "has an invalid hash")

    def _scan(self, table: Table) -> Iterator[tuple[bytes, bytes]]:
        self._reading = table
        self._read.add(table.name)
        self.values += self._transaction.count(table)
        return self._transaction.whole(table)


def _require(condition: bool, table: Table, problem: str) -> None:
    if not condition:
        raise RowsDamaged(f"the table {table.name} {problem}")
