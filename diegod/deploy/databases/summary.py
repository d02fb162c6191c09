"""The state of a database, as the CLI, the SDK and the dashboard show it. Pure."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.databases.sessions import DatabaseSession, session_of
from diegod.models.databases.failovers import cause_text
from diegod.models.databases.operations import operation_name
from diegod.models.hints.printable import one_line
from diegod.models.replication.directories import is_replicated
from diegod.specs.databases.credentials import Binding
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.tool_bundle import plugin_tools_version
from diegod.status.database_alarms import rejects_writes
from diegod.status.database_notes import (
    abandoning_command,
    cancel_hint,
    failover_obstacle,
    finishing_command,
    plugin_tools_note,
)
from diegod.status.replicas import IsPresent
from diegod.status.valkey_fault import transaction_alarms
from diegod.status.volume_alarms import ready_replicas
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.database_pb2 import (
    ActivityReport,
    Database,
    DatabaseFailover,
    DatabaseOperation,
    DatabaseReport,
    ReplicationReport,
)
from diegod.v1.record_pb2 import DesiredLrp, LocalBackups, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

_ROLES: dict[int, str] = {
    value: name.lower() for name, value in ReplicationReport.Member.Role.items()
}


class DatabaseState(StrEnum):
    """The state of a database's server."""

    RUNNING = "running"  # it answered a query at `checked_at`
    FAILING = "failing"  # it does not answer, or cannot store writes
    UNKNOWN = "unknown"  # its cell is missing, or has no current report
    PENDING = "pending"  # it waits for its cell to accept it
    STARTING = "starting"
    CRASHED = "crashed"
    STOPPED = "stopped"
    REMOVED = "removed"  # it has no server, and its data is retained
    INCOMPLETE = "incomplete"  # its creation, restore or deletion has not finished


@dataclass(frozen=True)
class RestorablePeriod:
    """A period for which a database's repository has a base backup and all later writes."""

    start: datetime
    end: datetime


@dataclass(frozen=True)
class LocalBackupRange:
    """The backups of a database's volume on the disk of one cell. They are lost with that disk."""

    cell_id: str
    count: int
    oldest_at: datetime | None
    newest_at: datetime | None
    is_available: bool  # false while its cell is missing
    problem: str  # why the last backup failed or was skipped
    shortened_at: datetime | None  # when the cell last deleted one early, for lack of disk space


@dataclass(frozen=True)
class DatabaseAlarm:
    """A problem of a database, with its fix."""

    kind: str  # for scripts, such as database_archive
    what: str
    fix: str
    command: str


@dataclass(frozen=True)
class DatabaseMember:
    """One of the three servers of a replicated database, as its primary sees it."""

    index: int
    cell_id: str
    role: str  # primary, synchronous, standby, disconnected or unknown
    lag_bytes: int | None


@dataclass(frozen=True)
class PrimaryChange:
    """A failover of a replicated database, or a planned change of its primary."""

    at: datetime
    from_cell_id: str
    to_cell_id: str
    cause: str  # planned, cell_missing, exited, disk_hangs, disk_full, slow_link or unknown
    reason: str  # the same as a sentence


class OperationState(StrEnum):
    """The state of a database's operation."""

    RUNNING = "running"
    STUCK = "stuck"  # the cluster keeps trying, but makes no progress
    WAITING = "waiting"  # for a user, who finishes it with `operation_command`
    SUCCEEDED = "succeeded"
    FAILED = "failed"


@dataclass(frozen=True, kw_only=True)
class OperationSummary:
    """A change of a database that has several steps."""

    #: create, update, convert, rotate, restore, recover, remove, delete, move or import
    kind: str
    state: OperationState
    by: str  # who started it, such as user/ann
    since: datetime | None
    ended_at: datetime | None
    step: str
    progress: str  # of that step
    problem: str  # why it is stuck, has failed, or waits for a user
    cancel_command: str  # for a stuck one, and for some that wait for a user
    restored_at: datetime | None = None  # for a restore: the moment whose data the database got


@dataclass(frozen=True, kw_only=True)
class DatabaseSummary:
    """A database's state. None means that a value is unknown, or does not exist."""

    name: str
    domain: str
    engine: str  # such as postgres, valkey or mariadb
    version: str  # only the major version if it has no server
    state: DatabaseState
    host: str  # for the containers of its domain
    port: int  # 0 without the engine's plugin
    cell_id: str
    memory_mb: int | None
    volume: str
    apps: tuple[str, ...]  # the bound apps
    alarms: tuple[DatabaseAlarm, ...]
    volume_backup_at: datetime | None  # its newest usable off-site backup
    has_offsite_repository: bool  # the cluster's off-site backups are set up
    replica_cell_ids: tuple[str, ...]  # the other cells that have a current copy
    checked_at: datetime | None = None  # when the server measured the following values
    data_bytes: int | None = None
    disk_free_bytes: int | None = None
    disk_total_bytes: int | None = None
    repository: str | None = None  # empty: it is in the volume
    restorable: tuple[RestorablePeriod, ...] | None = None  # unknown while its archive fails
    archived_until: datetime | None = None  # as of the last successful check of the repository
    base_backup_at: datetime | None = None
    trial_at: datetime | None = None  # when the last trial restore finished
    trial_error: str = ""
    restore_obstacle: str = ""  # why `db restore` cannot use the repository, with the fix
    members: tuple[DatabaseMember, ...] = ()  # empty for a single server
    primary_cell_id: str = ""
    can_fail_over: bool = False  # writes would continue after the loss of any member's machine
    failover_obstacle: str = ""  # why its members cannot
    bbs_needs_cell_ids: tuple[str, ...] = ()  # the members' cells that the BBS cannot lose
    tools_version: int | None = None  # of diegod's programs in its container
    key_survives: bool | None = None  # its own repository's key has a copy outside its machines
    image_checked_at: datetime | None = None  # when its packages were last known to be the newest
    operation: str = ""  # the kind of `current_operation`
    operation_command: str = ""  # it finishes that operation, if that waits for a user
    settings: dict[str, str] = field(default_factory=dict, hash=False)  # of `db update --set`
    extensions: tuple[str, ...] = ()  # of `db update --extension`
    unrecorded_settings: tuple[str, ...] = ()  # changed in another way, so they would not last
    connections: int | None = None
    connections_max: int | None = None  # without those that are reserved for `db shell`
    transaction_id_age: int | None = None
    multixact_age: int | None = None
    sessions: tuple[DatabaseSession, ...] | None = None  # the oldest transaction is first
    workloads: tuple[str, ...] = ()  # the bound LRPs, tasks and schedules
    read_only: tuple[str, ...] = ()  # the apps and workloads that have a read-only binding
    failovers: tuple[PrimaryChange, ...] = ()  # the last 20, oldest first
    engine_title: str = ""  # such as PostgreSQL
    has_archive: bool = False  # `db restore` reaches each second. Otherwise, it uses a backup
    missing_plugin: str = ""  # why this client cannot use its engine, with the fix
    #: The tables whose row-level policies do not apply to writable bindings. Only operators get it.
    unenforced_policy_tables: tuple[str, ...] | None = None
    revision: int = 0  # for `expected_revision`. It changes with each operation and each option
    current_operation: OperationSummary | None = None  # it runs, is stuck, or waits for a user
    last_operation: OperationSummary | None = None  # the last one that has succeeded or failed
    gets_local_backups: bool = False
    local_backups: tuple[LocalBackupRange, ...] = ()  # after a move, also those of the former cell
    restored_from: str = ""  # if a restore has created it: the source
    restored_at: datetime | None = None  # the moment whose data it got from that source

    def form(self) -> dict[str, Any]:
        """Return the output of `db show -o json`: every field, with times in RFC 3339."""
        return asdict(self, dict_factory=lambda items: {k: _json_value(v) for k, v in items})


def _json_value(value: object) -> object:
    if isinstance(value, datetime):
        return f"{value:%Y-%m-%dT%H:%M:%S}Z"
    if isinstance(value, StrEnum):
        return value.value
    return list(value) if isinstance(value, tuple) else value


def definition_alarms(database: StoredDatabase) -> Iterator[Alarm]:
    """Yield the alarms that a client derives from the server's definition, if it has read that."""
    lrp, engine = database.lrp or DesiredLrp(), database.known_engine
    yield from transaction_alarms([lrp])
    present = plugin_tools_version(lrp.definition)
    if engine and 0 < present < engine.tools_version and not database.record.is_preview:
        yield plugin_tools_note(database.record, present, engine.tools_version)


def summary_of(
    database: StoredDatabase,
    apps: Iterable[str] = (),
    is_present: IsPresent = lambda _: False,
    bbs_needs: Collection[str] = (),
    store_elsewhere: Collection[str] = (),
) -> DatabaseSummary:
    """Summarize a database that was read `with_reports`.

    Only replicas on present cells are listed. `store_elsewhere` has the cells whose loss the BBS's
    data survives.
    """
    status, lrp = database.volume or VolumeStatus(), database.lrp or DesiredLrp()
    record, engine = database.record, database.known_engine
    name, _, rest = record.data_format.partition("-")
    directory = next(iter(status.volume.folders), VolumeFolder())
    alarms = [*definition_alarms(database)]
    alarms += status.database.alarms if database.lrp and not lrp.stopped else ()
    summary = DatabaseSummary(
        name=database.name,
        domain=database.domain,
        engine=name,
        engine_title=engine.title if engine else name,
        has_archive=bool(engine and engine.has_archive),
        missing_plugin=database.missing_plugin,
        version=(record.image.version if database.lrp else "") or rest.partition("-")[0],
        state=_state(database, status),
        host=f"{database.name}.internal",
        port=engine.port if engine else 0,
        cell_id=database.cell_id,
        memory_mb=record.memory_mb or None,
        volume=status.volume.name,
        apps=tuple(sorted(apps)),
        alarms=tuple(DatabaseAlarm(x.kind, x.what, x.fix, x.command) for x in alarms),
        volume_backup_at=_time(directory.backup.taken_at) if status.backed_up_indexes else None,
        has_offsite_repository=status.has_offsite_repository,
        replica_cell_ids=tuple(ready_replicas(directory, is_present)),
        tools_version=(record.tools_version if database.lrp else 0) or None,
        image_checked_at=_time(record.image.checked_at) if database.lrp else None,
        operation=operation_name(record.operation),
        operation_command=finishing_command(record),
        settings=dict(sorted(record.settings.items())),
        extensions=tuple(record.extensions),
        failovers=tuple(map(_primary_change, record.failovers)),
        revision=record.revision,
        current_operation=_operation(record.operation, _cancel_command(record)),
        last_operation=_operation(record.last_operation),
        restored_from=record.restored_from,
        restored_at=_time(record.restored_at),
        gets_local_backups=status.gets_local_backups,
        local_backups=tuple(_local_range(x, status) for x in status.volume.local_backups),
    )
    if REPOSITORY_KEY in database.secret.keys:
        is_in_store = database.cell_id in store_elsewhere and not database.has_members
        summary = replace(summary, key_survives=status.has_key_backup or is_in_store)
    if database.has_members:
        summary = _with_members(summary, database, status, bbs_needs)
        if not summary.primary_cell_id:
            return summary
    if summary.state in (DatabaseState.RUNNING, DatabaseState.FAILING):
        summary = _with_report(summary, report := status.database.report)
        if report.HasField("activity"):
            summary = _with_activity(summary, report.activity, engine)
    if summary.repository == "" and is_replicated(status.volume):
        fix = database.command("db update", "--repository", "ADDRESS")
        why = f"a restore cannot read the repository in a replicated volume. Run {fix}"
        return replace(summary, restorable=(), restore_obstacle=why)
    return summary


def _local_range(each: LocalBackups, status: VolumeStatus) -> LocalBackupRange:
    return LocalBackupRange(
        cell_id=each.cell_id,
        count=each.count,
        oldest_at=_time(each.oldest_at),
        newest_at=_time(each.newest_at),
        is_available=each.cell_id not in status.missing_cells,
        problem=one_line(each.problem),
        shortened_at=_time(each.shortened_at),
    )


def _cancel_command(record: Database) -> str:
    is_stuck = record.operation.state == DatabaseOperation.STUCK
    return cancel_hint(record) if is_stuck else abandoning_command(record)


def _operation(operation: DatabaseOperation, cancel_command: str = "") -> OperationSummary | None:
    states = {getattr(DatabaseOperation, each.name): each for each in OperationState}
    if not (kind := operation_name(operation)):
        return None
    return OperationSummary(
        kind=kind,
        state=states.get(operation.state, OperationState.RUNNING),
        by=operation.by,
        since=_time(operation.since),
        ended_at=_time(operation.ended_at),
        step=one_line(operation.step),
        progress=one_line(operation.progress),
        problem=one_line(operation.problem),
        cancel_command=cancel_command,
        restored_at=_time(operation.restored_at),
    )


def _primary_change(each: DatabaseFailover) -> PrimaryChange:
    names = {value: name.lower() for name, value in DatabaseFailover.Cause.items()}
    cause, reason = names.get(each.cause, "unknown"), cause_text(each.cause)
    return PrimaryChange(each.at.ToDatetime(UTC), each.from_cell_id, each.to_cell_id, cause, reason)


def with_bindings(summary: DatabaseSummary, bindings: Collection[Binding]) -> DatabaseSummary:
    workloads = {each.name for each in bindings if each.prefix} - {*summary.apps}
    read_only = (each.name for each in bindings if each.is_read_only)
    return replace(summary, workloads=(*sorted(workloads),), read_only=(*sorted(read_only),))


def _state(database: StoredDatabase, status: VolumeStatus) -> DatabaseState:
    if (lrp := database.lrp) is None:
        has_data = database.parts.has_data and RESTORING_KEY not in database.secret.keys
        return DatabaseState.REMOVED if has_data else DatabaseState.INCOMPLETE
    counts, has_report = lrp.counts, status.database.HasField("report")
    is_missing = any(each.cell_id in status.missing_cells for each in status.volume.folders)
    report = status.database.report
    states = (
        (lrp.stopped or not lrp.instances, DatabaseState.STOPPED),
        (report.server_error or report.disk_needed_bytes, DatabaseState.FAILING),
        (counts.running and rejects_writes(status.database.alarms), DatabaseState.FAILING),
        (has_report, DatabaseState.RUNNING),
        (is_missing or counts.running or counts.suspect, DatabaseState.UNKNOWN),
        (counts.crashed, DatabaseState.CRASHED),
        (counts.claimed, DatabaseState.STARTING),
    )
    return next((state for applies, state in states if applies), DatabaseState.PENDING)


def _with_members(
    summary: DatabaseSummary,
    database: StoredDatabase,
    status: VolumeStatus,
    bbs_needs: Collection[str],
) -> DatabaseSummary:
    is_up = summary.state in (DatabaseState.RUNNING, DatabaseState.FAILING)
    report = status.database.report.replication if is_up else ReplicationReport()
    members, cells = [], database.cell_ids
    for index in range(MEMBERS):
        found = next((each for each in report.members if each.index == index), None)
        role = _ROLES.get(found.role if found else -1, "unknown")
        lag_bytes = found.lag_bytes if found and found.role else None
        members.append(DatabaseMember(index, cells.get(index, ""), role, lag_bytes))
    primary = next((each.cell_id for each in members if each.role == "primary"), "")
    needed = tuple(sorted(each for each in cells.values() if each in bbs_needs))
    obstacle = failover_obstacle(status, report, needed)
    if database.record.operation.kind == DatabaseOperation.CONVERT:
        obstacle = "its conversion is unfinished"
    state, known = summary.state, database.record.primary
    if is_up and not primary:  # a primary that is ready can still be unable to report
        is_ready = known.cell_id and not known.HasField("lost_at")
        state = DatabaseState.UNKNOWN if is_ready else DatabaseState.FAILING
    return replace(
        summary,
        state=state,
        cell_id=primary,
        members=tuple(members),
        primary_cell_id=primary,
        can_fail_over=not obstacle,
        failover_obstacle=obstacle,
        bbs_needs_cell_ids=needed,
    )


def _with_report(summary: DatabaseSummary, report: DatabaseReport) -> DatabaseSummary:
    recovery, has_recovery = report.recovery, report.HasField("recovery")
    is_known = has_recovery and not (recovery.archive_error or recovery.is_unchecked)
    periods = (
        RestorablePeriod(each.start.ToDatetime(UTC), each.end.ToDatetime(UTC))
        for each in recovery.windows
    )
    return replace(
        summary,
        checked_at=_time(report.checked_at),
        data_bytes=None if report.server_error else report.data_bytes,
        disk_free_bytes=report.disk_free_bytes,
        disk_total_bytes=report.disk_total_bytes,
        repository=recovery.repository if has_recovery else None,
        restorable=tuple(periods) if is_known else None,
        archived_until=_time(recovery.windows[-1].end) if recovery.windows else None,
        base_backup_at=_time(recovery.last_backup_at),
        trial_at=_time(recovery.trial_at),
        trial_error=recovery.trial_error,
        unrecorded_settings=tuple(report.unrecorded_settings.split()),
    )


def _with_activity(
    summary: DatabaseSummary, activity: ActivityReport, engine: ManagedEngine | None
) -> DatabaseSummary:
    has_transactions = activity.transaction_id_age > 0
    has_sessions = has_transactions or activity.HasField("lock_waiters")
    return replace(
        summary,
        connections=activity.connections,
        connections_max=activity.connections_max,
        transaction_id_age=activity.transaction_id_age if has_transactions else None,
        multixact_age=activity.multixact_age if has_transactions else None,
        sessions=tuple(session_of(x, engine) for x in activity.sessions) if has_sessions else None,
    )


def _time(at: Timestamp) -> datetime | None:
    return at.ToDatetime(UTC) if at.seconds else None
