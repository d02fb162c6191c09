"""Decides when a cell has been drained far enough for a reboot. Pure."""

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from diegod.deploy.waiting.drain_progress import Look, instance_line, primary_line
from diegod.models.databases.members import is_database_member
from diegod.models.replication.directories import is_replicated
from diegod.models.settings.needed_grants import needed_grants
from diegod.status.workload_texts import instance_ref
from diegod.v1.record_pb2 import ActualLrp, Cell

if TYPE_CHECKING:
    from diegod.scheduler.core.snapshot import ClusterSnapshot


def has_other_cell(snapshot: "ClusterSnapshot", cell_id: str) -> bool:
    others = (each for name, each in snapshot.cells.items() if name != cell_id)
    return any(each.state == Cell.PRESENT and not each.cordoned for each in others)


def unmovable_instances(snapshot: "ClusterSnapshot", cell_id: str) -> list[ActualLrp]:
    """Return the instances that must stop while the cell is down, however long a drain waits."""
    rows = [row for row in snapshot.instances.values() if row.cell_id == cell_id]
    if not has_other_cell(snapshot, cell_id):
        return rows
    rows = [row for row in rows if not is_database_member(row)]
    tied = {row.process_guid for row in rows if _has_local_data(snapshot, row)}
    return [row for row in rows if tied & {row.process_guid, row.needs.network_of}]


def _has_local_data(snapshot: "ClusterSnapshot", row: ActualLrp) -> bool:
    volumes = (snapshot.volumes.get(use.volume) for use in row.needs.volumes)
    if any(each is None or not (each.shared or is_replicated(each)) for each in volumes):
        return True
    return snapshot.settings.is_tied(snapshot.cells[row.cell_id], needed_grants(row.needs))


def remaining_workloads(look: Look, unmovable: Collection[str]) -> Iterator[str]:
    """Describe what the reboot must still wait for. `unmovable` has the names of LRPs.

    If no cell can run a replacement, an LRP's instances on other cells serve it alone.
    """
    yield from (f"task {each.task_guid} has not finished" for each in look.tasks)
    if not look.status.cell.HasField("drain"):
        for row in filter(is_database_member, look.instances):
            others = (each for each in look.others if each.process_guid == row.process_guid)
            if any(each.health != ActualLrp.HEALTHY or each.stopping for each in others):
                yield f"{instance_ref(row)}: {instance_line(row, look)}"
        return
    unplaced = {row.process_guid for row in look.others if row.placement_error}
    served = {row.process_guid for row in look.others if row.routable and not row.stopping}
    may_stop = {*unmovable, *(unplaced & served)}
    for row in look.instances:
        if is_database_member(row) or may_stop.isdisjoint((row.process_guid, row.needs.network_of)):
            yield f"{instance_ref(row)}: {instance_line(row, look)}"
    if look.volume_targets:
        for label, directory in look.primaries.items():
            yield f"{label}: {primary_line(directory, look)}"
    if look.takers:
        yield from (f"{each} has no copy on another cell" for each in look.last_copies)
