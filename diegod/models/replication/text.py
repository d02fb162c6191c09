"""Describes the state of a replicated directory to users."""

from datetime import UTC, datetime

from diegod.models.quantities import seconds_text
from diegod.v1.record_pb2 import PromotionOffer, VolumeFolder


def complete_until_text(offer: PromotionOffer) -> str:
    return f"{datetime.fromtimestamp(offer.complete_until.seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"


def survival_text(offer: PromotionOffer) -> str:
    """Describe which writes survived the promotion of a replica, and which may have been lost."""
    return (
        f"all writes until {complete_until_text(offer)} survived, and at most "
        f"{seconds_text(offer.loss_ms)} of later writes were lost"
    )


def unavailable_state(folder: VolumeFolder) -> str:
    """Return why no container can mount the directory, or "" if it is available.

    The text starts with a verb, so that the caller can put the directory's name before it.
    """
    state = folder.replication
    if state.HasField("failover"):
        return f"is waiting to fail over from {folder.cell_id}"
    if state.unconfirmed:
        return "is being checked after a restore of the cluster's state"
    if state.quiescing and folder.moving_to:
        return f"is being moved to {folder.moving_to}"
    return "is being converted to a replicated volume" if state.quiescing else ""
