"""Convergence for one schedule: starts a task at each scheduled time (slot), or records the slot as
skipped or missed.

One command creates the task and advances `last_slot`, and applies only if the schedule's record is
unchanged. So two brains cannot run a slot twice, and a brain that takes over needs only that
record. `models.schedules.slots` computes the times.
"""

from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice

from diegod.internal.v1.command_pb2 import FireSchedule, SkipSlots
from diegod.models.schedules.overlap import overlap_obstacle
from diegod.models.schedules.slots import done_until, last_slot, next_slot, parse_problem, slots
from diegod.models.timestamps import NS_PER_S
from diegod.scheduler.core.convergence.refills import awaited_refill
from diegod.scheduler.core.convergence.repairs import Deadline, RepairPlanner
from diegod.scheduler.core.convergence.slot_retries import retry_if_due
from diegod.scheduler.core.decision import schedule_key
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.record_pb2 import TaskSchedule

#: Missed slots are counted only up to this number, to bound the time that counting takes.
MISSED_COUNTED_MAX = 1000
#: Cron slots are whole minutes, so an offset of one second never skips another slot.
_SECOND = 1.0


@dataclass(frozen=True)
class DueSlots:
    """The scheduled times that are due: the time to run a task for, and the missed times."""

    fire: float | None  # the latest slot that is not too late; older ones are missed
    missed: int  # a lower bound if it equals MISSED_COUNTED_MAX
    last_missed: float


def repair_schedule(planner: RepairPlanner, name: str) -> None:
    schedule = planner.snapshot.schedules.get(name)
    if schedule is None or schedule.paused or not schedule.cron:
        return
    if why := parse_problem(schedule.cron, schedule.time_zone):
        planner.problems.append(f"schedule {name} cannot run: {why}")
        return
    slot = next_slot(schedule)
    if slot is None or slot > planner.now:
        if slot is not None:
            planner.deadlines.append(Deadline(slot, schedule_key(name)))
        if schedule.retries_left:
            retry_if_due(planner, schedule, _concurrency_obstacle(planner.snapshot, schedule))
        return
    # A due slot supersedes a retry, because it does the same work.
    due = due_slots(schedule, planner.now)
    if due.missed:  # the next pass decides the rest, on the row's new version
        _skip_missed(planner, schedule, due)
    elif due.fire is not None:
        _fire_or_skip(planner, schedule, due.fire)


def due_slots(schedule: TaskSchedule, now: float) -> DueSlots:
    cron, zone, after = schedule.cron, schedule.time_zone, done_until(schedule)
    in_time = now - schedule.late_ms / 1000
    fire = last_slot(cron, zone, max(after, in_time - _SECOND), now)
    if fire is not None and fire < in_time:
        fire = None
    until = now if fire is None else fire - _SECOND
    missed = sum(1 for _ in islice(slots(cron, zone, after, until), MISSED_COUNTED_MAX))
    last_missed = (last_slot(cron, zone, after, until) or 0.0) if missed else 0.0
    return DueSlots(fire, missed, last_missed)


def _skip_missed(planner: RepairPlanner, schedule: TaskSchedule, due: DueSlots) -> None:
    at_least = "at least " if due.missed == MISSED_COUNTED_MAX else ""
    slots = "run was" if due.missed == 1 else "runs were"
    reason = f"{at_least}{due.missed} {slots} missed, the last at {_format_slot(due.last_missed)}"
    _skip(planner, schedule, due.last_missed, due.missed, reason, missed=True)


def _fire_or_skip(planner: RepairPlanner, schedule: TaskSchedule, slot: float) -> None:
    snapshot = planner.snapshot
    if reason := awaited_refill(snapshot, schedule) or _concurrency_obstacle(snapshot, schedule):
        _skip(planner, schedule, slot, 1, reason, missed=False)
        return
    action = FireSchedule(
        name=schedule.name, row_revision=schedule.provenance.revision, slot_ns=_ns(slot)
    )
    reason = f"schedule {schedule.name} is due at {_format_slot(slot)}"
    planner.decide(schedule_key(schedule.name), action, reason)


def _concurrency_obstacle(snapshot: ClusterSnapshot, schedule: TaskSchedule) -> str:
    unfinished = [snapshot.tasks[guid] for guid in snapshot.unfinished_of(schedule.name)]
    return overlap_obstacle(schedule, unfinished)


def _skip(
    planner: RepairPlanner,
    schedule: TaskSchedule,
    slot: float,
    count: int,
    reason: str,
    *,
    missed: bool,
) -> None:
    action = SkipSlots(
        name=schedule.name,
        row_revision=schedule.provenance.revision,
        slot_ns=_ns(slot),
        count=count,
        missed=missed,
        reason=reason,
    )
    planner.decide(schedule_key(schedule.name), action, reason)


def _ns(slot: float) -> int:
    return round(slot) * NS_PER_S


def _format_slot(slot: float) -> str:
    return datetime.fromtimestamp(slot, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
