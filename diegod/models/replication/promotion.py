"""Decides which replica may replace a lost primary, for the brain, the BBS and `status`.

A replica offers itself for promotion only after the primary's write leases have expired
(`cellruntime.core.write_leases`), so every offer is safe to accept. The rules in this module limit
how many writes are lost.
"""

from collections.abc import Callable
from enum import Enum, auto
from typing import NamedTuple

from diegod.models.replication.timing import OFFERS_WAIT_S
from diegod.models.timestamps import seconds
from diegod.v1.record_pb2 import Volume, VolumeFolder, VolumeReplica, VolumeSnapshot


class FailoverStage(Enum):
    FENCING = auto()  # an offer is outstanding
    NO_REPLICA = auto()  # no present cell has a complete copy
    LOSS_TOO_HIGH = auto()
    READY = auto()


class PromotionVerdict(NamedTuple):
    stage: FailoverStage
    replica: VolumeReplica | None = None  # the newest, if the stage is READY or LOSS_TOO_HIGH


def judge_promotion(
    volume: Volume, folder: VolumeFolder, is_present: Callable[[str], bool], now: float
) -> PromotionVerdict:
    """Choose the replica to promote for a volume directory that is failing over.

    `now` is the time on the BBS's replicated clock.
    """
    complete = [
        each
        for each in folder.replication.replicas
        if each.state != VolumeReplica.COPYING and is_present(each.cell_id)
    ]
    offered = [each for each in complete if each.offer.HasField("snapshot")]
    is_outstanding = not all(each.HasField("offer") for each in complete)
    if is_outstanding and (not offered or now < offers_deadline(folder)):
        return PromotionVerdict(FailoverStage.FENCING)
    if not offered:
        return PromotionVerdict(FailoverStage.NO_REPLICA)
    newest = max(offered, key=lambda each: (order_of(each.offer.snapshot), -each.offer.loss_ms))
    if newest.offer.loss_ms > allowed_loss_ms(volume, folder):
        return PromotionVerdict(FailoverStage.LOSS_TOO_HIGH, newest)
    return PromotionVerdict(FailoverStage.READY, newest)


def offers_deadline(folder: VolumeFolder) -> float:
    return seconds(folder.replication.failover.since) + OFFERS_WAIT_S


def allowed_loss_ms(volume: Volume, folder: VolumeFolder) -> int:
    return max(volume.max_loss_ms, folder.replication.failover.accepted_loss_ms)


def order_of(snapshot: VolumeSnapshot) -> tuple[int, int]:
    return snapshot.generation, snapshot.sequence


def has_survived(folder: VolumeFolder, generation: int, sequence: int) -> bool:
    """Return whether the current primary is known to have every write of this snapshot."""
    state = folder.replication
    if generation == state.generation:
        return state.active
    return any(
        generation == each.generation and sequence <= each.sequence for each in state.ancestors
    )
