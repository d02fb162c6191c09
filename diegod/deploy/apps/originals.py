"""Finds the original of an app that is pushed under another name, and adapts the push to it."""

import asyncio
from collections.abc import Sequence
from copy import deepcopy
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.deploy.apps.source_identity import source_identity
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.lookup.apps import processes
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.errors import DomainError, Reason
from diegod.models.network.route_options import is_protected
from diegod.specs.apps.config import process_of
from diegod.specs.apps.copy_access import CLOSED, app_limit
from diegod.specs.apps.manifest_preview import omit_unattached
from diegod.specs.apps.procfile import WEB
from diegod.v1.app_pb2 import AppConfig, AppOriginal, GetAppReply
from diegod.v1.ingress_pb2 import IngressRouter
from diegod.v1.record_pb2 import App

if TYPE_CHECKING:
    from diegod.client import Client


async def find_original(
    client: "Client", target: PushTarget, copy: GetAppReply
) -> AppOriginal | None:
    """Return the original, or None. One that is unreadable or removed remains as it was recorded.

    Without a name in the manifest, only a new app becomes a copy, and only one of the same project.
    """
    config, own_domain = copy.current_release.config, caller_domain(client)
    known = config.original if config.HasField("original") else None
    is_named = target.is_copy or known is not None
    name = known.name if known and not target.is_copy else target.original
    has_own_manifest = target.manifest is not None and not target.is_renamed
    if not name or has_own_manifest or (copy.app.current_release and not is_named):
        return None
    apps = [each for each in await client.apps.list() if each.name == name and not each.removing]
    apps = [x for x in apps if x.domain == own_domain] or apps
    readable = [found for each in apps if (found := await _readable(client, each))]
    if len(readable) > 1 or (readable and not is_named):
        identity = await asyncio.to_thread(source_identity, target.directory)
        same = [x for x in readable if not identity.other_project(x.current_release.source_ids)]
        readable = same or (readable if is_named else [])
    if readable:
        has_domain = any(each.domain for each in (await client.ingress.get()).routers)
        originals = [_original(each, has_router_domain=has_domain) for each in readable]
        return max(originals, key=lambda each: is_protected(each.protection.http[0]))
    return known or (AppOriginal(name=name, domain=apps[0].domain) if apps and is_named else None)


async def _readable(client: "Client", app: App) -> GetAppReply | None:
    """Return the app if the user may read it. Before its first release, it has no protection."""
    try:
        found = await client.apps.get(app.name, domain=app.domain)
    except DomainError as error:
        if error.reason not in (Reason.PERMISSION_DENIED, Reason.RESOURCE_NOT_FOUND):
            raise
        return None
    return found if found.app.current_release else None


def _original(found: GetAppReply, *, has_router_domain: bool) -> AppOriginal:
    web = processes(found.lrps).get(WEB)
    limit = app_limit(web, IngressRouter.ON_REQUEST, has_router_domain=has_router_domain)
    return AppOriginal(name=found.app.name, domain=found.app.domain, protection=limit)


def as_copy(
    target: PushTarget, current: AppConfig, flags: AppConfig, schedules: Sequence[str] = ()
) -> tuple[PushTarget, list[str]]:
    """Return the target without the original's secrets and schedules, and notes about them.

    `current` and `schedules` are what the copy has now.
    """
    if (manifest := deepcopy(target.manifest)) is None:
        return target, []
    notes = omit_unattached(manifest, target.name, current, flags, schedules)
    return replace(target, manifest=manifest), notes


def protection_notes(
    original: AppOriginal, copy: str, config: AppConfig, base: AppConfig
) -> list[str]:
    """Describe the protection, if it is new for the copy. `base` is its current configuration."""
    if original == base.original or config.no_route or process_of(config, WEB) is None:
        return []
    name, limit = f"{original.name} in domain {original.domain}", original.protection.http
    if not limit:
        why = "has no release, or this user cannot read it"
        return [f"{name} {why}, so {copy} gets only the protection in the manifest"]
    if closed := " ".join(each.path for each in limit if each.allow_from == CLOSED):
        why = "has no route for that path, or routes with conflicting protection"
        return [f"{copy} rejects all clients at {closed}, because {name} {why}"]
    return [f"{copy} gets the protection of the routes of {name}"] if is_protected(limit[0]) else []
