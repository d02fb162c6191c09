"""Finds a build that can be reused."""

from typing import TYPE_CHECKING

from diegod.v1.record_pb2 import Task

if TYPE_CHECKING:
    from diegod.client import Client


async def usable_build(client: "Client", builds: list[Task], *, fresh: bool = False) -> Task | None:
    """Return the newest build that is in progress, or whose image a connected cell stores."""
    found = await client.imported_images.overview()
    cells = {each.cell_id for each in found.cells}
    stored = {each.digest for each in found.images if cells.intersection(each.cell_ids)}
    for task in sorted(builds, key=lambda each: -each.provenance.revision):
        has_image = task.built_image.rpartition("@")[2] in stored
        if task.state in (Task.PENDING, Task.RUNNING) or (has_image and not fresh):
            return task
    return None
