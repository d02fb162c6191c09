"""Maps the fields of a definition to the cluster format that they need.

A BBS of an earlier format would store a newer field but ignore it. So the BBS, the client and the
planning of spec files all use this table to reject a field that the cluster does not support yet.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from google.protobuf.message import Message

from diegod.models.definitions import features
from diegod.models.definitions.constraints import needs_format_7
from diegod.models.definitions.features import Definition
from diegod.models.network.exposure import EXPOSURE_FORMAT, disables_public_access
from diegod.models.network.reachability import SHARED_NETWORKS_FORMAT, is_shared
from diegod.models.network.route_options import has_options
from diegod.v1.definition_pb2 import (
    Dependency,
    LrpDefinition,
    TaskDefinition,
    TaskScheduleDefinition,
)

#: Feature of a cell -> the fields of format 4 that need it, as the plural subject of an error.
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
}


class NewerFields(NamedTuple):
    cluster_format: int
    fields: str  # the plural subject of an error

    def __str__(self) -> str:
        why = f"{self.fields} need cluster format {self.cluster_format}"
        return f"{why}: upgrade every BBS member first"


#: From this format on, the cluster also records and finishes the rollouts of apps.
APP_SETTINGS = NewerFields(6, "an app's volumes, schedules, route options and update settings")
CERTIFIED_REDIRECTS = NewerFields(7, "values for https_redirect_when_certified")
BACKENDS = NewerFields(7, "values for backend")
SCHEDULE_TIMEOUTS = NewerFields(7, "time limits of an app's schedules")
DISCARDED_OUTPUT = NewerFields(8, "values for discard_output")
COMMIT_STATUSES = NewerFields(7, "commit statuses")
INFERRED_PORTS = NewerFields(8, "inferred ports")


def _lrp_only(is_used: Callable[[LrpDefinition], object]) -> Callable[[Definition], object]:
    return lambda each: isinstance(each, LrpDefinition) and is_used(each)


def _has_newer_dependency(definition: Definition) -> bool:
    return any(e.optional or e.condition == Dependency.STARTED for e in definition.depends_on)


#: The fields that the BBS, the brain or the routers act on.
_OTHERS: Sequence[tuple[int, str, Callable[[Definition], object]]] = (
    (4, "task arrays", lambda each: isinstance(each, TaskDefinition) and each.HasField("array")),
    (4, "values for app", lambda each: each.app),
    (4, "optional dependencies and the condition STARTED", _has_newer_dependency),
    (4, "values for update.max_crashes", _lrp_only(lambda each: each.update.max_crashes)),
    (4, "route options", _lrp_only(lambda each: has_options(each.routes))),
    (
        4,
        "values for update.canary_percent",
        _lrp_only(lambda e: e.update.HasField("canary_percent")),
    ),
    (4, "autoscaling policies", _lrp_only(lambda each: each.HasField("autoscale"))),
    (EXPOSURE_FORMAT, "`public: false` and `automatic_hostname: false`", disables_public_access),
    (SHARED_NETWORKS_FORMAT, "shared networks", lambda each: any(map(is_shared, each.networks))),
    (SHARED_NETWORKS_FORMAT, "values for dns_mode", _lrp_only(lambda each: each.dns_mode)),
    (*DISCARDED_OUTPUT, lambda each: each.container.discard_output),
    (*BACKENDS, lambda each: each.container.backend),
    (8, "values for no_locks", lambda each: any(x.no_locks for x in each.volume_mounts)),
    (*INFERRED_PORTS, _lrp_only(lambda each: any(x.inferred for x in each.ports))),
    (7, "placement parameters and number()", lambda each: needs_format_7(each.placement)),
    (
        *CERTIFIED_REDIRECTS,
        _lrp_only(lambda e: any(x.https_redirect_when_certified for x in e.routes.http)),
    ),
)


def newer_fields(definition: Message) -> NewerFields | None:
    """Return the highest cluster format that the definition needs, and the fields that need it.

    Return None if no field needs format 4 or later.
    """
    return max(_used(definition), key=lambda each: each.cluster_format, default=None)


def _used(definition: Message) -> Iterator[NewerFields]:
    if isinstance(definition, TaskScheduleDefinition):
        for task in (definition.task, *(step.task for step in definition.steps)):
            yield from _used(task)
    elif isinstance(definition, TaskDefinition | LrpDefinition):
        used = features.used_by(definition)
        yield from (
            NewerFields(4, fields) for each, fields in FIELDS_OF_FEATURE.items() if each in used
        )
        yield from (NewerFields(n, fields) for n, fields, is_used in _OTHERS if is_used(definition))
