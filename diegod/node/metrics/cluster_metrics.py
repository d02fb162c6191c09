"""Computes the active brain's cluster metrics: workloads by state, and the leader's problems.

They are counted on each scrape, in batches, so that the brain's event loop is never blocked long.
Instances that are running and routable are counted without reading their rows.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Sequence
from typing import TypeVar

from diegod.models.schedules.hung_runs import last_task_guids
from diegod.models.timestamps import seconds
from diegod.node.metrics.problem_metrics import problem_metrics
from diegod.node.metrics.volume_metrics import volume_metrics
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.telemetry.health import Figure, Measured
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.problem_pb2 import ListProblemsReply
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task

_PORTION = 5_000
_ENDED = (Task.COMPLETED, Task.RESOLVING)

T = TypeVar("T")


class ClusterFigures:
    """Computes the cluster metrics.

    `view` returns the latest snapshot and the current time, or None while another brain is active.
    """

    def __init__(
        self,
        view: Callable[[], tuple[ClusterSnapshot, float] | None],
        problems: Callable[[], ListProblemsReply | None] = lambda: None,
    ) -> None:
        self._view, self._problems = view, problems
        # By schedule; retained after its tasks are deleted.
        self._succeeded_at: dict[str, float] = {}

    async def measure(self) -> Sequence[Measured]:
        view = self._view()
        if view is None:
            return ()
        snapshot, _ = view
        tasks = Counter[int]()
        async for task in _iterate_in_batches(snapshot.tasks.values()):
            tasks[task.state] += 1
        rows = Counter(
            {
                guid: snapshot.instance_index.instance_count(guid)
                for guid in snapshot.instance_index.started()
            }
        )
        running, ready = rows.copy(), rows.copy()
        instances = Counter[int](
            {ActualLrp.RUNNING: rows.total() - len(snapshot.instance_index.not_serving)}
        )
        async for row in _iterate_in_batches(snapshot.instance_index.not_serving.values()):
            instances[row.state] += not row.finished
            ready[row.process_guid] -= not row.routable
            running[row.process_guid] -= not (row.state == ActualLrp.RUNNING or row.finished)
        figures = [*_tasks(tasks), *_instances(instances), *self._schedules(snapshot)]
        async for lrp in _iterate_in_batches(snapshot.desired.values()):
            guid = lrp.process_guid
            short = missing_instances(lrp, rows[guid], running[guid], has_ready=ready[guid] > 0)
            figures += _of_lrp(lrp, short)
        for name in sorted(snapshot.replicated):
            figures += volume_metrics(snapshot.volumes[name], snapshot.is_present)
        if (reply := self._problems()) is not None:
            figures += problem_metrics(reply, sorted(snapshot.schedules))
        return figures

    def _schedules(self, snapshot: ClusterSnapshot) -> Iterator[Figure]:
        known, self._succeeded_at = self._succeeded_at, {}
        for name, schedule in sorted(snapshot.schedules.items()):
            tasks = [*filter(None, map(snapshot.tasks.get, last_task_guids(schedule)))]
            if tasks and all(each.state in _ENDED and not each.failed for each in tasks):
                known[name] = max(seconds(each.completed_at) for each in tasks)
            if name in known:
                self._succeeded_at[name] = known[name]
                yield Figure(
                    "schedule_success_timestamp_seconds",
                    known[name],
                    "Unix time of a schedule's last successful run",
                    {"schedule": name},
                )


def missing_instances(lrp: DesiredLrp, rows: int, running: int, *, has_ready: bool) -> int:
    """Return how many instances an LRP lacks.

    `rows` is the number of its instance records. A GLOBAL LRP needs all of those instances to run.
    Standbys count as running, but an LRP that has only standbys lacks one instance: its primary.
    """
    if lrp.stopped or lrp.removing:
        return 0
    wanted = rows if lrp.mode == LrpDefinition.GLOBAL else lrp.instances
    lacks_primary = lrp.update.allow_standbys and wanted > 0 and not has_ready
    return max(int(lacks_primary), wanted - running)


def _of_lrp(lrp: DesiredLrp, short: int) -> Iterator[Figure]:
    if short:
        yield Figure(
            "lrp_missing_instances",
            short,
            "desired instances of an LRP that are not running, or 1 if it has only standbys",
            {"domain": lrp.domain, "lrp": lrp.process_guid},
        )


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
