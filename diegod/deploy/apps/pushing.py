"""The steps of one app's push, in order: prepare, lock, check, build, release and report."""

import asyncio
import shutil
from collections.abc import Sequence
from contextlib import nullcontext

from diegod.client import Client
from diegod.deploy.apps.builder_grant import GrantConsent, offer_builder, require_builder
from diegod.deploy.apps.building import build_app, wait_for_second_copy
from diegod.deploy.apps.container_data import mount_image_volumes
from diegod.deploy.apps.database_roles import follow_moves, roles_for
from diegod.deploy.apps.expiring_databases import mark_expiring, remove_expired
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.preflight import check_cells_run_images
from diegod.deploy.apps.preparation import PreparedPush
from diegod.deploy.apps.push_inputs import PushInputs, PushOptions, read_inputs
from diegod.deploy.apps.releasing import Deployment
from diegod.deploy.apps.resources import provide
from diegod.deploy.apps.result import DeployedApp, finish_deployment
from diegod.deploy.apps.source_identity import SourceIdentity, source_digest, source_identity
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.definitions.image_reference import from_flag
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.bindings import used_variables
from diegod.specs.apps.config import commands_of, process_of
from diegod.specs.apps.definitions import DOCKERFILE_BUILDER, has_own_image
from diegod.specs.apps.procfile import RELEASE, WEB
from diegod.specs.apps.profile_scripts import profile_prefix
from diegod.specs.apps.release_source import files_mark, record_source
from diegod.specs.apps.resources import AppResources
from diegod.v1.app_pb2 import AppConfig, Release

#: Takes the place of the image while the rest of the release is checked.
UNBUILT = "docker://unbuilt"


async def push_app(
    caller: Caller, client: Client, target: PushTarget, options: PushOptions
) -> DeployedApp:
    # The directory is read before the lock, so that a directory without an app creates none.
    inputs = await read_inputs(caller, client, target, options)
    current = inputs.base
    prepared, resources = await inputs.prepare(current)
    await client.connection.prepare_transfer()
    await check_cells_run_images(client)
    identity = await asyncio.to_thread(
        source_identity,
        prepared.directory or target.directory,
        current.commit.id if current else "",
    )
    source_ids(target, identity, current)
    if prepared.builder == DOCKERFILE_BUILDER:
        await _provide_builder(caller, client, options, is_new_app=current is None)
    async with locked_app(caller, client, target.name, "push", create=True) as app:
        if (base := app.current or app.lock.draft_release) != current or app.has_waited:
            prepared, resources = await inputs.prepare(base)
        ids = source_ids(target, identity, base)  # another project may have held the lock
        check_web_remains(app.config, prepared.config, options.unset)
        if app.current is None:  # a preview expires even if its push fails
            await _set_expiry(app, options)
        await follow_moves(app, prepared.config, creates_roles=options.manages_roles)
        _describe(app, target, prepared)
        await _provide(app, inputs, prepared, resources)
        async with roles_for(app, prepared.config) if options.manages_roles else nullcontext():
            await _build_and_deploy(app, target, prepared, options, ids)
        await _set_expiry(app, options)
        if prepared.source is not None:
            await wait_for_second_copy(app, app.require_release().image)
        return await finish_deployment(app)


async def _provide_builder(
    caller: Caller, client: Client, options: PushOptions, *, is_new_app: bool
) -> None:
    """Offer the builder grant. A user who can build locally is prompted only at the first push."""
    can_build = shutil.which("buildah") or shutil.which("docker")
    if options.commit:
        await require_builder(client, caller_domain(client))
    elif is_new_app or not can_build or options.grant == GrantConsent():
        await offer_builder(caller, client, caller_domain(client), options.grant)


async def _provide(
    app: LockedApp, inputs: PushInputs, prepared: PreparedPush, resources: AppResources
) -> None:
    options, needs = inputs.options, resources.needs
    declares = bool((inputs.target.manifest or AppConfig()).databases)
    if declares and not options.commit:
        await remove_expired(app.caller, app.client, app.domain)
    if (declares or app.current is None or options.expires_in_ms == 0) and not options.commit:
        await mark_expiring(app, needs, expires=inputs.expires and inputs.target.is_renamed)
    await provide(app, needs, resources.owners)
    if options.commit:
        await app.client.git.review(prepared.config)


def check_web_remains(old: AppConfig | None, config: AppConfig, unset: Sequence[str] = ()) -> None:
    """Raise DeployError if the push would remove `web` without --unset.

    A Procfile replaces the detected commands, so adding a worker can drop `web` by accident.
    """
    web = process_of(old, WEB)
    if web is not None and process_of(config, WEB) is None and WEB not in unset:
        raise DeployError(
            Reason.INVALID_REQUEST,
            "nothing was deployed, because this push would remove the web process. To retain it, "
            f"add the line `web: {web.command or 'COMMAND'}` to the Procfile. To remove it, push "
            "with --unset web",
        )


def source_ids(target: PushTarget, identity: SourceIdentity, base: Release | None) -> list[str]:
    """Return the ids of the new release. Raise DeployError if the app is another project's."""
    recorded = base.source_ids if base else []
    if not target.is_named and (place := identity.other_project(recorded)):
        raise DeployError(
            Reason.RESOURCE_EXISTS,
            f"nothing was deployed, because the app {target.name} was pushed from another project "
            f"({place}). To create a separate app, choose another name with --name. To replace it, "
            f"with its routes and variables, specify --name {target.name}",
        )
    return identity.merged_with(recorded)


async def _build_and_deploy(
    app: LockedApp,
    target: PushTarget,
    prepared: PreparedPush,
    options: PushOptions,
    ids: Sequence[str],
) -> None:
    release = Release(
        app=app.name,
        domain=app.domain,
        image=UNBUILT,
        config=prepared.config,
        builder=prepared.builder,
        description=prepared.description,
        source_ids=ids,
        commit=options.commit,
    )
    if commit := options.commit:
        release.description = f"{commit.id[:7]} {commit.subject} ({commit.author})"
    deployment = Deployment(app, release, app.config, options.flags)
    definitions = await deployment.check(with_release_command=options.with_release_command)
    prepared.config.CopyFrom(release.config)  # the build gets the app's URL too
    record_source(release, prepared.commands, target.manifest_file)
    if options.commit:
        await app.client.git.review(release.config, definitions)
    if app.current is None:  # the next push reuses it if the build fails
        await app.lock.update(draft_config=prepared.config)
    if prepared.source is None:
        release.image = await app.client.images.resolve(from_flag(target.image), domain=app.domain)
    else:
        commit_id = release.commit.id or prepared.commit
        release.image = await build_app(app, prepared, commit_id, no_cache=options.no_cache)
        uploaded = app.lock.app.source_layer if prepared.plan else ""  # a Dockerfile may need none
        layer = uploaded or await source_digest(prepared.source, app.domain)
        release.source.files = files_mark(app.domain, layer)
    if prepared.gets_volumes and has_own_image(release):
        paths = await app.caller.patient(app.client).images.volumes(
            release.image, domain=app.domain
        )
        for note in mount_image_volumes(prepared, release.config, app.name, app.domain, paths):
            app.detail(f"note: {note}")
    await deployment.deploy(
        with_release_command=options.with_release_command, allow_5xx=options.allow_5xx
    )


async def _set_expiry(app: LockedApp, options: PushOptions) -> None:
    if options.expires_in_ms is not None:
        await app.lock.update(expires_in_ms=options.expires_in_ms)


def _describe(app: LockedApp, target: PushTarget, prepared: PreparedPush) -> None:
    kind = prepared.plan.summary if prepared.plan else target.image or "Dockerfile"
    app.step(f"Pushing {app.name} to domain {app.domain}: {kind}")
    detected = prepared.plan.processes if prepared.plan else {}
    prefix = profile_prefix(prepared.config)
    for name, command in commands_of(prepared.config).items():
        origin = " (detected)" if command.removeprefix(prefix) == detected.get(name) else ""
        if origin or name != RELEASE:
            shown = command if origin else app.caller.shown_command(command)
            app.detail(f"{name}{origin}: {shown or 'the command of the image'}")
    for each in prepared.config.schedules:
        app.detail(f"schedule {each.name} ({each.cron}): {app.caller.shown_command(each.command)}")
    for name, variables in used_variables(prepared.config, app.name, is_image=not prepared.builder):
        app.detail(f"database {name}: {', '.join(variables)}")
    for note in prepared.notes:
        app.detail(f"note: {note}")
