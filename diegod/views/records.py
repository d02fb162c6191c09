"""Defines the table columns of each kind of record, and formats their values.

Pure: the caller passes the current time. Does not belong here: printing (`terminal/render.py`).
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.models.lifecycle.autoscaling import bounds_text
from diegod.models.lifecycle.crash_loops import crashes_of
from diegod.models.lifecycle.instance_health import EXITED, has_crashed
from diegod.models.lifecycle.listening import is_reachable, listening_problem
from diegod.models.network.workload_names import name_of
from diegod.models.quantities import age, amount_mb
from diegod.models.timestamps import seconds
from diegod.specs.json_form import json_form
from diegod.status.workload_texts import (
    instance_ref,
    instance_state,
    instances_text,
    port_mappings,
    task_result,
)
from diegod.v1 import cell_pb2, record_pb2
from diegod.v1.definition_pb2 import Dependency, LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Rollout, Task
from diegod.views.tables import Column, RecordView

R = TypeVar("R")


def since(moment: Timestamp, now: float) -> str:
    """Format the time since a timestamp, or return "" if it is unset."""
    return age(now - seconds(moment)) if moment.ToNanoseconds() else ""


def dependency_text(dependency: Dependency) -> str:
    """Format a dependency, such as `lrp db` or `task schema-17 (SUCCEEDED)`."""
    what = f"lrp {dependency.lrp}" if dependency.lrp else f"task {dependency.task}"
    what = f"optional {what}" if dependency.optional else what
    if dependency.condition == Dependency.DEFAULT:
        return what
    return f"{what} ({Dependency.Condition.Name(dependency.condition)})"


def identity_columns(domain: Callable[[R], str], guid: Callable[[R], str]) -> list[Column[R]]:
    """Return the columns that distinguish equal names. `guid` is "" where it equals the name."""

    def has_guid(row: R) -> bool:
        return bool(guid(row))

    return [
        Column("DOMAIN", domain, wide=True, needed_by=has_guid),
        Column("GUID", guid, needed_by=has_guid, only_if_needed=True),
    ]


def task_view(now: float, statuses: Mapping[str, str] | None = None) -> RecordView[Task]:
    """Return the table view of tasks. `statuses` has each status by guid, for wide output."""
    return RecordView(
        columns=[
            Column("TASK", name_of),
            Column("STATE", lambda t: Task.State.Name(t.state)),
            Column("CELL", lambda t: t.cell_id or t.placed_cell_id),
            Column("AGE", lambda t: since(t.created_at, now)),
            Column("RESULT", task_result),
            *identity_columns(lambda t: t.domain, lambda t: t.name and t.task_guid),
            Column("MEMORY", lambda t: amount_mb(t.needs.resources.memory_mb), wide=True),
            Column("ROOTFS", lambda t: t.needs.rootfs_provider, wide=True),
            Column("ATTEMPT", lambda t: str(t.attempt or ""), wide=True),
            Column("REVISION", lambda t: str(t.provenance.revision), wide=True),
            Column("BY", lambda t: t.provenance.by, wide=True),
            *_status(statuses, lambda t: t.task_guid),
        ],
        name=lambda t: t.task_guid,
        form=json_form,
        nothing="no tasks",
    )


def _status(statuses: Mapping[str, str] | None, guid: Callable[[R], str]) -> Sequence[Column[R]]:
    """Return the STATUS column, or no column if the statuses were not read.

    It shows what each row is waiting for, and until when.
    """
    if statuses is None:
        return ()
    return [Column("STATUS", lambda row: statuses.get(guid(row), ""), wide=True)]


def resources_text(resources: record_pb2.Resources) -> str:
    return f"{amount_mb(resources.memory_mb)} memory, {amount_mb(resources.disk_mb)} disk"


def running_of(lrp: DesiredLrp) -> str:
    return f"{lrp.counts.running}/{_wanted(lrp)}"


def _wanted(lrp: DesiredLrp) -> int:
    """Return the desired number of instances.

    A GLOBAL LRP has one per eligible cell, so its instances in all states are counted.
    """
    if lrp.mode != LrpDefinition.GLOBAL or lrp.stopped or lrp.removing:
        return lrp.instances
    counts = lrp.counts
    waiting = counts.unclaimed + counts.claimed
    return counts.running + waiting + counts.crashed + counts.finished + counts.suspect


def lrp_note(lrp: DesiredLrp) -> str:
    """Describe the LRP's overall activity, or return "" if it is running normally."""
    if lrp.removing:
        return "being removed"
    if lrp.stopped:
        return "stopped"
    if lrp.HasField("waiting"):
        return "a new version waits for its dependencies"
    rollout = lrp.rollout
    if rollout.state == Rollout.DONE:
        return f"rolled back: {rollout.reason}" if rollout.rolled_back else ""
    back = ", rolling back" if rollout.rolled_back else ""
    why = f": {rollout.reason}" if rollout.reason else ""
    return f"rollout {Rollout.State.Name(rollout.state)}{back}{why}"


def other_states(lrp: DesiredLrp) -> str:
    """Count the instances in abnormal states, such as `1 crashed, 1 unclaimed`."""
    counts = lrp.counts
    named = [
        (counts.unclaimed, "unclaimed"),
        (counts.claimed, "claimed"),
        (counts.crashed, "crashed"),
        (counts.finished, EXITED),
        (counts.unhealthy, "unhealthy"),
        (counts.loopback_only, "listening only on 127.0.0.1"),
        (counts.suspect, "suspect"),
        (counts.evacuating, "evacuating"),
    ]
    return ", ".join(f"{count} {state}" for count, state in named if count)


def _bounds(lrp: DesiredLrp) -> str:
    return bounds_text(lrp.autoscale) if lrp.HasField("autoscale") else ""


def lrp_view(now: float) -> RecordView[DesiredLrp]:
    return RecordView(
        columns=[
            Column("LRP", name_of),
            Column("RUNNING", running_of),
            Column("AUTOSCALE", _bounds, needed_by=lambda d: bool(_bounds(d)), only_if_needed=True),
            Column("OTHERS", other_states),
            Column("AGE", lambda d: since(d.created_at, now)),
            Column("NOTE", lrp_note),
            *identity_columns(lambda d: d.domain, lambda d: d.name and d.process_guid),
            Column("MEMORY", lambda d: amount_mb(d.needs.resources.memory_mb), wide=True),
            Column("ROOTFS", lambda d: d.needs.rootfs_provider, wide=True),
            Column("DEFINITION", lambda d: str(d.definition_revision), wide=True),
            Column("REVISION", lambda d: str(d.provenance.revision), wide=True),
            Column("BY", lambda d: d.provenance.by, wide=True),
        ],
        name=lambda d: d.process_guid,
        form=json_form,
        nothing="no LRPs",
    )


def instance_note(instance: ActualLrp) -> str:
    """Return a note for the user about an instance that is not running normally."""
    if instance.state == ActualLrp.UNCLAIMED:
        return instance.placement_error
    if instance.stopping:
        return "stopping"
    if has_crashed(instance):
        return instance.crash_reason
    if instance.state == ActualLrp.CLAIMED:
        return instance.unready_reason
    return "; ".join(filter(None, (instance.health_reason, listening_problem(instance.listening))))


def instance_view(now: float, statuses: Mapping[str, str] | None = None) -> RecordView[ActualLrp]:
    """Return the table view of instances. `statuses` has each status by guid, for wide output."""
    return RecordView(
        columns=[
            Column("INSTANCE", instance_ref),
            Column("STATE", instance_state),
            Column("CELL", lambda i: i.cell_id or i.placed_cell_id),
            Column("PORTS", port_mappings),
            Column("ROUTABLE", lambda i: "yes" if is_reachable(i) else "no"),
            Column("SINCE", lambda i: since(i.since, now)),
            Column("CRASHES", lambda i: str(crashes_of(i))),
            Column("NOTE", instance_note),
            Column("ADDRESS", lambda i: i.net_info.address, wide=True),
            Column("ZONE", lambda i: i.zone, wide=True),
            Column("DEFINITION", lambda i: str(i.definition_revision), wide=True),
            Column("REVISION", lambda i: str(i.provenance.revision), wide=True),
            Column("GUID", lambda i: i.instance_guid, wide=True),
            *_status(statuses, lambda i: i.instance_guid),
        ],
        name=instance_ref,
        form=json_form,
        nothing="no instances",
    )


def _of(used: int, capacity: int) -> str:
    return f"{amount_mb(used)} of {amount_mb(capacity)}"


def _tags(cell: Cell) -> str:
    return " ".join([*cell.placement_tags, *(f"({tag})" for tag in cell.optional_placement_tags)])


def cell_note(status: cell_pb2.CellStatus) -> str:
    """Return why a cell accepts no new workloads, or ""."""
    cell = status.cell
    by_operator = "cordoned" if cell.cordoned else ""
    if cell.HasField("drain"):
        by_operator = "drained" if _is_empty(status) else _drain(cell.drain)
    accepted = "loss accepted" if cell.loss_accepted else ""
    return "; ".join(text for text in (by_operator, accepted, cell.unhealthy_reason) if text)


def _is_empty(status: cell_pb2.CellStatus) -> bool:
    return not status.tasks and not status.instances


def _drain(drain: record_pb2.Drain) -> str:
    return f"draining until {drain.deadline_at.ToDatetime():%Y-%m-%dT%H:%M:%SZ} at the latest"


def cell_view(now: float) -> RecordView[cell_pb2.CellStatus]:
    return RecordView(
        columns=[
            Column("CELL", lambda s: s.cell.cell_id),
            Column("STATE", lambda s: Cell.State.Name(s.cell.state)),
            Column("ZONE", lambda s: s.cell.zone),
            Column("TASKS", lambda s: str(s.tasks)),
            Column("INSTANCES", lambda s: str(s.instances)),
            Column("MEMORY", lambda s: _of(s.used.memory_mb, s.cell.capacity.memory_mb)),
            Column("CONTAINERS", lambda s: f"{s.used.containers} of {s.cell.capacity.containers}"),
            Column("BACKEND", lambda s: s.cell.backend),
            Column("SINCE", lambda s: since(s.cell.since, now)),
            Column("NOTE", lambda s: cell_note(s)),
            Column("DISK", lambda s: _of(s.used.disk_mb, s.cell.capacity.disk_mb), wide=True),
            Column("ADDRESS", lambda s: s.cell.address, wide=True),
            Column("TAGS", lambda s: _tags(s.cell), wide=True),
            Column("ISOLATION", lambda s: s.cell.isolation, wide=True),
        ],
        name=lambda s: s.cell.cell_id,
        form=json_form,
        nothing="no cells",
    )


def change_kind(change: record_pb2.Change) -> str:
    return change.WhichOneof("row") or ""


def change_line(change: record_pb2.Change) -> str:
    """Format one change as a human-readable line."""
    at = change.at.ToDatetime().strftime("%H:%M:%S.%f")[:-3]
    verb = record_pb2.Change.Verb.Name(change.verb)
    by = f"  by {change.by}" if change.by else ""
    cause = f": {change.cause}" if change.cause else ""
    what = f"{change_kind(change)} {_change_subject(change)}"
    return f"{at}  {change.revision}  {verb:<7}  {what}{by}{cause}"


def _change_subject(change: record_pb2.Change) -> str:
    kind = change_kind(change)
    if kind == "task":
        result = task_result(change.task)
        words = [
            change.task.task_guid,
            Task.State.Name(change.task.state),
            change.task.cell_id,
            result,
        ]
    elif kind == "desired_lrp":
        words = [change.desired_lrp.process_guid, instances_text(change.desired_lrp.instances)]
    elif kind == "actual_lrp":
        instance = change.actual_lrp
        words = [instance_ref(instance), instance_state(instance), instance.cell_id]
        words.append(instance_note(instance))
    elif kind == "cell":
        words = [change.cell.cell_id, Cell.State.Name(change.cell.state)]
    elif kind == "task_schedule":
        schedule = change.task_schedule
        words = [schedule.name, schedule.cron, "paused" if schedule.paused else ""]
        words.append(f"last task {schedule.last_task_guid}" if schedule.last_task_guid else "")
    elif kind == "domain":
        words = [change.domain.domain, f"ttl {change.domain.ttl_s} s"]
    elif kind == "volume":
        words = _volume_columns(change.volume)
    elif kind == "app":
        app = change.app
        words = [app.name, app.domain]
        words.append(f"release {app.current_release}" if app.current_release else "")
        words.append(f"locked by {app.lock.by}" if app.HasField("lock") else "")
        words.append("being removed" if app.removing else "")
    elif kind == "setting":
        setting = change.setting
        words = [setting.key, setting.domain, setting.cell_id, " ".join(setting.values)]
    elif kind == "network_node":
        node = change.network_node
        words = [node.cell_id, *(each.conflict or each.subnet for each in node.subnets)]
        words.append("removed" if node.HasField("removed_at") else "")
    else:
        words = [change.lock.name, change.lock.owner or "free"]
    return "  ".join(word for word in words if word)


def _volume_columns(volume: record_pb2.Volume) -> list[str]:
    cells = ", ".join(dict.fromkeys(map(_directory_text, volume.folders)))
    aside = f"{len(volume.set_aside)} set aside" if volume.set_aside else ""
    return [volume.name, cells, "being removed" if volume.removing else aside]


def _directory_text(folder: record_pb2.VolumeFolder) -> str:
    state = folder.replication
    notes = [
        f"writer generation {state.generation}" if state.generation else "",
        *(f"replica {r.cell_id} {r.State.Name(r.state).lower()}" for r in state.replicas),
        "failing over" if state.HasField("failover") else "",
        f"moving to {folder.moving_to}" if state.active and folder.moving_to else "",
        "stopping its instances" if state.quiescing else "",
        f"conversion failed: {state.problem}" if state.problem else "",
    ]
    return f"{folder.cell_id} ({', '.join(filter(None, notes))})" if any(notes) else folder.cell_id
