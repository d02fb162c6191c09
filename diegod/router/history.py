"""Records the requests, errors and response times of each LRP that this router serves.

The counts come from the proxy's counters, because its log drops lines when the CPUs are saturated.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

from diegod.internal.v1.ring_pb2 import RouterReport
from diegod.models.history.samples import ROUTER_COLUMNS, Sample, SeriesKey
from diegod.router.access_log.serving import QuerySource, serve_queries
from diegod.router.service import Router
from diegod.rpc.traffic import Counts, changes
from diegod.telemetry.history.recorder import HistoryRecorder
from diegod.telemetry.history.store import HistoryStore
from diegod.world import Clock


class RouterHistory:
    def __init__(self, data: Path, router: Router, clock: Clock) -> None:
        self._router = router
        store = HistoryStore(data / "history" / "router.sqlite", ROUTER_COLUMNS)
        self._recorder = HistoryRecorder(store, clock, self._measure)
        self._counts: Counts = {}
        self._paused: set[str] = set()  # at the last sample

    async def run(self, bbs: QuerySource) -> None:
        """Record, and answer the leader's queries for history and access logs, until cancelled."""
        serving = serve_queries(bbs, self._router.access_log, self._recorder)
        await asyncio.gather(serving, self._keep_recording())

    async def close(self) -> None:
        await self._recorder.close(with_sample=True)

    async def _keep_recording(self) -> None:
        await self._router.begun()
        await self._recorder.keep_recording()

    async def _measure(self, elapsed_s: int) -> Mapping[SeriesKey, Sample]:
        router = self._router
        before, self._counts = self._counts, await router.requests()
        samples = router.access_log.response_times.take() if router.access_log else {}
        if router.counting != RouterReport.COUNTING:
            raise ConnectionError("no emitter reports its request counts")
        for each in changes(before, self._counts):
            sample = samples.setdefault(each.process_guid, Counter())
            sample.update(requests=each.requests, errors=each.failed)
        services = [*filter(None, map(router.directory.services.get, samples))]
        was_paused = self._paused
        self._paused = router.in_maintenance() | {e.process_guid for e in services if e.is_stopped}
        for guid in (was_paused | self._paused) & samples.keys():
            samples[guid]["max_paused"] = 1
        return {SeriesKey(e.domain, e.process_guid): samples[e.process_guid] for e in services}
