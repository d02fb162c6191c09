"""The fields of a workload that a commit may choose. Pure.

This is an allow-list: every other field must remain as an operator has set it, also one that a
later release adds. The caller checks the images, secrets, volumes and routes.
"""

from collections.abc import Iterator, Sequence
from copy import deepcopy

from google.protobuf.message import Message

from diegod.models.settings.grants import BUILDER_CAPABILITY
from diegod.models.validation.defaults import DEFAULT_PRIORITY, fill_defaults
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, VolumeMount

_SHARED = (
    "domain app rootfs action environment_variables secrets volume_mounts memory_mb disk_mb "
    "stop_timeout_ms container"
)
_OF_CONTAINER = "memory_limit_mb oom_score_adj"
_OF_LRP = (
    f"{_SHARED} process_guid name instances sidecars ports routes automatic_hostname metric_tags "
    "check_definition start_timeout_ms drain_ms update autoscale"
)
_OF_TASK = (
    f"{_SHARED} task_guid annotation cpu_weight max_pids priority placement placement_tags "
    "start_deadline_ms execution_timeout_ms retention_ms result_file output_image "
    "volume_mounted_files"
)


def denied_lrp_fields(
    given: LrpDefinition, present: LrpDefinition | None, backend: str | None = None
) -> Iterator[str]:
    """List the LRP's changed fields that a commit may not set.

    `present` is the process type's last definition. An LRP without an app is a database.
    `backend` is the one that an operator has chosen for the app, or None if that does not apply.
    """
    new, old = deepcopy(given), deepcopy(present or LrpDefinition(rootfs=given.rootfs))
    fill_defaults(new)
    fill_defaults(old)
    if new.app and backend is not None and (present is None or new.container.backend == backend):
        old.container.backend = backend
    fields, options = _OF_LRP, _OF_CONTAINER
    if not new.app:
        fields += " crash_policy volume_mounted_files"
        options += " shm_mb drop_capabilities"
    yield from _differences(new, old, fields)
    yield from _differences(new.container, old.container, options)
    known = [old.action, *(each.action for each in old.sidecars)]
    for action in (new.action, *(each.action for each in new.sidecars)):
        if not action.HasField("run") and action not in known:
            yield "action"
    if not all(_is_private(each) or each in old.volume_mounts for each in new.volume_mounts):
        yield "volume_mounts"
    if {each.host_port for each in new.ports} - {0, *(each.host_port for each in old.ports)}:
        yield "host_port"


def denied_task_fields(
    given: TaskDefinition, lrps: Sequence[LrpDefinition], source_layer: str, backend: str = ""
) -> Iterator[str]:
    """List the task's fields that a commit may not set.

    A task may have the networks, the mounts and the backend of the app's LRPs, or `backend`.
    """
    new, plain = deepcopy(given), TaskDefinition(rootfs=given.rootfs)
    fill_defaults(new)
    fill_defaults(plain)
    for name in ("networks", "egress_rules", "extra_hosts"):
        if any(getattr(new, name) == getattr(each, name) for each in lrps):
            new.ClearField(name)
    if new.container.backend in (backend, *(each.container.backend for each in lrps)):
        plain.container.backend = new.container.backend
    yield from _differences(new, plain, _OF_TASK)
    options = _OF_CONTAINER
    if new.container.user_namespace and new.container.add_capabilities == [BUILDER_CAPABILITY]:
        options += " user_namespace add_capabilities allow_new_privileges"
    yield from _differences(new.container, plain.container, options)
    if not new.action.HasField("run"):
        yield "action"
    if new.priority > DEFAULT_PRIORITY:
        yield "priority"
    for mount in new.volume_mounts:
        is_own = mount.cache in (f"build-{new.app}", f"dockerfile-{new.app}")
        is_own |= bool(mount.image) or (bool(mount.layer) and mount.layer == source_layer)
        if not (is_own or _is_private(mount) or any(mount in x.volume_mounts for x in lrps)):
            yield "volume_mounts"


def _is_private(mount: VolumeMount) -> bool:
    return mount.WhichOneof("source") in ("volume", "tmpfs", "ephemeral") and not mount.seed_layer


def _differences(new: Message, old: Message, free: str) -> Iterator[str]:
    names = {field.name for each in (new, old) for field, _ in each.ListFields()}
    return (x for x in sorted(names - {*free.split()}) if getattr(new, x) != getattr(old, x))
