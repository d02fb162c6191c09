"""The steps of one app's push, in order: prepare, lock, check, build, release and report."""

import asyncio
import shutil
from collections.abc import Sequence
from contextlib import nullcontext
from copy import deepcopy
from dataclasses import dataclass, field, replace

from diegod.client import Client
from diegod.deploy.apps.builder_grant import GrantConsent, offer_builder, require_builder
from diegod.deploy.apps.building import build_app, wait_for_second_copy
from diegod.deploy.apps.container_data import (
    mount_image_volumes,
    remove_automatic_volumes,
    with_data_volumes,
)
from diegod.deploy.apps.database_requests import existing_databases, requested_bindings
from diegod.deploy.apps.database_roles import follow_moves, roles_for
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.originals import as_copy, find_original, protection_notes
from diegod.deploy.apps.preflight import check_cells_run_images
from diegod.deploy.apps.preparation import PreparedPush, prepare_push
from diegod.deploy.apps.releasing import Deployment
from diegod.deploy.apps.result import DeployedApp, finish_deployment
from diegod.deploy.apps.source_identity import SourceIdentity, source_identity
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.apps import usable_release
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.models.definitions.image_reference import from_flag
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.bindings import BindingRequest, app_bindings
from diegod.specs.apps.config import commands_of, process_of
from diegod.specs.apps.definitions import DOCKERFILE_BUILDER, has_own_image
from diegod.specs.apps.procfile import RELEASE, WEB
from diegod.specs.apps.profile_scripts import profile_prefix
from diegod.specs.apps.release_source import record_source
from diegod.v1.app_pb2 import AppConfig, GetAppReply, GitCommit, Release

#: Takes the place of the image while the rest of the release is checked.
_UNBUILT = "docker://unbuilt"


@dataclass(frozen=True, kw_only=True)
class PushOptions:
    flags: AppConfig = field(default_factory=AppConfig)
    unset: Sequence[str] = ()
    databases: Sequence[str] = ()  # NAME or NAME=VARIABLE
    expires_in_ms: int | None = None  # None: unchanged. 0: never
    no_cache: bool = False
    with_release_command: bool = True
    allow_5xx: bool = False
    grant: GrantConsent | None = None  # whether to add the grant for a builder cell
    commit: GitCommit | None = None  # set by a deployment from Git, whose credential is limited
    manages_roles: bool = True  # False: the database roles exist, and remain
    is_preview: bool = False  # of a Git branch


async def push_app(
    caller: Caller, client: Client, target: PushTarget, options: PushOptions
) -> DeployedApp:
    async def prepare(base: Release | None) -> PreparedPush:
        is_variable = base is not None and WEB in base.config.environment_variables
        unset = [each for each in options.unset if each != WEB or is_variable]
        lrps = found.lrps if found else ()
        adapted, notes = target, list[str]()
        own = base.config if base and base.state == Release.CURRENT else AppConfig()
        if is_new := base is None or base.state != Release.CURRENT:
            base = deepcopy(base)
            for config in (present, base.config) if base else (present,):
                remove_automatic_volumes(config, target.name, domain)
        if original is not None:
            schedules = [each.name for each in present.schedules]
            adapted, notes = as_copy(target, own, options.flags, schedules)
        prepared = await asyncio.to_thread(
            prepare_push, adapted, base, options.flags, unset, present, bindings, lrps
        )
        if is_new:
            expires = _expires(options, found or GetAppReply())
            prepared = with_data_volumes(
                prepared, target.name, domain, is_preview=options.is_preview, expires=expires
            )
        if original is not None:
            prepared.config.original.CopyFrom(original)
            notes += protection_notes(original, target.name, prepared.config, own)
        return replace(prepared, notes=[*prepared.notes, *notes])

    # The directory is read before the lock, so that a directory without an app creates none.
    domain = caller_domain(client)
    found = await or_none(client.apps.get(target.name, domain=domain))
    current = usable_release(found) if found and usable_release(found).app else None
    present = await _present_settings(client, found or GetAppReply())
    bindings = await _bindings(caller, client, target, options, found or GetAppReply())
    original = await find_original(client, target, found or GetAppReply())
    prepared = await prepare(current)
    await client.connection.prepare_transfer()
    await check_cells_run_images(client)
    identity = await asyncio.to_thread(
        source_identity,
        prepared.directory or target.directory,
        current.commit.id if current else "",
    )
    _source_ids(target, identity, current)
    if prepared.builder == DOCKERFILE_BUILDER:
        await _provide_builder(caller, client, options, is_new_app=current is None)
    async with locked_app(caller, client, target.name, "push", create=True) as app:
        if (base := app.current or app.lock.draft_release) != current or app.has_waited:
            prepared = await prepare(base)
        ids = _source_ids(target, identity, base)  # another project may have held the lock
        check_web_remains(app, prepared.config, options.unset)
        if app.current is None:  # a preview expires even if its push fails
            await _set_expiry(app, options)
        await follow_moves(app, prepared.config, creates_roles=options.manages_roles)
        _describe(app, target, prepared)
        if options.commit:
            await client.git.review(prepared.config)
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


async def _bindings(
    caller: Caller, client: Client, target: PushTarget, options: PushOptions, found: GetAppReply
) -> list[BindingRequest]:
    is_preview = target.is_renamed or _expires(options, found)
    requests = requested_bindings(caller, options.databases, target.services, is_preview=is_preview)
    return await existing_databases(caller, client, requests)


def _expires(options: PushOptions, found: GetAppReply) -> bool:
    given = options.expires_in_ms
    return found.app.HasField("expires_at") if given is None else given > 0


async def _present_settings(client: Client, found: GetAppReply) -> AppConfig:
    """Return the schedules and volumes, which `app schedule` and `lrp update` can add."""
    present = AppConfig(schedules=[each.app_schedule for each in found.schedules])
    for lrp in found.lrps:
        if lrp.needs.volumes and (reply := await or_none(client.lrps.get(lrp.process_guid))):
            present.volumes.extend(
                x for x in reply.desired_lrp.definition.volume_mounts if x.volume
            )
    return present


def check_web_remains(app: LockedApp, config: AppConfig, unset: Sequence[str] = ()) -> None:
    """Raise DeployError if the push would remove `web` without --unset.

    A Procfile replaces the detected commands, so adding a worker can drop `web` by accident.
    """
    web = process_of(app.config, WEB)
    if web is not None and process_of(config, WEB) is None and WEB not in unset:
        raise DeployError(
            Reason.INVALID_REQUEST,
            "nothing was deployed, because this push would remove the web process. To retain it, "
            f"add the line `web: {web.command or 'COMMAND'}` to the Procfile. To remove it, push "
            "with --unset web",
        )


def _source_ids(target: PushTarget, identity: SourceIdentity, base: Release | None) -> list[str]:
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
        image=_UNBUILT,
        config=prepared.config,
        builder=prepared.builder,
        description=prepared.description,
        source_ids=ids,
        commit=options.commit,
    )
    if commit := options.commit:
        release.description = f"{commit.id[:7]} {commit.subject} ({commit.author})"
    record_source(release, prepared.commands, target.manifest_file)
    deployment = Deployment(app, release, app.config, options.flags)
    definitions = await deployment.check(with_release_command=options.with_release_command)
    if options.commit:
        await app.client.git.review(release.config, definitions)
    if app.current is None:  # the next push reuses it if the build fails
        await app.lock.update(draft_config=prepared.config)
    if prepared.source is None:
        release.image = await app.client.images.resolve(from_flag(target.image), domain=app.domain)
    else:
        commit_id = release.commit.id or prepared.commit
        release.image = await build_app(app, prepared, commit_id, no_cache=options.no_cache)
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
    for name, variables in app_bindings(prepared.config, app.name).items():
        app.detail(f"database {name}: {', '.join(variables)}")
    for note in prepared.notes:
        app.detail(f"note: {note}")
