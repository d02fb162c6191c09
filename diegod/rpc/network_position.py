"""Tracks a cell's position in its stream of the cluster network, so that it can resume."""

from collections.abc import AsyncIterator

from diegod.internal.v1.ring_pb2 import WatchServicesReply, WatchServicesRequest


async def complete_updates(
    replies: AsyncIterator[WatchServicesReply], position: WatchServicesRequest
) -> AsyncIterator[WatchServicesReply]:
    """Merge the replies of each update, and record in `position` what the cell then has.

    A cell must not apply a part of an update: a row may be removed in one reply and added again in
    the next, and a position describes only complete updates.
    """
    is_snapshot, parts = not position.from_revision, None
    async for reply in replies:
        if parts is not None:
            parts.MergeFrom(reply)
        update, parts = parts or reply, None
        if update.revision or update.rows_end:
            is_snapshot, position.policy_digest = False, update.policy_digest
            if update.HasField("served"):
                position.served.CopyFrom(update.served)
        elif not is_snapshot:
            parts = update
            continue
        yield update
