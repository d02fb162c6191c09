"""Turns an offline store into that of a drill, which cannot touch what the original cluster owns.

The changes are in the store before any member or container starts. A new epoch must follow.
"""

from collections.abc import Iterator, MutableMapping

from diegod.database_tools.layout import DRILL_REPOSITORY_KEY, REPOSITORY_KEY
from diegod.internal.v1.command_pb2 import StoredDeletedData, StoredSecret
from diegod.models.databases.names import PREFIX
from diegod.raftbbs.core.cluster.backups import stored_backups
from diegod.raftbbs.core.decision import Record, RowChange
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.state import StateWriter
from diegod.v1.record_pb2 import Change, Provenance, Setting

#: The operators of the original cluster receive what is sent to these addresses.
_OUTGOING = ("alerts.to", "telemetry.log_to", "telemetry.container_logs_to")


def make_drill(state: StateWriter, by: str) -> None:
    backups = stored_backups(state)
    backups.is_scheduled, backups.is_drill = False, True
    state.write_records([backups, *_without_repositories(state)], state.now.revision)
    changes = [RowChange(Change.REMOVED, x) for x in state.scan(Setting) if x.key in _OUTGOING]
    for schedule in state.tables.task_schedules.scan(state.transaction):
        schedule.paused, schedule.paused_with_app = True, False  # `app start` must not resume it
        changes.append(RowChange(Change.CHANGED, schedule))
    for change in changes:
        state.record([change], Provenance(revision=state.now.revision + 1, by=by, cause=RESTORED))


def _without_repositories(state: StateWriter) -> Iterator[Record]:
    """Include the deleted databases, because both clusters can undelete them."""
    for stored in state.scan(StoredSecret):
        versions = [each for each in stored.versions if each.secret.name.startswith(PREFIX)]
        if changed := [each for each in versions if _detach_repository(each.values)]:
            for each in changed:
                each.secret.keys[:] = sorted(each.values)
            yield stored
    yield from (x for x in state.scan(StoredDeletedData) if _detach_repository(x.secret_values))


def _detach_repository(values: MutableMapping[str, bytes]) -> bool:
    """Move a database's own repository to a key that its tools only read from.

    Earlier tools do not know that key, so they do not use the repository at all.
    """
    if has_repository := REPOSITORY_KEY in values:
        values[DRILL_REPOSITORY_KEY] = values.pop(REPOSITORY_KEY)
    return has_repository
