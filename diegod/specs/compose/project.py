"""Converts a Compose project to documents, volumes, secrets and images to build.

A service becomes an LRP, or a task if it is a job (see `start_order`).
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from diegod.models.errors import Problem
from diegod.models.hints.did_you_mean import unknown
from diegod.models.logs.owners import COMPOSE_SERVICE_TAG
from diegod.models.validation import admission
from diegod.specs.compose.builds import BUILD_FIELDS, share_builds
from diegod.specs.compose.checks import CHECK_FIELDS, set_default_check
from diegod.specs.compose.configs import CONFIG_FIELDS, secret_name, secret_value
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.extension import EXTENSION, read_extension
from diegod.specs.compose.files.model import ComposeModel
from diegod.specs.compose.files.parts import (
    ComposeMap,
    ComposePart,
    ComposePlace,
    ComposeText,
    mapping,
)
from diegod.specs.compose.files.schema import DOCUMENT, SERVICE
from diegod.specs.compose.host_options import HOST_OPTION_FIELDS
from diegod.specs.compose.memory import MEMORY_FIELDS, complete_memory
from diegod.specs.compose.networking.docker_socket import report_proxy_routes
from diegod.specs.compose.networking.names import NAME_FIELDS, add_alias, add_links, report_networks
from diegod.specs.compose.networking.network_modes import NETWORK_MODE_FIELDS, apply_network_modes
from diegod.specs.compose.networking.ports import NETWORK_FIELDS, add_exposed_ports
from diegod.specs.compose.networking.unreachable_hosts import report_unreachable_hosts
from diegod.specs.compose.program import PROGRAM_FIELDS
from diegod.specs.compose.resources import RESOURCE_FIELDS, report_ignored_order
from diegod.specs.compose.restarts import RESTART_FIELDS, prevent_repeated_runs, set_default_restart
from diegod.specs.compose.service import (
    ComposeService,
    ComposeSurroundings,
    ComposeVolume,
    ImageBuild,
    ServiceFieldReader,
)
from diegod.specs.compose.start_order import StartOrder
from diegod.specs.compose.storage.mounts import MOUNT_FIELDS
from diegod.specs.compose.storage.named_volumes import check_volume_names, convert_tmpfs_volumes
from diegod.specs.compose.storage.volume_extension import read_volume_options
from diegod.specs.compose.storage.volumes_from import mark_shared
from diegod.specs.compose.unsupported import (
    LEFT_OUT,
    READ_ELSEWHERE,
    report_nested_keys,
    report_static_addresses,
)
from diegod.specs.compose.valid_names import valid_name
from diegod.specs.expansion import ExpansionError
from diegod.v1.definition_pb2 import Dependency, LrpDefinition, TaskDefinition, VolumeDefinition
from diegod.world.text_files import is_blank

#: These tags mark a project's records, so that services removed from its file can be found.
PROJECT_TAG, SERVICE_TAG = "compose.project", COMPOSE_SERVICE_TAG
#: The router ports that the file requests. A later version of the file can remove them.
PORTS_TAG = "compose.ports"
#: Marks a service whose ports are those that its image exposes.
EXPOSED_TAG = "compose.exposed"

SERVICE_FIELDS: dict[str, ServiceFieldReader] = {
    **BUILD_FIELDS,
    **PROGRAM_FIELDS,
    **RESOURCE_FIELDS,
    **MEMORY_FIELDS,
    **RESTART_FIELDS,
    **NETWORK_FIELDS,
    **NETWORK_MODE_FIELDS,
    **NAME_FIELDS,
    **CHECK_FIELDS,
    **MOUNT_FIELDS,
    **HOST_OPTION_FIELDS,
    **CONFIG_FIELDS,
}
_FIRST = ("image", "build")  # read first, because other readers depend on them
_TOP = ("services", "volumes", "secrets", "configs", "networks", "name", "version", "include")


@dataclass(frozen=True)
class ComposeProject:
    """The converted project. None of it may be stored if any field is rejected."""

    name: str
    log: ConversionReport
    services: tuple[ComposeService, ...] = ()
    dependencies: Mapping[str, tuple[Dependency, ...]] = field(default_factory=dict)
    secrets: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    all_services: tuple[str, ...] = ()  # including those of inactive profiles
    #: For each service, the services whose update or restart also restarts it.
    restarts_with: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    unselected: tuple[ComposeService, ...] = ()  # active, but not deployed by this command
    #: The `x-diegod` of volumes, by their names in the cluster.
    volume_options: Mapping[str, VolumeDefinition] = field(default_factory=dict)

    @property
    def volumes(self) -> tuple[ComposeVolume, ...]:
        """The volumes that the services mount, each once, including external ones."""
        mounted = {name: each for s in self.services for name, each in s.volumes.items()}
        return tuple(mounted.values())

    @property
    def builds(self) -> list[ImageBuild]:
        """The distinct image builds. Several services can run the same image."""
        return list(dict.fromkeys(each.build for each in self.services if each.build))


def convert_project(model: ComposeModel) -> ComposeProject:
    """Convert all active services, whichever are selected: a service's definition depends on the
    others. Never raises for bad input: the log has the errors."""
    if model.file_names and model.name:
        with suppress(ExpansionError), model.log.refusing(model.document.place, ""):
            return _Project(model).read(model.active)
    return ComposeProject(model.name, model.log)


class _Project:
    def __init__(self, model: ComposeModel) -> None:
        self._name = model.name
        self._whole = model.document
        self._log = model.log
        self._selected = model.selected
        self._services = model.section("services")
        parts = {
            kind: model.section(kind) for kind in ("volumes", "configs", "secrets", "networks")
        }
        self._around = ComposeSurroundings(
            model.name,
            model.files,
            model.variables,
            directory=model.directory,
            options=model.options,
            **parts,
        )

    def read(self, kept: Mapping[str, ComposePart]) -> ComposeProject:
        self._top()
        if not self._services.members and not self._log.of(Conversion.REFUSED):
            self._log.add(
                self._whole.place, "services", Conversion.REFUSED, "no services are defined"
            )
        fields = {}
        for name, part in kept.items():
            with self._log.refusing(self._services.keys[name], f"services.{name}"):
                fields[name] = mapping(part)
        order = StartOrder(fields, self._services, self._log)
        services = {
            name: self._service(name, each, order.job_reason(name)) for name, each in fields.items()
        }
        add_links(services)
        apply_network_modes(services)
        report_unreachable_hosts(services)
        mark_shared(services)
        convert_tmpfs_volumes(services.values())
        share_builds(services.values())
        report_proxy_routes(services, self._selected)
        report_static_addresses(services.values())
        self._check_unique_names(services.values())
        dependencies = order.dependencies(services)
        for each in services.values():
            self._admit(each)
            if not self._log.refuses(each.path):
                report_ignored_order(each)
            report_nested_keys(each.fields, SERVICE, each.path, "", self._log)
        for kind in ("volumes", "secrets", "configs", "networks"):
            declared = getattr(self._around, kind)
            report_nested_keys(declared, DOCUMENT[kind], kind, f"/{kind}", self._log)
        return ComposeProject(
            name=self._name,
            log=self._log,
            services=tuple(services.values()),
            dependencies=dependencies,
            restarts_with=order.restarts_with(),
            secrets=self._secrets(services.values()),
            all_services=tuple(self._services.members),
            volume_options=read_volume_options(self._name, self._around.volumes, self._log),
        )

    def _top(self) -> None:
        report_networks(self._around.networks, self._log)
        for name, place in self._whole.keys.items():
            if name == "kind":
                found = "this looks like a diegod spec, not a Compose file: use `diegod apply`"
                self._log.add(place, name, Conversion.REFUSED, found)
            elif name == "models":
                self._log.add(place, name, Conversion.LEFT_OUT, "diegod runs only containers")
            elif name == EXTENSION and not self._has_extension():  # otherwise it may be an anchor
                self._log.add(
                    place, name, Conversion.LEFT_OUT, "applies only inside a service or a volume"
                )
            elif name not in _TOP and not name.startswith("x-"):
                self._log.add(place, name, Conversion.REFUSED, unknown(name, _TOP))
        check_volume_names(self._name, self._around.volumes, self._log)

    def _has_extension(self) -> bool:
        parts = (*self._services.members.values(), *self._around.volumes.members.values())
        return any(isinstance(each, ComposeMap) and each.get(EXTENSION) for each in parts)

    def _service(self, name: str, fields: ComposeMap, rule: str) -> ComposeService:
        guid = valid_name(name)
        definition: LrpDefinition | TaskDefinition = LrpDefinition(process_guid=guid)
        if rule:
            definition = TaskDefinition(task_guid=guid)
        definition.domain = self._name
        service = ComposeService(name, definition, fields, self._around, self._log)
        place = self._services.keys[name]
        if rule:
            self._log.add(
                place, service.path, Conversion.CHANGED, f"runs once as a task, because {rule}"
            )
        if guid != name:
            resolves = isinstance(definition, LrpDefinition) and not add_alias(definition, name)
            also = f", and {name} is its DNS alias" if resolves else ""
            self._log.add(place, service.path, Conversion.CHANGED, f"is renamed to {guid}{also}")
        definition.action.run.SetInParent()
        definition.container.allow_new_privileges = True  # unless `security_opt` forbids it
        set_default_restart(service)
        set_default_check(service)
        if not fields.get("image") and not fields.get("build"):
            self._log.add(place, service.path, Conversion.REFUSED, "must set `image` or `build`")
        first = {key: fields.members[key] for key in _FIRST if key in fields.members}
        given = {key: part for key, part in {**first, **fields.members}.items() if _counts(part)}
        for other in service.each(given, SERVICE_FIELDS, ""):
            self._other(service, other)
        add_exposed_ports(service)
        read_extension(service)
        complete_memory(service)
        prevent_repeated_runs(service)
        self._tag(service)
        with self._log.refusing(place, service.path):
            self._around.files.budget.spend(definition.ByteSize())
        for key in fields.members:
            is_reported = key == "links" or self._log.told_of(f"{service.path}.{key}")
            if not is_reported and (key == EXTENSION or not key.startswith("x-")):
                self._log.add(fields.keys[key], f"{service.path}.{key}", Conversion.TAKEN)
        return service

    def _check_unique_names(self, services: Iterable[ComposeService]) -> None:
        """Reject services with the same LRP name, such as `a.b` and `a-b`, or `db` and `DB`."""
        first: dict[str, str] = {}
        for each in services:
            if not isinstance(each.definition, LrpDefinition):
                continue
            other = first.setdefault(each.definition.process_guid.lower(), each.name)
            if other != each.name:
                why = f"gets the same LRP name as service {other}: rename one of them"
                self._log.add(self._services.keys[each.name], each.path, Conversion.REFUSED, why)

    def _tag(self, service: ComposeService) -> None:
        definition = service.definition
        definition.metric_tags[PROJECT_TAG] = self._name
        definition.metric_tags[SERVICE_TAG] = service.name
        if isinstance(definition, LrpDefinition) and definition.routes.tcp:
            published = [str(each.external_port) for each in definition.routes.tcp]
            definition.metric_tags[PORTS_TAG] = " ".join(published)

    def _other(self, service: ComposeService, key: str) -> None:
        place, path = service.fields.keys[key], f"{service.path}.{key}"
        if key in LEFT_OUT:
            with self._log.refusing(place, path):
                LEFT_OUT[key].report(service.fields.members[key], path, self._log)
        elif key not in READ_ELSEWHERE and not key.startswith("x-"):
            known = [*SERVICE_FIELDS, *LEFT_OUT, *READ_ELSEWHERE]
            self._log.add(place, path, Conversion.REFUSED, unknown(key, known))

    def _admit(self, service: ComposeService) -> None:
        """Validate the definition, and report each problem at its field in the Compose file."""
        if self._log.refuses(service.path):
            return
        for problem in admission.problems(service.definition):
            place, path = _origin(service, problem)
            self._log.add(place, path, Conversion.REFUSED, f"{problem.path}: {problem.message}")

    def _secrets(self, services: Iterable[ComposeService]) -> dict[str, bytes]:
        found: dict[str, bytes] = {}
        for service in services:
            for name in sorted(service.secrets):
                declared = mapping(self._around.secrets.members[name])
                with self._log.refusing(declared.place, f"secrets.{name}"):
                    value = found[secret_name(declared, name)] = secret_value(
                        service, declared, name
                    )
                    if is_blank(value):
                        empty = "its value is empty: check its file or variable"
                        self._log.add(declared.place, f"secrets.{name}", Conversion.CHANGED, empty)
        return found


def _counts(part: ComposePart) -> bool:
    """Whether the key has a value. A key without one is treated as absent."""
    return not (isinstance(part, ComposeText) and part.text is None)


#: The Compose field that each definition field comes from. Others are reported at the service.
_ORIGINS = {
    "rootfs": "image",
    "environment_variables": "environment",
    "routes.http": EXTENSION,
    "ports": "ports",
    "published_ports": "ports",
    "container.network": "network_mode",
    "extra_hosts": "extra_hosts",
    "networks": "networks",
    "volume_mounts": "volumes",
    "volume_mounted_files": "configs",
    "secrets": "secrets",
    "check_definition": "healthcheck",
    "stop_signal": "stop_signal",
    "stop_timeout_ms": "stop_grace_period",
    "instances": "deploy",
    "autoscale": "x-diegod",
    "update": "deploy",
    "crash_policy": "deploy",
    "placement_tags": "deploy",
    "memory_mb": "mem_limit",
    "container.memory_limit_mb": "mem_limit",
    "container.hard_ulimits": "ulimits",
    "action.run.args": "command",
    "action.run.user": "user",
    "action.run.dir": "working_dir",
    "action.run.path": "entrypoint",
    "container.ulimits": "ulimits",
    "container.add_capabilities": "cap_add",
    "container.drop_capabilities": "cap_drop",
    "container.devices": "devices",
    "container.sysctls": "sysctls",
    "container.groups": "group_add",
    "container.shm_mb": "shm_size",
}


def _origin(service: ComposeService, problem: Problem) -> tuple[ComposePlace, str]:
    for ours, theirs in _ORIGINS.items():
        if problem.path.startswith(ours) and theirs in service.fields.members:
            return service.fields.keys[theirs], f"{service.path}.{theirs}"
    return service.fields.place, service.path
