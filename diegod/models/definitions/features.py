"""Features: the parts of a definition that a node of an earlier release would silently ignore.

Cells and routers report the features that they support. A task or an instance is placed only on a
cell that supports all features of its definition. A router does not serve a route that needs an
unsupported feature. If you add a field that a cell or a router must act on, add the field to one of
the tables in this module.
"""

from collections.abc import Callable, Collection, Iterable, Mapping

from diegod.models.network.reachability import is_shared
from diegod.models.network.workload_names import distinct_name
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import Cell, Domain, PlacementNeeds

Definition = TaskDefinition | LrpDefinition

#: The cell applies the host restrictions of workloads that non-admins submit (`host_access`).
HOST_ACCESS = "host-access"
#: The cell applies the user and the working directory of an exec request.
EXEC_OVERRIDES = "exec-overrides"
#: The cell applies `detach` and `follow` of an exec request.
DETACHED_EXEC = "detached-exec"
#: The cell applies `content` of a file transfer.
FILE_CONTENT = "file-content"
#: The cell writes the content of one file, and transfers files as another user.
FILE_EDITS = "file-edits"
#: The cell applies `keep_background` of an exec request.
BACKGROUND_PROCESSES = "background-processes"
#: The cell connects an exec request to a port of the container.
PORT_FORWARD = "port-forward"
#: In a request for the service feed: the cell needs the cluster network, not only a proxy's rows.
CLUSTER_NETWORK = "cluster-network"
#: The cell resolves names per domain, and applies aliases, host names, extra hosts and networks.
SCOPED_NAMES = "scoped-names"
#: The cell applies `privileged`, `devices` and `sysctls`.
HOST_OPTIONS = "host-options"
#: The cell applies `network_mode` and `internal`.
NETWORK_MODES = "network-modes"
#: The cell applies `published_ports`.
PUBLISHED_PORTS = "published-ports"
#: The cell mounts granted host paths, and checks the grants of each container.
GRANTS = "grants"
#: The cell mounts the manifest and the blobs of an image.
IMAGE_MOUNTS = "image-mounts"
#: The cell mounts the `subpath` of a source.
SUBPATHS = "subpaths"
#: The cell applies `no_copy`, `ephemeral`, and the owner and `read_only` of a tmpfs.
MOUNT_OPTIONS = "mount-options"
#: The cell mounts file layers, and seeds volumes from them.
FILE_LAYERS = "file-layers"
#: The cell backs up volumes to the off-site repository, and refills them.
VOLUME_REFILLS = "volume-refills"
#: The cell backs up volumes to its own disk, and refills one from the backup of another.
LOCAL_BACKUPS = "local-backups"
#: The cell's settings turn those backups off.
NO_LOCAL_BACKUPS = "no-local-backups"
#: The cell stores replicated volumes. It reports this only while its host has btrfs.
REPLICATED_VOLUMES = "replicated-volumes"
#: The cell stores a task's `output_image`.
OUTPUT_IMAGES = "output-images"
#: The cell provides `cache` mounts.
CACHE_MOUNTS = "cache-mounts"
#: The cell applies `container.tty` and `container.keep_stdin_open`.
IDLE_INPUT = "idle-input"
#: The cell applies `container.discard_output`.
DISCARD_OUTPUT = "discard-output"

#: The cell reports that an instance exited with status 0 (`crash_policy.on_success`).
EXIT_SUCCESS = "exit-success"
#: The cell runs `check_definition.status_check`.
STATUS_CHECKS = "status-checks"
#: The cell applies `memory_limit_mb`, `hard_ulimits`, `oom_score_adj` and `max_pids: 0`.
SEPARATE_LIMITS = "separate-limits"
#: The cell applies `allow_new_privileges`.
NEW_PRIVILEGES = "new-privileges"
#: The router applies `update.canary_percent`. Other routers treat all instances equally.
CANARY_SHARE = "canary-share"
#: The router, or a router that the cell runs, applies the options of HTTP routes.
ROUTE_OPTIONS = "route-options"
#: The cell applies `drain_timeout_ms`.
DRAIN_TIMEOUT = "drain-timeout"
#: The cell applies `host`, `headers` and `statuses` of an HTTP check.
HTTP_CHECK_OPTIONS = "http-check-options"

#: The cell rejects connections to private host ports from outside the cluster.
PORT_FILTER = "port-filter"
#: The cell connects containers to the networks of other domains.
SHARED_NETWORKS = "shared-networks"
#: The cell stores a `VOLUME` of the image in the volume that is mounted above it.
NESTED_IMAGE_VOLUMES = "nested-image-volumes"
#: The cell saves the files of an app's instance when their path gets a volume.
SAVED_FILES = "saved-files"
#: The cell applies `Domain.confined`.
CONFINED_DOMAINS = "confined-domains"
#: The cell applies `NetworkPolicy.isolate_new_domains` and `PortMapping.inferred`.
#: For 0.6 only: the checks of this feature, because its cells lack it.
DEFAULT_ISOLATION = "default-isolation"
#: The cell gives a task a credential, and a socket to the BBS. Only the BBS can request this.
API_SOCKET = "api-socket"
API_SOCKET_PATH = "/diegod/api/bbs.sock"
#: The cell lets the BBS leader run a command in a container, to poll Git repositories.
GIT_POLLS = "git-polls"
#: The key of `metric_tags` that marks a poller and its build. Its value is the client's version.
GIT_VERSION_TAG = "diegod.git.version"
#: The cell omits the volume of a replicated database from its backups, and reads its reports. The
#: brain stops one member at a time.
DATABASE_MEMBERS = "database-members"
#: The key of `metric_tags` that marks those members.
DATABASE_MEMBER_TAG = "diegod.database.member"
#: The brain stops the instances of a plain volume for a move.
VOLUME_MOVES = "volume-moves"
#: The cell and the brain apply `container.backend`.
BACKEND_CHOICE = "backend-choice"
#: The brain passes `placement.parameters` to its plugins, and compares numbers in constraints.
PLACEMENT_PARAMETERS = "placement-parameters"

#: Field of a task or LRP definition -> the feature that it needs whenever it is set.
_FEATURE_BY_FIELD: Mapping[str, str] = {
    "container": "container-options",
    "secrets": "secrets",
    "volume_mounts": "mounts",
    "volume_mounted_files": "mounts",
    "egress_rules": "egress-rules",
    "setup": "action-trees",
    "sidecars": "action-trees",
    "run_before": "run-before",
    "standard_input": "standard-input",
    "terminal": "standard-input",
    "aliases": SCOPED_NAMES,
    "hostname": SCOPED_NAMES,
    "extra_hosts": SCOPED_NAMES,
    "networks": SCOPED_NAMES,
    "published_ports": PUBLISHED_PORTS,
    "drain_timeout_ms": DRAIN_TIMEOUT,
    "output_image": OUTPUT_IMAGES,
}


def _has_action_tree(definition: Definition) -> bool:
    return definition.action.WhichOneof("action") not in (None, "run")


def _has_port_options(definition: Definition) -> bool:
    if not isinstance(definition, LrpDefinition):
        return False
    return any(port.host_port or port.udp for port in definition.ports)


def _has_newer_checks(definition: Definition) -> bool:
    if not isinstance(definition, LrpDefinition):
        return False
    defined = definition.check_definition
    checks = (*defined.checks, *defined.startup_checks, *defined.readiness_checks)
    return any(check.WhichOneof("check") in ("grpc_check", "plugin_check") for check in checks)


def _has_http_check_options(definition: Definition) -> bool:
    if not isinstance(definition, LrpDefinition):
        return False
    defined = definition.check_definition
    checks = (*defined.checks, *defined.startup_checks, *defined.readiness_checks)
    return any(c.http_check.host or c.http_check.headers or c.http_check.statuses for c in checks)


def _has_host_options(definition: Definition) -> bool:
    options = definition.container
    return bool(options.privileged or options.devices or options.sysctls)


def _has_mount_options(definition: Definition) -> bool:
    return any(
        mount.no_copy
        or mount.ephemeral
        or (mount.HasField("tmpfs") and (mount.read_only or mount.tmpfs.uid or mount.tmpfs.gid))
        for mount in definition.volume_mounts
    )


def _handles_success(definition: Definition) -> bool:
    return isinstance(definition, LrpDefinition) and bool(definition.crash_policy.on_success)


def _has_status_check(definition: Definition) -> bool:
    if not isinstance(definition, LrpDefinition):
        return False
    return definition.check_definition.HasField("status_check")


def _has_separate_limits(definition: Definition) -> bool:
    options = definition.container
    if definition.HasField("max_pids") and not definition.max_pids:
        return True
    return bool(
        options.HasField("memory_limit_mb") or options.hard_ulimits or options.oom_score_adj
    )


#: Feature -> its predicate, for the features that depend on the value of a field.
_PREDICATE_BY_FEATURE: Mapping[str, Callable[[Definition], bool]] = {
    "action-trees": _has_action_tree,
    "port-options": _has_port_options,
    "grpc-and-plugin-checks": _has_newer_checks,
    SCOPED_NAMES: lambda definition: bool(distinct_name(definition)),
    SHARED_NETWORKS: lambda definition: any(map(is_shared, definition.networks)),
    EXIT_SUCCESS: _handles_success,
    STATUS_CHECKS: _has_status_check,
    HTTP_CHECK_OPTIONS: _has_http_check_options,
    SEPARATE_LIMITS: _has_separate_limits,
    NEW_PRIVILEGES: lambda definition: definition.container.allow_new_privileges,
    HOST_OPTIONS: _has_host_options,
    BACKEND_CHOICE: lambda definition: bool(definition.container.backend),
    FILE_LAYERS: lambda definition: any(m.layer or m.seed_layer for m in definition.volume_mounts),
    NETWORK_MODES: lambda definition: bool(
        definition.container.network_mode or definition.container.internal
    ),
    IMAGE_MOUNTS: lambda definition: any(mount.image for mount in definition.volume_mounts),
    CACHE_MOUNTS: lambda definition: any(mount.cache for mount in definition.volume_mounts),
    MOUNT_OPTIONS: _has_mount_options,
    IDLE_INPUT: lambda each: each.container.tty or each.container.keep_stdin_open,
    DISCARD_OUTPUT: lambda definition: definition.container.discard_output,
    GIT_POLLS: lambda definition: GIT_VERSION_TAG in definition.metric_tags,
    DATABASE_MEMBERS: lambda definition: DATABASE_MEMBER_TAG in definition.metric_tags,
    SUBPATHS: lambda definition: any(mount.subpath for mount in definition.volume_mounts),
}

#: Field of a route -> the feature that a router needs to serve a route that sets it.
_FEATURE_BY_ROUTE_FIELD: Mapping[str, str] = {
    "proxy_protocol": "proxy-protocol",
    **dict.fromkeys(
        (
            *("https_redirect", "hsts_ms", "redirect_to", "sticky", "compress", "strip_prefix"),
            *("request_headers", "response_headers", "timeout_ms", "websocket_timeout_ms"),
            *("max_body_mb", "protocol", "basic_auth_secret", "allow_from", "rate_limit"),
            *("error_pages", "close_connections"),
        ),
        ROUTE_OPTIONS,
    ),
}

#: The features that the nodes of this release report.
CELL_FEATURES = frozenset(
    {
        *_FEATURE_BY_FIELD.values(),
        *(VOLUME_REFILLS, SAVED_FILES),
        *_PREDICATE_BY_FEATURE,
        *(EXEC_OVERRIDES, PORT_FORWARD, HOST_ACCESS, GRANTS, ROUTE_OPTIONS, PORT_FILTER),
        *(DETACHED_EXEC, FILE_CONTENT, NESTED_IMAGE_VOLUMES, CONFINED_DOMAINS, API_SOCKET),
        *(FILE_EDITS, BACKGROUND_PROCESSES, DEFAULT_ISOLATION, LOCAL_BACKUPS),
    }
)
ROUTER_FEATURES = frozenset({*_FEATURE_BY_ROUTE_FIELD.values(), CANARY_SHARE})
#: A router reports this if it reserves the host name of the dashboard.
DASHBOARD_ROUTE = "dashboard"

# For 0.6 only: its members assume these for a cell of format 3, and all must decide alike.
_FORMAT_3_CELL_FEATURES = frozenset(
    {
        *("container-options", "secrets", "mounts", "egress-rules", "action-trees"),
        *("run-before", "standard-input", "port-options", "grpc-and-plugin-checks"),
    }
)


def used_by(definition: Definition) -> list[str]:
    """Return the features that a cell needs to run this workload, sorted."""
    names = (field.name for field, _ in definition.ListFields())
    used = {_FEATURE_BY_FIELD[name] for name in names if name in _FEATURE_BY_FIELD}
    used.update(
        feature for feature, is_used in _PREDICATE_BY_FEATURE.items() if is_used(definition)
    )
    return sorted(used)


def needed_for_placement(needs: PlacementNeeds, domain: Domain | None) -> tuple[str, ...]:
    """Return the features that a cell needs for a workload of this domain."""
    is_confined = domain is not None and domain.confined
    return (*needs.features, CONFINED_DOMAINS) if is_confined else tuple(needs.features)


def cell_features(cell: Cell) -> frozenset[str]:
    """Return the features that the replicated rules assume for a cell.

    For 0.6 only: its members still register cells of formats 2 and 3, which report no features.
    Only a cell of format 3 reports its `os`.
    """
    if cell.features:
        return frozenset(cell.features)
    return _FORMAT_3_CELL_FEATURES if cell.os else frozenset()


def missing_features_reason(supported: Collection[str], used: Iterable[str]) -> str:
    """Return why a cell cannot run a workload that uses these features, or "" if it can."""
    missing = sorted(feature for feature in used if feature not in supported)
    if missing and FILE_LAYERS in supported and {OUTPUT_IMAGES, CACHE_MOUNTS}.issuperset(missing):
        return f"has no backend that supports {', '.join(missing)}: use runc or docker"
    return f"runs a version of diegod without {', '.join(missing)}: upgrade it" if missing else ""


def unsupported_fields(fields: Iterable[str], supported: Collection[str]) -> list[str]:
    """Return the route fields that a router with the `supported` features would ignore."""
    return [
        name
        for name in fields
        if name in _FEATURE_BY_ROUTE_FIELD and _FEATURE_BY_ROUTE_FIELD[name] not in supported
    ]
