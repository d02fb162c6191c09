"""Rules for the failover of a replicated directory.

    the brain starts it -> replicas wait for the leases and make offers -> the brain promotes

The primary gets no lease during a failover. If it returns before the last step, it resumes with all
its data (`primary.py`).
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.replication.directories import is_failing_over, replica_on
from diegod.models.replication.promotion import FailoverStage, judge_promotion
from diegod.models.replication.timing import BBS_LEASE_EXTRA_S, WRITE_LEASE_S
from diegod.models.timestamps import NS_PER_S, nanoseconds, set_stamp, stamp
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed
from diegod.raftbbs.core.replication.transitions import set_move, start_generation
from diegod.raftbbs.core.resources.volume_lookup import conflict, find_directory, present_cell
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Cell, Volume, VolumeFolder, VolumePromotion, VolumeReplica


def start(view: View, volume: Volume, folder: VolumeFolder, context: CommandContext) -> Decision:
    if is_failing_over(folder):
        return Unchanged(volume)
    cell = view.cell(folder.cell_id)
    if cell is not None and cell.state == Cell.MISSING:
        lease_s, from_ns = BBS_LEASE_EXTRA_S, nanoseconds(cell.since)
    elif cell is None or folder.lost:
        lease_s, from_ns = WRITE_LEASE_S, context.at_ns
    else:
        return conflict(f"cell {folder.cell_id} is present and has volume {volume.name}")
    set_move(folder, folder.cell_id, context.revision)
    failover = folder.replication.failover
    failover.attempt, failover.lease_ms = context.revision, round(lease_s * 1000)
    set_stamp(failover.since, context.at_ns)
    set_stamp(failover.lease_until, from_ns + round(lease_s * NS_PER_S))
    return changed(volume)


def offer(view: View, command: c.OfferPromotion, context: CommandContext) -> Decision:
    found = find_directory(view, command.name, command.index)
    if isinstance(found, Refused):
        return found
    volume, folder = found
    replica = replica_on(folder, context.caller_id)
    if replica is None:
        return conflict(f"cell {context.caller_id} has no replica of volume {volume.name}")
    if not is_failing_over(folder) or folder.replication.failover.attempt != command.attempt:
        return conflict(f"that failover of volume {volume.name} is over")
    if replica.HasField("offer") and replica.offer.snapshot == command.offer.snapshot:
        return Unchanged(volume)
    replica.offer.CopyFrom(command.offer)
    replica.offer.SetInParent()
    return changed(volume)


def accept_loss(view: View, command: c.AcceptVolumeLoss, context: CommandContext) -> Decision:
    found = find_directory(view, command.name, command.index)
    if isinstance(found, Refused):
        return found
    volume, folder = found
    if not is_failing_over(folder):
        return conflict(f"volume {volume.name} is not waiting to fail over")
    if command.loss_ms == folder.replication.failover.accepted_loss_ms:
        return Unchanged(volume)
    folder.replication.failover.accepted_loss_ms = command.loss_ms
    return changed(volume)


def promote(
    view: View, volume: Volume, folder: VolumeFolder, cell_id: str, context: CommandContext
) -> Decision:
    stage, replica = judge_promotion(
        volume, folder, lambda each: present_cell(view, each) is not None, context.at_ns / NS_PER_S
    )
    if stage is not FailoverStage.READY or replica is None or replica.cell_id != cell_id:
        return conflict(f"the replica of volume {volume.name} on {cell_id} cannot be promoted")
    promotion = VolumePromotion(
        at=stamp(context.at_ns),
        from_cell_id=folder.cell_id,
        to_cell_id=cell_id,
        offer=replica.offer,
    )
    folder.replication.last_failover.CopyFrom(promotion)
    start_generation(volume, folder, replica, promotion.offer.snapshot, context)
    replica.state = VolumeReplica.LAGGING
    return changed(volume)
