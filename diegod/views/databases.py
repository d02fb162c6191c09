"""Describes databases for `db ls`, `db show`, `status` and the dashboard. Pure."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from diegod.deploy.databases.sessions import (
    root_blockers,
    session_text,
    termination_hint,
    wait_texts,
)
from diegod.deploy.databases.summary import DatabaseState, DatabaseSummary, LocalBackupRange
from diegod.models.cluster.alarms import fix_text
from diegod.models.quantities import age, amount, amount_mb
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.views.database_operations import (
    notable_operation,
    operation_activity,
    operation_fields,
    operation_label,
)
from diegod.views.tables import Column, RecordView

_UNKNOWN = "unknown"
_FAILOVERS_SHOWN = 5
_TABLES_SHOWN = 10
_STATE_NOTES = {
    DatabaseState.UNKNOWN: "its cell is missing or unreachable, or has no current report",
    DatabaseState.REMOVED: "its data is retained",
    DatabaseState.INCOMPLETE: "its creation, restore or deletion has not finished",
}
#: The purpose of each command, and its arguments before the database's name.
NEXT_STEPS = {
    DatabaseState.UNKNOWN: ("find the cause", "explain"),
    DatabaseState.PENDING: ("find the cause", "explain"),
    DatabaseState.CRASHED: ("find the cause", "logs"),
    DatabaseState.STOPPED: ("start it", "lrp start"),
    DatabaseState.REMOVED: ("start it with its data", "db create"),
    DatabaseState.INCOMPLETE: ("delete it", "db rm --delete-data"),
}
_NEED_NO_ATTENTION = (DatabaseState.RUNNING, DatabaseState.STOPPED, DatabaseState.REMOVED)


def database_view(now: float) -> RecordView[DatabaseSummary]:
    return RecordView(
        columns=[
            Column("DATABASE", lambda row: row.name),
            Column("DOMAIN", lambda row: row.domain),
            Column("ENGINE", engine_text),
            Column("STATE", _state_text),
            Column("SIZE", lambda row: amount(row.data_bytes)),
            Column("RESTORABLE", lambda row: restorable_text(row, now)),
            Column("APPS", lambda row: ",".join((*row.apps, *row.workloads))),
            Column("CELL", lambda row: row.cell_id, wide=True),
            Column("MEMORY", _memory_text, wide=True),
            Column("FREE DISK", lambda row: amount(row.disk_free_bytes), wide=True),
            Column(
                "OPERATION", operation_activity, wide=True, needed_by=lambda x: bool(x.operation)
            ),
        ],
        name=lambda row: row.name,
        form=DatabaseSummary.form,
        nothing="no databases. To create one: diegod db create NAME",
    )


def database_fields(row: DatabaseSummary, now: float) -> Iterator[tuple[str, str]]:
    yield "database", row.name
    yield "domain", row.domain
    yield "engine", engine_text(row)
    yield "plugin", row.missing_plugin
    yield "state", _state_line(row, now)
    yield from operation_fields(row, now)
    for each in row.alarms:
        yield "alarm", f"{each.what}. {fix_text(each.fix, each.command, '')}"
    moment = f", as of {_moment(row.restored_at)}" if row.restored_at else ""
    yield "restored from", row.restored_from + moment
    yield "apps", ", ".join(row.apps) or "none"
    yield "other workloads", ", ".join(row.workloads)
    yield "read-only", ", ".join(row.read_only)
    yield "row-level security", _row_security_text(row.unenforced_policy_tables or ())
    yield from member_fields(row) if row.members else [("cell", row.cell_id)]
    yield "volume", row.volume
    yield "revision", str(row.revision or "")
    yield "tools", _tools_text(row)
    if row.image_checked_at:
        yield "image", f"had the newest packages {_ago(row.image_checked_at, now)}"
    yield from server_fields(row)
    yield from recovery_fields(row, now)


def _row_security_text(tables: Sequence[str]) -> str:
    more = len(tables) - _TABLES_SHOWN
    names = ", ".join(tables[:_TABLES_SHOWN]) + f", and {more} more (see -o json)" * (more > 0)
    fix = "To enforce it, run in diegod db shell: alter table TABLE force row level security"
    return names and f"writable bindings bypass it in {names}. {fix}"


def member_fields(row: DatabaseSummary) -> Iterator[tuple[str, str]]:
    if row.members:
        yield "failover", _failover_text(row)
    for each in row.members:
        role = "synchronous standby" if each.role == "synchronous" else each.role
        has_lag = each.role != "primary" and each.lag_bytes is not None
        lag = f", lag {amount(each.lag_bytes)}" if has_lag else ""
        yield f"member {each.index}", f"{each.cell_id or 'no cell'}: {role}{lag}"
    for change in reversed(row.failovers[-_FAILOVERS_SHOWN:]):
        moved = f"{_moment(change.at)} from {change.from_cell_id} to {change.to_cell_id}"
        yield "primary moved", f"{moved}: {change.reason}"


def _failover_text(row: DatabaseSummary) -> str:
    return "ready" if row.can_fail_over else f"not ready: {row.failover_obstacle}"


def _members_text(row: DatabaseSummary) -> str:
    lags = [x.lag_bytes for x in row.members if x.role != "primary" and x.lag_bytes is not None]
    primary = row.primary_cell_id and f"; primary on {row.primary_cell_id}"
    lag = f", lag {amount(max(lags))}" if lags else ""
    return f"{primary}{lag}; failover {_failover_text(row)}" if row.members else ""


def server_fields(row: DatabaseSummary) -> Iterator[tuple[str, str]]:
    yield "address", f"{row.host}:{row.port}" if row.port else row.host
    yield "memory", _memory_text(row)
    yield "size", amount(row.data_bytes) or _UNKNOWN
    free = amount(row.disk_free_bytes)
    yield "free disk", f"{free} of {amount(row.disk_total_bytes)}" if free else _UNKNOWN
    if row.connections is not None:
        yield "connections", f"{row.connections} of {row.connections_max}"
    yield from _session_fields(row)
    yield from _configuration_fields(row)


def _session_fields(row: DatabaseSummary) -> Iterator[tuple[str, str]]:
    if row.sessions is None:
        return
    longest = next((each for each in row.sessions if each.transaction_s), None)
    yield "longest transaction", session_text(longest) if longest else "under 1s"
    for each in root_blockers(row.sessions):
        hint = termination_hint(_command(row, "db shell"), each)
        yield "blocker", ". ".join(filter(None, (session_text(each), hint)))
    for text in wait_texts(row.sessions):
        yield "blocked", text
    for each in row.sessions:
        if each.query:
            yield f"query of {each.pid}", " ".join(each.query.split())


def _configuration_fields(row: DatabaseSummary) -> Iterator[tuple[str, str]]:
    for name, value in row.settings.items():
        yield "setting", f"{name}={value}"
    if row.extensions:
        yield "extensions", ", ".join(row.extensions)
    if names := ", ".join(row.unrecorded_settings):
        event = "restore" if row.has_archive else "restart"
        why = f"changed without db update --set, so they would not last through a {event}"
        fix = f"{_command(row, 'db update')} --set NAME=VALUE"
        yield "unrecorded settings", f"{names}: {why}. To retain one: {fix}"


def recovery_fields(row: DatabaseSummary, now: float) -> Iterator[tuple[str, str]]:
    for each in row.restorable or ():
        yield "restorable", f"{_moment(each.start)} to {_moment(each.end)} ({_ago(each.end, now)})"
    if not row.restorable:
        why = row.restore_obstacle and f": {row.restore_obstacle}"
        yield "restorable", restorable_text(row, now) + why
    for backups in () if row.has_archive else row.local_backups:
        yield "local backups", _local_backups_text(backups, now)
    if row.repository is not None:
        yield "repository", row.repository or "in its volume"
        yield "base backup", _ago(row.base_backup_at, now) if row.base_backup_at else ""
        yield "last trial", _trial_text(row, now)
    if row.state is not DatabaseState.INCOMPLETE:
        for text in [*_surviving_copies(row, now)] or [_without_copy(row)]:
            yield "if all machines are lost" if row.members else "if its machine is lost", text


def status_fields(
    rows: Sequence[DatabaseSummary], now: float, shown_max: int
) -> Iterator[tuple[str, str]]:
    """Yield a status line for each database, starting with those that need attention."""
    ordered = sorted(rows, key=lambda row: not _needs_attention(row))
    for row in ordered[:shown_max]:
        name = row.name if row.domain == DEFAULT_DOMAIN else f"{row.domain}/{row.name}"
        trial = "" if row.repository is None else f"; {_trial_text(row, now)}"
        restorable = f"restorable: {restorable_text(row, now)}"
        yield "database", f"{name}: {_state_text(row)}{_members_text(row)}; {restorable}{trial}"
    if len(rows) > shown_max:
        yield "database", f"{len(rows) - shown_max} more. diegod db ls"


def _needs_attention(row: DatabaseSummary) -> bool:
    is_degraded = row.primary_cell_id and not row.can_fail_over
    return bool(row.alarms or row.operation or is_degraded) or row.state not in _NEED_NO_ATTENTION


def engine_text(row: DatabaseSummary) -> str:
    return f"{row.engine_title} {row.version}{' (no plugin)' if row.missing_plugin else ''}"


def _tools_text(row: DatabaseSummary) -> str:
    if row.tools_version is None:
        return ""
    update = f"; diegod db update installs version {TOOLS_VERSION}"
    return f"version {row.tools_version}{update if row.tools_version < TOOLS_VERSION else ''}"


def _state_text(row: DatabaseSummary) -> str:
    count = len(row.alarms)
    texts = (
        "removed, data retained" if row.state is DatabaseState.REMOVED else str(row.state),
        operation_label(notable_operation(row)),
        f"{count} alarm{'' if count == 1 else 's'}" if count else "",
    )
    return ", ".join(filter(None, texts))


def state_note(row: DatabaseSummary, now: float) -> str:
    checked = f"checked {_ago(row.checked_at, now)}" if row.checked_at else ""
    return _STATE_NOTES.get(row.state, checked)


def _state_line(row: DatabaseSummary, now: float) -> str:
    line = ": ".join(filter(None, (row.state, state_note(row, now))))
    if row.state not in NEXT_STEPS or row.operation:
        return line
    purpose, verb = NEXT_STEPS[row.state]
    return f"{line}. To {purpose}: {_command(row, verb)}"


def _command(row: DatabaseSummary, verb: str) -> str:
    domain = "" if row.domain == DEFAULT_DOMAIN else f" -d {row.domain}"
    return f"diegod {verb} {row.name}{domain}"


def restorable_text(row: DatabaseSummary, now: float) -> str:
    if not row.has_archive:
        return _backups_text(row, now)
    if row.restorable is None and row.archived_until:
        return f"{_UNKNOWN}, last archived {_ago(row.archived_until, now)}"
    if not row.restorable:
        return _UNKNOWN if row.restorable is None else "nothing"
    gaps = ", with gaps" if row.restorable[1:] else ""
    return f"{_ago(row.restorable[0].start, now)} to {_ago(row.restorable[-1].end, now)}{gaps}"


def _backups_text(row: DatabaseSummary, now: float) -> str:
    """Only the repository has the time of the oldest off-site backup."""
    local = (x for x in row.local_backups if x.is_available)
    times = [at for each in local for at in (each.oldest_at, each.newest_at) if at]
    if not times and row.volume_backup_at:
        return f"off-site backups until {_ago(row.volume_backup_at, now)}"
    if not times:
        is_new = row.gets_local_backups and not row.local_backups
        return "no backup yet" if is_new else "nothing"
    oldest, newest = _ago(min(times), now), _ago(max(times), now)
    return f"backup of {newest}" if oldest == newest else f"backups of {oldest} to {newest}"


def _local_backups_text(backups: LocalBackupRange, now: float) -> str:
    text = f"{backups.count} on the disk of {backups.cell_id}"
    text += "" if backups.is_available else ", which is missing"
    if backups.oldest_at and backups.newest_at:
        text += f", from {_moment(backups.oldest_at)} to {_moment(backups.newest_at)}"
    if backups.shortened_at:
        text += f". Older ones were deleted {_ago(backups.shortened_at, now)}, to free disk space"
    return text + (backups.problem and f". The last attempt failed: {backups.problem}")


def undo_note(row: DatabaseSummary) -> str:
    """Describe how a new database can be restored, and what that does not survive."""
    if row.has_archive:
        what = "any second of the last 7 days"
    elif row.gets_local_backups:
        what = "its hourly or daily backups of the last 7 days. The first is taken after 30 s"
    else:
        return f"It gets no local backups. For off-site backups: {_backup_command(row)}"
    is_offsite = row.repository or row.has_offsite_repository or row.members
    loss = "" if is_offsite else f". To survive the loss of its machine: {_backup_command(row)}"
    return f"diegod db restore can return to {what}{loss}"


def _trial_text(row: DatabaseSummary, now: float) -> str:
    when = f" {_ago(row.trial_at, now)}" if row.trial_at else ""
    if row.trial_error:
        return f"trial restore failed{when}"
    return f"trial restore passed{when}" if when else "no trial restore yet"


def loss_warning(row: DatabaseSummary) -> str:
    """Return a few words for a database of which no copy is known to survive its machine."""
    if row.members or row.state is DatabaseState.INCOMPLETE:
        return ""
    is_readable = row.key_survives is not False
    if row.replica_cell_ids or (is_readable and any(_surviving_copies(row, now=0))):
        return ""
    return "copy not checked" if row.key_survives else "no off-site copy"


def _surviving_copies(row: DatabaseSummary, now: float) -> Iterator[str]:
    if row.replica_cell_ids:
        yield f"its volume has a replica on {', '.join(row.replica_cell_ids)}"
    if row.key_survives is False:  # a volume backup without tables needs the repository too
        why = "its repository cannot be read, because its encryption key is not backed up off-site"
        yield f"{why}. Run {_backup_command(row)}"
        return
    if row.repository and row.restorable:
        yield f"its own repository has the writes until {_ago(row.restorable[-1].end, now)}"
    if row.volume_backup_at:
        loss = "" if row.has_archive or row.replica_cell_ids else ". All later writes are lost"
        yield f"the off-site volume backup has the data of {_ago(row.volume_backup_at, now)}{loss}"


def _without_copy(row: DatabaseSummary) -> str:
    if row.members:
        return "unknown: no backup in its repository has been checked"
    fix = _backup_command(row)
    if row.has_archive and row.repository != "" and row.restorable is None:
        return f"unknown: no repository was checked, and it has no off-site backup. Run {fix}"
    return f"nothing survives: it has no off-site backup. Run {fix}"


def _backup_command(row: DatabaseSummary) -> str:
    if row.has_offsite_repository:
        return "diegod backup now, then diegod backup status"
    if row.members:  # its volume has no backups, even if the cluster has
        return "diegod backup now, or first diegod backup setup REPOSITORY"
    return "diegod backup setup REPOSITORY"


def _memory_text(row: DatabaseSummary) -> str:
    return amount_mb(row.memory_mb) if row.memory_mb else ""


def _moment(at: datetime) -> str:
    """Format a time in the form that `db restore --to` accepts."""
    return f"{at:%Y-%m-%dT%H:%M:%S}Z"


def _ago(at: datetime, now: float) -> str:
    return f"{age(now - at.timestamp())} ago"
