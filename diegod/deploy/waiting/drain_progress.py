"""Describes the tasks and instances that remain on a draining cell, and why each one remains.

Pure. Polling the cluster belongs in `drain.py`.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from diegod.models.databases.members import is_database_member
from diegod.models.definitions.volume_locations import volume_needs
from diegod.models.errors import Reason
from diegod.models.quantities import age
from diegod.models.settings.grants import TIME_ZONE_FILES
from diegod.models.timestamps import seconds
from diegod.specs.volume_backups import name_of
from diegod.status.rollout.result import WaitResult
from diegod.status.workload_texts import instance_ref
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.imported_image_pb2 import ListImportedImagesReply
from diegod.v1.record_pb2 import ActualLrp, Cell, Task, Volume, VolumeFolder

_AWAITS_MEMBERS = "stops when the other members of its database run and have caught up"


@dataclass(frozen=True)
class Look:
    """A snapshot of a draining cell. `others` are its LRPs' instances on other cells."""

    status: CellStatus
    instances: Sequence[ActualLrp]
    others: Sequence[ActualLrp]
    tasks: Sequence[Task]  # the unfinished tasks on the cell
    shared: Collection[str] = ()  # volumes whose data other cells reach as well
    imported: ListImportedImagesReply = field(default_factory=ListImportedImagesReply)
    replicated: Sequence[Volume] = ()
    volume_targets: Collection[str] = ()  # the cells that accept replicated volumes

    @property
    def primaries(self) -> dict[str, VolumeFolder]:
        """The replicated directories whose primary is on this cell, by their label."""
        return {
            _volume_label(volume.name, folder.index): folder
            for volume in self.replicated
            for folder in volume.folders
            if folder.cell_id == self.status.cell.cell_id
            and folder.replication.active
            and not folder.lost
        }

    @property
    def takers(self) -> set[str]:
        """The other cells that can store imported images."""
        return {cell.cell_id for cell in self.imported.cells if not cell.leaving}

    @property
    def last_copies(self) -> list[str]:
        """The imported images that this cell stores, and that none of `takers` does."""
        cell_id, takers = self.status.cell.cell_id, self.takers
        names = [
            f"uploaded files of domain {image.layer_domain}"
            if image.layer_domain
            else f"an image of app {image.built_domain}/{image.app}"
            if image.app
            else f"image {image.names[0] if image.names else image.digest}"
            for image in self.imported.images
            if cell_id in image.cell_ids and takers.isdisjoint(image.cell_ids)
        ]
        return list(dict.fromkeys(names))

    @property
    def left(self) -> list[str]:
        return [instance_ref(row) for row in self.instances] + [
            f"task {task.task_guid}" for task in self.tasks
        ]


@dataclass
class Drain:
    """Tracks one drain across polls."""

    told: dict[str, str] = field(default_factory=dict)  # the last line reported for each workload
    before: list[str] = field(default_factory=list)  # the workloads at the previous poll
    images: list[str] = field(default_factory=list)  # that were reported as waiting
    volumes: dict[str, str] = field(default_factory=dict)  # the last line of each primary

    def observe(self, look: Look, now: float) -> list[str]:
        """Return lines that describe the changes since the last poll."""
        lines = {instance_ref(row): instance_line(row, look) for row in look.instances}
        lines |= {f"task {task.task_guid}": _task_line(task, now) for task in look.tasks}
        gone = [what for what in self.told if what not in lines]
        new = [what for what, line in lines.items() if self.told.get(what) != line]
        self.told, self.before = lines, list(self.told)
        shown = [f"  {what}  has left the cell" for what in gone] + [
            f"  {w}  {lines[w]}" for w in new
        ]
        shown += self._observe_volumes(look)
        images = [each for each in look.last_copies if look.takers and each not in self.images]
        self.images += images
        return shown + [f"  {image}  waiting for a copy on another cell" for image in images]

    def _observe_volumes(self, look: Look) -> list[str]:
        lines = {label: primary_line(folder, look) for label, folder in look.primaries.items()}
        before, self.volumes = self.volumes, lines
        lines = dict.fromkeys(before, "has left the cell") | lines
        return [f"  {label}  {line}" for label, line in lines.items() if before.get(label) != line]

    def verdict(self, look: Look, now: float) -> WaitResult | None:
        """Return the result, or None if the cell is not empty and the deadline has not passed."""
        cell = look.status.cell
        is_over = cell.HasField("drain") and now >= seconds(cell.drain.deadline_at)
        members = [x for x in look.instances if is_database_member(x) and not x.stopping]
        if is_over and members:
            what = f"{', '.join(map(instance_ref, members))}, which {_AWAITS_MEMBERS}"
            return WaitResult(Reason.FAILED, f"{cell.cell_id} still runs {what}")
        if is_over and (stopped := look.left or self.before):
            what = f"was not empty at the drain deadline; stopped: {', '.join(stopped)}"
            return WaitResult(Reason.FAILED, f"{cell.cell_id} {what}")
        images, volumes = look.last_copies, list(look.primaries)
        if not look.left and not images and not volumes:
            return WaitResult(None, f"{cell.cell_id} is empty")
        can_move = (images and look.takers) or (volumes and look.volume_targets)
        if not look.left and (is_over or not can_move):
            stored = (("the only copy", images), ("the primary", volumes))
            what = " and ".join(f"{kind} of {', '.join(names)}" for kind, names in stored if names)
            message = f"{cell.cell_id} has no containers, but stores {what}"
            return WaitResult(Reason.FAILED if can_move else None, message)
        left = f"remaining: {', '.join(look.left + images + volumes)}"
        if not cell.HasField("drain"):
            return WaitResult(Reason.FAILED, f"the drain of {cell.cell_id} was cancelled; {left}")
        if cell.state == Cell.MISSING:
            fix = f"If it is permanently lost: diegod cell rm {cell.cell_id}"
            return WaitResult(Reason.FAILED, f"{cell.cell_id} is missing; {left}. {fix}")
        return None

    def next_look_s(self, look: Look, now: float, longest_s: float) -> float:
        """Return the delay before the next poll, so that one also happens at the deadline."""
        if not look.status.cell.HasField("drain"):
            return longest_s
        return max(0.0, min(longest_s, seconds(look.status.cell.drain.deadline_at) - now))


def _volume_label(name: str, index: int) -> str:
    return f"volume {name_of(name, index)}"


def primary_line(folder: VolumeFolder, look: Look) -> str:
    if folder.moving_to and folder.move_problem:
        return f"its move to {folder.moving_to} is waiting: {folder.move_problem}"
    if folder.moving_to:
        step = "sending the last changes" if folder.replication.quiescing else "copying"
        return f"{step} to {folder.moving_to}"
    if not look.volume_targets:
        return "cannot move, because no other cell accepts replicated volumes"
    return "queued to be moved to a cell that can run its workloads"


def instance_line(row: ActualLrp, look: Look) -> str:
    for need in () if row.stopping else volume_needs(row.needs, row.index):
        if (label := _volume_label(need.volume, need.index)) in look.primaries:
            return f"moves with {label}"
    return blocker(row, look.others, look.shared)


def blocker(row: ActualLrp, others: Sequence[ActualLrp], shared: Collection[str] = ()) -> str:
    """Describe what must happen before this instance leaves its cell."""
    if row.stopping:
        return "stopping"
    if is_database_member(row):
        return _AWAITS_MEMBERS
    if names := ", ".join(u.volume for u in row.needs.volumes if u.volume not in shared):
        return (
            f"cannot move because its data is on this cell (volume {names}). It will be stopped "
            "at the deadline unless you move the data with diegod volume move"
        )
    paths = [use.folder for use in row.needs.host_folders if use.folder.startswith("/")]
    if row.presence != ActualLrp.EVACUATING and set(paths) - set(TIME_ZONE_FILES):
        return (
            "queued to be moved, unless its host paths have their data only on this cell. In that "
            "case it will be stopped at the deadline: see diegod config get path-locations"
        )
    if row.presence != ActualLrp.EVACUATING:
        return "queued to be moved"
    replacements = [
        other
        for other in others
        if (other.process_guid, other.index) == (row.process_guid, row.index)
        and other.presence == ActualLrp.ORDINARY
    ]
    if not replacements:
        return "waiting for its replacement to be created"
    return _replacement(replacements[0])


def _replacement(other: ActualLrp) -> str:
    where = other.cell_id or other.placed_cell_id
    if other.finished:
        return "its replacement has finished"
    if other.state == ActualLrp.CRASHED:
        return f"its replacement has crashed: {other.crash_reason}"
    if other.state == ActualLrp.RUNNING:
        return f"its replacement is running on {where}"
    if where:
        return f"its replacement is starting on {where}"
    if not other.placement_error:
        return "its replacement is waiting to be placed"
    return f"its replacement cannot be placed: {other.placement_error}"


def _task_line(task: Task, now: float) -> str:
    if task.state != Task.RUNNING:
        return "placed on the cell, but not started yet"
    if not task.HasField("started_at"):
        return "running"
    if task.execution_timeout_ms:
        return f"running, with a time limit of {age(task.execution_timeout_ms / 1000)}"
    return "running, with no time limit"
