"""Samples the load of autoscaled LRPs every few seconds, and submits the resulting decisions.

This loop runs concurrently with the brain's main loop, so that a slow cell delays no repair. It
sends no request while no LRP is autoscaled. `core.autoscaling` makes the decisions.
"""

import asyncio
from collections.abc import Sequence

import structlog

from diegod.internal.v1.ring_pb2 import ReadLoadReply, ReadLoadRequest
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.errors import DomainError
from diegod.scheduler.core.autoscaling.autoscaler import Autoscaler, load_request
from diegod.scheduler.core.autoscaling.history import SAMPLE_EVERY_S
from diegod.scheduler.core.decision import Decision
from diegod.scheduler.interfaces import BrainBbs
from diegod.scheduler.lock import LockLease
from diegod.scheduler.pace import StepRunner
from diegod.scheduler.snapshot_watch import SnapshotWatch
from diegod.world import Clock, Ids

log = structlog.get_logger("diegod.scheduler")


class AutoscaleLoop:
    def __init__(
        self, bbs: BrainBbs, clock: Clock, ids: Ids, watch: SnapshotWatch, autoscaler: Autoscaler
    ) -> None:
        self._bbs = bbs
        self._clock = clock
        self._ids = ids
        self._watch = watch
        self._autoscaler = autoscaler
        self._steps = StepRunner(clock)

    async def run(self, lease: LockLease) -> None:
        """Run until cancelled, which happens when the brain loses its lock."""
        while True:
            await asyncio.sleep(SAMPLE_EVERY_S)
            watch = self._watch
            if watch.is_complete and watch.snapshot.revision >= lease.token:
                await self._round(lease)

    async def _round(self, lease: LockLease) -> None:
        watch = self._watch
        load = await self._read(await self._steps.run(load_request(watch.snapshot)))
        deciding = self._autoscaler.decide(
            watch.snapshot, load, watch.now(), self._clock.monotonic()
        )
        if decisions := await self._steps.run(deciding):
            await self._submit(decisions, lease)

    async def _read(self, request: ReadLoadRequest) -> ReadLoadReply:
        if not request.cells and not request.process_guids:
            return ReadLoadReply()
        try:
            return await self._bbs.read_load(request)
        except DomainError as error:
            log.info("autoscale.read_failed", reason=str(error.reason))
            return ReadLoadReply(missing_requests=f"the BBS did not respond: {error.message}")

    async def _submit(self, decisions: Sequence[Decision], lease: LockLease) -> None:
        """Submit the scaling decisions once. The next round repeats a lost decision if needed."""
        commands = [each.command(self._ids.new_id(), BRAIN_LOCK, lease.token) for each in decisions]
        try:
            outcomes = await self._bbs.submit(commands)
        except DomainError as error:
            log.warning("commands.failed", count=len(commands), reason=str(error.reason))
            return
        for decision, outcome in zip(decisions, outcomes, strict=True):
            if outcome.reason:
                self._autoscaler.note_rejection(decision.key.guid, outcome.message)
                log.info("command.rejected", decision=str(decision), message=outcome.message)
            else:
                log.info("lrp.autoscaled", lrp=decision.key.guid, reason=decision.reason)
