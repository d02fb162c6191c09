"""Builds the scheduling record ("row") of a task, a schedule or an LRP from its definition.

A row has only the few fields that the BBS and the brain need for scheduling. The encoded definition
is stored separately. The BBS state machine (`apply`) sets the row's states, times and revisions.
"""

from diegod.models.arrays.indexes import parse_indexes
from diegod.models.definitions import features
from diegod.models.definitions.actions import disk_mb, memory_mb
from diegod.models.definitions.backend_choice import used_options
from diegod.models.definitions.built_images import platform_constraints
from diegod.models.definitions.image_reference import is_image
from diegod.models.definitions.resource_limits import may_exceed_reservation
from diegod.models.network.network_modes import requested_host_ports, uses_host_network
from diegod.models.network.reachability import network_domains
from diegod.models.network.workload_names import aliases_of
from diegod.models.settings.needed_grants import grants_for_options
from diegod.models.validation.defaults import DEFAULT_MAX_PIDS, DEFAULT_PRIORITY
from diegod.v1 import definition_pb2, record_pb2


def task_row(definition: definition_pb2.TaskDefinition) -> record_pb2.Task:
    """Build the `Task` record from a validated definition whose defaults are filled in."""
    return record_pb2.Task(
        task_guid=definition.task_guid,
        domain=definition.domain,
        state=record_pb2.Task.PENDING,
        needs=_needs(definition),
        start_deadline_ms=definition.start_deadline_ms,
        execution_timeout_ms=definition.execution_timeout_ms,
        retention_ms=definition.retention_ms,
        max_placement_attempts=definition.max_placement_attempts,
        depends_on=definition.depends_on,
        callback=_callback(definition),
        app=definition.app,
        name=definition.name,
        networks=definition.networks,
        array=_array_status(definition.array) if definition.HasField("array") else None,
    )


def _array_status(array: definition_pb2.ArrayDefinition) -> record_pb2.ArrayStatus:
    size = len(parse_indexes(array.indexes))
    return record_pb2.ArrayStatus(size=size, waiting=size, max_running=array.max_running)


def schedule_row(definition: definition_pb2.TaskScheduleDefinition) -> record_pb2.TaskSchedule:
    """Build the `TaskSchedule` record, with a template for the `Task` records of its tasks."""
    steps = [task_row(step.task) for step in definition.steps]
    for row, step in zip(steps, definition.steps, strict=True):
        row.task_guid = step.name
    return record_pb2.TaskSchedule(
        name=definition.name,
        domain=definition.domain,
        cron=definition.cron,
        time_zone=definition.time_zone,
        allow_overlap=definition.allow_overlap,
        late_ms=definition.late_ms,
        parameters=definition.parameters,
        task=None if steps else task_row(definition.task),
        steps=steps,
        max_running=definition.max_running,
        retries=definition.retries,
        retry_backoff_ms=definition.retry_backoff_ms,
    )


def _callback(definition: definition_pb2.TaskDefinition) -> record_pb2.Callback | None:
    if not definition.completion_callback_url:
        return None
    policy = definition.callback_policy
    return record_pb2.Callback(
        url=definition.completion_callback_url,
        annotation=definition.annotation,
        backoff_ms=policy.backoff_ms,
        max_backoff_ms=policy.max_backoff_ms,
        give_up_after_ms=policy.give_up_after_ms,
    )


def lrp_row(definition: definition_pb2.LrpDefinition) -> record_pb2.DesiredLrp:
    """Build the `DesiredLrp` record from a validated definition whose defaults are filled in."""
    return record_pb2.DesiredLrp(
        process_guid=definition.process_guid,
        domain=definition.domain,
        instances=definition.instances,
        needs=_needs(definition),
        crash_policy=definition.crash_policy,
        mode=definition.mode,
        update=definition.update,
        depends_on=definition.depends_on,
        ports=definition.ports,
        routes=definition.routes if definition.HasField("routes") else None,
        name=definition.name,
        aliases=aliases_of(definition),
        app=definition.app,
        autoscale=definition.autoscale if definition.HasField("autoscale") else None,
        networks=definition.networks,
        dns_mode=definition.dns_mode,
        automatic_hostname=(
            definition.automatic_hostname if definition.HasField("automatic_hostname") else None
        ),
    )


def _needs(
    definition: definition_pb2.TaskDefinition | definition_pb2.LrpDefinition,
) -> record_pb2.PlacementNeeds:
    needs = record_pb2.PlacementNeeds(
        rootfs_provider=rootfs_provider(definition.rootfs),
        priority=_priority(definition),
        preempt=definition.preempt,
        image=definition.rootfs if is_image(definition.rootfs) else "",
    )
    resources = needs.resources
    resources.memory_mb, resources.disk_mb = memory_mb(definition), disk_mb(definition)
    resources.containers = 1
    if definition.HasField("container"):
        resources.cpu_percent = definition.container.cpu_percent
        needs.may_exceed_memory = may_exceed_reservation(definition)
        needs.network_of = definition.container.network_of
        needs.host_network = uses_host_network(definition)
        needs.backend = definition.container.backend
        needs.backend_options.extend(used_options(definition))
    if definition.max_pids != DEFAULT_MAX_PIDS:
        resources.pids = definition.max_pids
    if isinstance(definition, definition_pb2.LrpDefinition):
        needs.host_ports.extend(filter(None, requested_host_ports(definition)))
        needs.published_ports.extend(definition.published_ports)
    if definition.placement_tags:
        needs.placement_tags.extend(sorted(definition.placement_tags))
    if definition.HasField("placement"):
        placement = definition.placement
        needs.strategy, needs.cell_id = placement.strategy, placement.cell_id
        needs.max_per_cell, needs.max_per_zone = placement.max_per_cell, placement.max_per_zone
        needs.constraints.extend(placement.constraints)
        needs.preferences.extend(placement.preferences)
        needs.parameters.update(placement.parameters)
    if constraints := platform_constraints(definition.rootfs):
        needs.constraints.extend(constraints)
    if definition.volume_mounts:
        needs.host_folders.extend(_host_folders(definition))
        needs.volumes.extend(_volumes(definition))
        needs.writes_host_path = isinstance(definition, definition_pb2.LrpDefinition) and any(
            use.written and use.folder.startswith("/") for use in needs.host_folders
        )
    if definition.HasField("container") and (grants := grants_for_options(definition.container)):
        needs.grants.extend(sorted({*map(str, grants)}))
        needs.grant_domain = definition.domain
    if definition.networks:
        needs.network_domains.extend(network_domains(definition.domain, definition.networks))
    needs.features.extend(features.used_by(definition))
    return needs


def _volumes(
    definition: definition_pb2.TaskDefinition | definition_pb2.LrpDefinition,
) -> list[record_pb2.VolumeUse]:
    return [
        record_pb2.VolumeUse(
            volume=mount.volume,
            per_instance=mount.per_instance,
            written=not mount.read_only,
            domain=definition.domain,
            index=mount.index,
            no_locks=mount.no_locks,
        )
        for mount in definition.volume_mounts
        if mount.HasField("volume")
    ]


def _priority(
    definition: definition_pb2.TaskDefinition | definition_pb2.LrpDefinition,
) -> int | None:
    """Return the priority to store. The default priority is omitted, as in earlier releases."""
    is_default = not definition.HasField("priority") or definition.priority == DEFAULT_PRIORITY
    return None if is_default else definition.priority


def _host_folders(
    definition: definition_pb2.TaskDefinition | definition_pb2.LrpDefinition,
) -> list[record_pb2.HostFolderUse]:
    return [
        record_pb2.HostFolderUse(
            folder=mount.host_folder, written=not mount.read_only, domain=definition.domain
        )
        for mount in definition.volume_mounts
        if mount.HasField("host_folder")
    ]


def rootfs_provider(rootfs: str) -> str:
    """Return the provider that a cell must offer for this rootfs.

    For a preloaded rootfs, the provider is the full name ("preloaded:busybox"). For any other
    rootfs, it is the scheme ("dir").
    """
    scheme = rootfs.partition(":")[0]
    return rootfs if scheme == "preloaded" else scheme
