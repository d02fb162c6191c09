"""Rules for the record of off-site backups: the destination, the store's keys and the results.

The record is not watched, so its credentials never reach a watcher or an outcome.
"""

from collections.abc import Iterable

from diegod.internal.v1 import command_pb2 as c
from diegod.models.backups.policy import BackupPolicy, policy_from
from diegod.models.backups.repositories import is_well_formed
from diegod.models.backups.volumes import destination_id
from diegod.models.errors import Reason
from diegod.models.settings.table import setting_key
from diegod.raftbbs.core.decision import Decision, RecordsKept, Refused
from diegod.raftbbs.core.record_kind import BBS, CELL, USER, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.backup_pb2 import RepositoryState, StoreKey
from diegod.v1.record_pb2 import Setting, Volume

_KEY = "backups"


def stored_backups(view: View) -> c.StoredBackups:
    """Return the record. Its destination has no address if backups were never set up."""
    return view.get(c.StoredBackups, _KEY) or c.StoredBackups()


def backup_policy(view: View) -> BackupPolicy:
    def value_of(key: str) -> str:
        row = view.get(Setting, setting_key(key))
        return row.values[0] if row else ""

    return policy_from(value_of)


def set_up(view: View, command: c.SetUpBackups, context: CommandContext) -> Decision:
    """Set the backup destination.

    The first password is permanent, because repositories are encrypted with it.
    """
    stored = stored_backups(view)
    password = stored.destination.password or command.destination.password
    if command.destination.address:
        if command.destination.address != stored.destination.address:
            stored.ClearField("state")
            del stored.repositories[:]
        stored.set_up_at_ns = context.at_ns
        stored.destination.CopyFrom(command.destination)
        stored.is_scheduled = True
    stored.destination.password = password
    return RecordsKept((stored,), context.revision)


def turn_off(view: View, command: c.TurnOffBackups, context: CommandContext) -> Decision:
    stored = stored_backups(view)
    stored.is_scheduled = False
    return RecordsKept((stored,), context.revision)


def audit(view: View, command: c.RemoveBackups | c.RunBackup, context: CommandContext) -> Decision:
    return RecordsKept((), context.revision)


def export_file(view: View, command: c.ExportRecoveryFile, context: CommandContext) -> Decision:
    stored = stored_backups(view)
    _add_keys(stored, command.keys)
    return RecordsKept((stored,), context.revision)


def confirm_file(view: View, command: c.ConfirmRecoveryFile, context: CommandContext) -> Decision:
    stored = stored_backups(view)
    stored.saved_fingerprints[:] = command.fingerprints
    return RecordsKept((stored,), context.revision)


def report(view: View, command: c.ReportBackup, context: CommandContext) -> Decision:
    """Record the result of a backup.

    A backup to the previous destination must not make the new one look covered.
    """
    stored = stored_backups(view)
    if command.address != stored.destination.address:
        return Refused(Reason.RESOURCE_CONFLICT, "the backup destination has changed")
    stored.state.CopyFrom(command.state)
    _add_keys(stored, command.keys)
    return RecordsKept((stored,), context.revision)


def repository_state(stored: c.StoredBackups, domain: str) -> RepositoryState:
    found = (each for each in stored.repositories if each.domain == domain)
    return next(found, RepositoryState(domain=domain))


def report_repository(view: View, command: c.ReportRepository, context: CommandContext) -> Decision:
    """Record the state of a domain's repository.

    The states of domains without volumes are dropped, so the record does not grow.
    """
    stored, state = stored_backups(view), command.state
    if command.destination_id != destination_id(stored.destination):
        return Refused(Reason.RESOURCE_CONFLICT, "the backup destination has changed")
    users = {(v.domain, folder.cell_id) for v in view.scan(Volume) for folder in v.folders}
    if (state.domain, context.caller_id) not in users:
        message = f"cell {context.caller_id} has no volume of domain {state.domain}"
        return Refused(Reason.PERMISSION_DENIED, message)
    if not is_well_formed(state):
        return Refused(Reason.INVALID_REQUEST, "the report has too many ids, or an invalid one")
    others = {domain for domain, _ in users} - {state.domain}
    states = [*(each for each in stored.repositories if each.domain in others), state]
    del stored.repositories[:]
    stored.repositories.extend(sorted(states, key=lambda each: each.domain))
    return RecordsKept((stored,), context.revision)


def _add_keys(stored: c.StoredBackups, keys: Iterable[StoreKey]) -> None:
    for key in keys:
        if key not in stored.keys:
            stored.keys.append(key)


KIND = RecordKind(
    name="backups",
    message=c.StoredBackups,
    key=lambda record: _KEY,
    key_fields=(),
    commands={
        "set_up_backups": CommandRule(USER, set_up),
        "turn_off_backups": CommandRule(USER, turn_off),
        "remove_backups": CommandRule(USER, audit, deduplicated=False),
        "run_backup": CommandRule(USER, audit, deduplicated=False),
        "export_recovery_file": CommandRule(USER, export_file, deduplicated=False),
        "confirm_recovery_file": CommandRule(USER, confirm_file),
        "report_backup": CommandRule(BBS, report),
        "report_repository": CommandRule(CELL, report_repository),
    },
)
