"""The defaults of omitted fields, which are written into a definition when it is admitted.

Because the defaults are stored, `show` displays the effective values, and a later change of a
default does not affect existing LRPs. The comments in `definition.proto` document the same values.
"""

from collections.abc import Iterable

from google.protobuf.message import Message

from diegod.models.definitions.actions import kind_of, run_actions
from diegod.models.definitions.image_reference import is_image
from diegod.models.limits import DAY_MS, HOUR_MS, MINUTE_MS
from diegod.models.network.routes import fill_routes
from diegod.models.network.workload_names import distinct_name
from diegod.models.validation.container_rules import normalize_names
from diegod.models.validation.secret_rules import fill_modes
from diegod.v1 import definition_pb2, record_pb2

DEFAULT_DOMAIN = "default"
DEFAULT_STOP_SIGNAL = "TERM"
#: The number of cells that store an imported image, so that it survives the loss of one cell.
IMAGE_COPIES = 2

DEFAULT_MEMORY_MB = 128
DEFAULT_DISK_MB = 256
DEFAULT_MAX_PIDS = 1024
DEFAULT_PRIORITY = 50
_CONTAINER = {
    "memory_mb": DEFAULT_MEMORY_MB,
    "disk_mb": DEFAULT_DISK_MB,
    "cpu_weight": 50,
    "max_pids": DEFAULT_MAX_PIDS,
}
DEFAULT_RETENTION_MS = 7 * DAY_MS
_TASK = {
    "execution_timeout_ms": 0,
    "max_placement_attempts": 3,
    "retention_ms": DEFAULT_RETENTION_MS,
    "stop_timeout_ms": 10_000,
}
_COMMAND_BEFORE = {"timeout_ms": HOUR_MS}
_CALLBACK = {"backoff_ms": 1000, "max_backoff_ms": 5 * MINUTE_MS, "give_up_after_ms": DAY_MS}
DEFAULT_LATE_MS = MINUTE_MS
DEFAULT_RETRY_BACKOFF_MS = MINUTE_MS
DEFAULT_TIME_ZONE = "UTC"
DEFAULT_DRAIN_MS = 3000
#: Not stored in definitions, so that it also applies to those of earlier releases.
DEFAULT_DRAIN_TIMEOUT_MS = 30_000
_LRP = {
    "instances": 1,
    "start_timeout_ms": MINUTE_MS,
    "stop_timeout_ms": 10_000,
    "drain_ms": DEFAULT_DRAIN_MS,
}
_CRASH_POLICY = {
    "immediate_restarts": 2,
    "backoff_ms": 30_000,
    "max_backoff_ms": 16 * MINUTE_MS,
    "max_restarts": 200,
    "reset_after_ms": 5 * MINUTE_MS,
}
_CHECK = {"interval_ms": 10_000, "timeout_ms": 1000, "failure_threshold": 3}
_STARTUP_CHECK = {**_CHECK, "interval_ms": 500}
_UPDATE = {
    "max_in_flight": 1,
    "canaries": 0,
    "min_healthy_ms": 5000,
    "progress_deadline_ms": 10 * MINUTE_MS,
    "watch_ms": MINUTE_MS,
}
_AUTOSCALE = {"min": 1, "scale_up_window_ms": 30_000, "scale_down_window_ms": 5 * MINUTE_MS}
_DEFAULTS_BY_TYPE: dict[type[Message], dict[str, int]] = {
    definition_pb2.LrpDefinition: _CONTAINER | _LRP | {"priority": DEFAULT_PRIORITY},
    definition_pb2.CrashPolicy: _CRASH_POLICY,
    definition_pb2.UpdatePolicy: _UPDATE,
    definition_pb2.Check: _CHECK,
    definition_pb2.CommandBefore: _COMMAND_BEFORE,
    record_pb2.PlacementNeeds: {"priority": DEFAULT_PRIORITY},
}


def value_of(message: Message, field: str) -> int:
    """Return a field of a stored definition or policy, or its current default if it is unset.

    Admission fills in the defaults, but a message that was stored before a field existed lacks it.
    """
    if message.HasField(field):
        return int(getattr(message, field))
    return _DEFAULTS_BY_TYPE[type(message)][field]


def fill_defaults(
    definition: definition_pb2.TaskDefinition
    | definition_pb2.LrpDefinition
    | definition_pb2.TaskScheduleDefinition,
) -> None:
    """Set every omitted field to its default, in place. This is idempotent."""
    if isinstance(definition, definition_pb2.TaskScheduleDefinition):
        _fill_schedule(definition)
    else:
        _fill_workload(definition)


def _fill_schedule(schedule: definition_pb2.TaskScheduleDefinition) -> None:
    schedule.domain = schedule.domain or DEFAULT_DOMAIN
    schedule.time_zone = schedule.time_zone or DEFAULT_TIME_ZONE
    _fill(schedule, {"late_ms": DEFAULT_LATE_MS})
    if schedule.retries:
        _fill(schedule, {"retry_backoff_ms": DEFAULT_RETRY_BACKOFF_MS})
    for task in [step.task for step in schedule.steps] or [schedule.task]:
        task.domain = schedule.domain
        _fill_workload(task)


def _fill_workload(
    definition: definition_pb2.TaskDefinition | definition_pb2.LrpDefinition,
) -> None:
    definition.domain = definition.domain or DEFAULT_DOMAIN
    definition.name = distinct_name(definition)
    _fill(definition, _CONTAINER)
    if not is_image(definition.rootfs):
        for _, run in run_actions(definition):
            run.dir = run.dir or "/"
        definition.stop_signal = definition.stop_signal or DEFAULT_STOP_SIGNAL
    elif not kind_of(definition.action):
        definition.action.run.SetInParent()  # the image provides the omitted values
    _normalize_container(definition)
    if definition.priority == DEFAULT_PRIORITY:  # omit it, like definitions that predate priorities
        definition.ClearField("priority")
    fill_modes(definition.secrets)
    if isinstance(definition, definition_pb2.TaskDefinition):
        _fill_task(definition)
    else:
        _fill_lrp(definition)


def _normalize_container(
    definition: definition_pb2.TaskDefinition | definition_pb2.LrpDefinition,
) -> None:
    """Normalize the `container` options, and remove the message if it is empty.

    No defaults are filled in, so that definitions that predate these options stay unchanged.
    """
    if definition.HasField("container"):
        normalize_names(definition.container)
        if not definition.container.ByteSize():
            definition.ClearField("container")


def _fill(message: Message, defaults: dict[str, int]) -> None:
    for name, value in defaults.items():
        if not message.HasField(name):
            setattr(message, name, value)


def _fill_task(task: definition_pb2.TaskDefinition) -> None:
    _fill(task, _TASK)
    _fill_conditions(task.depends_on)
    if task.HasField("run_before"):
        _fill(task.run_before, _COMMAND_BEFORE)
    if task.completion_callback_url:
        _fill_backoff(task.callback_policy, _CALLBACK)
        _fill(task.callback_policy, _CALLBACK)


def _fill_lrp(lrp: definition_pb2.LrpDefinition) -> None:
    _fill(lrp, _LRP)
    _fill_crash_policy(lrp.crash_policy)
    for mapping in lrp.ports:
        mapping.name = mapping.name or str(mapping.container_port)
    fill_routes(lrp)
    checks = lrp.check_definition
    _fill_checks([*checks.checks, *checks.readiness_checks], _CHECK)
    _fill_checks(checks.startup_checks, _STARTUP_CHECK)
    _fill_update(lrp.update)
    if lrp.HasField("autoscale"):
        _fill(lrp.autoscale, _AUTOSCALE)
    _fill_conditions(lrp.depends_on)


def _fill_crash_policy(policy: definition_pb2.CrashPolicy) -> None:
    _fill_backoff(policy, _CRASH_POLICY)
    _fill(policy, _CRASH_POLICY)


def _fill_checks(checks: Iterable[definition_pb2.Check], defaults: dict[str, int]) -> None:
    for check in checks:
        _fill(check, defaults)
        if check.WhichOneof("check") == "http_check":
            check.http_check.path = check.http_check.path or "/"


def _fill_update(update: definition_pb2.UpdatePolicy) -> None:
    """Fill in the update policy. A long `min_healthy_ms` extends the default progress deadline."""
    if not update.HasField("max_unavailable"):
        update.max_unavailable = max_unavailable_default(update)
    if not update.HasField("progress_deadline_ms"):
        shortest = _UPDATE["progress_deadline_ms"]
        update.progress_deadline_ms = max(shortest, 2 * update.min_healthy_ms)
    _fill(update, _UPDATE)


def max_unavailable_default(update: definition_pb2.UpdatePolicy) -> int:
    """Return 1 if a rolling update stops an old instance before it starts the new one, else 0."""
    policy = definition_pb2.UpdatePolicy
    stops_first = update.strategy == policy.ROLLING and update.order == policy.STOP_FIRST
    return 1 if stops_first else 0


def _fill_backoff(
    policy: definition_pb2.CrashPolicy | definition_pb2.CallbackPolicy, defaults: dict[str, int]
) -> None:
    """If only `backoff_ms` or only `max_backoff_ms` is set, give the other a consistent value."""
    if policy.HasField("max_backoff_ms") and not policy.HasField("backoff_ms"):
        policy.backoff_ms = min(defaults["backoff_ms"], policy.max_backoff_ms)
    if policy.HasField("backoff_ms") and not policy.HasField("max_backoff_ms"):
        policy.max_backoff_ms = max(defaults["max_backoff_ms"], policy.backoff_ms)


def _fill_conditions(dependencies: Iterable[definition_pb2.Dependency]) -> None:
    for each in dependencies:
        if each.condition == definition_pb2.Dependency.DEFAULT:
            task_default = definition_pb2.Dependency.SUCCEEDED
            each.condition = task_default if each.task else definition_pb2.Dependency.HEALTHY
