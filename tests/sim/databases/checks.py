"""Checks the invariants of databases after each entry of the log, and after each change of a role.

- A database has one operation at a time, and only its current step writes.
- No acknowledged change is undone.
- Each workload is bound to one database, and never returns to one that it has left.
- A replaced password stays invalid.
- A restored backup is not newer than the requested moment, and precedes its server.
- The files of a deleted database stay until they are purged, or their disk is lost.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.cellruntime.volumes.markers import MARKER_FILE
from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.internal.v1.command_pb2 import (
    Batch,
    Command,
    StoredDatabaseOperation,
    StoredDeletedData,
)
from diegod.models.cluster.epochs import epoch_of
from diegod.models.databases.names import secret_name
from diegod.models.databases.operations import LEASED, is_active, operation_name
from diegod.models.definitions.volume_locations import UNFILLED
from diegod.raftbbs.core.databases import lookup
from diegod.raftbbs.replica import AppliedEntry
from diegod.raftbbs.store.state import StateView
from diegod.specs.databases.credentials import binding_of
from diegod.v1.database_pb2 import Database, DatabaseOperation
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.volume_pb2 import DeletedData
from tests.sim.databases.servers import Servers

if TYPE_CHECKING:
    from tests.sim.ring import Ring

DOMAIN = "default"
#: Each `lrp update` adds a new variable with this prefix.
CHANGE = "CHANGE_"
_Operation = DatabaseOperation


@dataclass
class _Acknowledged:
    """What the successful operations of one database have set."""

    settings: set[str] = field(default_factory=set)
    #: These two also have the values of later operations.
    memory_mb: set[int] = field(default_factory=set)
    size_mb: set[int] = field(default_factory=set)
    #: The settings that a stopped server has not started with. None: it has run with all changes.
    untested: set[str] | None = None
    replicas: int = 0
    has_repository: bool = False


class DatabaseChecks:
    def __init__(self, ring: "Ring", servers: Servers) -> None:
        self._ring, self._servers = ring, servers
        self.records: dict[str, Database] = {}
        self.lrps: dict[str, DesiredLrp] = {}  # with their definitions
        self.deleted: set[str] = set()  # the names that an undelete can bring back
        self.writers: set[str] = set()  # the users who have had a command accepted
        #: The databases whose last rotation has asked the user to restart a workload.
        self.with_failed_rotation: set[str] = set()
        #: When a user last tried to bind workloads to each database. Infinite while one does.
        self.wanted_until_s: dict[str, dict[str, float]] = defaultdict(dict)
        self._left_at_s: dict[tuple[str, str], float] = {}  # by workload and database
        self._active: dict[str, StoredDatabaseOperation] = {}
        self._acknowledged: dict[str, _Acknowledged] = defaultdict(_Acknowledged)
        self._passwords: dict[str, dict[str, str]] = {}  # of each database's secret, by key
        self._replacing: dict[str, set[str]] = {}  # by the database's active rotation
        self._replaced: set[str] = set()
        ring.history.judge_state, servers.on_change = self._judge, self._check_logins

    def _judge(self, payload: bytes, entry: AppliedEntry, state: StateView) -> None:
        pairs = zip(Batch.FromString(payload).commands, entry.outcomes, strict=True)
        accepted = [(x, y.revision) for x, y in pairs if not (y.reason or y.unchanged)]
        for command, revision in accepted:
            self.writers.add(command.by)
            self._follow_operation(command, revision)
            self._follow_rollout(command)
        for guid in dict.fromkeys(x.desired_lrp.process_guid for x in entry.changes):
            if guid:
                self._follow_lrp(state, guid, [command for command, _ in accepted])
        self.records = {each.name: each for each in state.scan(Database)}
        for name in [each for each in self._acknowledged if each not in self.records]:
            del self._acknowledged[name]
        for record in self.records.values():
            values = state.secret(DOMAIN, secret_name(record.name)).versions[-1].values
            self._passwords[record.name] = {key: value.decode() for key, value in values.items()}
            self._check_record(record)
            self._check_files(state, record)
        self._check_deleted([each.data for each in state.scan(StoredDeletedData)])

    def _check_deleted(self, deleted: list[DeletedData]) -> None:
        """A witness file is lost only with the disk."""
        self.deleted = {each.database.name for each in deleted if not each.is_purged}
        disks = {cell.name: cell.volumes_directory for cell in self._ring.cells}
        for copy in (copy for each in deleted for copy in each.copies):
            place = disks[copy.cell_id] / copy.folder_id
            if (place / MARKER_FILE).exists():
                place.with_suffix(".witness").touch()
            elif place.with_suffix(".witness").exists():
                self._ring.complain(f"{copy.cell_id} has deleted {copy.folder_id} before its purge")

    # One operation at a time.

    def _follow_operation(self, command: Command, revision: int) -> None:
        if command.HasField("start_database_operation"):
            stored = command.start_database_operation.stored
            stored.operation.id = stored.operation.revision = revision
            stored.operation.state, stored.operation.by = _Operation.RUNNING, command.by
            self._start(stored)
        elif command.HasField("save_database_operation"):
            stored = command.save_database_operation.stored
            self._check_turn(stored.name, stored.operation.id, stored.operation.revision, command)
            stored.operation.revision, self._active[stored.name] = revision, stored
            operation = stored.operation
            self._note(stored, f"{stored.step}: {operation.progress} {operation.problem}")
            self._ring.counts["stuck operations"] += operation.state == _Operation.STUCK
            if epoch_of(operation.id) != epoch_of(revision) and operation.kind not in LEASED:
                self._ring.counts["inherited operations"] += 1
                if operation.state != _Operation.WAITING:
                    self._ring.complain(f"an operation of {stored.name} continues in a new epoch")
            if not is_active(operation):
                self._end(self._active.pop(stored.name))
        elif (step := command.database_step).operation_id:
            self._check_turn(step.name, step.operation_id, step.revision, command)
            if epoch_of(step.operation_id) != epoch_of(revision):
                self._ring.complain(f"an operation of {step.name} continues in a new epoch")

    def _note(self, stored: StoredDatabaseOperation, what: str) -> None:
        operation = stored.operation
        state = _Operation.State.Name(operation.state)
        self._ring.note(f"{stored.name}: {operation_name(operation)} {operation.by} {state} {what}")

    def _check_turn(self, name: str, operation_id: int, revision: int, command: Command) -> None:
        active = self._active.get(name, StoredDatabaseOperation()).operation
        if (active.id, active.revision) != (operation_id, revision):
            self._ring.complain(f"an outdated step of {name} did {command.WhichOneof('command')}")

    def _start(self, stored: StoredDatabaseOperation) -> None:
        name, new = stored.name, stored.operation
        if (old := self._active.get(name)) is not None:
            self._ring.counts["cancelled operations"] += 1
            if not _may_cancel(new, old.operation):
                self._ring.complain(f"{new.by} has cancelled {old.operation.by} on {name}")
        self._note(stored, "starts")
        self._active[name] = stored
        known, change = self._acknowledged[name], new.change
        for values, value in ((known.memory_mb, change.memory_mb), (known.size_mb, change.size_mb)):
            values.update([value] if values and value else ())
        passwords = self._passwords.get(name, {})
        self._replacing[name] = {passwords[key] for key in stored.keys if key in passwords}

    def _end(self, stored: StoredDatabaseOperation) -> None:
        name, operation = stored.name, stored.operation
        if "the step" in operation.problem:
            self._ring.complain(f"database {name}: {operation.problem}")
        if operation.state != _Operation.SUCCEEDED:
            self._ring.counts["failed operations"] += 1
            if operation.kind == _Operation.ROTATE and stored.failures:
                self.with_failed_rotation.add(name)
                self._end_rotation(name)
            return
        self._ring.counts[operation_name(operation)] += 1
        if stored.refill.source and 0 < operation.moment.seconds < operation.restored_at.seconds:
            self._ring.complain(f"{name} has a backup from after the requested moment")
        change, known = operation.change, self._acknowledged[name]
        known.settings.update(change.settings)
        known.memory_mb = {change.memory_mb} if change.memory_mb else known.memory_mb
        known.size_mb = {change.size_mb} if change.size_mb else known.size_mb
        known.replicas = max(known.replicas, change.replicas)
        if self.lrps.get(name, DesiredLrp()).stopped:
            known.untested = {*(known.untested or ()), *change.settings}
        known.has_repository |= bool(stored.repository.address)
        if operation.kind == _Operation.ROTATE:
            self._end_rotation(name)

    def _check_files(self, state: StateView, record: Database) -> None:
        active = self._active.get(record.name, StoredDatabaseOperation())
        if active.refill.source and record.has_server:
            parts = lookup.parts_of(state, record)
            if not parts.has_data or parts.volume.folders[0].folder_id == UNFILLED:
                self._ring.complain(f"{record.name} has a server before its restored files")

    # No acknowledged change is undone.

    def _follow_rollout(self, command: Command) -> None:
        """The update of a stopped server is rolled back if that version then fails to start."""
        if guid := command.finish_rollout.process_guid:
            self._acknowledged[guid].untested = None
        elif guid := command.fail_rollout.process_guid:
            self._ring.note(f"rollback: {command.cause}")
            if (known := self._acknowledged[guid]).untested is not None:
                known.settings -= known.untested
                known.memory_mb, known.untested = set(), None

    def _check_record(self, record: Database) -> None:
        name, known = record.name, self._acknowledged[record.name]
        passwords = self._passwords[name]
        for what, is_undone in (
            ("a setting", known.settings - {*record.settings}),
            ("the memory", known.memory_mb and record.memory_mb not in known.memory_mb),
            ("the size", known.size_mb and record.size_mb not in known.size_mb),
            ("the conversion", record.replicas < known.replicas),
            ("the repository", known.has_repository and REPOSITORY_KEY not in passwords),
            ("a rotation", self._replaced & {*passwords.values()}),
        ):
            if is_undone:
                self._ring.complain(f"{what} of {name} was acknowledged, and is undone")

    def _follow_lrp(self, state: StateView, guid: str, commands: list[Command]) -> None:
        """Only a rollback and a deployment of a whole definition can drop a variable."""
        before, row = self.lrps.pop(guid, DesiredLrp()), state.desired_lrp(guid)
        if row is None or row.removing:
            return
        after = self.lrps[guid] = lookup.with_lrp(state, lookup.StoredParts(None), row).lrp
        old, new = before.definition.environment_variables, after.definition.environment_variables
        may_drop = any(x.HasField("fail_rollout") or "/deploy-" in x.by for x in commands)
        if not may_drop and (lost := [x for x in old if x.startswith(CHANGE) and x not in new]):
            self._ring.complain(f"{after.provenance.by} has undone {min(lost)} of {guid}")
        may_start = any("/start-" in x.by or "/recover-" in x.by for x in commands)
        if before.stopped and not after.stopped and not may_start:
            self._ring.complain(f"{after.provenance.by} has undone the stop of {guid}")
        self._check_binding(after, databases_of(before.definition), databases_of(after.definition))

    # Each workload is bound to one database.

    def _check_binding(self, lrp: DesiredLrp, before: set[str], after: set[str]) -> None:
        guid, by = lrp.process_guid, lrp.provenance.by
        if len(after) > 1:
            self._ring.complain(f"{by} has bound {guid} to {' and '.join(sorted(after))}")
        for name in after - before:
            wanted_s = max(self.wanted_until_s[name].values(), default=0.0)
            if wanted_s < self._left_at_s.get((guid, name), 0.0):
                self._ring.complain(f"{by} has returned {guid} to its old database {name}")
        for name in before - after:
            self._left_at_s[guid, name] = self._ring.loop.time()

    # A replaced password stays invalid.

    def _end_rotation(self, name: str) -> None:
        self._replaced |= self._replacing.pop(name)
        self._ring.counts["passwords replaced"] = len(self._replaced)
        self._check_logins(name)

    def _check_logins(self, name: str) -> None:
        for server in self._servers.serving(name):
            for role in (x for x, password in server.roles.items() if password in self._replaced):
                self._ring.complain(f"{name} accepts the replaced password of {role}")


def databases_of(definition: LrpDefinition) -> set[str]:
    return {binding_of(each.name).database for each in definition.secrets} - {""}


def _may_cancel(new: DatabaseOperation, old: DatabaseOperation) -> bool:
    is_new_database = old.kind in (_Operation.CREATE, _Operation.RESTORE)
    return old.state == _Operation.STUCK or (new.kind == _Operation.DELETE and is_new_database)
