"""Retries: a row remembers the request that last changed it, so that a repeated one is answered.

What this can't answer (the row changed again, or is gone) is answered by the rules themselves:
desiring an equal task, cancelling what has ended, and granting the same attempt to the same cell
are all 'so already'.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cache
from typing import Any

from diegod.internal.v1.command_pb2 import Command
from diegod.raftbbs.core.decision import Row
from diegod.raftbbs.core.view import View
from diegod.v1.record_pb2 import ActualLrp

_LookUp = Callable[[View, Any], Row | None]


def answered_before(view: View, kind: str, body: Any, command: Command) -> Row | None:
    """The row that this very request changed last; None: it is new, as far as rows can tell."""
    if not command.request_id:
        return None
    if kind == "retire_index":
        return _made_by(view.instances_at(body.process_guid, body.index), command)
    row = _row_of(view, kind, body)
    if row is None or row.provenance.request_id != command.request_id:
        return None
    return row if row.provenance.by == command.by else None


def _made_by(rows: Iterable[ActualLrp], command: Command) -> ActualLrp | None:
    """Whichever of them the request left behind: the one it named may be another one by now."""
    for row in rows:
        made = row.provenance
        if (made.request_id, made.by) == (command.request_id, command.by):
            return row
    return None


def _row_of(view: View, kind: str, body: Any) -> Row | None:
    look_up = _ROW_OF.get(kind) or _by_its_guid(body.DESCRIPTOR)
    return look_up(view, body)


def _none(view: View, body: Any) -> None:
    """Of a command that is about no row."""


def _schedule(view: View, body: Any) -> Row | None:
    return view.task_schedule(body.name)


_ROW_OF: Mapping[str, _LookUp] = {
    "desire_task": _none,  # the same request desires an equal task, and that is so already
    "desire_lrp": lambda view, body: view.desired_lrp(body.desired_lrp.process_guid),
    "register_cell": lambda view, body: view.cell(body.cell.cell_id),
    "control_cell": lambda view, body: view.cell(body.cell_id),
    "desire_schedule": lambda view, body: view.task_schedule(body.schedule.name),
    **dict.fromkeys(("control_schedule", "fire_schedule", "skip_slots", "retry_slot"), _schedule),
    "acquire_lock": lambda view, body: view.lock(body.name),
    "upsert_domain": lambda view, body: view.domain(body.domain),
    "create_volume": lambda view, body: view.volume(body.volume.name),
    "remove_volume": lambda view, body: view.volume(body.name),
    "give_up_volume_folder": lambda view, body: view.volume(body.name),
}


@cache
def _by_its_guid(descriptor: Any) -> _LookUp:
    fields = descriptor.fields_by_name
    if "task_guid" in fields:
        return lambda view, body: view.task(body.task_guid)
    if "instance_guid" in fields:
        return lambda view, body: view.actual_lrp(body.instance_guid)
    if "process_guid" in fields:
        return lambda view, body: view.desired_lrp(body.process_guid)
    return _none
