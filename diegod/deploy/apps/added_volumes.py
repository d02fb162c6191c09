"""Mounts new volumes in the running release, so that the cells move its files into them.

This precedes the new release, whose release command needs those files. It is never undone: the
current release must also have the files if the new one fails.
"""

from collections.abc import AsyncIterator, Mapping, Sequence
from copy import deepcopy
from typing import NamedTuple

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.rollout import store_lrp, wait_for_lrps
from diegod.models.definitions.backend_choice import backend_of
from diegod.models.definitions.container_data import DISCARD_FLAG, discards_data
from diegod.models.definitions.features import SAVED_FILES
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.specs.apps.declared_settings import mount_path
from diegod.v1.definition_pb2 import LrpDefinition, VolumeMount
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp


class _AddedMounts(NamedTuple):
    lrp: DesiredLrp
    mounts: Sequence[VolumeMount]
    running: Sequence[ActualLrp]


async def check_running_files(
    app: LockedApp,
    definitions: Sequence[LrpDefinition],
    present: Mapping[str, DesiredLrp],
    variables: Mapping[str, str],
) -> None:
    """Raise DeployError if a cell cannot save the files that a new volume would hide."""
    if discards_data(variables):
        return
    async for lrp, mounts, running in _added_mounts(app, definitions, present):
        cells = {each.cell.cell_id: each.cell for each in await app.client.cells.list()}
        for row in running:
            if row.cell_id in cells and (why := _why_not_saved(cells[row.cell_id], lrp)):
                cli, paths = app.caller.cli, ", ".join(each.path for each in mounts)
                raise DeployError(
                    Reason.RESOURCE_CONFLICT,
                    f"nothing was deployed, because {name_of(lrp)}/{row.index} would lose its "
                    f"files in {paths}: {why}. Otherwise, save the files with `{cli} cp`, accept "
                    f"their loss with {DISCARD_FLAG}, and then copy them back",
                )


def _why_not_saved(cell: Cell, lrp: DesiredLrp) -> str:
    # For 0.6 only: its cells do not save the files.
    if SAVED_FILES not in cell.features:
        return f"cell {cell.cell_id} is too old to copy them into the volume. Upgrade it first"
    backend = backend_of(cell, lrp.needs.backend, lrp.needs.rootfs_provider)
    if backend is None or backend.copies_directories:
        return ""
    return (
        f"the backend {backend.name} of cell {cell.cell_id} cannot copy them into the volume. "
        "Install a version of its plugin that has `copy_directory`"
    )


async def retain_running_files(
    app: LockedApp, definitions: Sequence[LrpDefinition], present: Mapping[str, DesiredLrp]
) -> None:
    """Restart one process type at a time. `web` is first, so that the volume gets its files."""
    async for lrp, mounts, running in _added_mounts(app, definitions, present):
        if not (added := [each for each in mounts if not (each.read_only or each.subpath)]):
            continue
        cells = {each.cell.cell_id: each.cell for each in await app.client.cells.list()}
        if all(_why_not_saved(cells.get(each.cell_id, Cell()), lrp) for each in running):
            continue  # the user has accepted the loss
        paths = ", ".join(each.path for each in added)
        app.step(f"Restarting {name_of(lrp)}, to move its files in {paths} into the volume")
        if len(running) > 1 or name_of(lrp) != app.name:
            app.detail(
                "note: if instances have conflicting files, diegod status names their copies"
            )
        definition = deepcopy(lrp.definition)
        definition.instances = lrp.instances
        definition.volume_mounts.extend(added)
        await wait_for_lrps(app, [await store_lrp(app, definition)], before=present)


async def _added_mounts(
    app: LockedApp, definitions: Sequence[LrpDefinition], present: Mapping[str, DesiredLrp]
) -> AsyncIterator[_AddedMounts]:
    """Yield each running LRP that gets volumes at paths whose files the user expects to retain."""
    for new in definitions if app.current is not None else ():
        if (lrp := present.get(name_of(new))) is None or lrp.stopped:
            continue
        taken = {*map(mount_path, lrp.definition.volume_mounts)}
        added = [x for x in new.volume_mounts if x.volume and mount_path(x) not in taken]
        if not (added := [each for each in added if not each.no_copy]):
            continue
        rows = await app.client.lrps.instances(process_guid=lrp.process_guid)
        if running := [each for each in rows if each.state == ActualLrp.RUNNING]:
            yield _AddedMounts(lrp, added, running)
