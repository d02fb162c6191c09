"""Pushes a checkout with the flags of its job."""

import posixpath
from copy import deepcopy
from dataclasses import replace
from os.path import realpath
from pathlib import Path

from diegod.client import Client
from diegod.client.sources.scanning import DOCKERFILE
from diegod.contracts.builder import BuildError
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.push_inputs import PushOptions
from diegod.deploy.apps.pushing import push_app
from diegod.deploy.apps.resources import required_engine
from diegod.deploy.apps.result import DeployedApp
from diegod.deploy.apps.source_root import docker_context, find_workspace
from diegod.deploy.apps.targets import PushTarget, push_targets
from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.caller import Caller
from diegod.deploy.databases.operations import DatabaseOptions, create_database, update_database
from diegod.deploy.databases.records import find_database
from diegod.deploy.events import StepStarted
from diegod.deploy.lookup.workloads import or_none
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.manifest_preview import adapt_to_branch
from diegod.v1.app_pb2 import AppConfig, GitCommit
from diegod.v1.git_pb2 import GitJob


async def push_checkout(
    caller: Caller, client: Client, job: GitJob, target: PushTarget, commit: GitCommit
) -> DeployedApp:
    flags = job.flags.config
    if job.preview_of:
        default = (await app_ingress(client, job.app, job.domain)).default_hostname
        hostname = next((each.hostname for each in flags.routes.http), default)
        flags.environment_variables.update(PREVIEW_BRANCH=job.source.branch, PREVIEW_HOST=hostname)
    for name, engine in sorted(job.new_databases.items()):
        caller.report(StepStarted(f"Starting the database {name}"))
        extensions = (*job.database_configurations[name].extensions,)
        await _start_database(caller, client, name, engine, extensions)
    options = PushOptions(
        flags=flags,
        unset=job.flags.unset,
        databases=job.flags.databases,
        no_cache=job.request.no_cache,
        with_release_command=not job.request.no_release_command,
        allow_5xx=job.request.allow_5xx,
        commit=commit,
        manages_roles=bool(job.preview_of),
        is_preview=bool(job.preview_of),
    )
    return await push_app(caller, client, target, options)


async def _start_database(
    caller: Caller, client: Client, name: str, engine: str, extensions: tuple[str, ...]
) -> None:
    """Create a preview's database, or add the extensions that production has got since then."""
    found = await or_none(find_database(client, name))
    if found and found.lrp and found.missing_plugin:
        caller.note(f"note: {name} is unchanged, because {found.missing_plugin}")
        return
    if found and found.lrp and {*extensions} - {*found.record.extensions}:
        await update_database(caller, client, name, DatabaseOptions(extensions=extensions))
    options = DatabaseOptions(engine=engine, extensions=extensions)
    await create_database(caller, client, name, options)


def job_target(caller: Caller, job: GitJob, directory: Path) -> PushTarget:
    """Select the connected app from the manifest. Raises DeployError."""
    source = job.source
    options = ManifestOptions(
        directory / source.manifest if source.manifest else None,
        source.no_manifest,
        [f"{name}={value}" for name, value in source.variables.items()],
    )
    target, *_ = push_targets(caller, directory, job.preview_of or job.app, options)
    if not Path(realpath(target.directory)).is_relative_to(realpath(directory)):
        why = f"the manifest's path is outside {source.path or 'the repository'}"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if not job.preview_of:  # the name of the checkout's directory means nothing
        return target if target.is_copy else replace(target, original="")
    if (manifest := deepcopy(target.manifest)) is not None:
        for database in (each for each in manifest.databases if each.engine):
            database.engine = required_engine(database.engine).name  # `redis` means `valkey`
        for note in adapt_to_branch(manifest, job.preview_of, job.app):
            caller.note(f"note: {note}")
    return replace(
        target, name=job.app, manifest=manifest, services=(), is_renamed=True, original=""
    )


def wider_source(job: GitJob, target: PushTarget) -> tuple[str, list[str]] | None:
    """Return the directory above --path that the build needs, and those in it that it does not.

    The working directory must be the repository's. Raises DeployError.
    """
    steps = (target.manifest or AppConfig()).build.steps
    try:
        found = find_workspace(target.directory, steps.context)
        name = steps.dockerfile or DOCKERFILE
        is_copied = (
            found
            and (target.directory / name).is_file()
            and docker_context(target.directory, steps, name) == found[0]
        )
    except BuildError as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
    if found is None or found[0].is_relative_to(realpath(job.source.path)):
        return None
    # A command or a Dockerfile can use any member.
    root, unrelated = found[0], [] if steps.command or is_copied else found[1].unrelated()
    path = "/".join(root.relative_to(Path.cwd()).parts)
    return path, [posixpath.join(path, each) for each in unrelated]
