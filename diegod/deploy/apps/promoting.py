"""The steps of a promotion, which releases the image of one app for another one."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.apps.building import wait_for_second_copy
from diegod.deploy.apps.database_roles import roles_for
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.promoted_release import promoted_release
from diegod.deploy.apps.pushing import check_web_remains
from diegod.deploy.apps.releasing import Deployment
from diegod.deploy.apps.resources import provide
from diegod.deploy.apps.result import DeployedApp, finish_deployment
from diegod.deploy.apps.source_identity import SourceIdentity
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.apps import find_qualified_app
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.live_release import runs_release
from diegod.specs.apps.promotion import build_conflicts, differences, effects, is_unchanged
from diegod.v1.app_pb2 import GetAppReply, Release

if TYPE_CHECKING:
    from diegod.client import Client


async def promote_app(
    caller: Caller,
    client: "Client",
    source_name: str,
    target_name: str,
    *,
    with_release_command: bool = True,
    allow_5xx: bool = False,
    from_number: int = 0,
    confirm: Callable[[Sequence[str]], None] = lambda _: None,
) -> DeployedApp:
    """Promote the current release of an app. Both names are [DOMAIN/]APP. Raises DeployError.

    `from_number`: the source's release that the user has seen. `confirm` gets the differences
    before anything changes, and can raise.
    """
    found = await _deployed_app(client, source_name, "Push it first")
    hint = "Push it once, with its own variables, secrets, databases and routes"
    target = (await _deployed_app(client, target_name, hint)).app
    source, names = found.current_release, (source_name, target_name)
    if (source.domain, source.app) == (target.domain, target.name):
        why = f"cannot promote {source_name} to itself. Write DOMAIN/APP for another domain's app"
        raise DeployError(Reason.INVALID_REQUEST, why)
    _check_source(source, source_name, from_number)
    if target.domain != caller_domain(client):
        client = client.in_domain(FlaggedDomain(target.domain))  # hints then have -d
    async with locked_app(caller, client, target.name, "app promote") as app:
        current = app.require_release()
        _check_project(source, current, names)
        app.step(f"Promoting release {source.number} of {source_name} to {target_name}")
        app.detail(source.source.description)
        release, notes, added = await promoted_release(app, source, source_name)
        deployment = Deployment(app, release, current.config)
        await deployment.follow_address()
        _check_build(source, current, release, names)
        check_web_remains(current.config, release.config)
        lines = [*differences(source, release, names), *effects(current.config, release.config)]
        lines += (
            f"This creates or updates the database {each.name}" for each in added.needs.databases
        )
        lines += (f"note: {each}" for each in (*notes, *_state_notes(found, app, source_name)))
        confirm(lines)
        for line in lines:
            app.detail(line)
        if is_copied := source.domain != app.domain:
            images = app.client.imported_images
            release.image = await images.copy_built(source.image, app.domain, app.name, app.cause)
        lrps = (await app.lrps()).values()
        if is_unchanged(current, release) and all(
            runs_release(x.definition, current) for x in lrps
        ):
            caller.note(f"{target_name}: no change, because it already has this release")
            return await finish_deployment(app)
        await provide(app, added.needs, added.owners)
        async with roles_for(app, release.config):
            await deployment.deploy(with_release_command=with_release_command, allow_5xx=allow_5xx)
        if is_copied and release.builder:
            await wait_for_second_copy(app, release.image)
        return await finish_deployment(app)


async def _deployed_app(client: "Client", name: str, hint: str) -> GetAppReply:
    found = await find_qualified_app(client, name, hint)
    if not found.app.current_release:
        why = f"nothing was deployed, because no push of {name} has succeeded yet"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {hint}")
    return found


def _check_source(source: Release, name: str, from_number: int) -> None:
    if from_number not in (0, source.number):
        why = f"{name} has changed, and is now at release {source.number}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Check it, and try again")
    if not source.HasField("source"):
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"release {source.number} of {name} cannot be promoted, because it does not record how "
            f"it was built. Push {name} again, with a client and a cluster of 0.7 or later",
        )


def _check_project(source: Release, current: Release, names: tuple[str, str]) -> None:
    """After a mistyped name, another project's release command would migrate the target's data."""
    if place := SourceIdentity(source.source_ids).other_project(current.source_ids):
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"nothing was deployed, because {names[1]} was pushed from another project ({place}) "
            f"than {names[0]}. If it is the right app, push it once from the project of "
            f"{names[0]}, with --name {current.app}",
        )


def _check_build(source: Release, current: Release, new: Release, names: tuple[str, str]) -> None:
    if conflicts := [*build_conflicts(source, current, new)]:
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"nothing was deployed, because the image of {names[0]} was built with other settings "
            f"than {names[1]} has. Give both the same ones and push {names[0]} again, or push the "
            f"commit to {names[1]}",
            conflicts,
        )


def _state_notes(source: GetAppReply, app: LockedApp, name: str) -> list[str]:
    notes, newest = [], source.app.last_release
    if newest != source.app.current_release:
        state = "is still being deployed" if source.app.pending_release else "has failed"
        notes.append(f"the newer release {newest} of {name} {state}, and is not promoted")
    if app.lock.app.is_connected:
        notes.append(f"{app.name} follows a Git branch, whose next commit replaces this release")
    return notes
