"""Tasks that build images, while agents and leaders die and users cancel the tasks.

The invariants: a task succeeds only with an image that its cell stores and the BBS records for its
domain; a failed task has no image; a restart of the agent fails no build; no output directory is
deleted while it is packed, and none remains.
"""

import asyncio
from collections.abc import Collection, Mapping
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cellruntime.core.container_record import StoredOutputImage
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.volumes.folders import VolumeDirectory
from diegod.contracts.backend import BackendError
from diegod.models.definitions.built_images import built_rootfs
from diegod.v1.imported_image_pb2 import ListImportedImagesRequest
from diegod.v1.record_pb2 import Task
from diegod.v1.task_pb2 import CancelTaskRequest, DesireTaskRequest, GetTaskRequest
from tests.sim.users.tasks import task_definition

if TYPE_CHECKING:
    from tests.sim.ring import Ring
    from tests.sim.roles import SimCell

_LIST = "diegod.v1.ImportedImageService/List"
_STORE_S = 3.0
#: Maps each fault during a build to the task failures that it may cause.
_FAULTS = {
    "nothing": {Task.NONE},
    "agent-dies": {Task.NONE},
    "leader-dies": {Task.NONE},
    "invalid-output": {Task.IMAGE_NOT_STORED},
    "disk-fills": {Task.OUT_OF_DISK},
    "early-cancel": {Task.CANCELLED},
    "late-cancel": {Task.CANCELLED, Task.NONE},
    "machine-dies": {Task.CELL_LOST, Task.AGENT_LOST_IT},
}


class SimReserve:
    size_bytes, cleanup_bytes, reason = 1 << 30, 3 << 29, "out of disk"
    is_reached = False

    def spare_bytes(self) -> int:
        return -1 if self.is_reached else 100 << 30


class SimBuilds:
    """The output directories and the images on the disk of one machine."""

    def __init__(self) -> None:
        self.reserve = SimReserve()
        self.outputs: set[str] = set()
        self.packing: set[str] = set()
        self.images: set[str] = set()
        self.deleted_early: set[str] = set()

    def open(self, handles: Collection[str]) -> None:
        self.outputs.intersection_update(handles)
        self.packing = set()

    async def prepare(self, work: ContainerWork) -> None:
        self.outputs.add(work.handle)

    def directories(self, work: ContainerWork) -> Mapping[str, VolumeDirectory]:
        path = work.definition.output_image.directory
        return {path: VolumeDirectory(Path("/outputs", work.handle), False, "")}

    async def store_image(self, handle: str) -> StoredOutputImage:
        packing = self.packing
        packing.add(handle)
        try:
            await asyncio.sleep(_STORE_S)
        finally:
            packing.discard(handle)
        if "invalid-output" in handle or handle not in self.outputs:
            raise BackendError("the output is invalid")
        digest = f"sha256:{sha256(handle.encode()).hexdigest()}"
        self.images.add(digest)
        return StoredOutputImage(built_rootfs("default", "", "amd64", digest), 1)

    async def written_mb(self, handle: str) -> int:
        return 0

    def start_cleanup(self) -> None:
        """Do nothing, because a simulated disk has nothing to reclaim."""

    def discard_caches(self, handle: str) -> None:
        """Do nothing, because simulated tasks have no caches."""

    def release_caches(self, handle: str) -> None:
        """Do nothing, because simulated tasks have no caches."""

    async def release(self, handle: str) -> None:
        self.deleted_early |= self.packing & {handle}
        self.outputs.discard(handle)


async def builds_survive_faults(ring: "Ring") -> float:
    ring.start()
    for fault in ring.chance("builds").sample(sorted(_FAULTS), len(_FAULTS)):
        await _build(ring, fault)
        ring.counts["builds"] += 1
    return 0.0


async def _build(ring: "Ring", fault: str) -> None:
    is_running = fault == "disk-fills"  # the other faults occur after the build's process exits
    definition = task_definition(fault, "runs=60" if is_running else "runs=0.5", "status=0")
    definition.output_image.directory, definition.output_image.oci_layout = "/out", True
    await ring.workload.call("Task", "Desire", DesireTaskRequest(definition=definition))

    def building() -> list["SimCell"]:
        return [e for e in ring.cells if (e.builds.outputs if is_running else e.builds.packing)]

    await ring.until(building, 60)
    [cell] = building()
    await _inject(ring, cell, fault)
    if not await ring.until(lambda: fault in ring.history.ended and not cell.builds.outputs, 120):
        ring.complain(f"build {fault} has not finished, or its output remains")
    cell.builds.reserve.is_reached = False
    reply, _ = await ring.workload.call("Task", "Get", GetTaskRequest(task_guid=fault))
    task, digest = reply.task, reply.task.built_image.partition("@")[2]
    if task.failure not in _FAULTS[fault] or task.failed == bool(digest):
        ring.complain(f"build {fault} finished with {task.failure_reason!r} and image {digest!r}")
    if cell.builds.deleted_early:
        ring.complain(f"the output of build {fault} was deleted while it was packed")
    listed = await ring.workload.client.call(_LIST, ListImportedImagesRequest())
    recorded = [(e.built_domain, *e.cell_ids) for e in listed.images if e.digest == digest]
    if digest and (recorded != [(task.domain, cell.name)] or digest not in cell.builds.images):
        ring.complain(f"the image of build {fault} is not stored, or is recorded as {recorded}")


async def _inject(ring: "Ring", cell: "SimCell", fault: str) -> None:
    is_early = fault in ("early-cancel", "machine-dies")
    await asyncio.sleep(ring.chance("builds").uniform(0, 1) + (0 if is_early else _STORE_S - 0.8))
    if fault.endswith("cancel"):
        await ring.workload.call("Task", "Cancel", CancelTaskRequest(task_guid=fault))
    elif fault == "disk-fills":
        cell.builds.reserve.is_reached = True
    elif fault == "machine-dies":
        cell.lose_machine()
        cell.start()
    elif fault.endswith("dies"):
        role = cell if fault == "agent-dies" else next(each for each in ring.members if each.leads)
        role.kill()
        await asyncio.sleep(1.0)
        role.start()
