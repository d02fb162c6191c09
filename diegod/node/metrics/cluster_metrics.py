"""Computes the active brain's cluster metrics: workloads by state, and problems.

They are counted on each scrape, in batches, so that the brain's event loop is never blocked long.
Instances that are running and routable are counted without reading their rows.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Sequence
from typing import TypeVar

from diegod.node.metrics.volume_metrics import volume_metrics
from diegod.scheduler.core.alerts.problems import (
    LastRunOutcome,
    hung_run,
    is_looping,
    last_run_outcome,
    missing_instances,
)
from diegod.scheduler.core.alerts.volumes import VOLUME_AT_RISK, volume_alerts
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.telemetry.health import Figure, Measured
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task

_PORTION = 5_000

T = TypeVar("T")


class ClusterFigures:
    """Computes the cluster metrics.

    `view` returns the latest snapshot and the current time, or None while another brain is active.
    """

    def __init__(self, view: Callable[[], tuple[ClusterSnapshot, float] | None]) -> None:
        self._view = view
        # By schedule; retained after its tasks are deleted.
        self._succeeded_at: dict[str, float] = {}

    async def measure(self) -> Sequence[Measured]:
        view = self._view()
        if view is None:
            return ()
        snapshot, now = view
        tasks = Counter[int]()
        async for task in _iterate_in_batches(snapshot.tasks.values()):
            tasks[task.state] += 1
        rows = Counter(
            {
                guid: snapshot.instance_index.instance_count(guid)
                for guid in snapshot.instance_index.started()
            }
        )
        running, ready, looping = rows.copy(), rows.copy(), Counter[str]()
        instances = Counter[int](
            {ActualLrp.RUNNING: rows.total() - len(snapshot.instance_index.not_serving)}
        )
        async for row in _iterate_in_batches(snapshot.instance_index.not_serving.values()):
            instances[row.state] += not row.finished
            ready[row.process_guid] -= not row.routable
            running[row.process_guid] -= not (row.state == ActualLrp.RUNNING or row.finished)
        async for row in _iterate_in_batches(snapshot.instance_index.with_crashes.values()):
            looping[row.process_guid] += is_looping(row, now)
        figures = [*_tasks(tasks), *_instances(instances), *self._schedules(snapshot)]
        async for lrp in _iterate_in_batches(snapshot.desired.values()):
            guid = lrp.process_guid
            short = missing_instances(lrp, rows[guid], running[guid], has_ready=ready[guid] > 0)
            figures += _of_lrp(lrp, short, looping[guid])
        for name in sorted(snapshot.replicated):
            figures += volume_metrics(snapshot.volumes[name], snapshot.is_present)
        at_risk = {a.about for name, a in volume_alerts(snapshot, now) if name == VOLUME_AT_RISK}
        about = "volumes that are unavailable, were rolled back, or could not fail over"
        return [*figures, Figure("volumes_at_risk", len(at_risk), about)]

    def _schedules(self, snapshot: ClusterSnapshot) -> Iterator[Figure]:
        known, self._succeeded_at = self._succeeded_at, {}
        for name, schedule in sorted(snapshot.schedules.items()):
            outcome, ended_at = last_run_outcome(snapshot, schedule)
            if outcome is LastRunOutcome.SUCCEEDED:
                known[name] = ended_at
            if name in known:
                self._succeeded_at[name] = known[name]
                yield Figure(
                    "schedule_success_timestamp_seconds",
                    known[name],
                    "Unix time of a schedule's last successful run",
                    {"schedule": name},
                )
            yield Figure(
                "schedule_failed",
                float(outcome is LastRunOutcome.FAILED),
                "1 if a schedule's last run failed",
                {"schedule": name},
            )
            yield Figure(
                "schedule_hung",
                float(hung_run(snapshot, schedule) is not None),
                "1 if a schedule skips its runs, because an earlier one does not finish",
                {"schedule": name},
            )


def _of_lrp(lrp: DesiredLrp, short: int, looping: int) -> Iterator[Figure]:
    """Yield an LRP's problem metrics. An LRP in its desired state has none."""
    labels = {"domain": lrp.domain, "lrp": lrp.process_guid}
    if short:
        yield Figure(
            "lrp_missing_instances",
            short,
            "desired instances of an LRP that are not running, or 1 if it has only standbys",
            labels,
        )
    if looping:
        about = "instances in a crash loop"
        yield Figure("lrp_crash_looping_instances", looping, about, labels)


def _tasks(counted: Counter[int]) -> Iterator[Figure]:
    for state in Task.State.values()[1:]:
        labels = {"state": Task.State.Name(state)}
        yield Figure("brain_tasks", counted[state], "tasks in each state", labels)


def _instances(counted: Counter[int]) -> Iterator[Figure]:
    for state in ActualLrp.State.values()[1:]:
        labels = {"state": ActualLrp.State.Name(state)}
        yield Figure("brain_instances", counted[state], "instances in each state", labels)


async def _iterate_in_batches(rows: Collection[T]) -> AsyncIterator[T]:
    """Iterate over a copy of the rows, and let other tasks run between batches.

    Those tasks may change the original collection.
    """
    for number, row in enumerate(list(rows), 1):
        yield row
        if number % _PORTION == 0:
            await asyncio.sleep(0)
