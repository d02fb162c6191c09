"""Formats the details of one task for `task show`, one field on each line."""

from collections.abc import Iterator

from diegod.models.definitions.actions import text_of
from diegod.models.network.workload_names import name_of
from diegod.models.validation.field_rules import shortened
from diegod.status.workload_texts import task_result
from diegod.v1.record_pb2 import Callback, Task
from diegod.views.records import dependency_text, resources_text


def task_fields(task: Task) -> Iterator[tuple[str, str]]:
    """List a task's fields as (name, value). Unknown values are empty."""
    yield "task", name_of(task)
    yield "guid", task.task_guid if task.name else ""
    yield "domain", task.domain
    yield "app", task.app
    yield "state", Task.State.Name(task.state)
    yield "result", task_result(task)
    yield from _array_fields(task)
    yield "built image", task.built_image
    yield "cell", task.cell_id or task.placed_cell_id
    yield "attempt", str(task.attempt or "")
    yield "created", task.created_at.ToJsonString() if task.HasField("created_at") else ""
    yield "started", task.started_at.ToJsonString() if task.HasField("started_at") else ""
    yield "completed", task.completed_at.ToJsonString() if task.HasField("completed_at") else ""
    yield "failure", Task.Failure.Name(task.failure) if task.failed else ""
    yield "reason", task.failure_reason
    yield "result file", shortened(task.result, 200)
    yield "callback", _callback(task.callback) if task.HasField("callback") else ""
    yield "created by", _schedule(task)
    yield "depends on", ", ".join(dependency_text(each) for each in task.depends_on)
    yield "rejections", str(task.rejection_count or "")
    yield "rejection reason", task.rejection_reason
    yield "rootfs", task.definition.rootfs
    yield "backend", task.needs.backend
    yield "command", text_of(task.definition.action)
    yield "resources", resources_text(task.needs.resources)
    yield "hostname", task.definition.hostname
    yield "extra hosts", " ".join(task.definition.extra_hosts)
    yield "networks", " ".join(task.networks)
    yield "annotation", task.definition.annotation
    yield "revision", str(task.provenance.revision)
    yield "last changed by", task.provenance.by
    yield "cause", task.provenance.cause


def _array_fields(task: Task) -> Iterator[tuple[str, str]]:
    yield "array", task.element.array_guid
    yield "index", str(task.element.index) if task.HasField("element") else ""
    yield "indexes", shortened(task.definition.array.indexes, 200)
    yield "max running", str(task.array.max_running or "")
    yield "failed", shortened(task.array.failed_indexes, 200)
    yield "cancelled", shortened(task.array.cancelled_indexes, 200)
    yield "outcome unknown", shortened(task.array.unknown_indexes, 200)


def _callback(callback: Callback) -> str:
    """Describe the delivery status of the callback."""
    tries = f"{callback.tries} {'attempt' if callback.tries == 1 else 'attempts'}"
    if callback.delivered:
        return f"{callback.url}: delivered (HTTP {callback.http_status})"
    if callback.given_up:
        return f"{callback.url}: gave up after {tries}: {callback.last_error}"
    if not callback.tries:
        return f"{callback.url}: not called yet"
    due = callback.next_try_at.ToJsonString()
    return f"{callback.url}: {tries} failed, next at {due}: {callback.last_error}"


def _schedule(task: Task) -> str:
    """Describe the task's schedule, with the slot unless it was dispatched manually."""
    slot = f", for {task.slot.ToJsonString()}" if task.HasField("slot") else ", dispatched manually"
    return f"schedule {task.schedule_name}{slot}" if task.schedule_name else ""
