"""Restores images from the backup when no connected cell has them, as after a rebuild."""

import itertools

import structlog

from diegod.models.backoff import backoff_s
from diegod.raftbbs.offsite.access import RepositoryAccess
from diegod.raftbbs.offsite.errors import BACKUP_ERRORS, reason_of
from diegod.raftbbs.offsite.images import ImageBackups
from diegod.rpc.dialer import Dialer
from diegod.v1.record_pb2 import Cell
from diegod.world import Clock

#: A cell that is only restarting returns with its images.
_MISSING_FOR_S = 120.0
_RETRY_S = 30.0
_RETRY_S_MAX = 900.0

_log = structlog.get_logger("bbs.backup")


class ImageRefill:
    def __init__(self, access: RepositoryAccess, dialer: Dialer, clock: Clock) -> None:
        self._access = access
        self._dialer = dialer
        self._clock = clock
        self._due_at: dict[str, float] = {}
        self._turns = itertools.count()
        self._failures = 0
        self.failure = ""

    async def check(self) -> None:
        with self._access.handle.state() as state:
            images = state.imported_images()
            cells = [each for each in state.scan(Cell) if each.state == Cell.PRESENT]
        present, now = {each.cell_id for each in cells}, self._clock.monotonic()
        self._due_at = {
            each.digest: self._due_at.get(each.digest, now + _MISSING_FOR_S * bool(each.cell_ids))
            for each in images
            if present.isdisjoint(each.cell_ids)
        }
        if not self._due_at:
            self.failure, self._failures = "", 0
        due = {digest for digest, due_at in self._due_at.items() if due_at <= now}
        cells = [c for c in cells if "docker" in c.rootfs_providers and not c.HasField("drain")]
        if due and cells:
            await self._restore(due, cells[next(self._turns) % len(cells)])

    async def _restore(self, digests: set[str], cell: Cell) -> None:
        try:
            restic = await self._access.open(self._access.stored().destination)
        except BACKUP_ERRORS as error:
            self.failure = reason_of(error)
            self._postpone(digests, _RETRY_S)
            return
        try:
            backups = ImageBackups(restic, self._dialer, self._access.scratch)
            failed, self.failure = await backups.restore(digests, cell)
        except BACKUP_ERRORS as error:
            failed, self.failure = digests, reason_of(error)
        _log.info("images.refilled", cell_id=cell.cell_id, failed=len(failed), why=self.failure)
        self._postpone(digests, _RETRY_S_MAX)  # restored, or not in the repository
        self._postpone(failed, backoff_s(self._failures, _RETRY_S, _RETRY_S_MAX))
        self._failures += 1

    def _postpone(self, digests: set[str], by_s: float) -> None:
        self._due_at |= dict.fromkeys(digests, self._clock.monotonic() + by_s)
