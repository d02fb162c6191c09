"""Waits for the jobs of a deployment, and reports their results."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.events import WorkloadReady, WorkloadStatus
from diegod.deploy.waiting.dependencies import DependencyWait, failure_text
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.lifecycle.dependencies import has_completed
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.apply_order import Document
from diegod.status.rollout.progress import PLACEMENT_PATIENCE_S, is_refused
from diegod.v1.definition_pb2 import Dependency, LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import Task

if TYPE_CHECKING:
    from diegod.client import Client

#: How long a command waits for a running job whose completion nothing depends on.
_UNAWAITED_JOB_S = 30.0
_POLL_S = 0.25


@dataclass(frozen=True)
class DeployedJob:
    task: str  # its name in its domain
    domain: str
    must_complete: bool  # a dependency waits for its completion
    may_fail: bool  # every dependency on it accepts a failure
    is_new: bool = True  # False: an earlier command started it


def jobs_of(documents: Sequence[Document]) -> list[DeployedJob]:
    """Return the tasks among these documents, each with what the others expect of it."""
    workloads = [each for each in documents if isinstance(each, LrpDefinition | TaskDefinition)]
    expected: dict[tuple[str, str], list[Dependency]] = {}
    for workload in workloads:
        for each in workload.depends_on:
            if each.task and each.condition != Dependency.STARTED:
                expected.setdefault((workload.domain or DEFAULT_DOMAIN, each.task), []).append(each)
    jobs = []
    for task in (each for each in workloads if isinstance(each, TaskDefinition)):
        name, domain = name_of(task), task.domain or DEFAULT_DOMAIN
        waits = expected.get((domain, name), [])
        are_lenient = all(each.optional or each.condition == Dependency.COMPLETED for each in waits)
        jobs.append(DeployedJob(name, domain, bool(waits), may_fail=bool(waits) and are_lenient))
    return jobs


async def wait_for_job(
    caller: Caller, client: "Client", dependencies: DependencyWait, job: DeployedJob
) -> None:
    """Raises DeployError if the job fails or cannot start."""
    awaited = await dependencies.reader.of_task(Dependency(task=job.task), job.domain)
    if not isinstance(awaited.found, Task):
        if awaited.status.is_met:
            return
        raise DeployError(Reason.FAILED, f"{awaited.label} was deleted during the wait")
    with caller.awaiting(job.task, awaited.label):
        await _wait(client, dependencies, job, _JobProgress(caller, awaited.label, awaited.found))


async def _wait(
    client: "Client", dependencies: DependencyWait, job: DeployedJob, progress: "_JobProgress"
) -> None:
    caller, label = progress.caller, progress.label
    had_completed = has_completed(progress.task)
    if not had_completed:
        caller.status(job.task, "is starting", label=label)
        waiting = progress.follow(client, job)
        await dependencies.during(waiting, job.task, lambda: progress.task, label)
    task = progress.task
    if not has_completed(task):
        state = f"is still running. To wait for it: {caller.cli} task wait {task.task_guid}"
        caller.status(job.task, state, label=label, is_over=True)
    elif not task.failed:
        is_earlier = had_completed and not job.is_new
        text = f"{label} has already succeeded" if is_earlier else f"{label} succeeded"
        caller.report(WorkloadReady(text, job.task))
    else:
        await dependencies.report_logs(label, task)
        if not job.may_fail:
            logs = f". Logs: {caller.cli} logs {task.task_guid}" if task.cell_id else ""
            raise DeployError(Reason.FAILED, f"{failure_text(label, task)}{logs}")
        text = f"{failure_text(label, task)}; nothing requires its success"
        caller.report(WorkloadStatus(text, job.task, is_over=True))


@dataclass
class _JobProgress:
    caller: Caller
    label: str
    task: Task

    async def follow(self, client: "Client", job: DeployedJob) -> None:
        """Return when the task has completed, or has run for as long as a command waits."""
        following = asyncio.ensure_future(self._record_changes(client))
        state, since = (Task.INVALID, False), 0.0
        try:
            while not following.done():
                task, now = self.task, self.caller.clock.monotonic()
                if state != (task.state, is_refused(task)):
                    state, since = (task.state, is_refused(task)), now
                    if task.state == Task.RUNNING:
                        self.caller.status(
                            job.task, f"is running on {task.cell_id}", label=self.label
                        )
                if is_refused(task) and now - since >= PLACEMENT_PATIENCE_S:
                    why = f"{self.label} could not be placed: {task.placement_error}"
                    explain = f"{self.caller.cli} explain {task.task_guid}"
                    raise DeployError(Reason.NOT_PLACED, f"{why}. For details: {explain}")
                is_long = task.state == Task.RUNNING and now - since >= _UNAWAITED_JOB_S
                if is_long and not job.must_complete:
                    return
                await asyncio.wait([following], timeout=_POLL_S)
            following.result()
        finally:
            if following.cancel():
                with suppress(asyncio.CancelledError):
                    await following

    async def _record_changes(self, client: "Client") -> None:
        async for task in client.tasks.follow(self.task.task_guid):
            self.task = task
