"""Merges the sources of an app's configuration. Pure.

From the lowest precedence to the highest: the previous release, the builder's detected processes,
the Procfile, the manifest, and the flags. There are three exceptions:

- Process types, commands, sidecars and build steps never come from the previous release, so what is
  removed from the source disappears.
- A Procfile that has a process type replaces all detected processes.
- A variable, reference, size, volume or backend of the manifest applies only when it is new or has
  changed in the manifest. So a value from `app env` or `app scale` survives a push.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from google.protobuf.message import Message

from diegod.models.definitions.repeated_fields import put_by_key, remove_where
from diegod.specs.apps.declared_settings import (
    merge_settings,
    mount_path,
    mounted_paths,
    retained_volume_notes,
    unmount,
)
from diegod.specs.apps.procfile import RELEASE, WEB, Procfile
from diegod.v1.app_pb2 import AppConfig, AppProcess, BuildConfig
from diegod.v1.definition_pb2 import SecretReference

#: As `detected`, for an image that has its own command, such as that of a Dockerfile.
IMAGE_COMMAND: Mapping[str, str] = {WEB: ""}
#: As the value of --builder or --base-image: remove the choice of an earlier push.
AUTO = "auto"


class AppConfigError(Exception):
    """The sources do not describe an app that can run. The message has the cause and the fix."""


@dataclass(frozen=True)
class MergedConfig:
    config: AppConfig
    notes: tuple[str, ...] = ()  # what the user may not expect, to show before the build


def _merge_build(*layers: AppConfig | None) -> BuildConfig:
    build = BuildConfig()
    for layer in filter(None, layers):
        for choice in ("builder", "base_image"):
            if value := getattr(layer.build, choice):
                setattr(build, choice, "" if value == AUTO else value)
        for name in ("memory_mb", "timeout_ms", "uses_databases"):
            if layer.build.HasField(name):
                setattr(build, name, getattr(layer.build, name))
        merge_environment(build, layer.build)
    return build


def merge_config(
    *,
    previous: AppConfig | None = None,
    detected: Mapping[str, str],
    procfile: Procfile | None = None,
    manifest: AppConfig | None = None,
    flags: AppConfig | None = None,
    unset: Sequence[str] = (),
) -> MergedConfig:
    """Return the configuration of a push. Raises AppConfigError.

    `manifest` and `flags` have only the fields that were specified.
    """
    previous, flags = previous or AppConfig(), flags or AppConfig()
    config = AppConfig(build=_merge_build(previous))
    merge_environment(config, previous)
    config.manifest_variables.update(previous.manifest_variables)
    config.manifest.CopyFrom(previous.manifest)
    config.manifest.SetInParent()  # an empty one records that all commands are from the source
    notes = [] if manifest is None else _apply_manifest(config, manifest, flags)
    unmounted = mounted_paths(previous, unset)
    notes += unset_variables(config, [each for each in unset if each not in unmounted])
    previous = deepcopy(previous)
    unmount(previous, unmounted)
    merge_settings(config, previous, manifest, flags)
    declared = config.manifest.backend  # a manifest that drops the key does not remove the choice
    is_changed = declared and declared != previous.manifest.backend
    config.backend = flags.backend or (declared if is_changed else previous.backend)
    merge_environment(config, flags)
    config.build.CopyFrom(_merge_build(config, flags))
    if manifest is not None and manifest.build.HasField("steps"):
        config.build.steps.CopyFrom(manifest.build.steps)
    layers = (manifest or AppConfig(), flags)
    for layer in (previous, *layers):
        _merge_routes(config, layer)
    commands = merge_commands(detected, procfile, layers)
    config.release_command = commands.pop(RELEASE, "")
    if not commands:
        raise AppConfigError(
            "the app has no start command. Add a file named Procfile with the line "
            "`web: COMMAND`, where COMMAND listens on $PORT"
        )
    for name in sorted(commands, key=lambda name: (name != WEB, name)):
        config.processes.append(_process(name, commands[name], previous, *layers))
    notes += (*_unused_settings(config, layers), *retained_volume_notes(config, previous))
    return MergedConfig(config, tuple(notes))


def process_of(config: AppConfig | None, process_type: str) -> AppProcess | None:
    processes = config.processes if config else ()
    return next((each for each in processes if each.type == process_type), None)


def known_process(config: AppConfig, process_type: str) -> AppProcess | None:
    """Return the process type, also if an earlier release has removed it."""
    processes = (*config.processes, *(each.process for each in config.removed_processes))
    return next((each for each in processes if each.type == process_type), None)


def commands_of(config: AppConfig) -> dict[str, str]:
    """Return the command of each process type, and the release command if there is one."""
    release = {RELEASE: config.release_command} if config.release_command else {}
    return {each.type: each.command for each in config.processes} | release


def merge_environment(into: AppConfig | BuildConfig, layer: AppConfig | BuildConfig) -> None:
    """Merge variables, secrets and references. Each replaces any other that has its name."""
    replaced = {*layer.environment_variables, *map(secret_target, layer.secrets)}
    if isinstance(into, AppConfig) and isinstance(layer, AppConfig):
        unset_variables(into, referring(layer), in_builds=False)
        remove_where(into.references, lambda each: each.variable in replaced)
        into.references.extend(layer.references)
        into.default_variables[:] = sorted(
            {*into.default_variables} - replaced | {*layer.default_variables}
        )
    secrets = [each for each in into.secrets if secret_target(each) not in replaced]
    del into.secrets[:]
    into.secrets.extend([*secrets, *layer.secrets])
    for secret in layer.secrets:
        into.environment_variables.pop(secret.environment_variable, "")
    into.environment_variables.update(layer.environment_variables)


def referring(config: AppConfig) -> list[str]:
    """Return the variables that get their values from references."""
    return [each.variable for each in config.references]


def unset_variables(
    config: AppConfig, names: Sequence[str], *, in_builds: bool = True
) -> list[str]:
    """Remove variables, secrets and references, and return notes."""
    known = {*variable_values(config), *variable_values(config.build), *referring(config)}
    remove_where(config.references, lambda each: each.variable in names)
    remove_where(config.default_variables, lambda each: each in names)
    for scope in (config, config.build) if in_builds else (config,):
        secrets = [each for each in scope.secrets if secret_target(each) not in names]
        del scope.secrets[:]
        scope.secrets.extend(secrets)
        for name in names:
            scope.environment_variables.pop(name, "")
    return [f"{name!r} is not set" for name in names if name not in known]


def changed_variables(old: AppConfig, new: AppConfig) -> list[str]:
    """Return the variables and the paths of secret files that differ, without their values."""
    of_app = variable_values(old).items() ^ variable_values(new).items()
    of_build = variable_values(old.build).items() ^ variable_values(new.build).items()
    return sorted({name for name, _ in of_app | of_build})


def retain_instances(config: AppConfig, current: AppConfig) -> None:
    """Copy the numbers of instances from `current`, so that a rollback does not change them."""
    for process in config.processes:
        if (now := process_of(current, process.type)) is not None:
            process.ClearField("instances")
            if now.HasField("instances"):
                process.instances = now.instances


def variable_values(config: AppConfig | BuildConfig) -> dict[str, str | tuple[str, str]]:
    secrets = {secret_target(each): (each.name, each.key) for each in config.secrets}
    return {**config.environment_variables, **secrets}


def secret_target(secret: SecretReference) -> str:
    return secret.environment_variable or secret.path


def _apply_manifest(config: AppConfig, manifest: AppConfig, flags: AppConfig) -> list[str]:
    """Apply what has changed in the manifest since the last push, and return notes."""
    now, last = manifest.environment_variables, config.manifest
    before = AppConfig(environment_variables=config.manifest_variables, secrets=last.secrets)
    dropped = [
        x for x in config.references if x in last.references and x not in manifest.references
    ]
    unset_variables(config, [each.variable for each in dropped], in_builds=False)
    _apply_changes(config, before, manifest)
    added = [each for each in manifest.references if each not in last.references]
    merge_environment(config, AppConfig(references=added))
    _apply_changes(config.build, last.build, manifest.build)
    build = BuildConfig(**_changed_fields(manifest.build, last.build))
    build.ClearField("environment_variables")
    build.ClearField("secrets")
    for choice in ("builder", "base_image"):
        if not getattr(manifest.build, choice) and getattr(last.build, choice) == getattr(
            config.build, choice
        ):
            setattr(build, choice, AUTO)
    config.build.CopyFrom(_merge_build(config, AppConfig(build=build)))
    config.manifest.CopyFrom(manifest)
    config.manifest.ClearField("environment_variables")
    config.manifest_variables.clear()
    config.manifest_variables.update(now)
    return [
        f"{name} was changed after the manifest set it, so the manifest's value is not applied. "
        "Change it with `diegod app env`"
        for name in sorted(now)
        if config.environment_variables.get(name) != now[name]
        and name not in flags.environment_variables
    ]


def _apply_changes(
    into: AppConfig | BuildConfig, before: AppConfig | BuildConfig, now: AppConfig | BuildConfig
) -> None:
    """Apply the differences between the variables and secrets of two manifests."""
    old, new = before.environment_variables, now.environment_variables
    for name, value in old.items():
        if name not in new and into.environment_variables.get(name) == value:
            del into.environment_variables[name]
    remove_where(into.secrets, lambda each: each in before.secrets and each not in now.secrets)
    changed = {name: value for name, value in new.items() if old.get(name) != value}
    secrets = [each for each in now.secrets if each not in before.secrets]
    merge_environment(into, AppConfig(environment_variables=changed, secrets=secrets))


def _merge_routes(config: AppConfig, layer: AppConfig) -> None:
    if layer.routes.http or layer.routes.tcp:
        config.routes.CopyFrom(layer.routes)
        config.no_route = layer.no_route
    elif layer.no_route:
        config.ClearField("routes")
        config.no_route = True


def merge_commands(
    detected: Mapping[str, str], procfile: Procfile | None, layers: tuple[AppConfig, ...] = ()
) -> dict[str, str]:
    commands = dict(procfile.processes if procfile and procfile.processes else detected)
    if procfile and procfile.release_command:
        commands[RELEASE] = procfile.release_command
    for layer in layers:
        commands |= {each.type: each.command for each in layer.processes if each.command}
        if layer.release_command:
            commands[RELEASE] = layer.release_command
    return commands


def _changed_fields(now: Message, before: Message) -> dict[str, Any]:
    old = dict(before.ListFields())
    return {field.name: value for field, value in now.ListFields() if old.get(field) != value}


def _process(
    name: str, command: str, previous: AppConfig, manifest: AppConfig, flags: AppConfig
) -> AppProcess:
    old = known_process(previous, name)
    declared = deepcopy(process_of(manifest, name) or AppProcess())
    if old and (before := process_of(previous.manifest, name)):
        changed = _changed_fields(declared, before)
        for field in ("instances", "memory_mb", "disk_mb", "volumes"):
            if field not in changed:
                declared.ClearField(field)
    process = deepcopy(old or AppProcess(type=name))
    process.ClearField("sidecars")
    for given in (declared, deepcopy(process_of(flags, name) or AppProcess())):
        if given.sidecars:
            process.ClearField("sidecars")
        if given.HasField("autoscale"):
            process.ClearField("autoscale")
        put_by_key(process.volumes, given.volumes, mount_path)
        given.ClearField("volumes")
        process.MergeFrom(given)
    process.command = command
    return process


def _unused_settings(config: AppConfig, layers: tuple[AppConfig, ...]) -> Iterator[str]:
    named = {each.type: each for layer in layers for each in layer.processes}
    for name, given in named.items():
        if name == RELEASE and config.release_command:
            if given != AppProcess(type=RELEASE, command=given.command):
                yield "the settings for release are ignored, because it uses those of web"
        elif process_of(config, name) is None:
            yield f"the settings for {name} are ignored, because that process type has no command"
    if process_of(config, WEB) is None and (config.routes.http or config.routes.tcp):
        yield "the routes are ignored, because the app has no web process"
