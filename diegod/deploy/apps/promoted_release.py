"""Prepares the release of a promotion: reads the commit's manifest again, for the other app."""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import replace
from functools import partial
from pathlib import Path

from diegod.deploy.apps.database_requests import existing_databases, requested_bindings
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.originals import as_copy
from diegod.deploy.apps.releasing import copy_of
from diegod.deploy.apps.resources import checked_resources
from diegod.deploy.apps.source_identity import SourceIdentity
from diegod.deploy.apps.targets import PushTarget, entry_target
from diegod.deploy.caller import Caller
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.bindings import check_references
from diegod.specs.apps.config import AppConfigError
from diegod.specs.apps.manifest import MANIFEST_NAMES, read_manifest
from diegod.specs.apps.promotion import manifest_commands, promoted_config
from diegod.specs.apps.resources import AppResources
from diegod.v1.app_pb2 import AppConfig, ManifestFile, Release


async def promoted_release(
    app: LockedApp, source: Release, name: str
) -> tuple[Release, list[str], AppResources]:
    """Return the app's new release, notes, and what to `provide` for it. Raises DeployError.

    `name` is that of the source's app, for messages.
    """
    current, notes = app.require_release(), list[str]()
    found = await app.client.apps.get(app.name, domain=app.domain)
    release = copy_of(
        current, f"{source.source.description}, promoted from {name} v{source.number}"
    )
    flags = AppConfig()
    if (target := _push_target(app.caller, source, current)) is None:
        flags, target = manifest_commands(current.config), PushTarget(app.name, Path())
        if source.source.manifest.text or current.config.manifest.ByteSize():
            notes.append(
                f"{app.name} retains the settings of its last manifest, because it is not known to "
                f"use the same manifest as {name}. To apply a changed one, push {app.name}"
            )
    elif current.config.HasField("original"):
        schedules = [each.app_schedule.name for each in found.schedules]
        target, notes = as_copy(target, current.config, AppConfig(), schedules)
    is_preview = target.is_renamed or found.app.HasField("expires_at")
    requests = requested_bindings(app.caller, (), target.services, is_preview=is_preview)
    bindings = await existing_databases(app.caller, app.client, requests, target.manifest)
    target = replace(target, has_source=False)
    added = await checked_resources(app.client, target, current, flags, (), bindings)
    try:
        config, merge_notes = promoted_config(
            source,
            current,
            target.manifest,
            flags=added.flags,
            bindings=added.bindings,
            lrps=found.lrps,
        )
    except AppConfigError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"nothing was deployed: {error}") from None
    check_references(config, current.config)
    release.config.CopyFrom(config)
    release.image, release.builder = source.image, source.builder
    release.ClearField("commit")
    if source.HasField("commit"):
        release.commit.CopyFrom(source.commit)
    release.source.CopyFrom(source.source)
    release.source.ClearField("manifest")
    if (file := target.manifest_file or _own_file(current)) is not None:
        release.source.manifest.CopyFrom(file)
    # The checkouts of both apps can push it afterwards.
    identity = SourceIdentity(source.source_ids, aliases=current.source_ids)
    release.source_ids[:] = identity.merged_with(current.source_ids)
    return release, [*notes, *merge_notes, *added.notes], added


def _own_file(release: Release) -> ManifestFile | None:
    return release.source.manifest if release.source.HasField("manifest") else None


def _push_target(caller: Caller, source: Release, current: Release) -> PushTarget | None:
    """Read the source's manifest with the --name and the --var of the app's own last push.

    Return None if that push may have used another manifest.
    """
    app, given, own = current.app, _own_file(source), _own_file(current)
    is_assumed = own is None
    if own is None and source.config.is_copy:  # the manifest of a copy is that of its original
        own = ManifestFile(app_path=source.source.manifest.app_path)
    if given is None or own is None or given.name != own.name:
        return None
    file = deepcopy(given)
    file.is_named = own.is_named
    file.variables.clear()
    file.variables.update(own.variables)
    if not file.text:
        return None if is_assumed else PushTarget(app, Path(), manifest_file=file)
    read_page = partial(_recorded_page, file.error_pages)
    name = file.name or MANIFEST_NAMES[0]
    manifest = read_manifest(file.text, name, file.variables, read_page, only=app)
    entry = next(iter(manifest.applications), None)
    if manifest.errors and not is_assumed:
        why = f"the manifest is invalid with the --var values of {app}. Push {app} with new ones"
        raise DeployError(Reason.INVALID_REQUEST, f"nothing was deployed: {why}", manifest.errors)
    if manifest.errors or entry is None:
        return None
    is_copy = entry.name not in ("", app)
    if is_copy != current.config.is_copy or (is_copy and not own.is_named):
        return None
    if entry.path != given.app_path:
        why = f"the manifest builds {app} from {entry.path}, and the image is of {given.app_path}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"nothing was deployed, because {why}")
    return entry_target(caller, entry, app if own.is_named else "", Path(app), file)


def _recorded_page(pages: Mapping[str, str], name: str) -> str:
    if name not in pages:
        raise ValueError(f"the promoted release does not have the file {name}")
    return pages[name]
