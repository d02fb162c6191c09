"""Validates the definition of a task, a schedule, an LRP or a domain before it is stored.

`problems` lists all errors, and `fill_defaults` sets the omitted fields. `task_row` and `lrp_row`
build the scheduling fields that are stored next to the encoded definition. The CLI runs the same
checks before it sends anything, so that its errors have line numbers. The callers read the files
and store the records.
"""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.definitions.image_reference import is_image
from diegod.models.definitions.rows import lrp_row, schedule_row, task_row
from diegod.models.errors import Problem
from diegod.models.network.routes import route_problems
from diegod.models.network.workload_names import name_of
from diegod.models.validation import field_rules as rules
from diegod.models.validation import network_rules, schedule_rules
from diegod.models.validation.action_rules import actions
from diegod.models.validation.allow_rules import allow_rule_problems
from diegod.models.validation.array_rules import array_problems
from diegod.models.validation.autoscale_rules import autoscale_policy
from diegod.models.validation.constraint_rules import placement_constraints
from diegod.models.validation.container_rules import container_options
from diegod.models.validation.database_options import database_problems
from diegod.models.validation.defaults import fill_defaults
from diegod.models.validation.dependency_rules import dependencies
from diegod.models.validation.egress_rules import egress_rules
from diegod.models.validation.http_check_rules import http_check_options
from diegod.models.validation.lifecycle_rules import memory_limit, status_check
from diegod.models.validation.mount_rules import volume_mounts
from diegod.models.validation.mounted_files import mounted_files
from diegod.models.validation.name_rules import workload_names
from diegod.models.validation.output_image_rules import output_image
from diegod.models.validation.secret_rules import secret_references
from diegod.models.validation.update_rules import update_policy
from diegod.models.validation.volume_options import volume_problems
from diegod.v1 import database_pb2, definition_pb2

__all__ = ["Definition", "fill_defaults", "lrp_row", "problems", "schedule_row", "task_row"]

#: A definition that runs in a container.
Work = definition_pb2.TaskDefinition | definition_pb2.LrpDefinition
#: Every kind of document.
Definition = (
    Work
    | definition_pb2.TaskScheduleDefinition
    | definition_pb2.DomainDefinition
    | definition_pb2.VolumeDefinition
    | database_pb2.DatabaseDefinition
)


def problems(definition: Definition) -> list[Problem]:
    """Return all problems of a definition, in the order of its fields, or [] if it is valid."""
    if isinstance(definition, definition_pb2.TaskDefinition):
        found = [*rules.guid("task_guid", definition.task_guid), *_task(definition)]
        if definition.HasField("array"):
            found += array_problems(definition)
    elif isinstance(definition, definition_pb2.TaskScheduleDefinition):
        found = [*_schedule(definition)]
    elif isinstance(definition, definition_pb2.DomainDefinition):
        found = [*rules.required("domain", definition.domain)]
        found += rules.domain("domain", definition.domain)
        found += egress_rules("egress_rules", definition.egress_rules)
        found += allow_rule_problems("allow_rules", definition.domain, definition.allow_rules)
    elif isinstance(definition, definition_pb2.VolumeDefinition):
        found = [*volume_problems(definition)]
    elif isinstance(definition, database_pb2.DatabaseDefinition):
        found = [*database_problems(definition)]
    else:
        found = [*_lrp(definition)]
    return [*found, *_size(definition)]


def _size(definition: Definition) -> Iterator[Problem]:
    size = definition.ByteSize()
    if size > limits.DEFINITION_BYTES_MAX:
        allowed = limits.DEFINITION_BYTES_MAX
        yield Problem("", f"the definition is {size} bytes long, at most {allowed} are allowed")


def _schedule(schedule: definition_pb2.TaskScheduleDefinition) -> Iterator[Problem]:
    yield from schedule_rules.schedule(schedule)
    tasks = [("task", schedule.task)] if schedule.HasField("task") else []
    tasks += [(f"steps[{number}].task", step.task) for number, step in enumerate(schedule.steps)]
    for path, task in tasks:
        if task.standard_input:
            yield Problem(
                f"{path}.standard_input",
                "is only for `task run -i`: a scheduled task has no client to provide input",
            )
        if task.HasField("output_image"):
            yield Problem(f"{path}.output_image", "cannot be used in a schedule")
        if task.HasField("array"):
            yield Problem(
                f"{path}.array", "cannot be used in a schedule: use steps, or `diegod apply`"
            )
        if task.name:
            yield Problem(f"{path}.name", "must be omitted: a schedule generates its tasks' names")
        if task.app:
            yield Problem(f"{path}.app", "must be omitted: for an app, use `diegod app schedule`")
        for problem in _task(task):
            yield Problem(f"{path}.{problem.path}", problem.message)


def _task(task: definition_pb2.TaskDefinition) -> Iterator[Problem]:
    """Validate a task except for its guid, which the tasks of a schedule do not have yet."""
    yield from _container(task)
    if task.HasField("start_deadline_ms"):
        yield from rules.between(
            "start_deadline_ms", task.start_deadline_ms, 1, limits.START_DEADLINE_MS_MAX
        )
    yield from rules.between(
        "execution_timeout_ms", task.execution_timeout_ms, 0, limits.EXECUTION_TIMEOUT_MS_MAX
    )
    if task.HasField("max_placement_attempts"):
        yield from rules.between(
            "max_placement_attempts", task.max_placement_attempts, 1, limits.PLACEMENT_ATTEMPTS_MAX
        )
    yield from rules.between("retention_ms", task.retention_ms, 0, limits.RETENTION_MS_MAX)
    yield from _labels(task)
    if task.result_file:
        yield from rules.absolute_path("result_file", task.result_file)
    yield from rules.http_url("completion_callback_url", task.completion_callback_url)
    if task.HasField("callback_policy"):
        yield from _callback_policy(task)
    if task.depends_on:
        yield from dependencies("depends_on", task.depends_on, ("task", name_of(task)))
    yield from rules.stop_signal("stop_signal", task.stop_signal)
    yield from rules.between("stop_timeout_ms", task.stop_timeout_ms, 0, limits.STOP_TIMEOUT_MS_MAX)
    if task.HasField("output_image"):
        yield from output_image("output_image", task)
    if task.HasField("run_before"):
        yield from _run_before("run_before", task.run_before)


def _run_before(path: str, command: definition_pb2.CommandBefore) -> Iterator[Problem]:
    yield from rules.guid(f"{path}.lrp", command.lrp)
    yield from rules.required(f"{path}.path", command.path)
    yield from rules.argument(f"{path}.path", command.path)
    yield from rules.arguments(f"{path}.args", command.args)
    if command.HasField("timeout_ms"):
        yield from rules.between(
            f"{path}.timeout_ms", command.timeout_ms, 1, limits.EXECUTION_TIMEOUT_MS_MAX
        )


def _callback_policy(task: definition_pb2.TaskDefinition) -> Iterator[Problem]:
    policy, path = task.callback_policy, "callback_policy"
    if not task.completion_callback_url:
        yield Problem(path, "requires completion_callback_url")
    for name in ("backoff_ms", "max_backoff_ms"):
        if policy.HasField(name):
            lowest, highest = limits.CALLBACK_BACKOFF_MS_MIN, limits.BACKOFF_MS_MAX
            yield from rules.between(f"{path}.{name}", getattr(policy, name), lowest, highest)
    yield from rules.between(
        f"{path}.give_up_after_ms", policy.give_up_after_ms, 0, limits.CALLBACK_GIVE_UP_MS_MAX
    )
    both = policy.HasField("backoff_ms") and policy.HasField("max_backoff_ms")
    if both and policy.backoff_ms > policy.max_backoff_ms:
        yield Problem(f"{path}.backoff_ms", f"must not exceed {path}.max_backoff_ms")


def _lrp(lrp: definition_pb2.LrpDefinition) -> Iterator[Problem]:
    yield from rules.guid("process_guid", lrp.process_guid)
    yield from rules.between("instances", lrp.instances, 0, limits.INSTANCES_MAX)
    yield from _container(lrp)
    yield from _ports(lrp)
    yield from network_rules.published_ports(lrp)
    yield from _checks(lrp)
    yield from rules.between(
        "start_timeout_ms", lrp.start_timeout_ms, 0, limits.START_TIMEOUT_MS_MAX
    )
    yield from rules.stop_signal("stop_signal", lrp.stop_signal)
    yield from rules.between("stop_timeout_ms", lrp.stop_timeout_ms, 0, limits.STOP_TIMEOUT_MS_MAX)
    yield from rules.between("drain_ms", lrp.drain_ms, 0, limits.DRAIN_MS_MAX)
    yield from rules.between("drain_timeout_ms", lrp.drain_timeout_ms, 0, limits.DRAIN_MS_MAX)
    yield from _crash_policy(lrp.crash_policy)
    yield from _labels(lrp)
    yield from _mode(lrp)
    for number, mount in enumerate(lrp.volume_mounts):
        if mount.HasField("image"):
            yield Problem(f"volume_mounts[{number}].image", "is only for tasks")
        if mount.HasField("cache"):
            yield Problem(f"volume_mounts[{number}].cache", "is only for tasks: use a volume")
        if mount.index and mount.per_instance:
            yield Problem(
                f"volume_mounts[{number}].index",
                "is only for tasks: each LRP instance uses its own index",
            )
    yield from update_policy("update", lrp.update)
    yield from autoscale_policy("autoscale", lrp)
    yield from dependencies("depends_on", lrp.depends_on, ("lrp", name_of(lrp)))
    yield from route_problems("routes", lrp)


def _container(definition: Work) -> Iterator[Problem]:
    """Validate the fields that tasks and LRPs share: names, rootfs, actions, resources, mounts."""
    yield from rules.domain("domain", definition.domain)
    yield from workload_names(definition)
    yield from rules.rootfs("rootfs", definition.rootfs)
    yield from actions(definition, is_image(definition.rootfs))
    if definition.HasField("memory_mb"):
        yield from rules.between(
            "memory_mb", definition.memory_mb, limits.MEMORY_MB_MIN, limits.MEMORY_MB_MAX
        )
    yield from rules.between("disk_mb", definition.disk_mb, 0, limits.DISK_MB_MAX)
    if definition.HasField("cpu_weight"):
        yield from rules.between(
            "cpu_weight", definition.cpu_weight, limits.CPU_WEIGHT_MIN, limits.CPU_WEIGHT_MAX
        )
    if definition.HasField("max_pids"):
        yield from rules.between("max_pids", definition.max_pids, 0, limits.PIDS_MAX)
    # Skip unset fields. Most are unset, and validating them would cost more than all the rest.
    if definition.environment_variables:
        yield from rules.environment("environment_variables", definition.environment_variables)
    if definition.HasField("container"):
        yield from container_options("container", definition.container)
        yield from memory_limit("container.memory_limit_mb", definition)
        yield from network_rules.network_mode(definition)
    if definition.volume_mounts:
        yield from volume_mounts("volume_mounts", definition.volume_mounts)
    if definition.secrets:
        yield from secret_references("secrets", definition)
    if definition.egress_rules:
        yield from egress_rules("egress_rules", definition.egress_rules)
    if definition.volume_mounted_files:
        yield from mounted_files("volume_mounted_files", definition)


def _labels(definition: Work) -> Iterator[Problem]:
    if definition.placement_tags:
        yield from rules.placement_tags("placement_tags", definition.placement_tags)
    if definition.HasField("placement"):
        yield from rules.plugin_name("placement.strategy", definition.placement.strategy)
        if definition.placement.cell_id:
            yield from rules.domain("placement.cell_id", definition.placement.cell_id)
        yield from placement_constraints("placement", definition.placement)
    yield from rules.between("priority", definition.priority, 0, limits.PRIORITY_MAX)
    if definition.metric_tags:
        yield from rules.metric_tags("metric_tags", definition.metric_tags)
    yield from rules.at_most_bytes("annotation", definition.annotation, limits.ANNOTATION_BYTES_MAX)


def _ports(lrp: definition_pb2.LrpDefinition) -> Iterator[Problem]:
    if len(lrp.ports) > limits.PORTS_MAX:
        yield Problem("ports", f"{len(lrp.ports)} ports, at most {limits.PORTS_MAX} are allowed")
        return
    for number, mapping in enumerate(lrp.ports):
        yield from rules.port_name(f"ports[{number}].name", mapping.name)
        yield from rules.port(f"ports[{number}].container_port", mapping.container_port)
        if mapping.host_port:
            yield from rules.port(f"ports[{number}].host_port", mapping.host_port)
            if any(other.host_port == mapping.host_port for other in lrp.ports[:number]):
                yield Problem(f"ports[{number}].host_port", f"{mapping.host_port} is used twice")
    numbers = [mapping.container_port for mapping in lrp.ports]
    yield from rules.unique("ports", numbers, ".container_port")
    yield from rules.unique("ports", _port_names(lrp), ".name")


def _port_names(lrp: definition_pb2.LrpDefinition) -> Iterator[str]:
    """Yield the name of each port, which defaults to the port's number.

    A repeated port gets a unique placeholder, so that it is not also reported as a duplicate name.
    """
    seen: set[int] = set()
    for place, mapping in enumerate(lrp.ports):
        repeated = mapping.container_port in seen
        yield mapping.name or (f"#{place}" if repeated else str(mapping.container_port))
        seen.add(mapping.container_port)


def _checks(lrp: definition_pb2.LrpDefinition) -> Iterator[Problem]:
    ports = {mapping.container_port for mapping in lrp.ports}
    definition = lrp.check_definition
    if definition.HasField("status_check"):
        yield from status_check("check_definition.status_check", definition.status_check)
    for name, checks in (
        ("checks", definition.checks),
        ("startup_checks", definition.startup_checks),
        ("readiness_checks", definition.readiness_checks),
    ):
        path = f"check_definition.{name}"
        if len(checks) > limits.CHECKS_MAX:
            found = f"{len(checks)} checks, at most {limits.CHECKS_MAX} are allowed"
            yield Problem(path, found)
            continue
        for number, check in enumerate(checks):
            yield from _check(f"{path}[{number}]", check, ports)


def _check(path: str, check: definition_pb2.Check, ports: set[int]) -> Iterator[Problem]:
    kind = check.WhichOneof("check")
    if kind is None:
        yield Problem(
            path,
            "is required: one of tcp_check, http_check, grpc_check, command_check, plugin_check",
        )
    elif kind == "tcp_check":
        yield from _check_port(f"{path}.tcp_check.port", check.tcp_check.port, ports)
    elif kind == "http_check":
        yield from _check_port(f"{path}.http_check.port", check.http_check.port, ports)
        yield from rules.url_path(f"{path}.http_check.path", check.http_check.path)
        yield from http_check_options(f"{path}.http_check", check.http_check)
    elif kind == "grpc_check":
        yield from _check_port(f"{path}.grpc_check.port", check.grpc_check.port, ports)
        yield from rules.grpc_service(f"{path}.grpc_check.service", check.grpc_check.service)
    elif kind == "plugin_check":
        yield from rules.required(f"{path}.plugin_check.name", check.plugin_check.name)
        yield from rules.plugin_name(f"{path}.plugin_check.name", check.plugin_check.name)
        yield from rules.settings(f"{path}.plugin_check.settings", check.plugin_check.settings)
    else:
        yield from rules.required(f"{path}.command_check.path", check.command_check.path)
        yield from rules.argument(f"{path}.command_check.path", check.command_check.path)
        yield from rules.arguments(f"{path}.command_check.args", check.command_check.args)
    yield from _check_times(path, check)


def _check_port(path: str, port: int, ports: set[int]) -> Iterator[Problem]:
    bad = [*rules.port(path, port)]
    yield from bad
    if not bad and port not in ports:
        yield Problem(path, f"{port} is not one of the definition's ports")


def _check_times(path: str, check: definition_pb2.Check) -> Iterator[Problem]:
    if check.HasField("interval_ms"):
        yield from rules.between(
            f"{path}.interval_ms",
            check.interval_ms,
            limits.CHECK_INTERVAL_MS_MIN,
            limits.CHECK_INTERVAL_MS_MAX,
        )
    if check.HasField("timeout_ms"):
        yield from rules.between(
            f"{path}.timeout_ms", check.timeout_ms, 1, limits.CHECK_TIMEOUT_MS_MAX
        )
    if check.HasField("failure_threshold"):
        yield from rules.between(
            f"{path}.failure_threshold", check.failure_threshold, 1, limits.FAILURE_THRESHOLD_MAX
        )


def _crash_policy(policy: definition_pb2.CrashPolicy) -> Iterator[Problem]:
    bounds = (
        ("immediate_restarts", policy.immediate_restarts, limits.RESTARTS_MAX),
        ("backoff_ms", policy.backoff_ms, limits.BACKOFF_MS_MAX),
        ("max_backoff_ms", policy.max_backoff_ms, limits.BACKOFF_MS_MAX),
        ("max_restarts", policy.max_restarts, limits.RESTARTS_MAX),
        ("reset_after_ms", policy.reset_after_ms, limits.RESET_AFTER_MS_MAX),
    )
    for name, value, highest in bounds:
        yield from rules.between(f"crash_policy.{name}", value, 0, highest)
    if policy.on_success not in definition_pb2.CrashPolicy.OnSuccess.values():
        yield Problem("crash_policy.on_success", "must be CRASH, FINISH or RESTART")
    both = policy.HasField("backoff_ms") and policy.HasField("max_backoff_ms")
    if both and policy.backoff_ms > policy.max_backoff_ms:
        yield Problem("crash_policy.backoff_ms", "must not exceed crash_policy.max_backoff_ms")


def _mode(lrp: definition_pb2.LrpDefinition) -> Iterator[Problem]:
    """Validate `mode`, and reject the fields that cannot be used with GLOBAL."""
    if lrp.mode not in definition_pb2.LrpDefinition.Mode.values():
        yield Problem("mode", f"{lrp.mode} is neither REPLICATED nor GLOBAL")
    if lrp.mode != definition_pb2.LrpDefinition.GLOBAL:
        return
    if lrp.HasField("instances") and lrp.instances != 1:
        yield Problem("instances", "is not used with mode GLOBAL: omit it or set it to 1")
    for name in ("max_per_cell", "max_per_zone"):
        if getattr(lrp.placement, name):
            yield Problem(
                f"placement.{name}",
                "cannot be used with mode GLOBAL, which runs one instance per cell",
            )
    if lrp.placement.cell_id:
        yield Problem(
            "placement.cell_id", "cannot be used with mode GLOBAL, which runs on every cell"
        )
    for number, mount in enumerate(lrp.volume_mounts):
        if mount.HasField("volume"):
            found = "cannot be used with mode GLOBAL, which runs on every cell: use a host_folder"
            yield Problem(f"volume_mounts[{number}].volume", found)
