"""Changes a deployed app without a build: its release, its variables or its size."""

from collections.abc import Collection, Sequence
from copy import deepcopy

from diegod.cli.definition.autoscale_flags import AutoscaleFlags
from diegod.cli.definition.flags import admitted
from diegod.cli.terminal.errors import NOT_FOUND, REFUSED, CliError
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.releasing import Deployment, copy_of
from diegod.deploy.apps.result import print_result
from diegod.deploy.apps.rollout import store_lrp
from diegod.deploy.lookup.apps import find_app, find_process
from diegod.models.lifecycle.autoscaling import policy_text
from diegod.models.network.workload_names import name_of
from diegod.models.validation.field_rules import shortened
from diegod.specs.apps.config import (
    changed_variables,
    merge_environment,
    unset_variables,
)
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.record_pb2 import DesiredLrp


def _target(locked: LockedApp, releases: Sequence[Release], number: int | None) -> Release:
    """`releases`: newest first."""
    if number is None:
        for each in releases:
            if each.state == Release.SUPERSEDED:
                return each
        raise CliError(f"{locked.name} has no earlier release to restore", REFUSED)
    found = next((each for each in releases if each.number == number), None)
    hint = f"Choose one from: {locked.command('releases')}"
    if found is None:
        raise CliError(f"release {number} of {locked.name} was not found. {hint}", NOT_FOUND)
    if found.state == Release.FAILED:
        raise CliError(f"release {number} failed, so it cannot be restored. {hint}", REFUSED)
    return found


async def _change(
    locked: LockedApp, given: AppConfig, unset: Sequence[str], with_release_command: bool
) -> None:
    current = locked.require_release()
    release = copy_of(current, "")
    for note in unset_variables(release.config, unset):
        locked.session.say(f"note: {note}")
    merge_environment(release.config, given)
    if not (changed := changed_variables(current.config, release.config)):
        locked.session.say(f"{locked.name}: no change")
        return
    release.description = f"env {shortened(', '.join(changed))}"
    deployment = Deployment(locked, release, current.config)
    await deployment.deploy(with_release_command=with_release_command)
    await print_result(locked)


async def _lrps(locked: LockedApp, types: Collection[str]) -> dict[str, DesiredLrp]:
    """Return the LRPs of these process types, with their definitions. Raises CliError."""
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
    locked: LockedApp, lrp: DesiredLrp, instances: int | None, autoscale: AutoscaleFlags
) -> DesiredLrp:
    if autoscale.is_given:
        definition = deepcopy(lrp.definition)
        definition.instances = lrp.instances
        autoscale.apply(definition)
        admitted(definition)
        lrp = await store_lrp(locked, definition)
    if instances is not None:
        lrp = await locked.client.lrps.scale(
            lrp.process_guid, instances, cause=locked.cause, app_lock_token=locked.lock.token
        )
    if lrp.HasField("autoscale"):
        locked.session.say(f"{name_of(lrp)} is autoscaled: {policy_text(lrp.autoscale)}")
    return lrp
