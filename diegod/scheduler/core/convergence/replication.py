"""Convergence for a replicated volume: failovers, planned moves, and the number of replicas.

A pass decides one step, and the resulting change of the volume starts the next pass.
"""

from typing import NamedTuple

from diegod.internal.v1.command_pb2 import PlanReplication
from diegod.models.databases.members import is_database_member
from diegod.models.definitions.volume_locations import is_quiescing
from diegod.models.replication.directories import has_complete_replica, is_failing_over
from diegod.models.replication.promotion import FailoverStage, judge_promotion, offers_deadline
from diegod.models.replication.text import survival_text
from diegod.models.timestamps import seconds
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.convergence.replica_cells import ReplicaCells
from diegod.scheduler.core.decision import process_key
from diegod.scheduler.core.indexes.keys import VOLUME, Key
from diegod.scheduler.core.lrps.actions import retirement
from diegod.scheduler.core.lrps.process import is_on_cell
from diegod.v1.record_pb2 import ActualLrp, Volume, VolumeFolder, VolumeReplica

#: Replicas that do not work stay listed until others have replaced them.
_SPARE_REPLICAS_MAX = 3
#: The instances of a plain volume wait this long for a missing target. The copy can then resume.
_TARGET_WAIT_S = 120.0
_MEMBER_RETRY_S = 5.0


class _ReplicationStep(NamedTuple):
    step: "PlanReplication.Step.ValueType"
    cell_id: str
    reason: str


def repair_volume(planner: RepairPlanner, key: Key) -> None:
    volume = planner.snapshot.volumes.get(key.guid)
    if volume is None or volume.removing:
        return
    if any(each.replication.quiescing for each in volume.folders):
        _stop_instances(planner, volume)
    for directory in volume.folders:
        found = (_next_step if directory.replication.active else _plain_step)(
            planner, volume, directory
        )
        if found is None:
            continue
        action = PlanReplication(
            name=volume.name,
            row_revision=volume.provenance.revision,
            index=directory.index,
            step=found.step,
            target_cell_id=found.cell_id,
        )
        if found.step != PlanReplication.START_FAILOVER:
            planner.decide(key, action, found.reason)
            return
        if planner.decide_unless_held(key, [(action, found.reason)], directory.cell_id):
            return


def _stop_instances(planner: RepairPlanner, volume: Volume) -> None:
    snapshot, reason = planner.snapshot, f"volume {volume.name} is being moved or converted"
    for is_task, guid in snapshot.volume_users.of(volume.name):
        for row in () if is_task else snapshot.instance_index.instances_of(guid):
            is_running = is_on_cell(row) and snapshot.is_present(row.cell_id) and not row.stopping
            if is_running and is_quiescing(row.needs, row.index, snapshot.volumes.get):
                if is_database_member(row) and not _can_spare(planner, row):
                    planner.is_due(Key(VOLUME, volume.name), planner.now + _MEMBER_RETRY_S)
                    continue
                planner.decide(process_key(guid), *retirement(row, reason))
                if is_database_member(row):
                    return


def _can_spare(planner: RepairPlanner, member: ActualLrp) -> bool:
    snapshot, guid = planner.snapshot, member.process_guid
    rows = (
        each
        for each in snapshot.instance_index.instances_of(guid)
        if snapshot.is_present(each.cell_id)
    )
    current = {each.index for each in rows if each.health == each.HEALTHY and not each.stopping}
    return (
        guid not in snapshot.desired
        or len(current | {member.index}) >= snapshot.desired[guid].instances
    )


def _plain_step(
    planner: RepairPlanner, volume: Volume, directory: VolumeFolder
) -> _ReplicationStep | None:
    """Return the step that cancels an unreplicated directory's move to a missing cell, or None.

    Cancelling the move lets the instances that were stopped for it start again.
    """
    target = directory.moving_to
    if not (target and directory.replication.quiescing) or planner.snapshot.is_present(target):
        return None
    cell, key = planner.snapshot.cells.get(target), Key(VOLUME, volume.name)
    if cell is not None and not planner.is_due(key, seconds(cell.since) + _TARGET_WAIT_S):
        return None
    reason = f"the move was cancelled: cell {target} is missing"
    return _ReplicationStep(PlanReplication.MOVE, directory.cell_id, reason)


def _next_step(
    planner: RepairPlanner, volume: Volume, directory: VolumeFolder
) -> _ReplicationStep | None:
    if (
        directory.replication.unconfirmed
    ):  # no brain is active until the cells have had time to report
        return _ReplicationStep(PlanReplication.CONFIRM, "", "no cell has a later generation")
    if directory.HasField("refill"):
        return None
    if is_failing_over(directory):
        return _promotion(planner, volume, directory)
    if directory.lost or not planner.snapshot.is_present(directory.cell_id):
        if not has_complete_replica(directory):
            return None
        why = "has lost the data" if directory.lost else "is missing"
        return _ReplicationStep(
            PlanReplication.START_FAILOVER, "", f"cell {directory.cell_id} {why}"
        )
    cells = ReplicaCells(planner.snapshot, volume, directory, planner.now)
    return _move(planner, directory, cells) or _replica_change(planner, volume, directory, cells)


def _promotion(
    planner: RepairPlanner, volume: Volume, directory: VolumeFolder
) -> _ReplicationStep | None:
    stage, replica = judge_promotion(volume, directory, planner.snapshot.is_present, planner.now)
    if stage is not FailoverStage.READY or replica is None:
        planner.is_due(Key(VOLUME, volume.name), offers_deadline(directory))
        return None
    what = f"failed over from {directory.cell_id} to {replica.cell_id}"
    reason = f"{what}: {survival_text(replica.offer)}"
    return _ReplicationStep(PlanReplication.PROMOTE, replica.cell_id, reason)


def _move(
    planner: RepairPlanner, directory: VolumeFolder, cells: ReplicaCells
) -> _ReplicationStep | None:
    snapshot, source, target = planner.snapshot, directory.cell_id, directory.moving_to
    is_drained = source not in snapshot.steady
    if not target:
        if is_drained and cells.can_stop_now() and (target := cells.move_target()):
            return _ReplicationStep(PlanReplication.MOVE, target, f"cell {source} is being drained")
        if cells.is_unused and (why := cells.obstacle(source)) and (target := cells.move_target()):
            return _ReplicationStep(PlanReplication.MOVE, target, f"cell {source} {why}")
        return None
    if not snapshot.is_present(target):
        reason = f"the move was cancelled: cell {target} is missing"
    elif directory.replication.is_drain_move and not is_drained:
        reason = f"the drain of cell {source} was cancelled"
    elif directory.replication.is_drain_move and target not in cells.working:
        reason = f"the move was cancelled: cell {target} cannot accept the volume"
    else:
        return None
    return _ReplicationStep(PlanReplication.MOVE, source, reason)


def _replica_change(
    planner: RepairPlanner, volume: Volume, directory: VolumeFolder, cells: ReplicaCells
) -> _ReplicationStep | None:
    """Return the step that adds or removes one replica, or None if no change is needed.

    A replica is removed only if enough other replicas are up to date, if its cell was removed, or
    if its cell is missing and the list of replicas is too long to add a new one.
    """
    replicas, wanted = directory.replication.replicas, max(0, volume.replicas - 1)
    others = [each for each in replicas if each.cell_id != directory.moving_to]
    if len(cells.working) < wanted and (cell_id := cells.new_replica()):
        if len(replicas) < wanted + _SPARE_REPLICAS_MAX:
            reason = f"it has {len(cells.working) + 1} of {volume.replicas} working copies"
            return _ReplicationStep(PlanReplication.ADD_REPLICA, cell_id, reason)
        surplus = [each for each in others if not planner.snapshot.is_present(each.cell_id)]
    else:
        current = [
            each
            for each in others
            if each.state == VolumeReplica.CURRENT and each.cell_id in cells.working
        ]
        surplus = [each for each in others if each not in current[:wanted]]
        if len(current) < wanted:
            surplus = [each for each in surplus if each.cell_id not in planner.snapshot.cells]
    if not surplus:
        return None
    reason = f"the replica on {surplus[0].cell_id} is not needed"
    return _ReplicationStep(PlanReplication.REMOVE_REPLICA, surplus[0].cell_id, reason)
