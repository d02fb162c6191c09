"""Finds the cells that meet a workload's fixed requirements, such as its rootfs, tags and grants.

This module ignores free capacity, and whether a cell currently accepts new workloads.
"""

from collections.abc import Sequence

import numpy as np

from diegod.contracts.strategy import Work
from diegod.models.definitions.host_access import access_of
from diegod.models.settings.needed_grants import needed_grants
from diegod.scheduler.core.auction.cell_table import CellTable
from diegod.scheduler.core.auction.filters import BUILTIN
from diegod.scheduler.core.auction.work_item import host_folders_of
from diegod.scheduler.core.indexes.occupancy import CellLoad, containers_of
from diegod.scheduler.core.snapshot import ClusterSnapshot, InstancesByCell
from diegod.v1.record_pb2 import PlacementNeeds

#: The filters that check a cell's fixed properties, not its current state.
_FILTERS = (
    "rootfs",
    "backend-choice",
    "placement-tags",
    "host-folders",
    "constraints",
    "features",
    "host-access",
    "grants",
)


def eligible_cells(
    snapshot: ClusterSnapshot, needs: PlacementNeeds, *, is_global: bool = False
) -> Sequence[str]:
    """Return the sorted ids of the present cells that meet the workload's requirements."""
    cells = snapshot.present_cells()
    if needs.cell_id:
        cells = [cell for cell in cells if cell.cell_id == needs.cell_id]
    if not cells:
        return []
    table = CellTable(
        cells,
        [CellLoad()] * len(cells),
        lambda _: InstancesByCell({}, {}),
        settings=snapshot.settings,
    )
    work = _work(needs)
    columns = table.columns(work)
    admitted = np.ones(len(cells), dtype=np.bool_)
    for name in _FILTERS if is_global or needs.cell_id else (*_FILTERS, "path-locations"):
        admitted &= BUILTIN[name].admits(columns, work)
    return [cells[row].cell_id for row in np.flatnonzero(admitted)]


def _work(needs: PlacementNeeds) -> Work:
    return Work(
        kind="lrp",
        guid="",
        index=0,
        memory_mb=needs.resources.memory_mb,
        disk_mb=needs.resources.disk_mb,
        containers=containers_of(needs),
        rootfs_provider=needs.rootfs_provider,
        placement_tags=frozenset(needs.placement_tags),
        host_folders=host_folders_of(needs),
        constraints=tuple(needs.constraints),
        features=tuple(needs.features),
        host_access=access_of(needs),
        grants=needed_grants(needs),
        backend=needs.backend,
        backend_options=tuple(needs.backend_options),
        may_exceed_memory=needs.may_exceed_memory,
    )
