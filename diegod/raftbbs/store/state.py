"""Reads and writes the cluster's state within one transaction.

`StateView` implements the core's `View`. `StateWriter` records the core's decisions: rows,
definitions, the change feed and the counters, all in the transaction of the entry that caused them.
"""

import hashlib
import struct
from collections.abc import Iterator, Sequence
from itertools import islice

from diegod.internal.v1.command_pb2 import (
    Members,
    StoredAuthority,
    StoredLogin,
    StoredRouter,
    StoredSecret,
    StoredToken,
)
from diegod.models.arrays.elements import element_definition
from diegod.models.cluster.outages import Standstill
from diegod.models.network.routes import claims
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.cluster.agreement import Comparison
from diegod.raftbbs.core.cluster.machines import AUTHORITY_KEY
from diegod.raftbbs.core.decision import Record, Row, RowChange
from diegod.raftbbs.core.kinds import KIND_OF, key_of
from diegod.raftbbs.core.resources.secrets import secret_key
from diegod.raftbbs.core.view import Claimant
from diegod.raftbbs.store import arrays, members, schedules, stories, tombstones, versions
from diegod.raftbbs.store import claims as claim_index
from diegod.raftbbs.store import outages as standstills
from diegod.raftbbs.store.counters import (
    CLUSTER_FORMAT,
    HASH_BYTES,
    Counters,
    read_counters,
    write_counters,
)
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import (
    R,
    Tables,
    number_key,
    number_of,
    route_key,
)
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.machine_pb2 import RemovedMachine
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    Change,
    DesiredLrp,
    Domain,
    Lock,
    LrpVersion,
    Provenance,
    Task,
    TaskSchedule,
    Transition,
    Volume,
)
from diegod.v1.user_pb2 import Credential, User

_INCARNATION_KEY = b"incarnation"
_SECRETS_KEY = b"secrets"
_HASHED = struct.Struct(">QqQI")
_FORMAT_HASHED = b"diegod cluster format %d"

#: Members compare their state hashes at each log index that is a multiple of this.
COMPARED_EVERY = 1000
_COMPARISONS_KEPT = 8
#: The default number of changes that are retained for watchers.
HISTORY_CHANGES = 100_000


class FormatUnknown(Exception):  # noqa: N818  # named for the condition
    """The cluster has a format that this version does not support."""


class StateView:
    """A consistent snapshot of the state; see `diegod.raftbbs.core.view`."""

    def __init__(self, tables: Tables, transaction: ReadTransaction) -> None:
        self.tables = tables
        self.transaction = transaction

    def counters(self) -> Counters:
        return read_counters(self.tables, self.transaction)

    def cluster_format(self) -> int:
        return self.counters().cluster_format

    def standstills(self) -> list[Standstill]:
        """Return the most recent cluster outages, oldest first."""
        return standstills.read(self.tables, self.transaction)

    def last_comparison(self) -> Comparison | None:
        """Return the latest state hash that was saved for comparison between members, or None."""
        key = self.transaction.last_key(self.tables.comparisons)
        return None if key is None else self.comparison(number_of(key))

    def comparison(self, index: int) -> Comparison | None:
        """Return the state hash at this log index, or None if it is not retained."""
        found = self.transaction.get(self.tables.comparisons, number_key(index))
        return None if found is None else Comparison(index, found)

    def get(self, message: type[R], key: str) -> R | None:
        return self.tables.of_any_kind(message).get(self.transaction, key)

    def scan(self, message: type[R], prefix: str = "") -> Iterator[R]:
        return self.tables.of(message).scan(self.transaction, prefix)

    def task(self, task_guid: str) -> Task | None:
        return self.tables.tasks.get(self.transaction, task_guid)

    def task_definition(self, task_guid: str) -> bytes | None:
        number = self.tables.tasks.number(self.transaction, task_guid)
        if number is None:
            return None
        stored = self.transaction.get(self.tables.task_definitions, number)
        if stored is not None or (task := self.tables.tasks.at(self.transaction, number)) is None:
            return stored
        shared = self.task_definition(task.element.array_guid)
        return shared and element_definition(shared, task).SerializeToString(deterministic=True)

    def array_outcomes(self, array: Task) -> bytes:
        return arrays.read_outcomes(self.tables, self.transaction, array)

    def guids_like_elements(self, array_guid: str) -> Iterator[str]:
        return arrays.guids_like_elements(self.tables, self.transaction, array_guid)

    def tombstone(self, task_guid: str) -> int | None:
        return tombstones.read(self.tables, self.transaction, task_guid)

    def task_schedule(self, name: str) -> TaskSchedule | None:
        return self.tables.task_schedules.get(self.transaction, name)

    def task_schedules(self, prefix: str) -> Iterator[TaskSchedule]:
        return self.tables.task_schedules.scan(self.transaction, prefix)

    def schedule_definition(self, name: str) -> bytes | None:
        return self.transaction.get(self.tables.schedule_definitions, name.encode())

    def schedule_task_definition(self, name: str) -> bytes | None:
        return self.transaction.get(self.tables.schedule_task_definitions, name.encode())

    def story(self, row: Row) -> list[Transition]:
        """Return the story (the recent state transitions) of a record, oldest first.

        All instances with the same LRP and index share one story. Only the key fields of `row` are
        used. The story is empty if the record has not changed since its creation, or never existed.
        """
        return stories.read(self.tables, self.transaction, row)

    def has_lrps(self) -> bool:
        return next(self.desired_lrps(), None) is not None

    def workload_domains(self) -> set[str]:
        return {
            *(row.domain for row in self.desired_lrps()),
            *(row.domain for _, row in self.tables.tasks.scan(self.transaction)),
            *(row.domain for row in self.task_schedules("")),
        }

    def desired_lrps(self) -> Iterator[DesiredLrp]:
        return (row for _, row in self.tables.desired_lrps.scan(self.transaction))

    def desired_lrp(self, process_guid: str) -> DesiredLrp | None:
        return self.tables.desired_lrps.get(self.transaction, process_guid)

    def lrp_definition(self, process_guid: str, definition_revision: int) -> bytes | None:
        number = self.tables.desired_lrps.number(self.transaction, process_guid)
        if number is None:
            return None
        key = number + number_key(definition_revision)
        return self.transaction.get(self.tables.lrp_definitions, key)

    def is_address_taken(self, virtual_address: str) -> bool:
        found = self.transaction.get(self.tables.virtual_addresses, virtual_address.encode())
        return found is not None

    def address_count(self) -> int:
        return self.transaction.count(self.tables.virtual_addresses)

    def route_owner(self, claim: str) -> str:
        found = self.transaction.get(self.tables.routes, route_key(claim))
        return "" if found is None else found.decode()

    def holders(self, claim: str) -> Sequence[Claimant]:
        return claim_index.holders(self.tables, self.transaction, claim)

    def claimants(self, claim: str) -> Sequence[Claimant]:
        return claim_index.claimants(self.tables, self.transaction, claim)

    def routers(self) -> Sequence[StoredRouter]:
        return list(self.scan(StoredRouter))

    def lrp_versions(self, process_guid: str) -> Sequence[LrpVersion]:
        number = self.tables.desired_lrps.number(self.transaction, process_guid)
        return [] if number is None else versions.read(self.tables, self.transaction, number)

    def actual_lrp(self, instance_guid: str) -> ActualLrp | None:
        return self.tables.actual_lrps.get(self.transaction, instance_guid)

    def instances(self, process_guid: str) -> Sequence[ActualLrp]:
        return self._instances_under(_process_prefix(process_guid))

    def instances_at(self, process_guid: str, index: int) -> Sequence[ActualLrp]:
        return self._instances_under(_index_prefix(process_guid, index))

    def instance_numbers(self, process_guid: str) -> Iterator[bytes]:
        """Yield the keys of an LRP's instance rows, without reading the rows."""
        prefix = _process_prefix(process_guid)
        for key, _ in self.transaction.scan(self.tables.instances_of_process, prefix):
            yield key[-8:]

    def has_instances(self, process_guid: str) -> bool:
        return next(self._each_instance(_process_prefix(process_guid)), None) is not None

    def cell(self, cell_id: str) -> Cell | None:
        return self.get(Cell, cell_id)

    def removed_incarnation(self) -> int:
        stored = self.transaction.get(self.tables.removed_cells, _INCARNATION_KEY)
        return 0 if stored is None else number_of(stored)

    def domain(self, domain: str) -> Domain | None:
        return self.get(Domain, domain)

    def lock(self, name: str) -> Lock | None:
        return self.get(Lock, name)

    def volume(self, name: str) -> Volume | None:
        return self.get(Volume, name)

    def members(self) -> Members:
        return members.read(self.tables, self.transaction)

    def login(self, host: str) -> StoredLogin | None:
        """Return a registry login with its password. Only cells may receive it."""
        return self.get(StoredLogin, host)

    def secret(self, domain: str, name: str) -> StoredSecret | None:
        """Return a secret with its values. Only cells may receive it."""
        return self.get(StoredSecret, secret_key(domain, name))

    def secrets_revision(self) -> int:
        """Return the revision at which any secret was last set, or 0."""
        stored = self.transaction.get(self.tables.secrets_set, _SECRETS_KEY)
        return 0 if stored is None else number_of(stored)

    def token(self, token_id: str) -> StoredToken | None:
        return self.get(StoredToken, token_id)

    def tokens(self) -> Sequence[StoredToken]:
        return list(self.scan(StoredToken))

    def authority(self) -> StoredAuthority | None:
        """Return the CA with its private key, for issuing certificates."""
        return self.get(StoredAuthority, AUTHORITY_KEY)

    def imported_image(self, digest: str) -> ImportedImage | None:
        return self.get(ImportedImage, digest)

    def imported_images(self) -> Sequence[ImportedImage]:
        return list(self.scan(ImportedImage))

    def user(self, name: str) -> User | None:
        return self.get(User, name)

    def users(self) -> Sequence[User]:
        return list(self.scan(User))

    def has_users(self) -> bool:
        return next(iter(self.scan(User)), None) is not None

    def restricts_users(self) -> bool:
        """Return whether some user certificates lack full access, which only members can check."""
        return self.has_users() or any(each.revoked_by for each in self.scan(Credential))

    def removed_machine(self, node_id: str) -> RemovedMachine | None:
        return self.get(RemovedMachine, node_id)

    def removed_machines(self) -> Sequence[RemovedMachine]:
        return list(self.scan(RemovedMachine))

    def changes_after(self, revision: int) -> Iterator[Change]:
        start = number_key(revision + 1)
        for _, stored in self.transaction.scan(self.tables.changes, start=start):
            yield Change.FromString(stored)

    def _instances_under(self, prefix: bytes) -> Sequence[ActualLrp]:
        return list(self._each_instance(prefix))

    def _each_instance(self, prefix: bytes) -> Iterator[ActualLrp]:
        for key, _ in self.transaction.scan(self.tables.instances_of_process, prefix):
            row = self.tables.actual_lrps.at(self.transaction, key[-8:])
            if row is not None:
                yield row


class StateWriter(StateView):
    """Reads and writes the state while one log entry is applied. `close` writes the counters."""

    transaction: WriteTransaction

    def __init__(self, tables: Tables, transaction: WriteTransaction, history_changes: int) -> None:
        super().__init__(tables, transaction)
        self.now = self.counters()
        self._at = stamp(self.now.at_ns)
        self._history_changes = history_changes
        self._hash = hashlib.blake2b(self.now.state_hash, digest_size=HASH_BYTES)
        transaction.digest = self._hash

    def advance_time(self, at_ns: int, stood_still_since_ns: int = 0) -> None:
        self.now.at_ns = max(self.now.at_ns, at_ns)
        self._at = stamp(self.now.at_ns)
        if stood_still_since_ns:
            standstills.note(self.tables, self.transaction, stood_still_since_ns, at_ns)

    def cluster_format(self) -> int:
        return self.now.cluster_format  # an earlier command of this entry may have raised it

    def raise_format(self, cluster_format: int) -> None:
        """Set the cluster format, and restart the state hash from a fixed value.

        Differences between the members' hashes in earlier formats are therefore ignored.
        """
        if cluster_format > CLUSTER_FORMAT:
            raise FormatUnknown(
                f"the cluster has format {cluster_format}, but this version of diegod supports "
                f"formats up to {CLUSTER_FORMAT}: upgrade this member"
            )
        self.now.cluster_format = cluster_format
        self._hash = hashlib.blake2b(_FORMAT_HASHED % cluster_format, digest_size=HASH_BYTES)
        self.transaction.digest = self._hash
        for key, _ in list(self.transaction.scan(self.tables.comparisons)):
            self.transaction.delete(self.tables.comparisons, key)

    def record(self, changes: Sequence[RowChange], provenance: Provenance) -> list[Change]:
        """Write the changes of one command, and advance the revision to `provenance.revision`."""
        self.now.revision = provenance.revision
        return [self._record(change, provenance, ordinal) for ordinal, change in enumerate(changes)]

    def record_members(self, record: Members) -> None:
        """Write a new member list, and advance the revision to that of the list."""
        self.now.revision = record.revision
        members.write(self.tables, self.transaction, record)

    def write_records(self, records: Sequence[Record], revision: int) -> None:
        """Write records that are not sent to watchers, such as secrets."""
        self.now.revision = revision
        for record in records:
            self._put_plain(record)
            if isinstance(record, StoredSecret):
                self.transaction.put(self.tables.secrets_set, _SECRETS_KEY, number_key(revision))

    def remove_record(self, record: Record, revision: int) -> None:
        self.now.revision = revision
        self._delete_plain(record)

    def count_collected_task(self) -> None:
        self.now.collected_tasks += 1

    def close(self, index: int) -> None:
        """Finish applying the log entry: update the state hash, change history and counters."""
        self.transaction.digest = None
        self._finish_hash(index)
        self._compact()
        write_counters(self.tables, self.transaction, self.now)

    def _finish_hash(self, index: int) -> None:
        now = self.now
        self._hash.update(_HASHED.pack(now.revision, now.at_ns, now.numbers, now.cluster_format))
        now.state_hash = self._hash.digest()
        if index % COMPARED_EVERY == 0:
            comparisons, transaction = self.tables.comparisons, self.transaction
            transaction.put(comparisons, number_key(index), now.state_hash)
            stale = max(0, index - _COMPARISONS_KEPT * COMPARED_EVERY)
            for key, _ in list(transaction.scan(comparisons, stop=number_key(stale))):
                transaction.delete(comparisons, key)

    def _record(self, decided: RowChange, provenance: Provenance, ordinal: int) -> Change:
        row = decided.row
        row.provenance.CopyFrom(provenance)
        stories.record_change(self, decided.verb, row, self._at)
        if isinstance(row, claim_index.Holder):
            self._index_claims(row, is_removed=decided.verb == Change.REMOVED)
        if decided.verb == Change.REMOVED:
            self._remove(row)
            self._reserve_guid(decided)
            stories.forget_removed(self, row)
        else:
            self._put(row, decided, is_new=decided.verb == Change.CREATED)
        change = Change()  # setting fields is faster than passing keywords
        change.revision, change.verb = provenance.revision, decided.verb
        change.by, change.cause = provenance.by, provenance.cause
        change.left_cell_id = decided.left_cell_id
        change.at.CopyFrom(self._at)
        getattr(change, KIND_OF[type(row)].name).CopyFrom(row)
        key = number_key(provenance.revision) + bytes([ordinal])
        encoded = change.SerializeToString(deterministic=True)  # routes have maps
        self.transaction.put(self.tables.changes, key, encoded, append=True)
        self.now.changes += 1
        return change

    def _index_claims(self, row: claim_index.Holder, *, is_removed: bool) -> None:
        """Update the index of claimed names. Call this while the old record is still stored."""
        old: claim_index.Holder | None
        if isinstance(row, Task):
            if not row.name and not row.app:  # most tasks claim nothing
                return
            old = self.task(row.task_guid)
        elif isinstance(row, Domain):
            old = self.domain(row.domain)
        else:
            old = self.desired_lrp(row.process_guid)
        claim_index.update(self.tables, self.transaction, old, None if is_removed else row)

    def _reserve_guid(self, decided: RowChange) -> None:
        """Reserve the guid of a deleted task, and remove a few expired reservations."""
        if not isinstance(decided.row, Task) or not decided.guid_free_at_ns:
            return
        tombstones.write(
            self.tables, self.transaction, decided.row.task_guid, decided.guid_free_at_ns
        )
        for guid in tombstones.prune(self.tables, self.transaction, self.now.at_ns):
            stories.forget(self.tables, self.transaction, Task(task_guid=guid))

    def _put(self, row: Row, decided: RowChange, *, is_new: bool) -> None:
        match row:
            case Task():
                self._put_task(row, decided.definition, is_new)
            case TaskSchedule():
                schedules.write(self.tables, self.transaction, row, decided)
            case DesiredLrp():
                self._put_desired(row, decided, is_new)
            case ActualLrp():
                self._put_actual(row, is_new)
            case _:
                self._put_plain(row)

    def _put_plain(self, record: Row | Record) -> None:
        self.tables.of(type(record)).put(self.transaction, key_of(record), record)

    def _delete_plain(self, record: Row | Record) -> None:
        self.tables.of(type(record)).delete(self.transaction, key_of(record))

    def _put_task(self, row: Task, definition: bytes | None, is_new: bool) -> None:
        tasks, transaction = self.tables.tasks, self.transaction
        if not is_new:
            tasks.update(transaction, row.task_guid, row)
            arrays.record_outcome(self.tables, transaction, row)
            return
        number = tasks.insert(transaction, self._next_number(), row.task_guid, row)
        if not row.HasField("element"):
            transaction.put(self.tables.task_definitions, number, definition or b"", append=True)
        if tombstones.remove(self.tables, transaction, row.task_guid):
            stories.forget(self.tables, transaction, row)  # the story belongs to an earlier task

    def _put_desired(self, row: DesiredLrp, decided: RowChange, is_new: bool) -> None:
        desired, transaction = self.tables.desired_lrps, self.transaction
        if is_new:
            number = desired.insert(transaction, self._next_number(), row.process_guid, row)
        else:
            self._free_routes(row.process_guid)
            number = desired.update(transaction, row.process_guid, row)
        if row.virtual_address and not self.is_address_taken(row.virtual_address):
            key, guid = row.virtual_address.encode(), row.process_guid.encode()
            transaction.put(self.tables.virtual_addresses, key, guid)
        for claim in claims(row.routes):
            transaction.put(self.tables.routes, route_key(claim), row.process_guid.encode())
        if decided.definition is not None:
            owner = row.waiting if decided.is_waiting_definition else row
            key = number + number_key(owner.definition_revision)
            transaction.put(self.tables.lrp_definitions, key, decided.definition)
        if decided.versions:
            cluster_format = self.cluster_format()
            versions.write(self.tables, transaction, number, row, decided.versions, cluster_format)
        if decided.versions or decided.definition is not None:
            instances = self._each_instance(_process_prefix(row.process_guid))
            versions.drop_unused_definitions(self.tables, transaction, number, row, instances)

    def _free_routes(self, process_guid: str) -> None:
        """Remove the LRP's currently stored routes from the route index."""
        before = self.desired_lrp(process_guid)
        for claim in claims(before.routes) if before is not None else ():
            self.transaction.delete(self.tables.routes, route_key(claim))

    def _put_actual(self, row: ActualLrp, is_new: bool) -> None:
        actual, transaction = self.tables.actual_lrps, self.transaction
        if not is_new:
            actual.update(transaction, row.instance_guid, row)
            return
        number = actual.insert(transaction, self._next_number(), row.instance_guid, row)
        transaction.put(self.tables.instances_of_process, process_key(row, number), b"\0")

    def _remove(self, row: Row) -> None:
        transaction = self.transaction
        match row:
            case Task():
                number = self.tables.tasks.delete(transaction, row.task_guid)
                if number is not None:
                    transaction.delete(self.tables.task_definitions, number)
                if row.HasField("array"):
                    arrays.delete_outcomes(self.tables, transaction, row)
            case DesiredLrp():
                self._free_routes(row.process_guid)
                number = self.tables.desired_lrps.delete(transaction, row.process_guid)
                if number is not None:
                    versions.delete(self.tables, transaction, number)
                if row.virtual_address:
                    key = row.virtual_address.encode()
                    transaction.delete(self.tables.virtual_addresses, key)
            case ActualLrp():
                number = self.tables.actual_lrps.delete(transaction, row.instance_guid)
                if number is not None:
                    key = process_key(row, number)
                    transaction.delete(self.tables.instances_of_process, key)
            case Cell():
                self._delete_plain(row)
                highest = max(row.incarnation, self.removed_incarnation())
                stored = number_key(highest)
                transaction.put(self.tables.removed_cells, _INCARNATION_KEY, stored)
            case TaskSchedule():
                schedules.delete(self.tables, transaction, row.name)
            case _:
                self._delete_plain(row)

    def _next_number(self) -> int:
        self.now.numbers += 1
        return self.now.numbers

    def _compact(self) -> None:
        """Trim the change history to its limit, and record the last removed revision.

        Remove all changes of that revision, so that no watcher gets only a part of them.
        """
        excess = self.now.changes - self._history_changes
        if excess <= 0:
            return
        oldest = self.transaction.scan(self.tables.changes)
        self.now.compacted = max(number_of(key) for key, _ in islice(oldest, excess))
        end = number_key(self.now.compacted + 1)
        for key, _ in list(self.transaction.scan(self.tables.changes, stop=end)):
            self.transaction.delete(self.tables.changes, key)
            self.now.changes -= 1


def _process_prefix(process_guid: str) -> bytes:
    return process_guid.encode() + b"\0"


def _index_prefix(process_guid: str, index: int) -> bytes:
    return _process_prefix(process_guid) + index.to_bytes(4, "big")


def process_key(row: ActualLrp, number: bytes) -> bytes:
    return _index_prefix(row.process_guid, row.index) + number
