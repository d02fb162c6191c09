"""Reads the usage of the cells' machines every few seconds, while a placement plugin is installed.

The built-in strategies and filters use only reservations. `core.measurements` does the arithmetic.
"""

import asyncio

import structlog

from diegod.internal.v1.ring_pb2 import ReadLoadRequest
from diegod.models.errors import DomainError
from diegod.scheduler.core.measurements import Meter
from diegod.scheduler.interfaces import BrainBbs
from diegod.scheduler.snapshot_watch import SnapshotWatch

_EVERY_S = 5.0
#: The BBS leader calls each cell, so a large cluster is measured less often.
_CELLS_PER_S = 50

log = structlog.get_logger("diegod.scheduler")


async def keep_measuring(bbs: BrainBbs, watch: SnapshotWatch) -> None:
    """Run until cancelled, which happens when the brain loses its lock."""
    meter = Meter()
    while True:
        cell_ids = [cell.cell_id for cell in watch.snapshot.present_cells()]
        try:
            hosts = (await bbs.read_load(ReadLoadRequest(host_cell_ids=cell_ids))).hosts
        except DomainError as error:
            log.info("measurements.read_failed", reason=str(error.reason))
        else:
            snapshot, now = watch.snapshot, watch.now()
            meter.add(hosts, {each: snapshot.load_at(each, now) for each in cell_ids}, now)
        watch.snapshot.measurements = meter.measurements
        await asyncio.sleep(max(_EVERY_S, len(cell_ids) / _CELLS_PER_S))
