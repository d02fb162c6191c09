"""The primary's steps in a planned move, which loses no write.

the target catches up -> the containers stop -> a last snapshot -> the target has it -> hand over
"""

import math

from diegod.cellruntime.volumes.replication.interfaces import (
    STORAGE_ERRORS,
    DirectoryView,
    ReplicationParts,
    problem_of,
)
from diegod.cellruntime.volumes.replication.replica_links import ReplicaLink
from diegod.cellruntime.volumes.replication.snapshots import SnapshotSource
from diegod.internal.v1.command_pb2 import ReportPrimary
from diegod.models.replication.timing import WRITE_LEASE_S

#: The lag at which the containers are stopped. It grows during a move, because a target may never
#: catch up with a fast writer.
_CLOSE_LAG_S = 10.0
#: The containers restart here if the last transfer makes no progress for this time.
_STALL_MAX_S = 60.0
_RETRY_S = 60.0


class Handover:
    """One move. `move` is the revision that requested it."""

    def __init__(self, parts: ReplicationParts, source: SnapshotSource, move: int) -> None:
        self.move = move
        self._parts, self._source = parts, source
        self._first_complete_at = math.inf
        self._retry_at = 0.0
        self._progress: object = None
        self._progress_at = 0.0

    async def advance(self, view: DirectoryView, target: ReplicaLink) -> None:
        if view.folder.replication.quiescing:
            await self._finish(view, target)
        else:
            self._progress = None
            await self._quiesce_if_close(view, target)

    async def _quiesce_if_close(self, view: DirectoryView, target: ReplicaLink) -> None:
        now = self._parts.clock.boottime()
        if target.complete_until is None or self._problem(target) or now < self._retry_at:
            return
        self._first_complete_at = min(self._first_complete_at, now)
        if now - target.complete_until > _CLOSE_LAG_S + (now - self._first_complete_at) / 2:
            return
        if task := self._parts.users.task_using((view.volume.name, view.folder.index)):
            await self._abort(view, f"task {task} is still using the volume")
        else:
            report = ReportPrimary(step=ReportPrimary.QUIESCE)
            await self._parts.report(view, report, f"{view.folder.moving_to} has caught up")

    async def _finish(self, view: DirectoryView, target: ReplicaLink) -> None:
        key, now = (view.volume.name, view.folder.index), self._parts.clock.boottime()
        if task := self._parts.users.task_using(key):  # it started just before the quiesce
            await self._abort(view, f"task {task} is still using the volume")
            return
        if self._parts.users.is_mounted(key):
            return
        try:
            last = await self._source.current()
        except STORAGE_ERRORS as error:
            problem = f"cell {self._parts.cell_id}: {problem_of(error)}"
        else:
            problem = self._problem(target)
            if target.snapshot == last and not problem:
                report = ReportPrimary(step=ReportPrimary.HAND_OVER, snapshot=last.message())
                await self._parts.report(view, report, f"{view.folder.moving_to} has every write")
                return
        target.renew_at = target.renew_at if math.isinf(target.renew_at) else now
        if (progress := (target.snapshot, target.reply.received_bytes)) != self._progress:
            self._progress, self._progress_at = progress, now
        if problem or now - self._progress_at > _STALL_MAX_S:
            self._retry_at = now + _RETRY_S
            await self._abort(view, problem or "the last changes could not be sent")

    def _problem(self, target: ReplicaLink) -> str:
        is_silent = self._parts.clock.boottime() - target.answered_at > WRITE_LEASE_S
        return "the target cell does not respond" if is_silent else target.reply.problem

    async def _abort(self, view: DirectoryView, problem: str) -> None:
        if view.folder.replication.quiescing or problem != view.folder.move_problem:
            report = ReportPrimary(step=ReportPrimary.ABORT, problem=problem)
            await self._parts.report(view, report, problem)
