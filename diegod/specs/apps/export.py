"""Writes the manifest of a running app, from its release and the definitions of its LRPs. Pure."""

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from diegod.models import limits
from diegod.models.databases.names import binding_secret
from diegod.models.definitions.backend_choice import chosen_backend
from diegod.models.quantities import exact_duration
from diegod.models.validation.defaults import DEFAULT_DISK_MB, value_of
from diegod.models.validation.volume_options import DEFAULT_VOLUME_MB
from diegod.specs.apps.bindings import app_bindings
from diegod.specs.apps.config import commands_of, process_of
from diegod.specs.apps.export_inputs import Placeholders, RunningApp, plain_form
from diegod.specs.apps.export_omissions import omissions
from diegod.specs.apps.export_resources import exported_resources
from diegod.specs.apps.export_routes import exported_routes
from diegod.specs.apps.manifest_processes import AUTOSCALE_KEYS
from diegod.specs.apps.manifest_volumes import MOUNT_SWITCHES
from diegod.specs.apps.memory import has_reduced_reservation
from diegod.specs.apps.process_checks import check_definition
from diegod.specs.apps.procfile import RELEASE, WEB
from diegod.specs.apps.profile_scripts import profile_prefix
from diegod.specs.yaml_nodes import dump
from diegod.v1.app_pb2 import AppConfig, AppProcess, BuildConfig
from diegod.v1.definition_pb2 import Check, LrpDefinition, UpdatePolicy, VolumeMount
from diegod.v1.record_pb2 import Volume


@dataclass(frozen=True)
class ExportedManifest:
    document: dict[str, Any]
    placeholders: list[str]
    secrets: list[str]  # the names of those that must exist
    notes: list[str]  # how a push of the manifest would differ from the app


def export_manifest(app: RunningApp) -> ExportedManifest:
    release, config, placeholders = app.release, app.release.config, Placeholders()
    commands, environment, shared = _commands(app), _shared_environment(app), _shared_mounts(app)
    resources = exported_resources(environment, config, release.app)
    entry = {
        "name": release.app,
        "docker": None if release.builder else {"image": release.image.removeprefix("docker://")},
        "backend": chosen_backend(config.backend) or None,
        "buildpacks": [*config.manifest.build.buildpacks],
        **_environment(environment, placeholders, ""),
        **resources,
        "build": _environment(config.build, placeholders, "build.") | build_keys(config.build),
        "release-command": commands.get(RELEASE),
        "volumes": _volumes(app, shared),
        **exported_routes(app, placeholders),
        "processes": [
            {"type": name, "command": commands.get(name) or None}
            | process_keys(process_of(config, name) or AppProcess(), lrp)
            | {"volumes": _volumes(app, (x for x in lrp.volume_mounts if x not in shared))}
            for name, lrp in app.definitions.items()
        ],
        "sidecars": [*_sidecars(config)],
        "schedules": [
            {
                "name": x.name,
                "cron": x.cron,
                "time-zone": x.time_zone or None,
                "command": x.command,
                "timeout": exact_duration(x.timeout_ms) if x.timeout_ms else None,
            }
            for x in app.schedules
        ],
    }
    document = plain_form({"applications": [entry]})
    notes = [*omissions(app, dump(document), placeholders.values)]
    if release.builder and not config.HasField("manifest") and any(commands.values()):
        notes.append(
            "the release does not record where its commands came from, so the manifest has all "
            "of them. Remove those that the Procfile or the builder provides"
        )
    routes = app.definitions.get(WEB, LrpDefinition()).routes.http or config.route_options
    secrets = {each.name for each in (*environment.secrets, *config.build.secrets)}
    secrets -= {binding_secret(name, release.app) for name in app_bindings(config, release.app)}
    secrets |= {each.basic_auth_secret for each in routes if each.basic_auth_secret}
    return ExportedManifest(document, [*placeholders.values], sorted(secrets), notes)


def _commands(app: RunningApp) -> dict[str, str]:
    """Return the commands that the source may not provide."""
    config = app.release.config
    is_recorded = app.release.builder and config.HasField("manifest")
    declared = commands_of(config.manifest if is_recorded else config)
    commands, prefix = commands_of(config), profile_prefix(config)
    return {name: x.removeprefix(prefix) for name, x in commands.items() if declared.get(name)}


def _sidecars(config: AppConfig) -> Iterator[dict[str, Any]]:
    for process in config.processes:
        for each in process.sidecars:
            command = each.command.removeprefix(profile_prefix(config))
            yield {"name": each.name, "process_types": [process.type], "command": command}


def _shared_environment(app: RunningApp) -> AppConfig:
    """Return the variables and secrets that all LRPs have, or that one has from the release."""
    config, lrps, shared = app.release.config, app.definitions.values(), AppConfig()
    for lrp in lrps:
        for name, value in lrp.environment_variables.items():
            is_common = name != "PORT" and all(name in x.environment_variables for x in lrps)
            if is_common or name in config.environment_variables:
                shared.environment_variables.setdefault(name, value)
    declared = {each.environment_variable or each.path for each in config.secrets}
    targets = {*shared.environment_variables}
    for secret in (each for lrp in lrps for each in lrp.secrets):
        target = secret.environment_variable or secret.path
        if target not in targets and (target in declared or all(secret in x.secrets for x in lrps)):
            targets.add(target)
            shared.secrets.append(secret)
    return shared


def _environment(
    config: AppConfig | BuildConfig, placeholders: Placeholders, prefix: str
) -> dict[str, Any]:
    variables = sorted(config.environment_variables.items())
    return {
        "env": {name: placeholders.add(prefix + name, value) for name, value in variables},
        "secrets": [
            f"{each.name}/{each.key}".rstrip("/") + f"={each.environment_variable or each.path}"
            for each in config.secrets
        ],
    }


def build_keys(build: BuildConfig) -> dict[str, Any]:
    """Return the keys of `build`, except its variables and secrets."""
    return {
        "builder": build.builder or None,
        "base-image": build.base_image or None,
        "memory": f"{build.memory_mb}M" if build.memory_mb else None,
        "timeout": exact_duration(build.timeout_ms) if build.HasField("timeout_ms") else None,
        **{
            field.name: value if isinstance(value, str) else [*value]
            for field, value in build.steps.ListFields()
        },
    }


def _shared_mounts(app: RunningApp) -> list[VolumeMount]:
    first, *others = (each.volume_mounts for each in app.definitions.values())
    config = app.release.config
    own = [mount for each in config.processes for mount in each.volumes]
    common = (mount for mount in first if all(mount in each for each in others))
    return [mount for mount in common if mount in config.volumes or mount not in own]


def _volumes(app: RunningApp, mounts: Iterable[VolumeMount]) -> list[str | dict[str, Any]]:
    return [_volume(x, app.volumes.get(x.volume, Volume())) for x in mounts if x.volume]


def _volume(mount: VolumeMount, volume: Volume) -> str | dict[str, Any]:
    options: dict[str, Any] = {"subpath": mount.subpath} if mount.subpath else {}
    options |= {key: True for key, field in MOUNT_SWITCHES.items() if getattr(mount, field)}
    if volume.size_mb not in (0, DEFAULT_VOLUME_MB):
        options["size"] = f"{volume.size_mb}M"
    if volume.replicas > 1:
        options |= {"replicas": volume.replicas, "max-loss": exact_duration(volume.max_loss_ms)}
    if options.keys() <= {"read-only"} and ":" not in mount.path:
        return f"{mount.volume}:{mount.path}{':ro' if mount.read_only else ''}"
    return {"name": mount.volume, "path": mount.path, **options}


def process_keys(process: AppProcess, lrp: LrpDefinition) -> dict[str, Any]:
    autoscale = {AUTOSCALE_KEYS[field.name]: x for field, x in lrp.autoscale.ListFields()}
    checks = lrp.check_definition
    health = _check("health-check", checks.checks)
    if (process.type == WEB or checks.readiness_checks) and not checks.checks:
        health = {"health-check-type": "process"}
    elif process.type == WEB and not process.health_check and "port" in health.values():
        del health["health-check-type"]  # the default also waits for a first response
    return {
        "instances": None if autoscale else lrp.instances,
        "autoscale": {k: exact_duration(x) if "window" in k else x for k, x in autoscale.items()},
        "memory": None if has_reduced_reservation(lrp) else f"{lrp.memory_mb}M",
        "disk_quota": None if lrp.disk_mb in (0, DEFAULT_DISK_MB) else f"{lrp.disk_mb}M",
        "timeout": _seconds(lrp.start_timeout_ms, value_of(LrpDefinition(), "start_timeout_ms")),
        "stop-timeout": exact_duration(lrp.stop_timeout_ms) if lrp.stop_timeout_ms else 0,
        "update-order": "stop-first" if lrp.update.order == UpdatePolicy.STOP_FIRST else None,
        **health,
        **_check("readiness-health-check", checks.readiness_checks),
    }


def _check(prefix: str, checks: Iterable[Check]) -> dict[str, Any]:
    check = next((x for x in checks if x.WhichOneof("check") in ("http_check", "tcp_check")), None)
    if check is None:
        return {}
    is_http = check.HasField("http_check")
    kind = AppProcess(health_check=AppProcess.HTTP if is_http else AppProcess.PORT)
    timeout_ms = value_of(check_definition(kind, 1, serves_http=False).checks[0], "timeout_ms")
    return {
        f"{prefix}-type": "http" if is_http else "port",
        f"{prefix}-http-endpoint": check.http_check.path or None,
        f"{prefix}-invocation-timeout": _seconds(check.timeout_ms, timeout_ms),
        f"{prefix}-interval": _seconds(check.interval_ms, value_of(Check(), "interval_ms")),
    }


def _seconds(time_ms: int, default_ms: int) -> int | None:
    """Return the closest value that a manifest accepts, or None for the default."""
    if time_ms in (0, default_ms):
        return None
    return math.ceil(min(time_ms, limits.CHECK_TIMEOUT_MS_MAX) / 1000)
