"""The features that a workload uses, and the route fields that an older router would ignore."""

import gzip
import re
from pathlib import Path

import pytest

from diegod.models.definitions import features
from diegod.v1 import definition_pb2
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, TaskDefinition

RELEASES = Path(__file__).parents[3] / "releases"
#: Fields since format 3 on which no cell and no router acts.
CONTROL_PLANE_FIELDS = {
    *("Placement.parameters", "VolumeMount.no_locks"),
    *("TaskDefinition.array", "ArrayDefinition.indexes", "ArrayDefinition.max_running"),
    *("DomainQuota.max_priority", "UpdatePolicy.max_crashes"),
    *("UpdatePolicy.allow_standbys", "Dependency.optional"),
    *("LrpDefinition.app", "TaskDefinition.app"),
    "LrpDefinition.autoscale",
    *(f"AutoscalePolicy.{each.name}" for each in definition_pb2.AutoscalePolicy.DESCRIPTOR.fields),
    *(f"VolumeDefinition.{f.name}" for f in definition_pb2.VolumeDefinition.DESCRIPTOR.fields),
    # Cells enforce these, but a cell that cannot do that gets no workloads at all.
    *("DomainDefinition.isolated", "DomainDefinition.allow_rules"),
    *("AllowedAccess.from_domain", "AllowedAccess.service", "AllowedAccess.port"),
    # Cells and routers act on these, but the BBS accepts them only in cluster format 5.
    *("PortMapping.public", "LrpDefinition.automatic_hostname"),
}
#: Fields since format 3 that need a feature -> its name.
WITH_A_FEATURE = dict.fromkeys(
    (
        *(f"TaskDefinition.{name}" for name in ("name", "hostname", "extra_hosts", "networks")),
        *(f"LrpDefinition.{name}" for name in ("name", "hostname", "extra_hosts", "networks")),
        "LrpDefinition.aliases",
    ),
    features.SCOPED_NAMES,
)
WITH_A_FEATURE["LrpDefinition.drain_timeout_ms"] = features.DRAIN_TIMEOUT
WITH_A_FEATURE |= dict.fromkeys(
    (f"HttpCheck.{name}" for name in ("host", "headers", "statuses")), features.HTTP_CHECK_OPTIONS
)
WITH_A_FEATURE |= dict.fromkeys(
    (
        *(f"ContainerOptions.{name}" for name in ("privileged", "devices", "sysctls")),
        *(f"HostDevice.{name}" for name in ("host_path", "path", "permissions")),
    ),
    features.HOST_OPTIONS,
)
WITH_A_FEATURE |= dict.fromkeys(
    ("ContainerOptions.network_mode", "ContainerOptions.network_of"), features.NETWORK_MODES
)
WITH_A_FEATURE["VolumeMount.image"] = features.IMAGE_MOUNTS
WITH_A_FEATURE["VolumeMount.cache"] = features.CACHE_MOUNTS
WITH_A_FEATURE["TaskDefinition.output_image"] = features.OUTPUT_IMAGES
WITH_A_FEATURE |= dict.fromkeys(
    (f"ImageOutput.{each.name}" for each in definition_pb2.ImageOutput.DESCRIPTOR.fields),
    features.OUTPUT_IMAGES,
)
WITH_A_FEATURE["UpdatePolicy.canary_percent"] = features.CANARY_SHARE
WITH_A_FEATURE["ContainerOptions.internal"] = features.NETWORK_MODES
WITH_A_FEATURE |= dict.fromkeys(
    (
        "LrpDefinition.published_ports",
        *(f"PublishedPort.{each.name}" for each in definition_pb2.PublishedPort.DESCRIPTOR.fields),
    ),
    features.PUBLISHED_PORTS,
)
WITH_A_FEATURE |= dict.fromkeys(
    ("VolumeMount.subpath", "VolumeMount.create_subpath"), features.SUBPATHS
)
WITH_A_FEATURE |= dict.fromkeys(
    ("VolumeMount.no_copy", "VolumeMount.ephemeral", "Tmpfs.uid", "Tmpfs.gid"),
    features.MOUNT_OPTIONS,
)
WITH_A_FEATURE |= dict.fromkeys(
    ("ContainerOptions.tty", "ContainerOptions.keep_stdin_open"), "idle-input"
)
WITH_A_FEATURE["ContainerOptions.allow_new_privileges"] = features.NEW_PRIVILEGES
WITH_A_FEATURE["ContainerOptions.discard_output"] = features.DISCARD_OUTPUT
WITH_A_FEATURE["ContainerOptions.backend"] = features.BACKEND_CHOICE
WITH_A_FEATURE["CrashPolicy.on_success"] = features.EXIT_SUCCESS
WITH_A_FEATURE |= dict.fromkeys(
    (
        "CheckDefinition.status_check",
        *(f"StatusCheck.{field.name}" for field in definition_pb2.StatusCheck.DESCRIPTOR.fields),
    ),
    features.STATUS_CHECKS,
)
WITH_A_FEATURE |= dict.fromkeys(
    (f"ContainerOptions.{name}" for name in ("memory_limit_mb", "hard_ulimits", "oom_score_adj")),
    features.SEPARATE_LIMITS,
)
WITH_A_FEATURE |= dict.fromkeys(
    ("VolumeMount.layer", "VolumeMount.seed_layer"), features.FILE_LAYERS
)
WITH_A_FEATURE |= dict.fromkeys(
    (
        *(
            f"HttpRoute.{field.name}"
            for field in HttpRoute.DESCRIPTOR.fields
            if 3 < field.number < 21
        ),
        *("RateLimit.requests", "RateLimit.period_ms"),
    ),
    features.ROUTE_OPTIONS,
)
#: Fields since format 3 that an older cell may ignore, because the workload still works there.
OPTIONAL_FOR_CELLS = {"LrpDefinition.resolve_to_self", "LrpDefinition.dns_mode"}
OPTIONAL_FOR_CELLS.add("PortMapping.inferred")  # the default isolation blocks no cell
OPTIONAL_FOR_CELLS.add("HttpRoute.https_redirect_when_certified")  # routers read it


@pytest.mark.parametrize(
    ("definition", "used"),
    [
        (TaskDefinition(action={"run": {"path": "true"}}, priority=9), []),
        (LrpDefinition(ports=[{"container_port": 80}], drain_ms=3000), []),
        (LrpDefinition(drain_timeout_ms=0), ["drain-timeout"]),
        (LrpDefinition(check_definition={"checks": [{"http_check": {"path": "/"}}]}), []),
        (
            LrpDefinition(check_definition={"readiness_checks": [{"http_check": {"host": "a"}}]}),
            ["http-check-options"],
        ),
        (TaskDefinition(action={"serial": {}}, terminal=True), ["action-trees", "standard-input"]),
        (LrpDefinition(process_guid="db", name="db", resolve_to_self=True), []),
        (LrpDefinition(process_guid="db-1", name="db"), ["scoped-names"]),
        (LrpDefinition(aliases=["kv"]), ["scoped-names"]),
        (TaskDefinition(networks=["back"]), ["scoped-names"]),
        (TaskDefinition(networks=["front/edge"]), ["scoped-names", "shared-networks"]),
        (TaskDefinition(secrets=[{"name": "db"}]), ["secrets"]),
        (LrpDefinition(ports=[{"container_port": 80, "host_port": 80}]), ["port-options"]),
        (
            LrpDefinition(check_definition={"readiness_checks": [{"grpc_check": {}}]}),
            ["grpc-and-plugin-checks"],
        ),
    ],
)
def test_used_by_lists_the_features_that_a_definition_needs(definition, used):
    assert features.used_by(definition) == used


def test_route_fields_that_a_router_would_ignore_are_listed():
    fields = ["port", "proxy_protocol", "sticky"]
    assert features.unsupported_fields(fields, features.ROUTER_FEATURES) == []
    assert features.unsupported_fields(fields, ["proxy-protocol"]) == ["sticky"]
    assert features.unsupported_fields(fields, []) == fields[1:]


def test_each_new_definition_field_has_a_feature_or_is_listed_as_exempt():
    """Add each new field to one of the tables above. If the field needs a feature, also add it to
    `models.definitions.features`.
    """
    released = gzip.decompress((RELEASES / "format-3/definition.proto.gz").read_bytes()).decode()
    bodies = dict(re.findall(r"^message (\w+) \{(.*?)^\}", released, re.DOTALL | re.MULTILINE))
    new = {
        f"{name}.{field.name}"
        for name, message in definition_pb2.DESCRIPTOR.message_types_by_name.items()
        for field in message.fields
        if not re.search(rf"\b{field.name} = {field.number}\b", bodies.get(name, ""))
    }
    assert new == CONTROL_PLANE_FIELDS | OPTIONAL_FOR_CELLS | set(WITH_A_FEATURE)
    assert set(WITH_A_FEATURE.values()) <= features.CELL_FEATURES | features.ROUTER_FEATURES
