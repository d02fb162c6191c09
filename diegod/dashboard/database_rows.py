"""Builds the rows of the pages for databases. Pure."""

from typing import Any

from diegod.dashboard.commands import in_context
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.databases.summary import DatabaseSummary
from diegod.models.cluster.alarms import fix_text
from diegod.models.quantities import amount
from diegod.views import databases as texts
from diegod.views.database_operations import (
    notable_operation,
    operation_activity,
    operation_fields,
    operation_label,
)


def database_key(database: StoredDatabase) -> str:
    return f"{database.domain}/{database.name}"


def database_row(
    database: StoredDatabase, summary: DatabaseSummary, now: float, context: str | None
) -> dict[str, Any]:
    operation = notable_operation(summary)
    return {
        "key": database_key(database),
        "name": summary.name,
        "domain": summary.domain,
        "engine": texts.engine_text(summary),
        "plugin": summary.missing_plugin,
        "state": summary.state,
        "note": texts.state_note(summary, now),
        "operation": operation
        and {
            "state": operation.state,
            "label": operation_label(operation),
            "activity": operation_activity(summary),
            "fields": [*operation_fields(summary, now)],
        },
        "restored_from": summary.restored_from,
        "restored_at": summary.restored_at and summary.restored_at.timestamp(),
        "revision": str(summary.revision or ""),
        "size": amount(summary.data_bytes),
        "restorable": texts.restorable_text(summary, now),
        "apps": summary.apps,
        "cell": summary.cell_id,
        "volume": summary.volume,
        "lrp": database.lrp.process_guid if database.lrp else "",
        "alarms": [
            {"what": each.what, "fix": fix_text(each.fix, in_context(each.command, context), "")}
            for each in summary.alarms
        ],
        "members": [*texts.member_fields(summary)],
        "server": [*texts.server_fields(summary)],
        "recovery": [x for x in texts.recovery_fields(summary, now) if x[0] != "restorable"],
        "periods": [(x.start.timestamp(), x.end.timestamp()) for x in summary.restorable or ()],
        "restore_obstacle": summary.restore_obstacle,
        "loss": "" if database.record.is_preview else texts.loss_warning(summary),
        "is_preview": database.record.is_preview,
        "workloads": summary.workloads,
    }
