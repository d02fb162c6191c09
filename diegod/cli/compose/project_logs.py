"""Prints the logs of all containers of a project, and follows them across restarts and updates."""

import asyncio
from dataclasses import dataclass

from diegod.cli.container_access.prefixed_logs import PrefixedLogs
from diegod.deploy.compose.deployed import DeployedProject, service_of
from diegod.deploy.texts import instances_in_order
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, Task


def prefix_width(deployed: DeployedProject) -> int:
    return max((len(f"{name}-1") for name in deployed.services), default=0)


@dataclass
class ProjectLogs(PrefixedLogs):
    tail: int | None = None  # None: all lines
    index: int | None = None  # only this instance of each LRP

    async def print(self, deployed: DeployedProject) -> None:
        """Print one container after another, so that the output has a stable order."""
        for task in deployed.jobs:
            if task.cell_id:
                await self._copy(service_of(task), task, follow=False, is_new=False)
        for reply in deployed.lrps:
            for row in filter(self._is_wanted, instances_in_order([*reply.instances])):
                await self._copy(service_of(reply.desired_lrp), row, follow=False, is_new=False)

    async def follow(self, deployed: DeployedProject) -> None:
        """Return when every service has exited, or is stopped or removed."""
        async with asyncio.TaskGroup() as group:
            for task in deployed.jobs:
                group.create_task(self._follow_task(task))
            for reply in deployed.lrps:
                group.create_task(self._follow_lrp(reply.desired_lrp, group))

    async def _follow_task(self, task: Task) -> None:
        async for current in self.client.tasks.follow(task.task_guid):
            if current.cell_id:
                await self._copy(service_of(task), current, follow=True, is_new=not task.cell_id)
                return

    async def _follow_lrp(self, lrp: DesiredLrp, group: asyncio.TaskGroup) -> None:
        service, followed, is_new, wanted = service_of(lrp), set(), False, 0
        finished: dict[int, bool] = {}  # by index
        async for reply in self.client.lrps.watch(lrp.process_guid):
            for change in [*reply.rows, *reply.changes]:
                row = change.actual_lrp
                if change.HasField("desired_lrp"):
                    desired = change.desired_lrp
                    is_gone = change.verb == Change.REMOVED or desired.stopped
                    wanted = 0 if is_gone else max(desired.instances, 1)
                    continue
                finished[row.index] = row.finished and change.verb != Change.REMOVED
                if self._is_wanted(row) and row.instance_guid not in followed:
                    followed.add(row.instance_guid)
                    group.create_task(self._copy(service, row, follow=True, is_new=is_new))
            is_new = is_new or reply.rows_end
            if is_new and all(finished.get(index) for index in range(wanted)):
                return

    def _is_wanted(self, row: ActualLrp) -> bool:
        return self.index in (None, row.index) and bool(row.cell_id or row.last_cell_id)

    async def _copy(
        self, service: str, container: ActualLrp | Task, *, follow: bool, is_new: bool
    ) -> None:
        """`is_new`: it started after this command, so --tail does not apply."""
        number = container.index + 1 if isinstance(container, ActualLrp) else 1
        tail = None if is_new else self.tail
        await self.copy(f"{service}-{number}", container, follow=follow, tail=tail)
