"""Exports LRP definitions as a Compose file, and lists the fields that Compose cannot express.

Fields at their default are omitted, so the file stays as short as the one it came from. Pure.
"""

import posixpath
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from diegod.models.definitions.image_reference import registry_image, without_digest
from diegod.models.definitions.resource_limits import may_exceed_reservation
from diegod.models.network.published_ports import port_text
from diegod.models.network.reachability import DEFAULT_NETWORK, is_shared
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN, fill_defaults, value_of
from diegod.specs.compose.autoscale import exported_autoscale
from diegod.specs.compose.canaries import exported_canaries
from diegod.specs.compose.configs import SECRET_KEY
from diegod.specs.compose.extension import EXTENSION
from diegod.specs.compose.host_options import BACKEND_OF_RUNTIME
from diegod.specs.compose.instance_settings import exported_settings
from diegod.specs.compose.memory import KEPT_LIMIT_TAG, RESERVED_MB
from diegod.specs.compose.networking.http_routes import exported_routes
from diegod.specs.compose.networking.ports import is_published
from diegod.specs.compose.networking.route_tags import ROUTES_TAG
from diegod.specs.compose.project import EXPOSED_TAG, PORTS_TAG, PROJECT_TAG, SERVICE_TAG
from diegod.specs.compose.storage.volume_extension import exported_volume_options
from diegod.specs.definition_diff import differences
from diegod.specs.yaml_nodes import dump
from diegod.v1.definition_pb2 import (
    Check,
    ContainerOptions,
    Dependency,
    HostDevice,
    LrpDefinition,
    PublishedPort,
    StatusCheck,
    UpdatePolicy,
    VolumeMount,
)
from diegod.v1.record_pb2 import Volume

_MIN_CPU_SHARES = 2
#: The path prefixes of the fields that a Compose file can express.
_SAID = (
    *("process_guid", "domain", "rootfs", "instances", "mode", "action.run", "memory_mb"),
    *("cpu_weight", "max_pids", "environment_variables", "check_definition.checks"),
    *("ports", "routes", "name", "aliases", "hostname", "extra_hosts", "networks"),
    *("resolve_to_self", "published_ports", "container.network_mode", "container.network_of"),
    *("container.internal", "drain_timeout_ms", "automatic_hostname", "dns_mode"),
    *("check_definition.status_check", "crash_policy.on_success", "update.max_crashes"),
    *("container.memory_limit_mb", "container.hard_ulimits", "container.oom_score_adj"),
    *("start_timeout_ms", "stop_signal", "stop_timeout_ms", "metric_tags", "depends_on"),
    *("crash_policy.max_restarts", "crash_policy.backoff_ms", "crash_policy.reset_after_ms"),
    *("crash_policy.max_backoff_ms", "update.order", "update.max_in_flight", "update.on_failure"),
    *("update.min_healthy_ms", "update.watch_ms", "update.max_unavailable"),
    *("update.canaries", "update.canary_percent", "autoscale"),
    *("container.init", "container.read_only_root", "container.shm_mb", "container.ulimits"),
    *("container.tty", "container.keep_stdin_open", "container.discard_output"),
    *("container.privileged", "container.devices", "container.sysctls"),
    *("container.allow_new_privileges", "container.backend"),
    *("container.groups", "container.add_capabilities", "container.drop_capabilities"),
    *("container.cpu_percent", "secrets", "volume_mounts", "volume_mounted_files"),
)


def exported(
    definitions: Iterable[LrpDefinition], stored_volumes: Iterable[Volume] = ()
) -> tuple[str, list[str]]:
    """Return the Compose file, and a line for each setting that it omits."""
    services: dict[str, Any] = {}
    volumes: dict[str, Any] = {}
    secrets: dict[str, Any] = {}
    configs: dict[str, Any] = {}
    networks: dict[str, Any] = {}
    notes: list[str] = []
    given = list(definitions)
    names = {each.process_guid: _name(each) for each in given}
    if len(set(names.values())) < len(names):
        names = {guid: guid for guid in names}
    for definition in given:
        name = names[definition.process_guid]
        own = {
            name_of(each): names[each.process_guid]
            for each in given
            if each.domain == definition.domain
        }
        service = _Exported(definition, name, names | own)
        for network in definition.networks:
            if is_shared(network):
                networks[_network_key(network)] = {"name": network.partition("/")[2]}
            elif network != DEFAULT_NETWORK:
                networks.setdefault(network, {})
        services[name] = service.fields()
        volumes |= service.volumes
        secrets |= service.secrets
        configs |= service.configs
        notes += [f"{name}: {each}" for each in service.notes]
    for volume in (each for each in stored_volumes if each.name in volumes):
        volumes[volume.name] |= exported_volume_options(volume)
    internal = {name for each in given if each.container.internal for name in _networks(each)}
    networks |= {name: networks.get(name) or {"internal": True} for name in sorted(internal)}
    for each in given:
        if (
            not (each.container.internal or each.container.network_mode)
            and _networks(each) <= internal
        ):
            notes.append(f"{names[each.process_guid]}: all its networks become internal")
    domains = {each.domain for each in given}
    project = domains.pop() if len(domains) == 1 else ""
    named = {} if project in ("", DEFAULT_DOMAIN) else {"name": project}
    whole = {
        **named,
        "services": services,
        "networks": networks,
        "volumes": volumes,
        "secrets": secrets,
        "configs": configs,
    }
    return dump(_escaped({key: value for key, value in whole.items() if value})), notes


def _published(port: PublishedPort) -> str | dict[str, Any]:
    """Export a published port.

    Without `mode: host`, a single TCP port would be deployed on the routers.
    """
    if port.udp or port.host_ip or port.count > 1:
        return port_text(port)
    return {"target": port.container_port, "published": str(port.host_port), "mode": "host"}


def _networks(definition: LrpDefinition) -> set[str]:
    return set(map(_network_key, definition.networks or [DEFAULT_NETWORK]))


def _network_key(network: str) -> str:
    return network.rpartition("/")[2]


def _name(definition: LrpDefinition) -> str:
    return definition.metric_tags.get(SERVICE_TAG) or name_of(definition)


def _escaped(value: Any) -> Any:
    """Escape `$`, because Compose would interpolate `$NAME`."""
    if isinstance(value, str):
        return value.replace("$", "$$")
    if isinstance(value, dict):
        return {name: _escaped(member) for name, member in value.items()}
    return [_escaped(item) for item in value] if isinstance(value, list) else value


def _runtime(backend: str) -> str | None:
    return next((x for x, name in BACKEND_OF_RUNTIME.items() if name == backend), backend or None)


def _device_text(device: HostDevice) -> str:
    text = f"{device.host_path}:{device.path or device.host_path}"
    return f"{text}:{device.permissions}" if device.permissions else text


def _needs_tmpfs_options(mount: VolumeMount) -> bool:
    """Whether the tmpfs has options for which the long syntax has no keys."""
    tmpfs = mount.tmpfs
    return bool(tmpfs.mode or tmpfs.uid or tmpfs.gid or tmpfs.executable)


def _tmpfs_text(mount: VolumeMount) -> str:
    tmpfs = mount.tmpfs
    size = tmpfs.size_mb and f"{tmpfs.size_mb}m"
    valued = {"size": size, "mode": tmpfs.mode, "uid": tmpfs.uid, "gid": tmpfs.gid}
    flags = {"exec": tmpfs.executable, "ro": mount.read_only}
    options = [f"{name}={value}" for name, value in valued.items() if value]
    return f"{mount.path}:{','.join([*options, *(name for name in flags if flags[name])])}"


class _Exported:
    def __init__(self, given: LrpDefinition, name: str, names: Mapping[str, str]) -> None:
        self._given = given
        self._names = names
        self._name = name
        self._default = LrpDefinition(process_guid=given.process_guid, rootfs=given.rootfs)
        self._default.action.run.SetInParent()
        fill_defaults(self._default)
        self.volumes: dict[str, Any] = {}
        self.secrets: dict[str, Any] = {}
        self.configs: dict[str, Any] = {}
        self.notes: list[str] = []

    def fields(self) -> dict[str, Any]:
        found = {name: maker(self) for name, maker in _FIELDS.items()}
        for change in differences(self._default, self._complete()):
            if change.new is not None and not change.path.startswith(_SAID):
                self.notes.append(f"{change.path} has no equivalent in Compose")
        return {name: value for name, value in found.items() if value not in (None, "", [], {})}

    def _complete(self) -> LrpDefinition:
        made = LrpDefinition()
        made.CopyFrom(self._given)
        fill_defaults(made)
        return made

    def _unless_default(self, name: str) -> int | None:
        value = getattr(self._given, name)
        is_given = self._given.HasField(name)  # type: ignore[arg-type]
        return value if is_given and value != getattr(self._default, name) else None

    def image(self) -> str:
        rootfs = self._given.rootfs
        if registry_image(rootfs) is None:
            self.notes.append(f"{rootfs} is not a registry image: set `image` to one")
            return rootfs.rpartition(":")[2].strip("/") or "image"
        return without_digest(rootfs).removeprefix("docker://")

    def entrypoint(self) -> list[str]:
        if self._given.action.WhichOneof("action") not in ("run", None):
            self.notes.append("its action is not a single command, which Compose requires")
        run = self._given.action.run
        return [run.path] if run.path else []

    def command(self) -> list[str]:
        return list(self._given.action.run.args)

    def environment(self) -> dict[str, str]:
        variables = {**self._given.environment_variables, **self._given.action.run.env}
        return {name: variables[name] for name in sorted(variables)}

    def ports(self) -> list[str | dict[str, Any]]:
        given = self._given
        if given.container.network_mode == ContainerOptions.HOST:
            return []
        outside = {each.port: f"{each.external_port}:" for each in given.routes.tcp}
        found = []
        for each in given.ports:
            number, fixed = each.container_port, f"{each.host_port}:" if each.host_port else ""
            if number in outside or fixed or each.public:
                found.append(f"{outside.get(number, fixed)}{number}")
            if each.udp and (fixed or each.public):
                found.append(f"{fixed}{number}/udp")
            if fixed and not each.udp:
                self.notes.append(
                    f"host_port {each.host_port} becomes a router port if this file is deployed"
                )
        return [*found, *map(_published, given.published_ports)]

    def expose(self) -> list[str]:
        is_on_host = self._given.container.network_mode == ContainerOptions.HOST
        ports = (e for e in self._given.ports if is_on_host or not is_published(self._given, e))
        listed = (each for each in ports if not each.inferred)  # `expose` would open those
        return [f"{each.container_port}{'/udp' if each.udp else ''}" for each in listed]

    def network_mode(self) -> str:
        options = self._given.container
        if options.network_mode == ContainerOptions.SHARED:
            return f"service:{self._names.get(options.network_of, options.network_of)}"
        mode = ContainerOptions.NetworkMode.Name(options.network_mode).lower()
        return mode if options.network_mode else ""

    def networks(self) -> list[str] | dict[str, Any]:
        """Export the networks. Compose has aliases per network, so each gets all aliases."""
        given = self._given
        aliases = [each for each in given.aliases if each != self._name]
        keys = list(dict.fromkeys(map(_network_key, given.networks)))
        if not aliases or given.container.network_mode:
            return keys
        return {name: {"aliases": list(aliases)} for name in keys or [DEFAULT_NETWORK]}

    def healthcheck(self) -> dict[str, Any]:
        if status := _status_check(self._given.check_definition.status_check):
            return status
        checks = self._given.check_definition.checks
        in_extension = next((each for each in checks if each.HasField("http_check")), None)
        for check in (each for each in checks if each != in_extension):
            if check.HasField("command_check"):
                return self._check(check)
            kind = check.WhichOneof("check")
            self.notes.append(f"{kind} has no equivalent in Compose: write the check as a command")
        return {}

    def _check(self, check: Check) -> dict[str, Any]:
        command = check.command_check
        interval_ms, retries = check.interval_ms or 10_000, check.failure_threshold or 3
        start_ms = self._given.start_timeout_ms - retries * interval_ms
        return {
            "test": ["CMD", command.path, *command.args],
            "interval": f"{interval_ms}ms",
            "timeout": f"{check.timeout_ms or 1000}ms",
            "retries": retries,
            **({"start_period": f"{start_ms}ms"} if start_ms > 0 else {}),
        }

    def depends_on(self) -> dict[str, Any]:
        found = {}
        for each in self._given.depends_on:
            if each.lrp in self._names:
                is_start = each.condition == Dependency.STARTED
                settings: dict[str, Any] = {
                    "condition": "service_started" if is_start else "service_healthy"
                }
                found[self._names[each.lrp]] = settings | (
                    {"required": False} if each.optional else {}
                )
            else:
                self.notes.append(
                    f"it depends on {each.lrp or each.task}, which is not in the file"
                )
        return found

    def mounts(self) -> list[dict[str, Any]]:
        for each in self._given.volume_mounts:
            if each.layer or each.seed_layer:
                self.notes.append(f"the uploaded files at {each.path} are not exported")
        mounts = [each for each in self._given.volume_mounts if not each.layer]
        return [self._mount(each) for each in mounts if not _needs_tmpfs_options(each)]

    def tmpfs(self) -> list[str]:
        mounts = self._given.volume_mounts
        return [_tmpfs_text(each) for each in mounts if _needs_tmpfs_options(each)]

    def _mount(self, mount: VolumeMount) -> dict[str, Any]:
        read_only = {"read_only": True} if mount.read_only else {}
        if mount.HasField("tmpfs"):
            size = {"tmpfs": {"size": mount.tmpfs.size_mb * 2**20}} if mount.tmpfs.size_mb else {}
            return {"type": "tmpfs", "target": mount.path, **read_only, **size}
        if mount.HasField("host_folder"):
            source = posixpath.join(mount.host_folder, mount.subpath).rstrip("/") or "/"
            return {"type": "bind", "source": source, "target": mount.path, **read_only}
        given = {"nocopy": mount.no_copy, "subpath": mount.subpath}
        options = {name: value for name, value in given.items() if value}
        rest = {"target": mount.path, **read_only, **({"volume": options} if options else {})}
        rest |= {"x-no-locks": True} if mount.no_locks else {}
        if mount.ephemeral or (mount.per_instance and PROJECT_TAG in self._given.metric_tags):
            return {"type": "volume", **rest}
        self.volumes[mount.volume] = {"name": mount.volume}
        return {"type": "volume", "source": mount.volume, **rest}

    def secret_files(self) -> list[dict[str, Any]]:
        found = []
        for each in self._given.secrets:
            if not each.path or each.key != SECRET_KEY:
                self.notes.append(
                    f"secret {each.name}/{each.key} cannot be expressed as a Compose secret file"
                )
                continue
            self.secrets[each.name] = {"external": True}
            found.append({"source": each.name, "target": each.path, "mode": each.mode or "0400"})
        return found

    def config_files(self) -> list[dict[str, Any]]:
        found = []
        for number, each in enumerate(self._given.volume_mounted_files):
            name = f"{self._name}-{number}"
            self.configs[name] = {"content": each.content}
            found.append({"source": name, "target": each.path, "mode": each.mode or "0444"})
        return found

    def labels(self) -> dict[str, str]:
        tags = self._given.metric_tags
        own = (PROJECT_TAG, SERVICE_TAG, PORTS_TAG, EXPOSED_TAG, KEPT_LIMIT_TAG)
        return {
            name: tags[name]
            for name in sorted(tags)
            if name not in own and not name.startswith(ROUTES_TAG)
        }

    def extension(self) -> dict[str, Any]:
        fields = {"routes": exported_routes(self._given)}
        given = {key: value for key, value in fields.items() if value}
        given |= exported_autoscale(self._given)
        return given | exported_canaries(self._given.update) | exported_settings(self._given)

    def deploy(self) -> dict[str, Any]:
        update, default = self._given.update, UpdatePolicy()
        config: dict[str, Any] = {}
        if update.order != default.order:
            config["order"] = "stop-first"
        if update.max_in_flight > 1:
            config["parallelism"] = update.max_in_flight
        if update.on_failure != default.on_failure:
            config["failure_action"] = "pause"
        found: dict[str, Any] = {"update_config": config} if config else {}
        if self._given.dns_mode == LrpDefinition.ROUND_ROBIN:
            found["endpoint_mode"] = "dnsrr"
        if self._given.mode == LrpDefinition.GLOBAL:
            return {"mode": "global", **found}
        return {"replicas": self._given.instances, **found} if self._given.instances != 1 else found

    def restart(self) -> str:
        """Export the restart policy.

        Only `on-failure` has a limit, and it counts restarts, not crashes.
        """
        policy = self._given.crash_policy
        if policy.on_success != policy.FINISH:
            return "always"
        crashes = value_of(policy, "max_restarts")
        return {0: "on-failure", 1: "no"}.get(crashes, f"on-failure:{crashes - 1}")

    def shares(self) -> int | None:
        weight = self._unless_default("cpu_weight")
        return max(_MIN_CPU_SHARES, round(weight * 1024 / 50)) if weight else None

    def cpus(self) -> str:
        percent = self._given.container.cpu_percent
        return str(percent / 100) if percent else ""

    def grace(self) -> str:
        value = self._unless_default("stop_timeout_ms")
        return "" if value is None else f"{value}ms"

    def signal(self) -> str:
        said = self._given.stop_signal
        return f"SIG{said}" if said not in ("", "TERM") else ""

    def memory(self) -> str:
        if may_exceed_reservation(self._given):
            limit_mb = self._given.container.memory_limit_mb
            return f"{limit_mb}m" if limit_mb else ""
        return f"{self._given.memory_mb or self._default.memory_mb}m"

    def reservation(self) -> str:
        given = self._given
        is_default = given.memory_mb == RESERVED_MB and not given.container.memory_limit_mb
        if is_default or not may_exceed_reservation(given):
            return ""
        return f"{given.memory_mb or self._default.memory_mb}m"

    def ulimits(self) -> dict[str, Any]:
        hard = self._given.container.hard_ulimits
        return {
            name: {"soft": soft, "hard": hard[name]} if name in hard else soft
            for name, soft in self._given.container.ulimits.items()
        }

    def shm(self) -> str:
        return f"{self._given.container.shm_mb}m" if self._given.container.shm_mb else ""

    def init(self) -> bool | None:
        options = self._given.container
        return False if options.HasField("init") and not options.init else None


def _status_check(check: StatusCheck) -> dict[str, Any]:
    if check.disabled:
        return {"disable": True}
    found: dict[str, Any] = {"test": ["CMD", *check.command]} if check.command else {}
    for name in ("interval", "timeout", "start_period", "start_interval"):
        if time_ms := getattr(check, f"{name}_ms"):
            found[name] = f"{time_ms}ms"
    return found | ({"retries": check.retries} if check.retries else {})


_FIELDS: dict[str, Callable[[_Exported], Any]] = {
    "image": _Exported.image,
    "entrypoint": _Exported.entrypoint,
    "command": _Exported.command,
    "user": lambda each: each._given.action.run.user,
    "working_dir": lambda each: each._given.action.run.dir,
    "environment": _Exported.environment,
    "ports": _Exported.ports,
    "expose": _Exported.expose,
    "network_mode": _Exported.network_mode,
    "hostname": lambda each: each._given.hostname,
    "networks": _Exported.networks,
    "extra_hosts": lambda each: list(each._given.extra_hosts),
    "healthcheck": _Exported.healthcheck,
    "depends_on": _Exported.depends_on,
    "volumes": _Exported.mounts,
    "tmpfs": _Exported.tmpfs,
    "secrets": _Exported.secret_files,
    "configs": _Exported.config_files,
    "restart": _Exported.restart,
    "deploy": _Exported.deploy,
    "mem_limit": _Exported.memory,
    "mem_reservation": _Exported.reservation,
    "oom_score_adj": lambda each: each._given.container.oom_score_adj or None,
    "cpus": _Exported.cpus,
    "cpu_shares": _Exported.shares,
    "pids_limit": lambda each: each._unless_default("max_pids") or None,
    "shm_size": _Exported.shm,
    "ulimits": _Exported.ulimits,
    "cap_add": lambda each: list(each._given.container.add_capabilities),
    "cap_drop": lambda each: list(each._given.container.drop_capabilities),
    "privileged": lambda each: each._given.container.privileged or None,
    "runtime": lambda each: _runtime(each._given.container.backend),
    "security_opt": lambda each: (
        [] if each._given.container.allow_new_privileges else ["no-new-privileges:true"]
    ),
    "devices": lambda each: [_device_text(device) for device in each._given.container.devices],
    "sysctls": lambda each: dict(sorted(each._given.container.sysctls.items())),
    "group_add": lambda each: list(each._given.container.groups),
    "read_only": lambda each: each._given.container.read_only_root or None,
    "init": _Exported.init,
    "tty": lambda each: each._given.container.tty or None,
    "stdin_open": lambda each: each._given.container.keep_stdin_open or None,
    "logging": lambda each: {"driver": "none"} if each._given.container.discard_output else None,
    "stop_signal": _Exported.signal,
    "stop_grace_period": _Exported.grace,
    "labels": _Exported.labels,
    EXTENSION: _Exported.extension,
}
