"""Declares the record kind of databases. `effects` creates, follows and removes the records."""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.databases.failovers import WITHDRAWALS
from diegod.models.databases.operations import is_active, operation_noun
from diegod.models.databases.records import set_configuration
from diegod.models.errors import Reason
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.databases.following import confirm_packages, followed
from diegod.raftbbs.core.databases.inference import set_operation
from diegod.raftbbs.core.databases.lookup import database_key, parts_of, stored_database
from diegod.raftbbs.core.decision import Decision, RecordsKept, Refused
from diegod.raftbbs.core.guards import not_found, on_another_cell
from diegod.raftbbs.core.record_kind import CELL, USER, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.database_pb2 import Database


def update(view: View, command: c.UpdateDatabase, context: CommandContext) -> Decision:
    """For 0.6 only: record its client's intent. The parts take precedence over a late request."""
    record = stored_database(view, command.domain, command.name)
    if record is None:
        return not_found("database", command.name)
    if is_active(active := record.operation):
        why = f"the {operation_noun(active)} that {active.by} started has not finished"
        return Refused(Reason.RESOURCE_CONFLICT, f"database {record.name} is unchanged: {why}")
    now, parts = stamp(context.at_ns), parts_of(view, record)
    record.memory_mb = command.memory_mb or record.memory_mb
    record.size_mb = command.size_mb or record.size_mb
    record.replicas = command.replicas or record.replicas
    if command.HasField("operation"):
        set_operation(record, command.operation, now, context.by)
    if command.HasField("configuration"):
        set_configuration(record, command.configuration)
    confirm_packages(record.image, command.same_packages, context.at_ns)
    return RecordsKept((followed(record, parts, parts, now, context.by),), context.revision)


def report_withdrawal(view: View, command: c.ReportWithdrawal, context: CommandContext) -> Decision:
    """Record the cause of the last failover, which only the new primary's cell can know."""
    record = stored_database(view, command.domain, command.name)
    if record is None or not record.failovers or command.cause not in WITHDRAWALS:
        return not_found("failover of database", command.name)
    if (last := record.failovers[-1]).to_cell_id != context.caller_id:
        return on_another_cell(f"the primary of database {command.name}", last.to_cell_id)
    last.cause = command.cause
    return RecordsKept((record,), context.revision)


KIND = RecordKind(
    name="database",
    message=Database,
    key=lambda database: database_key(database.domain, database.name),
    key_fields=("domain", "name"),
    commands={
        "update_database": CommandRule(USER, update),
        "report_withdrawal": CommandRule(CELL, report_withdrawal),
    },
)
