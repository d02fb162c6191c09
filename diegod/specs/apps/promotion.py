"""Merges the release of a promotion, and compares it with the promoted one. Pure.

`source` is the promoted release, and `current` is that of the app that gets its image. No text
contains the value of a variable or a command.
"""

from collections.abc import Iterable, Iterator, Sequence
from copy import deepcopy

from diegod.specs.apps.bindings import BindingRequest, apply_requests, bound_database
from diegod.specs.apps.config import (
    changed_variables,
    commands_of,
    merge_config,
    process_of,
    secret_target,
    variable_values,
)
from diegod.specs.apps.copy_values import retain_own_values
from diegod.specs.apps.declared_settings import all_mounts
from diegod.specs.apps.definitions import has_own_image
from diegod.specs.apps.profile_scripts import add_profile_scripts, profile_prefix, profile_scripts
from diegod.specs.apps.release_source import build_inputs, is_built_in
from diegod.specs.apps.rollback import route_names
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.record_pb2 import DesiredLrp


def promoted_config(
    source: Release,
    current: Release,
    manifest: AppConfig | None,
    *,
    flags: AppConfig | None = None,
    bindings: Sequence[BindingRequest] = (),
    lrps: Sequence[DesiredLrp] = (),
) -> tuple[AppConfig, list[str]]:
    """Return what a push with this manifest would configure, and notes. Raises AppConfigError."""
    previous, flags = current.config, flags or AppConfig()
    merged = merge_config(
        previous=previous, detected=source.source.commands, manifest=manifest, flags=flags
    )
    config, notes = merged.config, [*merged.notes]
    if flags.build.HasField("steps"):
        config.build.steps.CopyFrom(flags.build.steps)
    if previous.is_copy:
        notes += retain_own_values(config, previous, flags, (), lrps)
    if previous.HasField("original"):
        config.original.CopyFrom(previous.original)
    config.database_variables.extend(source.config.database_variables)
    notes += apply_requests(config, current.app, bindings)
    add_profile_scripts(config, () if has_own_image(source) else profile_scripts(source.config))
    return config, notes


def manifest_commands(config: AppConfig) -> AppConfig:
    """Return what the app's manifest has set, and a merge without that manifest would lose."""
    last, prefix, retained = config.manifest, profile_prefix(config), AppConfig()
    if config.build.HasField("steps"):
        retained.build.steps.CopyFrom(config.build.steps)
    if config.release_command == prefix + last.release_command:
        retained.release_command = last.release_command
    for declared in last.processes:
        now = process_of(config, declared.type)
        command = commands_of(config).get(declared.type, "")
        command = declared.command if command == prefix + declared.command else ""
        sidecars = declared.sidecars if now and now.sidecars else ()
        if command or sidecars:
            retained.processes.add(type=declared.type, command=command, sidecars=sidecars)
    return retained


def build_conflicts(source: Release, current: Release, new: Release) -> Iterator[str]:
    """Yield each reason why a build for the new release would make another image."""
    built, wanted = source.source.build, build_inputs(new)
    # A commit can change the detected builder of both apps.
    is_detected = not built.builder and source.builder and current.builder
    builder = wanted.builder or (source.builder if is_detected else current.builder)
    if builder != source.builder:
        yield f"the builder: {source.builder or 'none'}, instead of {builder or 'none'}"
        return
    if built.base_image != wanted.base_image:
        yield "the base image"
    for name in (each.name for each in built.steps.DESCRIPTOR.fields):
        if getattr(built.steps, name) != getattr(wanted.steps, name):
            yield f"build.{name} of the manifest"
    had, needs = variable_values(built), variable_values(wanted)
    for name in sorted({*had, *needs}):
        both_secret = isinstance(had.get(name), tuple) and isinstance(needs.get(name), tuple)
        is_same = had.get(name) == needs.get(name) and (
            not both_secret or source.domain == new.domain
        )
        # Any other build secret, such as a registry's token, is not expected to shape the image.
        if not is_same and (not both_secret or is_built_in(name, source.builder)):
            if name in had and name in needs:
                yield f"{name}: {'it is another secret' if both_secret else 'its value differs'}"
            else:
                yield f"{name}: the build {'had' if name in had else 'lacked'} it"
    if databases := {bound_database(each, source.app) for each in built.secrets} - {""}:
        yield f"--build-db: the build could read the database {_listed(databases)}"


def differences(source: Release, new: Release, names: tuple[str, str]) -> Iterator[str]:
    """Yield how the new release differs from the tested one. `names` are those of the two apps."""
    tested, own = (_settings(each.config) for each in (source, new))
    for name, only in zip(names, ({*tested} - {*own}, {*own} - {*tested}), strict=True):
        if only:
            yield f"Only {name} has {_listed(only)}"
    if changed := [name for name in tested if own.get(name, tested[name]) != tested[name]]:
        yield f"{names[1]} has its own value of {_listed(changed)}"
    given = [name for name in source.config.environment_variables if own.get(name) != tested[name]]
    if given and not has_own_image(source):
        yield f"If the build has read {_listed(given)}, the image has the value from {names[0]}"
    secrets = source.source.build.secrets
    other = [x for x in secrets if x not in new.config.build.secrets or source.domain != new.domain]
    if other:
        yield f"The build used {_listed(map(secret_target, other))} from the secrets of {names[0]}"


def effects(old: AppConfig, new: AppConfig) -> Iterator[str]:
    """Yield what the promoted commit changes in the app's configuration."""
    before, after = _settings(old), _settings(new)
    changed = {*changed_variables(old, new), *(x for x, _ in before.items() ^ after.items())}
    for verb, names in (
        ("adds", _listed({*after} - {*before})),
        ("removes", _listed({*before} - {*after})),
        ("changes", _listed(changed - ({*before} ^ {*after}))),
        ("adds the route", route_names(new.routes, without=old.routes)),
        ("removes the route", route_names(old.routes, without=new.routes)),
    ):
        if names:
            yield f"This {verb} {names}"


def is_unchanged(current: Release, new: Release) -> bool:
    configs = [deepcopy(each.config) for each in (current, new)]
    for config in configs:  # the cluster sets these fields
        del config.removed_processes[:], config.removed_routes[:], config.adopted_routes[:]
        config.secrets.sort(key=secret_target)
    return (current.image, current.commit, configs[0]) == (new.image, new.commit, configs[1])


def _settings(config: AppConfig) -> dict[str, object]:
    """Return the settings that are compared, by their names for a user."""
    return {
        **variable_values(config),
        **{f"the {name} command": command for name, command in commands_of(config).items()},
        **{f"a volume at {each.path}": "" for each in all_mounts(config)},
        **{f"the schedule {each.name}": (each.cron, each.command) for each in config.schedules},
    }


def _listed(names: Iterable[str]) -> str:
    return ", ".join(sorted(names))
