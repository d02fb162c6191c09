"""Checks the effect of any command on databases, and adds their changed records to its decision.

It sees decisions instead of requests, so no command can bypass it, and a record changes in the same
transaction as its parts.
"""

from collections.abc import Iterator

from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.models.databases import names
from diegod.models.databases.admission import removal_problem, server_problem
from diegod.models.databases.failovers import follow_primary
from diegod.models.databases.members import is_database_member
from diegod.models.databases.operations import REMOVALS, is_active
from diegod.models.databases.records import StoredParts, data_format_of, name_in
from diegod.models.databases.servers import tools_version
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.databases import lookup
from diegod.raftbbs.core.databases.following import followed, new_record, options_of
from diegod.raftbbs.core.decision import (
    Changed,
    Decision,
    Record,
    RecordRemoved,
    RecordsKept,
    Refused,
    Row,
    RowChange,
    Unchanged,
)
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.record_kind import USER
from diegod.raftbbs.core.resources.deleted_data import set_database_aside
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, TaskSchedule, Volume


def with_databases(view: View, decision: Decision, context: CommandContext) -> Decision:
    match decision:
        case Changed() | RecordsKept():
            refusal = _late_binding(view, decision) if decision.records else None
            return refusal or _with_followed(view, decision, context)
        case RecordRemoved(record=StoredSecret() as secret) if key := _owner(secret, view):
            record = lookup.stored_database(view, *key)
            if record and (deleted := set_database_aside(view, record, secret, context)):
                return RecordsKept(tuple(deleted), decision.revision, (secret, record))
            return decision._replace(dependents=(record,)) if record else decision
    return decision


def missing_records(view: View, at_ns: int) -> Iterator[Database]:
    """Yield a record for each database that has only its parts, as before format 7."""
    for stored in view.scan(StoredSecret):
        secret = stored.versions[-1].secret
        name = name_in(secret)
        if data_format_of(secret) and not lookup.stored_database(view, secret.domain, name):
            parts = lookup.stored_parts(view, secret)
            record = new_record(parts)
            _follow_members(view, record, parts, parts, [], at_ns)
            yield record


def _late_binding(view: View, decision: Changed | RecordsKept) -> Refused | None:
    """Reject a new binding of a database that is being removed."""
    for each in (x.versions[-1].secret for x in decision.records if isinstance(x, StoredSecret)):
        name = each.name.removeprefix(names.PREFIX).partition("_")[0]
        if each.name.startswith(names.binding_secret(name, "")):
            operation = (lookup.stored_database(view, each.domain, name) or Database()).operation
            if is_active(operation) and operation.kind in REMOVALS:
                why = f"{operation.by} is removing database {name}, so it cannot be bound"
                return Refused(Reason.RESOURCE_CONFLICT, why)
    return None


def _with_followed(
    view: View, decision: Changed | RecordsKept, context: CommandContext
) -> Decision:
    rows = decision.changes if isinstance(decision, Changed) else ()
    written = (*(each.row for each in rows), *decision.records)
    keys = dict.fromkeys(filter(None, (_owner(each, view) for each in written)))
    if not keys or any(isinstance(each, Database) for each in decision.records):
        return decision
    records = []
    for key in keys:
        changes = [each for each in rows if _owner(each.row, view) == key]
        secrets = (
            x for x in decision.records if isinstance(x, StoredSecret) and _owner(x, view) == key
        )
        secret = next((each.versions[-1].secret for each in secrets), None)
        if (record := lookup.stored_database(view, *key)) is None:
            if secret and data_format_of(secret):  # For 0.6 only: its clients start with the secret
                records.append(new_record(lookup.stored_parts(view, secret)))
            continue
        before = lookup.parts_of(view, record)
        after = before._replace(secret=secret or before.secret)
        for change in changes:
            if isinstance(change.row, ActualLrp):
                continue
            if context.role == USER and (other := _objection(view, record, before, change)):
                return other
            after = _changed(view, after, change)
        new = followed(record, before, after, stamp(context.at_ns), context.by)
        _follow_members(view, new, before, after, changes, context.at_ns)
        # For 0.6 only: the check of the format. Its members store no revision.
        if options_of(new) != options_of(record) and view.cluster_format() >= FORMAT_8:
            new.revision = context.revision
        if new != lookup.stored_database(view, *key):
            records.append(new)
    return decision._replace(records=(*records, *decision.records))


def _follow_members(
    view: View,
    record: Database,
    before: StoredParts,
    after: StoredParts,
    changes: list[RowChange],
    at_ns: int,
) -> None:
    if after.server is None or not after.has_members:
        record.ClearField("primary")
        return
    rows = {each.instance_guid: each for each in view.instances(after.server.process_guid)}
    for change in changes:
        if isinstance(row := change.row, ActualLrp):
            rows[row.instance_guid] = row
            if change.verb == Change.REMOVED:
                del rows[row.instance_guid]
    if before.server and before.server.stopped:  # the time without a primary starts again
        record.primary.ClearField("lost_at")
    follow_primary(record, rows.values(), stamp(at_ns))


def _owner(part: Row | Record, view: View) -> tuple[str, str] | None:
    """Return the domain and the name of the database that would have this part."""
    match part:
        case ActualLrp() if is_database_member(part):
            lrp = view.desired_lrp(part.process_guid)
            return _owner(lrp, view) if lrp else None
        case DesiredLrp():
            domain, name = part.domain, name_of(part)
            return (domain, name) if names.is_valid_name(name) else None
        case StoredSecret():
            secret = part.versions[-1].secret
            return (secret.domain, name) if (name := name_in(secret)) else None
        case Volume():
            return (part.domain, name) if (name := names.database_of(part)) else None
        case TaskSchedule():
            name = part.name.partition(names.PREFIX)[2].partition("_")[0]
            is_trial = name and names.trial_name(part.domain, name) == part.name
            return (part.domain, name) if is_trial else None
    return None


def _changed(view: View, parts: StoredParts, change: RowChange) -> StoredParts:
    row, is_removed = change.row, change.verb == Change.REMOVED
    if isinstance(row, Volume):
        return parts._replace(volume=None if is_removed else row)
    if isinstance(row, DesiredLrp) and not change.is_waiting_definition:
        return lookup.with_lrp(view, parts, None if is_removed else row, change.definition)
    return parts


def _objection(
    view: View, record: Database, before: StoredParts, change: RowChange
) -> Refused | Unchanged | None:
    """Return the decision that replaces a user's harmful change."""
    row = change.row
    if isinstance(row, TaskSchedule) and change.task_definition and not row.steps:
        # A client with older tools must not downgrade the trial, but its command must succeed.
        version = tools_version(TaskDefinition.FromString(change.task_definition))
        stored = view.task_schedule(row.name)
        return Unchanged(stored) if stored and 0 < version < record.tools_version else None
    if not isinstance(row, DesiredLrp):
        return None
    requested = _changed(view, before, change)
    if change.is_waiting_definition:  # the brain starts it without another check
        requested = lookup.with_lrp(view, before, row.waiting.desired, change.definition)
    why = server_problem(record, before, requested)
    if before.server and requested.lrp is None:
        why = removal_problem(record, lookup.bound_apps(view, record))
    return Refused(Reason.RESOURCE_CONFLICT, why) if why else None
