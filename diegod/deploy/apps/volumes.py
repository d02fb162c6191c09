"""Checks and creates the volumes that a release mounts for the first time."""

import shlex
from collections.abc import Mapping, Sequence
from copy import deepcopy

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.documents.volume_placement import place_volumes_together
from diegod.deploy.documents.volumes import store_volume, stored_volumes
from diegod.models.definitions.file_locks import LockCheck, Writer, lrp_writer, schedule_writers
from diegod.models.definitions.rows import lrp_row, task_row
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.specs.volume_groups import split_groups
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, VolumeDefinition, VolumeMount
from diegod.v1.record_pb2 import DesiredLrp, TaskSchedule


async def check_volumes(
    app: LockedApp, definitions: Sequence[LrpDefinition], present: Mapping[str, DesiredLrp]
) -> None:
    """Raise DeployError if the app cannot use its volumes.

    Volume names are cluster-wide, so two apps can choose the same one.
    """
    if not (mounts := _new_mounts(definitions, present)):
        return
    volumes = await stored_volumes(app.client)
    lrps = await app.client.lrps.list(domain=app.domain)
    others = (each for each in lrps if each.app != app.name and not each.removing)
    writers = {
        use.volume: name_of(each) for each in others for use in each.needs.volumes if use.written
    }
    for removed in (app.config or AppConfig()).removed_processes:
        for mount in removed.definition.volume_mounts:
            writers.pop(mount.volume, None)  # the app has shared it before
    for mount in mounts:
        name = mount.volume
        fix = f"Choose another name, such as {app.name}-{name}"
        if name in volumes and volumes[name].domain != app.domain:
            why = f"the volume {name} belongs to domain {volumes[name].domain}. {fix}"
        elif name in volumes and volumes[name].removing:
            why = f"the volume {name} is being removed. Push again when it is gone"
        elif name in writers and not mount.read_only:
            fix += (
                f". To share it, mount it with: {app.caller.cli} lrp update {app.name} "
                f"-v {shlex.quote(f'{name}:{mount.path}')} -d {app.domain}"
            )
            why = f"{writers[name]} writes to the volume {name}. {fix}"
        else:
            continue
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    for why in split_groups(definitions, volumes):
        raise DeployError(Reason.RESOURCE_CONFLICT, why)


async def check_file_locks(
    app: LockedApp,
    config: AppConfig,
    definitions: Sequence[LrpDefinition],
    release_task: TaskDefinition | None,
) -> None:
    """Raise DeployError if the release adds a writer that file locks cannot exclude.

    The BBS would reject it only after the build and the release command.
    """
    if not any(x.volume and not x.read_only for each in definitions for x in each.volume_mounts):
        return
    cells = [each.cell for each in await app.client.cells.list()]
    if not LockCheck(cells).is_needed:
        return
    check = LockCheck(cells, (await stored_volumes(app.client)).get)
    lrps = [each for each in await app.client.lrps.list(domain=app.domain) if not each.removing]
    schedules = (await app.client.apps.get(app.name, domain=app.domain)).schedules
    before = [*map(lrp_writer, lrps), *schedule_writers(schedules, lrps)]
    new = [*(each for each in lrps if each.app != app.name), *map(lrp_row, definitions)]
    removed = {each.name for each in (app.config or AppConfig()).schedules}
    names = {each.app_schedule.name for each in schedules} - removed
    names |= {each.name for each in config.schedules}
    planned = [TaskSchedule(name=x, domain=app.domain, app=app.name) for x in sorted(names)]
    why = check.rejection(before, [*map(lrp_writer, new), *schedule_writers(planned, new)])
    if release_task is not None and not why:
        running = [lrp_writer(each) for each in lrps if not each.stopped]
        command = Writer("the release command", task_row(release_task).needs)
        why = check.rejection(running, [*running, command])
        why = why and f"{why}. To run the release command alone, first run {app.command('stop')}"
    if why:
        raise DeployError(Reason.RESOURCE_CONFLICT, f"nothing was deployed: {why}")


async def create_volumes(
    app: LockedApp,
    config: AppConfig,
    definitions: Sequence[LrpDefinition],
    present: Mapping[str, DesiredLrp],
) -> None:
    if not (mounts := _new_mounts(definitions, present)):
        return
    volumes = await stored_volumes(app.client)
    given = {each.name: each for each in config.volume_definitions}
    for name, path in {each.volume: each.path for each in mounts}.items():
        app.step(f"Mounting the {'existing' if name in volumes else 'new'} volume {name} at {path}")
        if name not in volumes:
            volume = deepcopy(given.get(name, VolumeDefinition(name=name)))
            volume.domain = app.domain
            await store_volume(app.caller, app.client, volume, app.cause)
    await place_volumes_together(app.client, definitions, app.cause)


def _new_mounts(
    definitions: Sequence[LrpDefinition], present: Mapping[str, DesiredLrp]
) -> list[VolumeMount]:
    used = {"", *(use.volume for each in present.values() for use in each.needs.volumes)}
    return [x for each in definitions for x in each.volume_mounts if x.volume not in used]
