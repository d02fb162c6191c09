"""Derives the flags of a push from a Git connection. Pure."""

from collections.abc import Mapping
from copy import deepcopy

from diegod.models.databases.names import preview_database
from diegod.models.definitions.repeated_fields import put_by_key, remove_where
from diegod.models.network.route_options import is_protected
from diegod.specs.apps.config import (
    merge_environment,
    process_of,
    referring,
    secret_target,
    unset_variables,
)
from diegod.specs.apps.copy_access import CLOSED
from diegod.specs.apps.declared_settings import mount_path, mounted_paths, unmount
from diegod.specs.databases.binding_values import chosen_scheme, without_scheme
from diegod.specs.databases.credentials import URL_KEY, binding_of
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import HttpRoute, SecretReference
from diegod.v1.git_pb2 import GitBranch, GitJob, GitPreviews, GitPushFlags


def add_flags(into: GitPushFlags, later: GitPushFlags) -> None:
    """Combine the flags of two commands, as two pushes would."""
    config, new = into.config, deepcopy(later.config)
    unset_variables(config, later.unset)
    unmount(config, mounted_paths(config, later.unset))
    merge_environment(config, new)
    merge_environment(config.build, new.build)
    put_by_key(config.volumes, new.volumes, mount_path)
    for process in new.processes:
        (process_of(config, process.type) or config.processes.add()).MergeFrom(process)
    if new.no_route or new.routes.ByteSize():
        config.ClearField("routes")
        config.no_route = new.no_route
    del new.secrets[:], new.build.secrets[:], new.volumes[:], new.processes[:]
    config.MergeFrom(new)
    into.unset[:] = dict.fromkeys([*into.unset, *later.unset])
    if later.databases:
        into.databases[:] = later.databases


def preview_job(
    previews: GitPreviews,
    branch: GitBranch,
    production: AppConfig,
    protection: HttpRoute,
    databases: Mapping[str, Database],
) -> GitJob:
    """Return the flags and the databases. `databases`: those that production uses.

    A preview gets production's build settings, backend and protection, and an empty counterpart of
    each volume and database. That has the same extensions, but no settings, which can need more
    memory.
    """
    job = GitJob()
    config = job.flags.config
    config.build.CopyFrom(production.build)
    config.build.ClearField("environment_variables")
    config.build.ClearField("secrets")
    config.build.ClearField("steps")
    config.build.uses_databases = production.build.uses_databases or any(
        binding_of(each.name).database in databases for each in production.build.secrets
    )
    if production.build.builder == production.manifest.build.builder:
        config.build.builder = ""  # the branch's manifest decides
    if production.build.base_image == production.manifest.build.base_image:
        config.build.base_image = ""
    config.backend = production.backend
    config.volumes.extend(production.volumes)
    add_flags(job.flags, GitPushFlags(config=previews.config))
    if remove_where(config.build.secrets, _is_binding_of_preview):  # it works for one branch
        config.build.uses_databases = True
    remove_where(config.volumes, lambda each: not each.volume)
    for mount in config.volumes:
        mount.volume = f"{branch.app}-{mount.volume}"
    for route in config.routes.http:
        route.hostname = branch.app + route.hostname.removeprefix("*")
    if is_protected(protection) and protection.allow_from != CLOSED:  # a release would retain that
        config.route_options.add(
            basic_auth_secret=protection.basic_auth_secret, allow_from=protection.allow_from
        )
    for secret in (x for x in production.secrets if secret_target(x) not in referring(production)):
        database = databases.get(binding_of(secret.name)[0])
        if database and without_scheme(secret.key) == URL_KEY and secret.environment_variable:
            name = preview_database(database.engine, branch.app)
            job.new_databases[name] = database.engine
            extensions = job.database_configurations[name].extensions
            extensions[:] = sorted({*extensions, *database.extensions})
            flag = f"{name}={secret.environment_variable}:{chosen_scheme(secret.key)}"
            job.flags.databases.append(flag.removesuffix(":"))
    return job


def _is_binding_of_preview(secret: SecretReference) -> bool:
    binding = binding_of(secret.name)
    return bool(binding.name) and binding.database.partition("-")[2] == binding.name
