"""Changes a deployed app without a build: its release, its variables or its size."""

from collections.abc import Callable, Collection, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.deploy.apps.database_roles import follow_moves, roles_for
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.releasing import Deployment, copy_of
from diegod.deploy.apps.result import DeployedApp, finish_deployment
from diegod.deploy.apps.rollout import store_lrp, wait_for_lrps
from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.caller import Caller
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.lookup.apps import find_app, find_process, process_type
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.lifecycle.autoscaling import policy_text
from diegod.models.network.workload_names import name_of
from diegod.models.validation.field_rules import shortened
from diegod.specs.apps.bindings import add_derived_variables
from diegod.specs.apps.config import changed_variables, merge_environment, unset_variables
from diegod.specs.apps.copy_values import record_own_variables
from diegod.specs.apps.rollback import (
    migration_notes,
    release_commands,
    releases_since,
    restore_commands,
    restored_config,
    rollback_effects,
    route_names,
)
from diegod.status.workload_texts import instances_text
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def roll_back(
    caller: Caller, client: "Client", name: str, number: int | None, *, from_number: int = 0
) -> DeployedApp:
    """Deploy an earlier release again. The default is the one that served last.

    The release of a lost client counts as the newest one, because its user has not seen it fail.
    `from_number`: the release that was current when the user confirmed the rollback's effects.
    """
    async with locked_app(caller, client, name, "app rollback", undo=True) as locked:
        current = locked.require_release()
        if from_number not in (0, current.number):
            why = f"{name} has changed, and is now at release {current.number}"
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Check it, and try again")
        releases = await client.apps.releases(name, domain=locked.domain)
        undone = next((each for each in releases if each.number == locked.undone_release), None)
        if undone is not None and not undone.rollback_of and number is None:
            locked.step(
                f"Returning to release {current.number}. To go back further, run this again"
            )
            _note_migrations(locked, [undone], current.config)
            await wait_for_lrps(locked, list((await locked.lrps()).values()))
            return await _finish_rollback(locked, [undone])
        target = _target(locked, releases, number)
        locked.step(f"Restoring release {target.number} ({target.description})")
        deployment = await _rollback(locked, target, current.config)
        for line in rollback_effects(target.config, current.config, deployment.release.config):
            locked.detail(line)
        later = releases_since(target, releases)
        _note_migrations(locked, later, deployment.release.config)
        await follow_moves(locked, deployment.release.config, creates_roles=False)
        await deployment.deploy(with_release_command=False, allow_5xx=True)
        return await _finish_rollback(locked, later)


def _note_migrations(locked: LockedApp, undone: Sequence[Release], config: AppConfig) -> None:
    """The notes precede the rollout, which fails if the earlier code cannot use the data."""
    for line in migration_notes(undone, config, locked.caller.shown_command):
        locked.detail(line)


async def _finish_rollback(locked: LockedApp, undone: Sequence[Release]) -> DeployedApp:
    deployed = await finish_deployment(locked)
    commands = restore_commands(undone, locked.require_release().config)
    ran = release_commands(undone)
    return replace(deployed, restore_commands=(*commands,), release_commands=(*ran,))


async def _rollback(locked: LockedApp, target: Release, current: AppConfig) -> Deployment:
    """Return the deployment of a rollback.

    An earlier route that cannot return does not stop it. Another app can have that route by now, or
    the route can lack the protection of a path.
    """
    release = copy_of(target, f"rollback to {target.number}")
    release.rollback_of = target.number
    served = (await locked.lrps()).get(locked.name, DesiredLrp()).routes
    ingress = await app_ingress(locked.client, locked.name, locked.domain)
    release.config.CopyFrom(restored_config(target, current, served, ingress.default_hostname))
    deployment = Deployment(locked, release, current)
    if served.ByteSize() and (added := route_names(release.config.routes, without=current.routes)):
        try:
            await deployment.check(with_release_command=False)
        except DeployError as error:
            release.config.routes.CopyFrom(current.routes)
            await deployment.check(with_release_command=False)
            locked.caller.warn(f"warning: the route {added} is not restored")
            locked.detail(f"With that route, the rollback would fail: {error.message}")
    return deployment


async def change_variables(
    caller: Caller,
    client: "Client",
    name: str,
    given: AppConfig,
    unset: Sequence[str],
    *,
    with_release_command: bool,
    allow_5xx: bool = False,
) -> DeployedApp | None:
    """Deploy a release with these variables and secrets. Return None if nothing changes."""
    async with locked_app(caller, client, name, "app env") as locked:
        draft = None if locked.current else locked.lock.draft_release
        current = draft if draft and draft.image else locked.require_release()
        release = copy_of(current, "")
        for note in unset_variables(release.config, unset):
            caller.note(f"note: {note}")
        merge_environment(release.config, given)
        for note in add_derived_variables(release.config, name):
            caller.note(f"note: {note}")
        own = record_own_variables(release.config, given) if release.config.is_copy else ()
        if not (changed := sorted({*changed_variables(current.config, release.config), *own})):
            caller.note(f"{locked.name}: no change")
            return None
        release.description = f"env {shortened(', '.join(changed))}"
        deployment = Deployment(locked, release, locked.config)
        async with roles_for(locked, release.config):
            await deployment.deploy(with_release_command=with_release_command, allow_5xx=allow_5xx)
        return await finish_deployment(locked)


async def scale_app(
    caller: Caller,
    client: "Client",
    name: str,
    counts: Mapping[str, int | None],
    *,
    memory_mb: int | None = None,
    autoscale: Callable[[LrpDefinition], None] | None = None,
) -> list[DesiredLrp]:
    """Scale the process types in `counts`. `autoscale` edits their definitions."""
    async with locked_app(caller, client, name, "app scale") as locked:
        lrps = await _lrps(locked, counts)
        if memory_mb is not None:
            await _set_memory(locked, counts, memory_mb)
            lrps = await _lrps(locked, counts)
        scaled = [await _scale(locked, lrps[each], counts[each], autoscale) for each in counts]
    for lrp in scaled:
        locked.step(f"Scaling {process_type(lrp)} to {instances_text(lrp.instances)}")
    await wait_for_lrps(locked, scaled)  # without the lock: a push need not wait for the instances
    return scaled


def _target(locked: LockedApp, releases: Sequence[Release], number: int | None) -> Release:
    """Return the release to roll back to. `releases` is sorted newest first."""
    if number is None:
        for each in releases:
            if each.state == Release.SUPERSEDED:
                return each
        raise DeployError(
            Reason.RESOURCE_CONFLICT, f"{locked.name} has no earlier release to restore"
        )
    found = next((each for each in releases if each.number == number), None)
    hint = f"Choose one from: {locked.command('releases')}"
    if found is None:
        raise DeployError(
            Reason.RESOURCE_NOT_FOUND, f"release {number} of {locked.name} was not found. {hint}"
        )
    if found.state == Release.FAILED:
        raise DeployError(
            Reason.RESOURCE_CONFLICT, f"release {number} failed, so it cannot be restored. {hint}"
        )
    return found


async def _lrps(locked: LockedApp, types: Collection[str]) -> dict[str, DesiredLrp]:
    """Return the LRPs of these process types, with their definitions. Raises DeployError."""
    found = await find_app(locked.client, locked.name)
    guids = {each: find_process(found, each).process_guid for each in types}
    return {each: (await locked.client.lrps.get(guids[each])).desired_lrp for each in types}


async def _set_memory(locked: LockedApp, types: Collection[str], memory_mb: int) -> None:
    current, flags = locked.require_release(), AppConfig()
    release = copy_of(current, f"scale to {memory_mb} MB")
    for process in release.config.processes:
        if process.type in types:
            process.memory_mb = memory_mb
            flags.processes.add(type=process.type, memory_mb=memory_mb)
    await Deployment(locked, release, current.config, flags).deploy(with_release_command=False)


async def _scale(
    locked: LockedApp,
    lrp: DesiredLrp,
    instances: int | None,
    autoscale: Callable[[LrpDefinition], None] | None,
) -> DesiredLrp:
    if autoscale is not None:
        definition = deepcopy(lrp.definition)
        definition.instances = lrp.instances
        autoscale(definition)
        admitted(definition)
        lrp = await store_lrp(locked, definition)
    if instances is not None:
        lrp = await locked.client.lrps.scale(
            lrp.process_guid, instances, cause=locked.cause, app_lock_token=locked.lock.token
        )
    if lrp.HasField("autoscale"):
        locked.caller.note(f"{name_of(lrp)} is autoscaled: {policy_text(lrp.autoscale)}")
    return lrp
