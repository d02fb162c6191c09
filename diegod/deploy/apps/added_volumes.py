"""Mounts new volumes in the running release, so that the cells move its files into them.

This precedes the new release, whose release command needs those files. It is never undone: the
current release must also have the files if the new one fails.
"""

from collections.abc import Mapping, Sequence
from copy import deepcopy

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.rollout import store_lrp, wait_for_lrps
from diegod.models.definitions.features import SAVED_FILES
from diegod.models.network.workload_names import name_of
from diegod.specs.apps.declared_settings import mount_path
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp


async def retain_running_files(
    app: LockedApp, definitions: Sequence[LrpDefinition], present: Mapping[str, DesiredLrp]
) -> None:
    """Restart one process type at a time. `web` is first, so that the volume gets its files."""
    for new in definitions if app.current is not None else ():
        if (lrp := present.get(name_of(new))) is None or lrp.stopped:
            continue
        taken = {*map(mount_path, lrp.definition.volume_mounts)}
        added = [x for x in new.volume_mounts if x.volume and mount_path(x) not in taken]
        if not (added := [x for x in added if not (x.no_copy or x.read_only or x.subpath)]):
            continue
        rows = await app.client.lrps.instances(process_guid=lrp.process_guid)
        if not (running := [each for each in rows if each.state == ActualLrp.RUNNING]):
            continue
        paths = ", ".join(each.path for each in added)
        # For 0.6 only: its cells do not save the files.
        old = {
            x.cell.cell_id
            for x in await app.client.cells.list()
            if SAVED_FILES not in x.cell.features
        }
        for cell_id in sorted(old & {each.cell_id for each in running}):
            app.caller.warn(
                f"warning: cell {cell_id} needs an upgrade to retain the files in {paths}"
            )
        app.step(f"Restarting {name_of(lrp)}, to move its files in {paths} into the volume")
        if len(running) > 1 or name_of(lrp) != app.name:
            app.detail(
                "note: if instances have conflicting files, diegod status names their copies"
            )
        definition = deepcopy(lrp.definition)
        definition.instances = lrp.instances
        definition.volume_mounts.extend(added)
        await wait_for_lrps(app, [await store_lrp(app, definition)], before=present)
