"""Determines which cell has the volume that a task or an instance needs.

The rules that create and remove a volume's directories are in `raftbbs.core.resources.volumes`.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from diegod.models.databases.members import replace_command
from diegod.models.replication.text import unavailable_state
from diegod.v1.record_pb2 import ActualLrp, PlacementNeeds, Volume, VolumeDriver, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

#: The driver that every cell has, which uses a local directory. Rows store it as "".
LOCAL = "local"
#: The root file system of the tasks that back up and restore volumes.
RESTIC_ROOTFS = "preloaded:restic"
#: The `folder_id` of a new directory until its first refill has finished.
UNFILLED = "unfilled"
_GENERATION_DIGITS = 12


@dataclass(frozen=True, order=True)
class VolumeNeed:
    """One directory of a volume that a workload mounts."""

    volume: str
    index: int  # the instance's index for a per-instance mount, otherwise 0
    domain: str


class VolumePlace(NamedTuple):
    cell_id: str = ""  # empty: any cell
    problem: str = ""  # why the directory is unavailable on every cell
    driver: str = ""  # the driver that the cell needs; empty: the local driver
    is_being_created: bool = (
        False  # `cell_id` is creating the data; another cell takes over if it is lost
    )
    needs_pool: bool = False  # it is the first use of a replicated volume


def place_of(volumes: Mapping[str, Volume], need: VolumeNeed) -> VolumePlace:
    volume = volumes.get(need.volume)
    if volume is None:
        return VolumePlace(problem="it does not exist; create it with diegod volume create")
    if volume.removing:
        return VolumePlace(problem="it is being removed")
    if volume.domain != need.domain:
        return VolumePlace(problem=f"it belongs to domain {volume.domain}")
    folder = next((each for each in volume.folders if each.index == need.index), None)
    if volume.shared:
        if folder is not None and not folder.begun:
            return VolumePlace(folder.cell_id, driver=volume.driver, is_being_created=True)
        return VolumePlace(driver=volume.driver)
    if folder is None:
        return VolumePlace(volume.cell_id, driver=volume.driver, needs_pool=volume.replicas > 1)
    if folder.HasField("refill"):
        return VolumePlace(problem=f"it {refill_state(folder)}")
    if state := unavailable_state(folder):
        return VolumePlace(problem=f"it {state}")
    if folder.moving_to and not folder.replication.active:
        return VolumePlace(problem=f"it is being moved to {folder.moving_to}")
    return VolumePlace(folder.cell_id, driver=volume.driver)


def directory_of(volume: Volume, index: int) -> VolumeFolder | None:
    return next((each for each in volume.folders if each.index == index), None)


def refill_state(folder: VolumeFolder) -> str:
    """Describe a directory that awaits its restore from a backup (a "refill").

    The text starts with a verb, so that the caller can put the directory's name before it.
    """
    refill = folder.refill
    if refill.problem:
        return f"awaits a refill from a backup: {refill.problem}"
    if refill.cell_id:
        return f"is being refilled from a backup on {refill.cell_id}"
    return "awaits a refill from a backup"


def recover_command(volume: Volume, index: int) -> str:
    """Return the `diegod volume recover` command for one directory of a volume.

    Without --index, the command would recover all lost directories of the volume.
    """
    if volume.replicated_by:
        return replace_command(volume)
    is_per_instance = index or len(volume.folders) > 1
    return f"diegod volume recover {volume.name}" + (f" --index {index}" if is_per_instance else "")


def volume_needs(needs: PlacementNeeds, index: int) -> frozenset[VolumeNeed]:
    """Return the directories that the instance with this index mounts. A task has index 0."""
    return frozenset(
        VolumeNeed(use.volume, (index or use.index) if use.per_instance else 0, use.domain)
        for use in needs.volumes
    )


def is_quiescing(
    needs: PlacementNeeds, index: int, volume_of: Callable[[str], Volume | None]
) -> bool:
    """Whether this instance must stop, so that a move or a conversion of its volume can finish."""
    for need in volume_needs(needs, index):
        volume = volume_of(need.volume)
        folder = directory_of(volume, need.index) if volume is not None else None
        if folder is not None and folder.replication.quiescing:
            return True
    return False


def has_failed_over(volumes: Mapping[str, Volume], row: ActualLrp) -> bool:
    """Return whether a replicated volume of this instance now has its primary on another cell."""
    for need in volume_needs(row.needs, row.index):
        folder = directory_of(volumes.get(need.volume, Volume()), need.index)
        if folder is not None and folder.replication.active and folder.cell_id != row.cell_id:
            return True
    return False


def directory_cell(volume: Volume, index: int) -> str:
    """Return the cell that has or will have a volume's directory.

    Return "" if the cell is not chosen until a workload first uses the directory.
    """
    folder = directory_of(volume, index)
    if folder is not None and folder.HasField("refill"):
        return folder.refill.cell_id
    return (folder.moving_to or folder.cell_id) if folder else volume.cell_id


def reserved_cells(volumes: Mapping[str, Volume], need: VolumeNeed, max_per_cell: int) -> set[str]:
    """Return the cells on which the volume's other directories already reach `max_per_cell`.

    The instances that use those directories can run nowhere else, so their cells stay reserved
    while they restart. Return no cells if the directory of `need` already has a cell.
    """
    volume = volumes.get(need.volume)
    if not max_per_cell or volume is None or volume.shared or place_of(volumes, need).cell_id:
        return set()
    counts = Counter(each.refill.cell_id or each.cell_id for each in volume.folders)
    return {cell_id for cell_id, count in counts.items() if count >= max_per_cell}


def generation_of(folder: VolumeFolder) -> str:
    """Return the generation of a volume directory, which is an id for the data in it.

    The generation stays the same from the directory's first use until it is lost or removed, even
    if the directory moves. It comes from a random id, so a volume with the same name that starts
    empty has another generation. This happens after the volume is re-created, in another cluster,
    and after a restore of the BBS database.
    """
    return (folder.first_folder_id or folder.folder_id)[:_GENERATION_DIGITS]


def intact_directories(status: VolumeStatus) -> list[VolumeFolder]:
    """Return the volume's directories that may still have their data.

    A cell that has lost one directory is listed in `absent_cells`, although the cell may be present
    and still have its other directories.
    """
    folders = status.volume.folders
    missing = set(status.absent_cells) - {each.cell_id for each in folders if each.lost}
    missing.update(status.missing_cells)
    return [each for each in folders if not each.lost and each.cell_id not in missing]


def lost_directories(status: VolumeStatus) -> list[VolumeFolder]:
    intact = intact_directories(status)
    return [each for each in status.volume.folders if each not in intact]


def has_driver(drivers: Iterable[VolumeDriver], name: str) -> bool:
    """Return whether `drivers` includes the volume driver `name`, even if it is unusable."""
    return not name or any(each.name == name for each in drivers)


def driver_problem(drivers: Iterable[VolumeDriver], name: str) -> str:
    """Return why a cell with `drivers` cannot use the volume driver `name`, or "" if it can."""
    if not name:
        return ""
    for each in drivers:
        if each.name == name:
            return f"its driver {name} cannot be used: {each.problem}" if each.problem else ""
    return f"driver {name} is missing"


def is_tied(volumes: Mapping[str, Volume], needs: PlacementNeeds) -> bool:
    """Return whether a workload mounts a volume whose data is on only one cell."""
    found = (volumes.get(use.volume) for use in needs.volumes)
    return any(volume is None or not volume.shared for volume in found)
