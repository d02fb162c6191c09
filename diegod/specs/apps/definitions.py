"""Converts a release to the definitions of its LRPs and tasks. Pure.

The release sets an LRP's image, command, variables and secrets. It sets the number of instances,
the sizes, checks, volumes, routes and backend only where they differ from the previous release.
Everything else that was set on the LRP is retained, also for a removed process type that returns.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence

from diegod.models import limits
from diegod.models.definitions.backend_choice import chosen_backend
from diegod.models.definitions.repeated_fields import put_by_key, remove_where
from diegod.models.lifecycle.apps import lrp_name
from diegod.models.validation.defaults import fill_defaults
from diegod.specs.apps.config import known_process, process_of
from diegod.specs.apps.copy_access import protect_copy
from diegod.specs.apps.declared_settings import mount_path
from diegod.specs.apps.memory import APP_MEMORY_MB, AppMemory, has_reduced_reservation, set_memory
from diegod.specs.apps.process_checks import check_definition, checks_port
from diegod.specs.apps.procfile import WEB
from diegod.specs.apps.profile_scripts import profile_prefix
from diegod.specs.apps.shell_commands import run_action
from diegod.specs.apps.web_routes import AppIngress, set_exposure, web_routes
from diegod.v1.app_pb2 import AppConfig, AppProcess, Release
from diegod.v1.definition_pb2 import (
    Action,
    CheckDefinition,
    HttpRoute,
    LrpDefinition,
    Routes,
    RunAction,
    SecretReference,
    TaskDefinition,
    UpdatePolicy,
    VolumeMount,
)
from diegod.v1.record_pb2 import DesiredLrp

APP_PORT = 8080
RELEASE_TIMEOUT_MS = limits.HOUR_MS
DOCKERFILE_BUILDER = "dockerfile"

_STOP_TIMEOUT_MS = 30_000
#: A new instance is healthy before an old one stops, so that one instance is enough. A finished
#: update is not watched: a later rollback of one LRP would mix two releases.
_UPDATE = UpdatePolicy(order=UpdatePolicy.START_FIRST, max_unavailable=0, max_crashes=2, watch_ms=0)
#: `web` has passed a check by then. Other processes have none, and get the longer default.
_WEB_MIN_HEALTHY_MS = 2000
#: Of several exposed ports, these are the most likely to serve HTTP.
_HTTP_PORTS = (APP_PORT, 80, 8000, 3000, 5000)
#: What a task needs to reach the same files and services as the app's LRP.
_INHERITED = ("networks", "egress_rules", "extra_hosts", "placement_tags", "volume_mounted_files")


def has_own_image(release: Release) -> bool:
    """Whether the user made the image, so that its EXPOSE applies and it may lack a shell."""
    return release.builder in ("", DOCKERFILE_BUILDER)


def lrp_definitions(
    release: Release,
    *,
    present: Mapping[str, DesiredLrp] | None = None,
    previous: AppConfig | None = None,
    exposed_ports: Sequence[int] = (),
    ingress: AppIngress | None = None,
    flags: AppConfig | None = None,
    memory: AppMemory | None = None,
) -> dict[str, LrpDefinition]:
    """Return the definition of each process type. Desire them with `by_name`.

    `present`: the app's LRPs with their definitions, by name. `previous`: the configuration of the
    current release. `flags`: settings that apply even if the previous release has them too.
    `memory`: the default for a new process type.
    """
    memory = memory or AppMemory()
    previous, flags, ingress = (
        previous or AppConfig(),
        flags or AppConfig(),
        ingress or AppIngress(),
    )
    removed = {each.process.type: each for each in previous.removed_processes}
    definitions = {}
    for process in release.config.processes:
        name, volumes = lrp_name(release.app, process.type), previous.volumes
        lrp = (present or {}).get(name) or DesiredLrp()
        backend = release.config.backend
        keeps_backend = lrp.HasField("definition") and backend == previous.backend
        if not lrp.HasField("definition") and (last := removed.get(process.type)):
            lrp = DesiredLrp(definition=last.definition, instances=last.definition.instances)
            lrp.definition.process_guid, lrp.definition.name, volumes = name, "", last.volumes
        before = known_process(previous, process.type) if lrp.HasField("definition") else None
        definition = _base(release, process, lrp, memory)
        if backend and (flags.backend or not keeps_backend):
            _set_backend(definition, backend)
        _set_sizes(definition, process, before, memory)
        if given := process_of(flags, process.type):
            _set_sizes(definition, given, None, memory)
        now, old = _mounts(release.config.volumes, process), _mounts(volumes, before)
        _set_mounts(definition, now, old, is_new=before is None)
        put_by_key(definition.volume_mounts, flags.volumes, mount_path)
        if process.type == WEB:
            routes = web_routes(release.config, previous, lrp, ingress)
            definition.ClearField("routes")
            if routes.http or routes.tcp:
                definition.routes.CopyFrom(routes)
        port = _port(release, exposed_ports if has_own_image(release) else ())
        _set_port_and_checks(definition, process, before, port, release.config)
        if process.type == WEB:
            set_exposure(definition, release.config, previous, ingress)
            protect_copy(definition, release.config, previous, lrp.definition.routes)
        fill_defaults(definition)
        definitions[process.type] = definition
    return definitions


def release_task(
    release: Release, *, guid: str, like: LrpDefinition | None = None
) -> TaskDefinition | None:
    """Return the task of the release command, if there is one.

    `like`: the LRP whose memory, volumes and networks the task gets, usually that of `web`.
    """
    if not release.config.release_command:
        return None
    task = _task(release, guid, _run(release, release.config.release_command), like)
    task.execution_timeout_ms = RELEASE_TIMEOUT_MS
    return task


def one_off_task(
    release: Release,
    command: Sequence[str],
    *,
    guid: str,
    like: LrpDefinition | None = None,
    added: Iterable[str] = (),
) -> TaskDefinition:
    """Return the task of `app run`. A single word is a process type or a shell command.

    `added`: the names of the variables that the caller will add.
    """
    if len(command) != 1:
        line = profile_prefix(release.config) + shlex.join(command)
    elif process := process_of(release.config, command[0]):
        line = process.command
    else:
        line = profile_prefix(release.config) + command[0]
    return _task(release, guid, _run(release, line, *added, is_attached=True), like)


def scheduled_task(release: Release, command: str, *, like: LrpDefinition | None) -> TaskDefinition:
    """Return the task of a schedule's shell command, without a guid."""
    line = profile_prefix(release.config) + command
    return _task(release, "", _run(release, line), like)


def _run(release: Release, command: str, *added: str, is_attached: bool = False) -> RunAction:
    return run_action(
        command,
        may_lack_shell=has_own_image(release),
        is_attached=is_attached,
        variables=[*_variable_names(release.config), *added],
    )


def _variable_names(config: AppConfig) -> list[str]:
    return [*config.environment_variables, *(each.environment_variable for each in config.secrets)]


def _base(
    release: Release, process: AppProcess, lrp: DesiredLrp, memory: AppMemory
) -> LrpDefinition:
    definition = LrpDefinition(stop_timeout_ms=_STOP_TIMEOUT_MS, update=_UPDATE)
    if lrp.HasField("definition"):
        definition.CopyFrom(lrp.definition)
        definition.instances = lrp.instances
        memory.apply_quota(definition)
    else:
        definition.process_guid = lrp_name(release.app, process.type)
        memory.apply(definition)
        if process.type == WEB:
            definition.update.min_healthy_ms = _WEB_MIN_HEALTHY_MS
    for name in ("environment_variables", "secrets", "sidecars"):
        definition.ClearField(name)
    _set_release(definition, release)
    run = _run(release, process.command)
    run.user, run.dir = definition.action.run.user, definition.action.run.dir
    definition.action.run.CopyFrom(run)
    for sidecar in process.sidecars:
        run = run_action(sidecar.command, variables=_variable_names(release.config))
        definition.sidecars.add(name=sidecar.name, action=Action(run=run))
    return definition


def _set_release(definition: LrpDefinition | TaskDefinition, release: Release) -> None:
    definition.app, definition.domain = release.app, release.domain
    definition.rootfs = release.image
    definition.environment_variables.update(release.config.environment_variables)
    definition.secrets.extend(release.config.secrets)


def _set_backend(definition: LrpDefinition | TaskDefinition, given: str) -> None:
    if (backend := chosen_backend(given)) != definition.container.backend:
        definition.container.backend = backend
        if not definition.container.ByteSize():
            definition.ClearField("container")


def _set_sizes(
    definition: LrpDefinition, process: AppProcess, before: AppProcess | None, memory: AppMemory
) -> None:
    for name in ("instances", "memory_mb", "disk_mb", "start_timeout_ms", "stop_timeout_ms"):
        now = getattr(process, name) if process.HasField(name) else None
        old = getattr(before, name) if before and before.HasField(name) else None
        if now == old:
            continue
        if name == "memory_mb":
            (memory if now is None else AppMemory(now, now)).apply(definition)
        elif now is not None:
            setattr(definition, name, now)
        elif name not in ("instances", "stop_timeout_ms"):
            definition.ClearField(name)
    before = before or AppProcess()
    if process.HasField("autoscale") and process.autoscale != before.autoscale:
        definition.autoscale.CopyFrom(process.autoscale)
    is_new = not before.HasField("update_order") or process.update_order != before.update_order
    if (
        process.HasField("update_order")
        and is_new
        and process.update_order != definition.update.order
    ):
        definition.update.order = process.update_order
        definition.update.ClearField("max_unavailable")  # its default depends on the order


def _mounts(of_app: Sequence[VolumeMount], process: AppProcess | None) -> list[VolumeMount]:
    mounts = [*of_app]
    put_by_key(mounts, process.volumes if process else (), mount_path)
    return mounts


def _set_mounts(
    definition: LrpDefinition, now: list[VolumeMount], old: list[VolumeMount], *, is_new: bool
) -> None:
    remove_where(definition.volume_mounts, lambda each: each in old and each not in now)
    put_by_key(definition.volume_mounts, [x for x in now if is_new or x not in old], mount_path)


def _port(release: Release, exposed: Sequence[int]) -> int:
    given = release.config.environment_variables.get("PORT", "")
    if (
        given.isascii()
        and given.isdigit()
        and len(given) <= 5
        and 0 < int(given) <= limits.PORT_MAX
    ):
        return int(given)
    return next((each for each in _HTTP_PORTS if each in exposed), min(exposed, default=APP_PORT))


def _set_port_and_checks(
    definition: LrpDefinition,
    process: AppProcess,
    before: AppProcess | None,
    port: int,
    config: AppConfig,
) -> None:
    is_web = process.type == WEB
    is_worker = config.no_route and process.health_check == AppProcess.PROCESS
    listens = (is_web and not is_worker) or checks_port(process) or definition.HasField("routes")
    sets_port = any(each.environment_variable == "PORT" for each in definition.secrets)
    if (is_web or listens) and not sets_port:
        definition.environment_variables["PORT"] = str(port)
    has_moved = listens and _set_first_port(definition, port)
    serves_http = is_web and _serves_http(definition.routes, config)

    def checks_of(each: AppProcess) -> CheckDefinition:
        return check_definition(each, port if listens else 0, serves_http=serves_http)

    checks = checks_of(process)
    if before is None or has_moved or checks != checks_of(before):
        definition.ClearField("check_definition")
        if checks.ByteSize():
            definition.check_definition.CopyFrom(checks)
    elif not serves_http and definition.check_definition.startup_checks:
        _remove_first_response_check(definition, process, port)


def _remove_first_response_check(definition: LrpDefinition, process: AppProcess, port: int) -> None:
    """The process no longer has an HTTP/1 route, so it may not respond to that check."""
    default = LrpDefinition(check_definition=check_definition(process, port, serves_http=True))
    fill_defaults(default)
    if definition.check_definition.startup_checks == default.check_definition.startup_checks:
        definition.check_definition.ClearField("startup_checks")


def _set_first_port(definition: LrpDefinition, port: int) -> bool:
    """Make `port` the first port, with the routes to it. Return whether that was a change."""
    old = definition.ports[0].container_port if definition.ports else 0
    if old == port:
        return False
    others = [each for each in definition.ports[1:] if each.container_port != port]
    del definition.ports[:]
    definition.ports.add(container_port=port)
    definition.ports.extend(others)
    for http in definition.routes.http:
        http.port = port if http.port == old else http.port
    for tcp in definition.routes.tcp:
        tcp.port = port if tcp.port == old else tcp.port
    return True


def _serves_http(routes: Routes, config: AppConfig) -> bool:
    if routes.http:
        return any(each.protocol == HttpRoute.HTTP1 for each in routes.http)
    return not routes.tcp and not config.no_route


def _task(
    release: Release, guid: str, run: RunAction, like: LrpDefinition | None
) -> TaskDefinition:
    task = TaskDefinition(task_guid=guid, action=Action(run=run), memory_mb=APP_MEMORY_MB)
    _set_release(task, release)
    for secret in task.secrets:
        secret.on_change = SecretReference.NOTHING
    _set_backend(task, release.config.backend if like is None else like.container.backend)
    if like is not None:
        limit_mb = APP_MEMORY_MB if has_reduced_reservation(like) else 0
        set_memory(task, like.memory_mb or APP_MEMORY_MB, limit_mb)
        task.action.run.user, task.action.run.dir = like.action.run.user, like.action.run.dir
        task.volume_mounts.extend(like.volume_mounts)
        for name in _INHERITED:
            getattr(task, name).extend(getattr(like, name))
    elif release.config.processes:  # a first push can fail before it has an LRP
        first = release.config.processes[0]
        task.memory_mb = first.memory_mb or APP_MEMORY_MB
        task.volume_mounts.extend(_mounts(release.config.volumes, first))
    return task
