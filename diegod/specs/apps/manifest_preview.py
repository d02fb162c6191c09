"""Adapts a manifest's application to a push under another name, such as a preview. Pure."""

from collections.abc import Sequence

from diegod.models.databases.names import DEFAULT_ENGINE_NAME, copy_database, preview_database
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.network.route_options import is_protected
from diegod.specs.apps.config import AppConfigError, secret_target, variable_values
from diegod.specs.apps.declared_settings import all_mounts
from diegod.specs.apps.route_protection import combined_protection
from diegod.specs.databases.credentials import binding_of
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import HttpRoute, VolumeDefinition


def adapt_to_preview(config: AppConfig, original: str, name: str) -> list[str]:
    """Replace the original's host names, volumes and databases. Raises AppConfigError."""
    notes = []
    if config.HasField("routes"):
        config.ClearField("routes")
        notes.append(f"the manifest's routes are for {original}, and do not apply to {name}")
    shared = next((each for each in config.route_options if not each.hostname), HttpRoute())
    if any(each.hostname and is_protected(each) for each in config.route_options):
        _combine_protection(shared, config.route_options, name)
        notes.append(f"the protection of those routes applies to every route of {name}")
    del config.route_options[:]
    if shared.ByteSize():
        config.route_options.append(shared)
    for mount in all_mounts(config):
        own = f"{name}-{mount.volume}"
        notes.append(f"volume {mount.volume} is for {original}, so {name} mounts {own}")
        mount.volume = own
    for volume in config.volume_definitions:
        volume.name = f"{name}-{volume.name}"
    for database in config.databases:
        database.name = copy_database(database.name, name)
    return [*dict.fromkeys(notes)]


def adapt_to_branch(config: AppConfig, original: str, name: str) -> list[str]:
    """Like `adapt_to_preview`, in a domain without secrets. The cluster adds the protection."""
    omitted = {"secrets": config.secrets or config.build.secrets, "schedules": config.schedules}
    notes = [f"a preview does not get the manifest's {k}" for k, v in omitted.items() if v]
    del config.secrets[:], config.build.secrets[:], config.schedules[:]
    for route in config.route_options:
        route.basic_auth_secret, route.allow_from[:] = "", []
    for volume in config.volume_definitions:
        volume.CopyFrom(VolumeDefinition(name=volume.name, size_mb=volume.size_mb))
    for process in config.processes:
        process.ClearField("autoscale")
        if process.instances > 1:
            process.instances = 1
    notes += adapt_to_preview(config, original, name)
    for database in config.databases:
        database.name = preview_database(database.engine or DEFAULT_ENGINE_NAME, name)
        database.memory_mb = database.size_mb = 0
    return notes


def omit_unattached(
    manifest: AppConfig, name: str, current: AppConfig, flags: AppConfig, schedules: Sequence[str]
) -> list[str]:
    """Remove the manifest's secrets and schedules, and return notes about those that `name` lacks.

    A copy retains those that an earlier manifest gave it, such as before its original existed.
    `current` and `schedules` are what it has now.
    """
    notes, last = [], current.manifest
    for flag, declared, own, earlier, given in (
        ("--secret", manifest, current, last, flags),
        ("--build-secret", manifest.build, current.build, last.build, flags.build),
    ):
        for each in declared.secrets:
            if (target := secret_target(each)) not in variable_values(own) | variable_values(given):
                fix = f"{flag} NAME{'/KEY' if each.key else ''}={target}"
                notes.append(f"{name} does not get the secret {each.name}. To attach one: {fix}")
        retained = [secret_target(each) for each in own.secrets if each in earlier.secrets]
        for each in [x for x in declared.secrets if secret_target(x) not in retained]:
            declared.secrets.remove(each)
    if omitted := ", ".join(each.name for each in manifest.schedules if each.name not in schedules):
        fix = f"diegod app schedule {name} NAME --cron CRON -- COMMAND"
        notes.append(f"{name} does not get the schedules ({omitted}). To add one: {fix}")
    retained = [each.name for each in last.schedules if each.name in schedules]
    remove_where(manifest.schedules, lambda each: each.name not in retained)
    return notes


def omit_other_bindings(config: AppConfig, name: str) -> list[str]:
    """Remove the references to the database bindings of other apps, and return notes."""
    named = {each.name for each in (*config.secrets, *config.build.secrets)}
    others = sorted(each for each in named if binding_of(each)[1] not in ("", name))
    for scope in (config, config.build):
        remove_where(scope.secrets, lambda each: each.name in others)
    return [f"secret {x} is for {binding_of(x)[1]}, so {name} does not get it" for x in others]


def _combine_protection(into: HttpRoute, routes: Sequence[HttpRoute], name: str) -> None:
    if (combined := combined_protection(routes)) is None:
        raise AppConfigError(
            f"the manifest's routes have conflicting basic-auth or allow-from options, so {name} "
            "cannot inherit them. Write a manifest for it with route-options, and pass that with -f"
        )
    into.basic_auth_secret, into.allow_from[:] = combined.basic_auth_secret, combined.allow_from
