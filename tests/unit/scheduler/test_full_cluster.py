"""A cluster with far more workloads than capacity still works through its whole queue.

The BBS rules are the real ones. Like real cells, the fake ones start workloads one by one, and free
a task's capacity some time after they report its completion.
"""

import asyncio
from collections import Counter, deque
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.v1.record_pb2 import ActualLrp, Task
from tests.unit.scheduler.test_brain import Cluster, play

pytestmark = pytest.mark.integration


class BusyCell:
    """A cell with a container limit. Each container takes time to start, run and be removed."""

    def __init__(
        self, cluster: Cluster, cell_id: str, start_s: float = 0.005, run_s: float = 0.1
    ) -> None:
        self.board = cluster.board
        self.cell_id = cell_id
        self.containers = 100
        self.start_s = start_s
        self.run_s = run_s
        self.held = 0
        self.leaving = 0
        self.most_held = 0
        self.ended = 0  # the number of completed tasks
        self.running: list[asyncio.Task[None]] = []
        self.offered: deque[Task | ActualLrp] = deque()

    def submit_command(self, **command: object) -> bool:
        cell = self.board.cell(self.cell_id)
        cell_command = c.Command(cell_incarnation=cell.incarnation, **command)
        return not self.board.submit(cell_command, f"cell/{self.cell_id}").reason

    def offer(self, row: Task | ActualLrp) -> None:
        if row.placed_cell_id == self.cell_id and row.state in (Task.PENDING, ActualLrp.UNCLAIMED):
            self.offered.append(row)

    async def live(self) -> None:
        while True:
            if not self.offered:
                await asyncio.sleep(0.02)
            elif self.held < self.containers:
                await self.start(self.offered.popleft())
            elif self.leaving:
                await asyncio.sleep(0.02)
            else:
                self.reject(self.offered.popleft())

    async def start(self, row: Task | ActualLrp) -> None:
        self.held += 1
        self.most_held = max(self.most_held, self.held)
        await asyncio.sleep(self.start_s)
        if isinstance(row, Task):
            started = self.submit_command(
                start_task=c.StartTask(task_guid=row.task_guid, attempt=row.attempt)
            )
            self.running.append(asyncio.create_task(self.run(row, self.run_s * started)))
            return
        guid = row.instance_guid
        self.submit_command(claim_instance=c.ClaimInstance(instance_guid=guid))
        self.submit_command(start_instance=c.StartInstance(instance_guid=guid, routable=True))

    async def run(self, task: Task, run_s: float) -> None:
        await asyncio.sleep(run_s)
        done = c.CompleteTask(task_guid=task.task_guid, attempt=task.attempt)
        self.ended += self.submit_command(complete_task=done)
        self.leaving += 1
        await asyncio.sleep(0.5)
        self.leaving -= 1
        self.held -= 1

    def crash(self, row: ActualLrp) -> None:
        self.submit_command(
            crash_instance=c.CrashInstance(instance_guid=row.instance_guid, crash_reason="x")
        )
        self.held -= 1

    def reject(self, row: Task | ActualLrp) -> None:
        if isinstance(row, Task):
            no = c.RejectTask(task_guid=row.task_guid, attempt=row.attempt, no_room=True)
            self.submit_command(reject_task=no)
        else:
            self.submit_command(
                reject_instance=c.RejectInstance(instance_guid=row.instance_guid, no_room=True)
            )


async def dispatch_changes(cluster: Cluster, cells: Sequence[BusyCell]) -> None:
    seen = 0
    while True:
        for change in cluster.board.changes_since(seen):
            seen = change.revision
            row = change.task if change.HasField("task") else change.actual_lrp
            if change.verb != change.REMOVED:
                for cell in cells:
                    cell.offer(row)
        await asyncio.sleep(0.02)


@asynccontextmanager
async def running_cells(cluster: Cluster, *cells: BusyCell) -> AsyncIterator[None]:
    cluster.cells_run = False
    for cell in cells:
        cluster.actors.cell(cell.cell_id, memory_mb=100_000)
    lives = [dispatch_changes(cluster, cells), *(cell.live() for cell in cells)]
    tasks = [asyncio.create_task(each) for each in lives]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()


def queue(cluster: Cluster, count: int) -> None:
    for number in range(count):
        cluster.actors.task(f"t{number}", memory_mb=32, start_deadline_ms=0)


def placements(cluster: Cluster) -> Counter[str]:
    """Return how often each task was placed."""
    commands = [command.place_task for command in cluster.bbs["brain-1"].submitted]
    return Counter(place.task_guid for place in commands if place.task_guid)


@pytest.mark.parametrize(("count", "start_s", "run_s"), [(1000, 0.005, 0.1), (300, 0.2, 30)])
def test_every_task_runs_with_exactly_one_placement(
    count: int, start_s: float, run_s: float
) -> None:
    """This holds even if a cell needs half a minute to start all containers that fit."""

    async def scenario(cluster: Cluster) -> None:
        cells = [BusyCell(cluster, f"cell-{n}", start_s, run_s) for n in (1, 2)]
        queue(cluster, count)
        async with running_cells(cluster, *cells):
            cluster.start()
            await cluster.until(lambda: sum(cell.ended for cell in cells) == count, 3600)
        assert not any(task.failed for task in cluster.board.all(Task))
        assert set(placements(cluster).values()) == {1}
        assert [cell.most_held for cell in cells] == [100, 100]

    play(scenario)


def test_cell_with_less_capacity_than_reported_is_not_flooded_with_retries() -> None:
    async def scenario(cluster: Cluster) -> None:
        cell = BusyCell(cluster, "cell-1", run_s=3.0)
        cell.containers = 70
        queue(cluster, 500)
        async with running_cells(cluster, cell):
            cluster.start()
            await cluster.until(lambda: cell.ended == 500, 3600)
        assert not any(task.failed for task in cluster.board.all(Task))
        assert placements(cluster).total() < 2 * 500

    play(scenario)


def test_lrp_is_repaired_while_hundreds_of_tasks_wait() -> None:
    async def scenario(cluster: Cluster) -> None:
        cells = [BusyCell(cluster, f"cell-{n}", run_s=5.0) for n in (1, 2)]
        cluster.actors.lrp("web", 4)
        async with running_cells(cluster, *cells):
            cluster.start()
            await cluster.until(cluster.runs("web", 4), 5)
            queue(cluster, 1000)
            await asyncio.sleep(3)
            for index in range(4):
                row = cluster.board.instances("web")[index]
                next(cell for cell in cells if cell.cell_id == row.cell_id).crash(row)
                assert await cluster.until(cluster.runs("web", 4), 10) < 6
            assert len([t for t in cluster.board.all(Task) if t.state == Task.PENDING]) > 300

    play(scenario)
