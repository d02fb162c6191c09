"""Finds data that a restart would lose, although its LRP has a persistent mount.

The data can be in a temporary directory below that mount. A current cell reports this as an alarm,
and on an earlier cell it follows from the image. A Valkey server of release 0.5 loses data too.
"""

from collections.abc import Collection
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.engines.valkey_fault import transaction_alarms
from diegod.models.cluster.alarms import alarm_text
from diegod.models.definitions.features import NESTED_IMAGE_VOLUMES
from diegod.models.definitions.image_reference import is_image
from diegod.models.definitions.image_volumes import (
    UNSAVED_DATA,
    describe_unsaved,
    enclosing_mount,
    is_persistent,
)
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def earlier_cells(client: "Client") -> set[str]:
    """Return the cells that create a temporary directory for a `VOLUME` below a volume."""
    cells = (each.cell for each in await client.cells.list())
    return {each.cell_id for each in cells if NESTED_IMAGE_VOLUMES not in each.features}


async def find_unsaved_data(client: "Client", lrps: Collection[DesiredLrp]) -> list[Alarm]:
    """Find the unsaved data of these LRPs, which must include their definitions.

    An image that cannot be read causes an alarm of its own.
    """
    candidates = {
        each.process_guid: each
        for each in lrps
        if is_image(each.definition.rootfs)
        if any(map(is_persistent, each.definition.volume_mounts))
    }
    if not candidates:
        return []
    reported = (await client.status()).bbs.known_alarms
    found = [e for e in reported if e.kind == UNSAVED_DATA and e.process_guid in candidates]
    found += transaction_alarms(lrps)
    if cells := await earlier_cells(client):
        for lrp in candidates.values():
            found += await _on_earlier_cells(client, lrp, cells)
    return found


async def report_unsaved_data(
    caller: Caller, client: "Client", lrps: Collection[DesiredLrp]
) -> bool:
    """Warn about each finding, and return whether there is one."""
    found = await find_unsaved_data(client, lrps)
    for each in found:
        caller.warn(f"warning: {one_line(alarm_text(each))}")
    return bool(found)


async def _on_earlier_cells(client: "Client", lrp: DesiredLrp, cells: set[str]) -> list[Alarm]:
    guid, mounts = lrp.process_guid, lrp.definition.volume_mounts
    rows = await client.lrps.instances(process_guid=guid)
    used = cells & {row.cell_id for row in rows if row.state == ActualLrp.RUNNING}
    if not used:
        return []
    try:
        image = lrp.definition.rootfs
        paths = await client.images.volumes(image, domain=lrp.domain, cell_id=min(used))
    except DomainError as error:
        what = f"cannot check whether LRP {guid} has data outside of its mounts: {error.message}"
        fix = "check that its image declares no VOLUME below a mount"
        return [Alarm(kind="image", what=what, fix=fix, process_guid=guid)]
    texts = (describe_unsaved(guid, mounts, e) for e in paths if enclosing_mount(mounts, e))
    return [Alarm(kind=UNSAVED_DATA, what=what, fix=fix, process_guid=guid) for what, fix in texts]
