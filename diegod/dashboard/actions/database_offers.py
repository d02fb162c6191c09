"""Selects the actions that a page offers for a database. Pure."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import count

from diegod.dashboard.actions.databases import REPLACEMENT
from diegod.dashboard.actions.requests import ActionRequest
from diegod.dashboard.volume_rows import backed_up_volume
from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.databases.recovery import lost_cell_ids, member_loss
from diegod.deploy.databases.summary import DatabaseState, DatabaseSummary
from diegod.engines.builtin import DEFAULT_ENGINE
from diegod.models.databases.operations import REMOVALS, is_active, operation_noun
from diegod.models.quantities import age
from diegod.models.timestamps import seconds
from diegod.specs.volume_recovery import has_offsite_backup
from diegod.status.database_notes import abandoning_command, is_cancelled_by_deletion
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.record_pb2 import Task
from diegod.v1.volume_pb2 import VolumeStatus

_Operation = DatabaseOperation


def of_new_database(domain: str, engines: Mapping[str, str]) -> Iterator[ActionRequest]:
    initial = {"engine": DEFAULT_ENGINE.name}
    yield ActionRequest("db/create", "", domain, initial, choices={"engine": engines})


def of_database(
    database: StoredDatabase,
    summary: DatabaseSummary,
    others: Collection[StoredDatabase],
    apps: Iterable[str],
    users: Mapping[str, Collection[str]],
    backups: Iterable[Task],
    now: float,
) -> Iterator[ActionRequest]:
    """`others` and `apps` are those of its domain. `backups` has the tasks of all volumes.

    `users` has the bound apps and other workloads of each of those databases.
    """
    operation = database.record.operation
    if summary.missing_plugin:
        return
    recovery = _recovery(database, backups, now)
    if operation.state == _Operation.STUCK:
        if is_cancelled_by_deletion(database.record):
            yield replace(_deletion(database), title=f"Cancel the {operation_noun(operation)}")
        else:
            yield recovery if lost_cell_ids(database) else replace(recovery, key="db/cancel")
    if is_active(operation):
        if database.lrp:  # the restore is an operation of the new database
            yield from _restores(summary, others)
        return
    if finishing := _finishing(database, recovery):
        yield replace(finishing, title=f"Finish the {operation_noun(operation)}")
    if operation.kind in REMOVALS and abandoning_command(database.record):
        title = f"Cancel the {operation_noun(operation)}"
        yield ActionRequest("db/start", database.name, database.domain, title=title)
    if lost_cell_ids(database) and operation.kind != _Operation.RECOVER:
        yield recovery
    if summary.state is not DatabaseState.INCOMPLETE:
        yield from _changes(database, summary, others, apps)
    if summary.state is DatabaseState.RUNNING:
        yield from _switches(database, others, users)
    if bound := {each: each for each in (*summary.apps, *summary.workloads)}:
        yield ActionRequest("db/unbind", database.name, database.domain, choices={"app": bound})
    else:
        if database.lrp and operation.kind != _Operation.REMOVE:
            yield _at_revision("db/remove", database)
        if operation.kind != _Operation.DELETE:
            yield _deletion(database)


def _finishing(database: StoredDatabase, recovery: ActionRequest) -> ActionRequest | None:
    """An import needs the user's file, and a restore of 0.5 has not recorded its source."""
    name, domain, operation = database.name, database.domain, database.record.operation
    match operation.kind:
        case _Operation.CREATE:
            return ActionRequest("db/finish", name, domain)
        case _Operation.RESTORE if operation.source:
            moment = operation.moment.ToJsonString() if operation.HasField("moment") else ""
            use = REPLACEMENT * operation.is_replacement
            values = {"moment": moment, "database": name, "use": use}
            return ActionRequest("db/resume", operation.source, domain, values)
        case _Operation.UPDATE | _Operation.CONVERT:
            return ActionRequest("db/update", name, domain, _update_values(operation))
        case _Operation.ROTATE:
            return ActionRequest("db/rotate", name, domain, {"workload": operation.workload})
        case _Operation.MOVE:
            old = {operation.source: operation.source}
            return ActionRequest("db/switch", operation.target, domain, choices={"old": old})
        case _Operation.RECOVER:
            return recovery
        case _Operation.REMOVE:
            return _at_revision("db/remove", database)
        case _Operation.DELETE:
            return _deletion(database)
    return None


def _update_values(operation: DatabaseOperation) -> dict[str, str]:
    change = operation.change
    return {
        "memory": str(change.memory_mb or operation.memory_mb or ""),
        "size": str(change.size_mb or ""),
        "replicas": str(MEMBERS) if operation.kind == _Operation.CONVERT else "",
        "settings": "\n".join(f"{k}={v}" for k, v in sorted(change.settings.items())),
        "extensions": "\n".join(change.extensions),
    }


def _changes(
    database: StoredDatabase,
    summary: DatabaseSummary,
    others: Collection[StoredDatabase],
    apps: Iterable[str],
) -> Iterator[ActionRequest]:
    name, domain = database.name, database.domain
    if summary.state is DatabaseState.REMOVED:
        yield ActionRequest("db/start", name, domain)
    elif database.lrp and database.lrp.stopped:
        yield ActionRequest("lrp/start", database.lrp.process_guid, domain)
    elif unbound := {each: each for each in apps if each not in summary.apps}:
        yield ActionRequest("db/bind", name, domain, choices={"app": unbound})
    yield from _restores(summary, others)
    if database.lrp:
        yield ActionRequest("db/update", name, domain)
    if summary.state is DatabaseState.RUNNING:
        yield ActionRequest("db/rotate", name, domain)


def _switches(
    database: StoredDatabase, others: Iterable[StoredDatabase], users: Mapping[str, Collection[str]]
) -> Iterator[ActionRequest]:
    """Even a single database is not preselected, because it can be unrelated to this one."""
    in_use = {
        x.name: f"{x.name}, used by {', '.join(sorted(users[x.name]))}"
        for x in others
        if x.record.engine == database.record.engine and x.name != database.name
        if users.get(x.name)
    }
    if in_use:
        choices = {"old": {"": "Choose…", **in_use}}
        yield ActionRequest("db/switch", database.name, database.domain, choices=choices)


def _restores(
    summary: DatabaseSummary, others: Collection[StoredDatabase]
) -> Iterator[ActionRequest]:
    has_backups = summary.gets_local_backups or summary.volume_backup_at
    if (summary.has_archive or has_backups) and not summary.restore_obstacle:
        taken = {summary.name, *(each.name for each in others)}
        stem = re.sub(r"-[0-9]+$", "", summary.name)
        new = next(x for x in (f"{stem}-{n}" for n in count(2)) if x not in taken)
        values = {"database": new, "use": REPLACEMENT}
        effects = [] if summary.has_archive else ["It uses the newest backup before that time"]
        yield ActionRequest("db/restore", summary.name, summary.domain, values, effects=effects)


def _recovery(database: StoredDatabase, backups: Iterable[Task], now: float) -> ActionRequest:
    cell_ids, effects = lost_cell_ids(database), []
    if cell_ids and database.has_members:
        effects = [member_loss(database)]
    elif cell_ids and database.volume:
        backup_at_s = _newest_backup_s(database.volume, backups)
        old = f"is {age(now - backup_at_s)} old" if backup_at_s else "has an unknown age"
        effects = [
            f"The newest backup replaces the data on {cell_ids[0]}",
            f"That backup {old}",
            "All later changes are lost",
        ]
    return replace(_at_revision("db/recover", database, cells=" ".join(cell_ids)), effects=effects)


def _newest_backup_s(status: VolumeStatus, backups: Iterable[Task]) -> float:
    """Return 0 if the time is unknown. Only a task could read a schedule's repository."""
    volume = status.volume
    if has_offsite_backup(status, volume.folders[0]):
        return seconds(volume.folders[0].backup.taken_at)
    own = (x for x in backups if (x.domain, backed_up_volume(x)) == (volume.domain, volume.name))
    times = (seconds(x.created_at) for x in own if x.HasField("completed_at") and not x.failed)
    return max((each for each in times if each >= seconds(volume.created_at)), default=0)


def _deletion(database: StoredDatabase) -> ActionRequest:
    has_key = REPOSITORY_KEY in database.secret.keys
    effects = ["This also deletes the encryption key of its repository"] if has_key else []
    return replace(_at_revision("db/delete", database), effects=effects)


def _at_revision(key: str, database: StoredDatabase, **values: str) -> ActionRequest:
    values["revision"] = str(database.record.revision)
    return ActionRequest(key, database.name, database.domain, values)
