"""Rules for cluster-wide settings. There is one row for each key, domain and cell.

A command names the values to add or remove, so concurrent changes do not overwrite each other.
Does not belong here: which keys and values are valid (`models.settings.keys`).
"""

from collections.abc import Iterable, Sequence

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.definitions.host_access import is_within
from diegod.models.errors import Reason
from diegod.models.settings.keys import GRANTS, PATH_LOCATIONS, size_of
from diegod.models.settings.table import setting_key
from diegod.raftbbs.core.decision import Changed, Decision, Refused, RowChange, Unchanged
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import USER, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Change, Setting


def set_values(view: View, command: c.SetSetting, context: CommandContext) -> Decision:
    changes: list[RowChange] = []
    rows: list[Setting] = []
    for cell_id in sorted(set(command.cell_ids)) or [""]:
        if cell_id and (len(cell_id.encode()) > limits.NAME_BYTES_MAX or not view.cell(cell_id)):
            return not_found("cell", cell_id)
        row = stored_row(view, command.key, command.domain, cell_id)
        values = {*(() if command.replace else row.values), *command.values}
        if size_of([*values]) > limits.SETTING_BYTES_MAX:
            return Refused(
                Reason.RESOURCE_EXHAUSTED,
                f"{command.key} would have more than {limits.SETTING_BYTES_MAX} bytes: remove "
                "unused values, or use a parent directory instead of many paths",
            )
        rows.append(row)
        changes += with_values(row, values)
    if command.key == PATH_LOCATIONS:
        changes[:0] = _moved_away(view, command)
    return Changed(tuple(changes)) if changes else Unchanged(rows[-1])


def unset_values(view: View, command: c.UnsetSetting, context: CommandContext) -> Decision:
    """Remove values from a setting.

    A value that is not set is rejected, so that a mistyped revocation is noticed.
    """
    rows = [
        row
        for row in view.scan(Setting, setting_key(command.key, command.domain))
        if not command.cell_ids or row.cell_id in command.cell_ids
    ]
    where = f" for domain {command.domain}" if command.domain else ""
    hint = f"diegod config get {command.key} lists the values"
    for cell_id in command.cell_ids or [None]:
        present = {value for row in rows if cell_id in (None, row.cell_id) for value in row.values}
        absent = [value for value in command.values if value not in present]
        if absent or not present:
            what = f'value "{absent[0]}"' if absent else "value"
            on_cell = f" on cell {cell_id}" if cell_id else ""
            message = f"{command.key} has no {what}{where}{on_cell}: {hint}"
            return Refused(Reason.RESOURCE_NOT_FOUND, message)
    changes = [
        change
        for row in rows
        for change in with_values(row, {*row.values} - {*(command.values or row.values)})
    ]
    return Changed(tuple(changes))


def on_cell_removed(view: View, cell_id: str) -> list[RowChange]:
    """Revoke a removed cell's grants, so that a new machine with its name does not inherit them.

    Path locations remain, so that workloads do not start elsewhere without their data.
    """
    rows = view.scan(Setting, f"{GRANTS}/")
    return [RowChange(Change.REMOVED, row) for row in rows if row.cell_id == cell_id]


def stored_row(view: View, key: str, domain: str, cell_id: str) -> Setting:
    """Return the row, or a new one without values."""
    row = view.get(Setting, setting_key(key, domain, cell_id))
    return row or Setting(key=key, domain=domain, cell_id=cell_id)


def setting_value(view: View, key: str) -> str:
    """Return the value of a key that has only one for the whole cluster, or ""."""
    return "".join(stored_row(view, key, "", "").values)


def named_values(view: View, prefix: str) -> dict[str, str]:
    """Return the values of keys such as `ssh.NAME`, by name."""
    return {row.key.removeprefix(prefix): row.values[0] for row in view.scan(Setting, prefix)}


def with_values(row: Setting, values: Iterable[str]) -> Sequence[RowChange]:
    """Return the change that gives the row these values, if there is one."""
    new = sorted(set(values))
    if new == list(row.values):
        return ()
    if not new:
        return (RowChange(Change.REMOVED, row),)
    verb = Change.CHANGED if row.values else Change.CREATED
    row.values[:] = new
    return (RowChange(verb, row),)


def _moved_away(view: View, command: c.SetSetting) -> list[RowChange]:
    """Remove these paths and their subpaths from other cells, because a path has one location."""
    changes: list[RowChange] = []
    for row in [*view.scan(Setting, setting_key(PATH_LOCATIONS, command.domain))]:
        if row.cell_id not in command.cell_ids:
            moved = {p for p in row.values if any(is_within(p, top) for top in command.values)}
            changes += with_values(row, {*row.values} - moved)
    return changes


KIND = RecordKind(
    name="setting",
    message=Setting,
    key=lambda row: setting_key(row.key, row.domain, row.cell_id),
    key_fields=("key", "domain"),
    watched=True,
    commands={
        "set_setting": CommandRule(USER, set_values, optional_keys=("domain",)),
        "unset_setting": CommandRule(USER, unset_values, optional_keys=("domain",)),
    },
)
