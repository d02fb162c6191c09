"""Converts a service's CPU and process limits, replica count, placement and update policy."""

from collections.abc import Callable

from diegod.models import limits
from diegod.models.definitions.rows import lrp_row
from diegod.models.lifecycle.retirement import ignored_start_first
from diegod.specs.compose import memory
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeList,
    ComposeMap,
    ComposePart,
    listed,
    mapping,
    named,
)
from diegod.specs.compose.networking.names import endpoint_mode
from diegod.specs.compose.restarts import restart_policy
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, UpdatePolicy

_IN_TASK = "does not apply to a task, which runs once in one container"
_JOBS = ("replicated-job", "global-job")


def cpus(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.container.cpu_percent = values.cpu_percent(part)


def cpu_shares(service: ComposeService, part: ComposePart, path: str) -> None:
    """Read `cpu_shares`. The default is 1024 (or 0) in Docker, and 50 here."""
    shares = values.count(part) or 1024
    service.definition.cpu_weight = min(100, max(1, round(shares * 50 / 1024)))


def pids(service: ComposeService, part: ComposePart, path: str) -> None:
    given = values.number(part)
    service.definition.max_pids = given if given >= 0 else limits.PIDS_MAX


def shm_size(service: ComposeService, part: ComposePart, path: str) -> None:
    if size_mb := values.size_mb(part):  # 0 is the default
        service.definition.container.shm_mb = size_mb


def ulimits(service: ComposeService, part: ComposePart, path: str) -> None:
    for name, value in mapping(part).members.items():
        if isinstance(value, ComposeMap):
            soft, hard = value.get("soft"), value.get("hard")
            either = soft or hard
            if either is None:
                raise ComposeError(f"{name} must set `soft` or `hard`", value.place)
            if soft and hard and values.number(soft) != values.number(hard):
                service.definition.container.hard_ulimits[name] = values.number(hard)
            value = either
        service.definition.container.ulimits[name] = values.number(value)


def cap_add(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.container.add_capabilities.extend(values.texts(part))


def cap_drop(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.container.drop_capabilities.extend(values.texts(part))


def group_add(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.container.groups.extend(values.texts(part))


def read_only(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.container.read_only_root = values.truth(part)


def init(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.container.init = values.truth(part)


def instances(service: ComposeService, part: ComposePart, path: str) -> None:
    given = values.count(part)
    if isinstance(service.definition, LrpDefinition):
        service.definition.instances = given
    elif given != 1:
        service.left_out(part, path, _IN_TASK)


def deploy(service: ComposeService, part: ComposePart, path: str) -> None:
    others = service.each(mapping(part).members, _DEPLOY, path)
    for name in others:
        found = mapping(part).members[name]
        service.left_out(found, f"{path}.{name}", "diegod has no equivalent")


def _resources(service: ComposeService, part: ComposePart, path: str) -> None:
    for name in ("limits", "reservations"):
        given = mapping(part).get(name)
        if given is None:
            continue
        here = f"{path}.{name}"
        readers = _LIMITS if name == "limits" else _RESERVATIONS
        for other in service.each(mapping(given).members, readers, here):
            hint = "not supported: pass a GPU with `devices`, and select cells with `placement`"
            if not other.startswith("x-"):
                value = mapping(given).members[other]
                service.left_out(value, f"{here}.{other}", hint, breaking=True)


def _cpus_reserved(service: ComposeService, part: ComposePart, path: str) -> None:
    service.left_out(
        part, path, "CPU reservations are not supported: use `cpu_shares` to set a relative weight"
    )


def _mode(service: ComposeService, part: ComposePart, path: str) -> None:
    given = values.text(part)
    if given not in ("replicated", "global", *_JOBS):
        raise ComposeError(
            f'"{given}" is not one of replicated, global, replicated-job, global-job', part.place
        )
    if given == "global" and isinstance(service.definition, LrpDefinition):
        service.definition.mode = LrpDefinition.GLOBAL
    elif given == "global-job":
        service.changed(part, path, "runs as one task on one cell, not on every cell")


def _into(message: object, name: str, read: Callable[[ComposePart], int]) -> ServiceFieldReader:
    def reader(service: ComposeService, part: ComposePart, path: str) -> None:
        setattr(message, name, read(part))

    return reader


def _update_config(service: ComposeService, part: ComposePart, path: str) -> None:
    if isinstance(service.definition, TaskDefinition):
        service.left_out(part, path, _IN_TASK)
        return
    update = service.definition.update
    readers: dict[str, ServiceFieldReader] = {
        "parallelism": _parallelism,
        "order": _order,
        "failure_action": _failure_action,
        "delay": _into(update, "min_healthy_ms", values.time_ms),
        "monitor": _into(update, "watch_ms", values.time_ms),
    }
    for other in service.each(mapping(part).members, readers, path):
        found = "an update fails as soon as one instance fails"
        service.left_out(mapping(part).members[other], f"{path}.{other}", found)


def _parallelism(service: ComposeService, part: ComposePart, path: str) -> None:
    """Read `parallelism`, where 0 means all instances at once."""
    assert isinstance(service.definition, LrpDefinition)
    service.definition.update.max_in_flight = values.count(part) or limits.INSTANCES_MAX


def _order(service: ComposeService, part: ComposePart, path: str) -> None:
    assert isinstance(service.definition, LrpDefinition)
    given = values.text(part)
    if given not in ("start-first", "stop-first"):
        raise ComposeError(f'"{given}" is not one of start-first, stop-first', part.place)
    order = UpdatePolicy.STOP_FIRST if given == "stop-first" else UpdatePolicy.START_FIRST
    service.definition.update.order = order
    service.start_first = (part, path) if order == UpdatePolicy.START_FIRST else None


def report_ignored_order(service: ComposeService) -> None:
    """Call this when the service's mounts and network mode are final."""
    lrp, given = service.definition, service.start_first
    if given and isinstance(lrp, LrpDefinition) and (note := ignored_start_first(lrp_row(lrp))):
        service.left_out(*given, note)


def _failure_action(service: ComposeService, part: ComposePart, path: str) -> None:
    assert isinstance(service.definition, LrpDefinition)
    given = values.text(part)
    if given == "continue":
        service.changed(
            part, path, "a failed update is paused: continue it with `diegod lrp resume`"
        )
    elif given not in ("pause", "rollback"):
        raise ComposeError(f'"{given}" is not one of pause, rollback, continue', part.place)
    update = service.definition.update
    update.on_failure = UpdatePolicy.ROLLBACK if given == "rollback" else UpdatePolicy.PAUSE


_MACHINE_KEYS = ("node.hostname", "node.id", "node.labels.")


def _placement(service: ComposeService, part: ComposePart, path: str) -> None:
    """Read `placement`. `node.labels.disk == ssd` becomes the tag `disk=ssd`."""
    for name, value in mapping(part).members.items():
        here = f"{path}.{name}"
        if name != "constraints":
            service.left_out(
                value, here, "instances are spread across cells and zones automatically"
            )
            continue
        for number, each in enumerate(listed(value)):
            key, equals, wanted = (word.strip() for word in values.text(each).partition("=="))
            label = key.removeprefix("node.labels.")
            if equals and key == "node.hostname":
                service.definition.placement.cell_id = wanted
            elif equals and label != key:
                tag = f"{label}={wanted}"
                service.definition.placement_tags.append(tag)
                cure = (
                    f"becomes the placement tag {tag}: add it to a cell's `optional_placement_tags`"
                )
                service.changed(each, f"{here}[{number}]", cure)
            else:
                cure = "only node.hostname == VALUE and node.labels.NAME == VALUE are supported"
                excludes_machines = "!=" in key and key.startswith(_MACHINE_KEYS)
                service.left_out(each, f"{here}[{number}]", cure, breaking=excludes_machines)


def _deploy_labels(service: ComposeService, part: ComposePart, path: str) -> None:
    if isinstance(part, ComposeList | ComposeMap) and list(named(part)):
        service.left_out(part, path, "only the service's own `labels` are stored")


_LIMITS: dict[str, ServiceFieldReader] = {"cpus": cpus, "memory": memory.limit, "pids": pids}
_RESERVATIONS: dict[str, ServiceFieldReader] = {
    "cpus": _cpus_reserved,
    "memory": memory.reservation,
}
_DEPLOY: dict[str, ServiceFieldReader] = {
    "mode": _mode,
    "endpoint_mode": endpoint_mode,
    "replicas": instances,
    "resources": _resources,
    "restart_policy": restart_policy,
    "update_config": _update_config,
    "placement": _placement,
    "labels": _deploy_labels,
}
RESOURCE_FIELDS: dict[str, ServiceFieldReader] = {
    "cpus": cpus,
    "cpu_shares": cpu_shares,
    "pids_limit": pids,
    "shm_size": shm_size,
    "ulimits": ulimits,
    "cap_add": cap_add,
    "cap_drop": cap_drop,
    "group_add": group_add,
    "read_only": read_only,
    "init": init,
    "scale": instances,
    "deploy": deploy,
}
