"""Formats task schedules as table rows, or as one field on each line. Pure."""

from collections.abc import Iterator

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.models.definitions.actions import text_of
from diegod.models.quantities import age, exact_duration
from diegod.models.schedules.slots import next_slot
from diegod.models.timestamps import seconds
from diegod.specs.json_form import json_form
from diegod.v1.definition_pb2 import TaskDefinition, TaskParameter
from diegod.v1.record_pb2 import TaskSchedule
from diegod.views.records import since
from diegod.views.tables import Column, RecordView


def when_text(schedule: TaskSchedule) -> str:
    if not schedule.cron:
        return "on dispatch"
    return f"{schedule.cron} ({schedule.time_zone or 'UTC'})"


def _state(schedule: TaskSchedule) -> str:
    return "paused" if schedule.paused else "active"


def _next(schedule: TaskSchedule, now: float) -> str:
    """Format the next run, such as `in 12h`, or `due` until the brain starts it.

    Return "" if no run is scheduled.
    """
    slot = None if schedule.paused else next_slot(schedule)
    if slot is None:
        return ""
    return f"in {age(slot - now)}" if slot > now else "due"


def _overlap(schedule: TaskSchedule) -> str:
    if not schedule.allow_overlap:
        return "not allowed"
    return f"allowed, {schedule.max_running} at a time" if schedule.max_running else "allowed"


def _next_stamp(schedule: TaskSchedule) -> str:
    slot = None if schedule.paused else next_slot(schedule)
    return Timestamp(seconds=int(slot)).ToJsonString() if slot is not None else ""


def _outcome(schedule: TaskSchedule) -> str:
    """Format the last outcome, such as `failed in retry 2`."""
    if schedule.last_outcome == TaskSchedule.UNKNOWN:
        return ""
    outcome = TaskSchedule.Outcome.Name(schedule.last_outcome).lower()
    return f"{outcome} in retry {schedule.last_retry}" if schedule.last_retry else outcome


def outcome_now(schedule: TaskSchedule, now: float) -> str:
    """Format the last outcome and any pending retry, such as `failed, retrying in 2m`."""
    if not schedule.HasField("next_retry_at"):
        return _outcome(schedule)
    left_s = seconds(schedule.next_retry_at) - now
    return f"{_outcome(schedule)}, retrying {f'in {age(left_s)}' if left_s > 0 else 'now'}"


def _retries(schedule: TaskSchedule) -> str:
    if not schedule.retries:
        return ""
    pause_s = schedule.retry_backoff_ms / 1000
    return f"at most {schedule.retries}, the first after {pause_s:g} s"


def schedule_view(now: float) -> RecordView[TaskSchedule]:
    return RecordView(
        columns=[
            Column("SCHEDULE", lambda s: s.name),
            Column("WHEN", when_text),
            Column("STATE", _state),
            Column("FIRED", lambda s: str(s.fired)),
            Column("SKIPPED", lambda s: str(s.skipped)),
            Column("MISSED", lambda s: str(s.missed)),
            Column("NEXT SLOT", lambda s: _next(s, now)),
            Column("LAST SLOT", lambda s: since(s.last_slot, now)),
            Column("LAST TASK", lambda s: s.last_task_guid),
            Column("OUTCOME", lambda s: outcome_now(s, now)),
            Column("DOMAIN", lambda s: s.domain, wide=True),
            Column("NOTE", lambda s: s.last_failure or s.last_skip_reason, wide=True),
            Column("REVISION", lambda s: str(s.provenance.revision), wide=True),
        ],
        name=lambda s: s.name,
        form=json_form,
        nothing="no schedules",
    )


def _timeout(schedule: TaskSchedule) -> str:
    return exact_duration(limit_ms) if (limit_ms := schedule.app_schedule.timeout_ms) else ""


def app_schedule_view(now: float) -> RecordView[TaskSchedule]:
    return RecordView(
        columns=[
            Column("SCHEDULE", lambda s: s.app_schedule.name),
            Column("WHEN", when_text),
            Column("NEXT RUN", lambda s: "paused" if s.paused else _next(s, now)),
            Column("COMMAND", lambda s: s.app_schedule.command),
            Column("TIMEOUT", _timeout, wide=True, needed_by=lambda s: bool(_timeout(s))),
            Column("LAST TASK", lambda s: s.last_task_guid),
            Column("OUTCOME", lambda s: outcome_now(s, now)),
            Column("NOTE", lambda s: s.last_failure or s.last_skip_reason, wide=True),
        ],
        name=lambda s: s.name,
        form=json_form,
        nothing="the app has no schedules",
    )


def schedule_fields(schedule: TaskSchedule) -> Iterator[tuple[str, str]]:
    """List a schedule's fields as (name, value). Unknown values are empty."""
    definition = schedule.definition
    yield "schedule", schedule.name
    yield "domain", schedule.domain
    yield "app", schedule.app
    yield "when", when_text(schedule)
    yield "state", _state(schedule)
    yield "overlap", _overlap(schedule)
    yield "next slot", _next_stamp(schedule)
    yield "max delay", f"{schedule.late_ms / 1000:g} s"
    yield "retries", _retries(schedule)
    yield "parameters", " ".join(_parameter(each) for each in schedule.parameters)
    for step in definition.steps:
        yield f"step {step.name}", _command(step.task)
    if not definition.steps:
        yield "rootfs", definition.task.rootfs
        yield "command", _command(definition.task)
    yield "fired", str(schedule.fired)
    yield "skipped", str(schedule.skipped or "")
    yield "missed", str(schedule.missed or "")
    yield "last slot", schedule.last_slot.ToJsonString() if schedule.HasField("last_slot") else ""
    yield "last task", schedule.last_task_guid
    yield "last outcome", ": ".join(filter(None, [_outcome(schedule), schedule.last_failure]))
    retry_at = schedule.next_retry_at
    yield "next retry", retry_at.ToJsonString() if schedule.HasField("next_retry_at") else ""
    yield "last skipped", _skipped(schedule)
    yield "revision", str(schedule.provenance.revision)
    yield "last changed by", schedule.provenance.by
    yield "cause", schedule.provenance.cause


def _command(task: TaskDefinition) -> str:
    return text_of(task.action)


def _parameter(parameter: TaskParameter) -> str:
    if parameter.required:
        return f"{parameter.name} (required)"
    return f"{parameter.name}={parameter.default_value}"


def _skipped(schedule: TaskSchedule) -> str:
    if not schedule.HasField("last_skipped_slot"):
        return ""
    return f"{schedule.last_skipped_slot.ToJsonString()}: {schedule.last_skip_reason}"
