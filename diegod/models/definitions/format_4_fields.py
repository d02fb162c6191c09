"""Finds the fields of a definition that nodes of cluster format 3 would silently ignore. Pure."""

from google.protobuf.message import Message

from diegod.models.definitions import features
from diegod.models.network.route_options import has_options
from diegod.v1.definition_pb2 import (
    Dependency,
    LrpDefinition,
    TaskDefinition,
    TaskScheduleDefinition,
)

#: Feature -> the fields that need it, as the plural subject of an error.
FIELDS_OF_FEATURE = {
    features.SCOPED_NAMES: "name, aliases, hostname, extra_hosts and networks",
    features.EXIT_SUCCESS: "--restart and crash_policy.on_success",
    features.STATUS_CHECKS: "status checks",
    features.HTTP_CHECK_OPTIONS: "host, headers and statuses of an HTTP check",
    features.DRAIN_TIMEOUT: "values for drain_timeout_ms",
    features.NEW_PRIVILEGES: "values for container.allow_new_privileges",
    features.SEPARATE_LIMITS: "memory_limit_mb, hard_ulimits, oom_score_adj and max_pids: 0",
    features.PUBLISHED_PORTS: "published_ports",
    features.NETWORK_MODES: "network_mode and internal",
    features.SUBPATHS: "subpaths",
    features.MOUNT_OPTIONS: "no_copy, ephemeral mounts, and uid, gid and read_only of a tmpfs",
    features.HOST_OPTIONS: "privileged, devices and sysctls",
    features.FILE_LAYERS: "layer and seed_layer",
    features.OUTPUT_IMAGES: "values for output_image",
    features.IMAGE_MOUNTS: "image mounts",
    features.CACHE_MOUNTS: "cache mounts",
    features.IDLE_INPUT: "container.tty and container.keep_stdin_open",
    features.ROUTE_OPTIONS: "route options",
}


def format_4_fields(definition: Message) -> str:
    """Return the first group of such fields that the definition uses, or ""."""
    if isinstance(definition, TaskScheduleDefinition):
        tasks = (definition.task, *(step.task for step in definition.steps))
        return next(filter(None, map(format_4_fields, tasks)), "")
    if not isinstance(definition, TaskDefinition | LrpDefinition):
        return ""
    used = features.used_by(definition)
    for feature, fields in FIELDS_OF_FEATURE.items():
        if feature in used:
            return fields
    if isinstance(definition, TaskDefinition) and definition.HasField("array"):
        return "task arrays"
    if definition.app:
        return "values for app"
    if any(each.optional or each.condition == Dependency.STARTED for each in definition.depends_on):
        return "optional dependencies and the condition STARTED"
    if isinstance(definition, LrpDefinition) and definition.update.max_crashes:
        return "values for update.max_crashes"
    if isinstance(definition, LrpDefinition) and has_options(definition.routes):
        return FIELDS_OF_FEATURE[features.ROUTE_OPTIONS]
    if isinstance(definition, LrpDefinition) and definition.update.HasField("canary_percent"):
        return "values for update.canary_percent"
    if isinstance(definition, LrpDefinition) and definition.HasField("autoscale"):
        return "autoscaling policies"
    return ""
