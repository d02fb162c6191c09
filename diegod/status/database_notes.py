"""The alarms that follow from a database's record, and not from the report of its server."""

from collections.abc import Iterable, Iterator
from datetime import UTC

from diegod.database_tools.layout import MEMBERS
from diegod.models.cluster.alarms import FAILED_OVER_KIND
from diegod.models.databases.failovers import cause_text
from diegod.models.databases.names import database_command
from diegod.models.databases.operations import REMOVALS, is_active, operation_name, operation_noun
from diegod.models.quantities import age
from diegod.models.timestamps import seconds
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.database_pb2 import (
    Database,
    DatabaseDefinition,
    DatabaseOperation,
    ReplicationReport,
)
from diegod.v1.volume_pb2 import VolumeStatus

#: Values of `Alarm.kind`. Scripts depend on them.
UNFINISHED, OUTDATED = "database_unfinished", "database_outdated"
NO_PRIMARY, STUCK = "database_no_primary", "database_stuck"
IMAGE_AGE_DAYS_MAX = 90
#: The promised time for a failover after the loss of a machine.
_NO_PRIMARY_S_MAX = 30
#: The new primary's cell reports a withdrawal within this time.
_CAUSE_KNOWN_AFTER_S = 15
_FAILOVER_SHOWN_S, _LAST_FAILOVER_SHOWN_S = 120, 3600

_Operation = DatabaseOperation


def database_notes(databases: Iterable[Database], tools_version: int, now: float) -> list[Alarm]:
    """Return the warnings, with the operations first.

    The cluster itself updates and removes the databases of previews.
    """
    own = [each for each in databases if not each.is_preview]
    found = [_unfinished(each, now) for each in own]
    found += [_outdated(each, tools_version, now) for each in own if each.has_server]
    return [*filter(None, found)]


def primary_alarms(database: Database, now: float) -> Iterator[Alarm]:
    """Yield an alarm if a database that should be running has had no primary for too long."""
    primary = database.primary
    if (
        primary.HasField("lost_at")
        and (lost_s := now - seconds(primary.lost_at)) > _NO_PRIMARY_S_MAX
    ):
        last = f"The last was on {primary.cell_id}"
        what = f"has had no primary on a present cell for {age(lost_s)}. {last}"
        fix = "a failover needs two working members. Check their machines and logs"
        alarm = _warning(database, NO_PRIMARY, what, fix, database_command(database, "logs"))
        alarm.is_warning = False
        yield alarm


def failover_alarms(database: Database, now: float) -> Iterator[Alarm]:
    """Yield a warning for the last unplanned failover, and for others until they are notified."""
    unplanned = [each for each in database.failovers if each.cause != each.PLANNED]
    for each in unplanned:
        shown_s = _LAST_FAILOVER_SHOWN_S if each == unplanned[-1] else _FAILOVER_SHOWN_S
        if _CAUSE_KNOWN_AFTER_S < now - seconds(each.at) < shown_s:
            at = f" at {each.at.ToDatetime(UTC):%Y-%m-%dT%H:%M:%S}Z"
            what = f"failed over from {each.from_cell_id} to {each.to_cell_id}{at}"
            alarm = _warning(
                database, FAILED_OVER_KIND, f"{what}: {cause_text(each.cause)}", "", ""
            )
            alarm.about += at
            yield alarm


def failover_obstacle(
    status: VolumeStatus, report: ReplicationReport, needed: Iterable[str]
) -> str:
    """Return why members could not fail over now, or "". The BBS cannot lose the cells `needed`."""
    has_primary = any(each.role == each.PRIMARY for each in report.members)
    # The cells and the BBS route the apps to a new primary.
    obstacles = (
        not has_primary and "no member reports that it is the primary",
        *(f"cell {each} is missing" for each in status.missing_cells),
        report.failover_obstacle,
        (cells := " or ".join(sorted(needed)))
        and f"the BBS would have no majority without {cells}",
    )
    return next((each for each in obstacles if each), "")


def stuck_alarms(database: Database) -> Iterator[Alarm]:
    if (operation := database.operation).state == _Operation.STUCK:
        what = f"has a stuck {operation_noun(operation)}, which {operation.by} started"
        fix = "remove the cause, and the cluster continues. To cancel the operation instead"
        yield _warning(database, STUCK, f"{what}: {operation.problem}", fix, cancel_hint(database))


def is_cancelled_by_deletion(database: Database) -> bool:
    """Whether the operation creates a database that has never had a server."""
    is_new = database.operation.kind in (_Operation.CREATE, _Operation.RESTORE)
    return is_new and not (database.has_server or database.image.rootfs)


def cancel_hint(database: Database) -> str:
    """Return the command that cancels a stuck operation."""
    if is_cancelled_by_deletion(database):
        return database_command(database, "db rm", "--delete-data")
    return database_command(database, "db recover")


def _unfinished(database: Database, now: float) -> Alarm | None:
    """A client of 0.6 can still be at work, so this is only a warning."""
    operation = database.operation
    if is_active(operation) or not operation_name(operation):
        return None
    what = (
        f"has an unfinished {operation_noun(operation)}, which {operation.by} started "
        f"{age(now - seconds(operation.since))} ago"
    )
    what += f", and which waits for a user: {operation.problem}" if operation.problem else ""
    fix = "finish it" if operation.problem else "if that command was interrupted, finish it"
    if command := abandoning_command(database):
        verb = "discard" if operation.kind == _Operation.RESTORE else "cancel"
        fix += f", or {verb} it with `{command}`"
    return _warning(database, UNFINISHED, what, fix, finishing_command(database))


def abandoning_command(database: Database) -> str:
    """Return the command that cancels an operation which waits for a user, or ""."""
    kind = None if is_active(database.operation) else database.operation.kind
    has_data = database.has_server or database.tools_version  # that is cleared with the volume
    if kind == _Operation.RESTORE:
        return database_command(database, "db rm", "--delete-data")
    if kind == _Operation.CONVERT and database.replicas == 1:
        return database_command(database, "db update", "--replicas=1")
    if kind in (*REMOVALS, _Operation.UPDATE, _Operation.IMPORT) and has_data:
        return database_command(database, "db create")
    return ""


def finishing_command(database: Database) -> str:
    """Return the command that finishes an operation which waits for a user, or ""."""
    operation = database.operation
    match None if is_active(operation) else operation.kind:
        case _Operation.CREATE:
            return database_command(database, "db create")
        case _Operation.RESTORE:
            source = Database(name=operation.source or "SOURCE", domain=database.domain)
            moment = f"{operation.moment.ToDatetime(UTC):%Y-%m-%dT%H:%M:%S.%f}Z"
            target = ("--to", moment) if operation.HasField("moment") else ()
            flags = (*target, "--as", database.name, *["--replacement"] * operation.is_replacement)
            return database_command(source, "db restore", *flags)
        case _Operation.CONVERT:
            memory = ("-m", str(operation.memory_mb)) if operation.memory_mb else ()
            return database_command(database, "db update", "--replicas", str(MEMBERS), *memory)
        case _Operation.UPDATE:
            return database_command(database, "db update", *_flags(operation.change))
        case _Operation.MOVE:
            new = Database(name=operation.target, domain=database.domain)
            return database_command(new, "db bind", "--from", operation.source)
        case _Operation.IMPORT:
            return database_command(database, "db import", "FILE")
        case _Operation.RECOVER:
            return database_command(database, "db recover")
        case _Operation.ROTATE:
            return database_command(database, "db rotate", *filter(None, [operation.workload]))
        case _Operation.REMOVE:
            return database_command(database, "db rm")
        case _Operation.DELETE:
            return database_command(database, "db rm", "--delete-data")
    return ""


def _flags(change: DatabaseDefinition) -> Iterator[str]:
    """An app's own setting can be a secret, and readers see the command."""
    yield from ("-m", str(change.memory_mb)) if change.memory_mb else ()
    yield from ("--size", str(change.size_mb)) if change.size_mb else ()
    for name, value in sorted(change.settings.items()):
        yield f"--set={name}={'VALUE' if value and '.' in name else value}"
    yield from (f"--extension={each}" for each in change.extensions)


def _outdated(database: Database, tools_version: int, now: float) -> Alarm | None:
    reasons, fix = [], "update it, which restarts its server"
    if database.tools_version < tools_version:
        reasons.append(f"version {database.tools_version} of diegod's tools, not {tools_version}")
    days = int(now - seconds(database.image.checked_at)) // 86_400
    if database.image.HasField("checked_at") and days >= IMAGE_AGE_DAYS_MAX:
        reasons.append(f"an image that has had no security updates for {days} days")
    what, update = f"has {', and '.join(reasons)}", database_command(database, "db update")
    return _warning(database, OUTDATED, what, fix, update) if reasons else None


def plugin_tools_note(database: Database, present: int, available: int) -> Alarm:
    """Only a client has an engine's plugin, so the BBS cannot report this."""
    what = f"has version {present} of the tools of the plugin {database.engine}, not {available}"
    fix, update = "update it, which restarts its server", database_command(database, "db update")
    return _warning(database, OUTDATED, what, fix, update)


def _warning(database: Database, kind: str, what: str, fix: str, command: str) -> Alarm:
    about = f"{database.domain}/{database.name}"
    return Alarm(
        kind=kind,
        about=about,
        what=f"database {about} {what}",
        fix=fix,
        command=command,
        is_warning=True,
        domain=database.domain,
    )
