"""Watches the BBS, so that the results are what the cluster has recorded."""

import asyncio
from contextlib import asynccontextmanager

from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.record_pb2 import ActualLrp, Cell, Change


class Observer:
    def __init__(self):
        self.running = set()
        self.suspect = set()
        self.missing_cells = set()
        self.created = self.changes = 0

    async def follow(self, replies):
        async for reply in replies:
            for change in reply.changes:
                if change.HasField("actual_lrp"):
                    self._note(change)
                elif change.cell.state == Cell.MISSING:
                    self.missing_cells.add(change.cell.cell_id)

    def _note(self, change):
        row = change.actual_lrp
        self.changes += 1
        self.created += change.verb == Change.CREATED
        self.running.discard(row.instance_guid)
        self.suspect.discard(row.instance_guid)
        if change.verb != Change.REMOVED and row.state == ActualLrp.RUNNING:
            is_ordinary = row.presence == ActualLrp.ORDINARY
            (self.running if is_ordinary else self.suspect).add(row.instance_guid)


@asynccontextmanager
async def observing(client):
    observer = Observer()
    replies = client.watch(WatchRequest(kinds=["actual_lrp", "cell"], changes_only=True))
    await anext(replies)
    async with asyncio.TaskGroup() as group:
        following = group.create_task(observer.follow(replies))
        yield observer
        following.cancel()
