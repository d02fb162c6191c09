"""Decides which jobs of a Compose project run, and records them in the project's domain.

A job runs unless its latest run has the same definition and image, and has not failed. Each run is
a task with a new name, because a task runs at most once.
"""

import re
from collections.abc import Collection, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.lookup.workloads import or_none, stored_lrp
from diegod.models.definitions.image_reference import is_same_image, needs_resolving
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.dependencies import has_completed, initial_dependencies
from diegod.models.network.workload_names import name_of
from diegod.models.validation.admission import fill_defaults
from diegod.specs.apply_order import Document
from diegod.specs.compose.project import SERVICE_TAG, ComposeProject
from diegod.specs.compose.service import ComposeService
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import Dependency, LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import Domain, Job, Task

if TYPE_CHECKING:
    from diegod.client import Client

#: A job's name, the digest of its definition, and the domain's revision when the run was planned.
_RUN_NAME = re.compile(r"(?P<job>.+)-[0-9a-f]{8}(?:-r[0-9]+)?")

#: Ends the digest of a run that was stored while the cluster had nodes of 0.2.
_INLINE = "+inline"


@dataclass(frozen=True)
class JobRun:
    job: Job  # as the domain will record it
    is_new: bool
    previous: Task | None = None  # the run that this one replaces, if it has not completed


def job_name_of(run_name: str) -> str:
    """Return the job that a task of this name is a run of, or ""."""
    match = _RUN_NAME.fullmatch(run_name)
    return match["job"] if match else ""


async def plan_jobs(
    client: "Client",
    project: ComposeProject,
    documents: Sequence[Document],
    forced: Collection[str],
) -> tuple[list[Document], list[JobRun]]:
    """Give each job the name of its run, in the documents and in their dependencies.

    The returned documents omit each successful job whose task was deleted. `forced` has the
    services that the user has asked to recreate.
    """
    if not any(isinstance(each, TaskDefinition) for each in documents):
        return list(documents), []
    planner = _JobPlanner(client, project, documents, await _domain(client, project.name), forced)
    runs: dict[str, JobRun] = {}
    planned: list[Document] = []
    for document in documents:  # each follows its dependencies
        if isinstance(document, LrpDefinition | TaskDefinition):
            for each in (each for each in document.depends_on if each.task in runs):
                each.task = runs[each.task].job.task
        if not isinstance(document, TaskDefinition):
            planned.append(document)
            continue
        name = document.task_guid
        runs[name], definition = await planner.run_of(document)
        planned += [definition] if definition is not None else []
    return planned, list(runs.values())


async def cancel_replaced_runs(client: "Client", runs: Sequence[JobRun], cause: str) -> None:
    """Cancel the earlier runs that have not started. A running one may finish."""
    for run in runs:
        task = await or_none(client.tasks.get(run.previous.task_guid)) if run.previous else None
        if task is not None and task.state == Task.PENDING and not task.placed_cell_id:
            await or_none(client.tasks.cancel(task.task_guid, cause=cause))


async def forget_jobs(
    client: "Client", project_name: str, names: Collection[str], cause: str
) -> None:
    """Forget the results of these jobs, or of all jobs if none is named.

    Once their tasks are deleted too, the next deployment runs them again.
    """
    domain = await _domain(client, project_name)
    jobs = [job for job in domain.jobs if not names or job.name in names] if domain else []
    if jobs:
        forgotten = [Job(name=job.name, task=job.task) for job in jobs]
        await client.domains.set_jobs(project_name, forgotten, cause)


async def last_job_image(client: "Client", project_name: str, name: str) -> str:
    """Return the image of the job's latest run, or "" if the domain has no record of one."""
    domain = await _domain(client, project_name)
    jobs = domain.jobs if domain else ()
    return next((job.image for job in jobs if job.name == name), "")


async def _domain(client: "Client", name: str) -> Domain | None:
    rows = (status.domain for status in await client.domains.list())
    return next((row for row in rows if row.domain == name and row.provenance.revision), None)


@dataclass(frozen=True)
class _JobPlanner:
    client: "Client"
    project: ComposeProject
    documents: Sequence[Document]
    domain: Domain | None
    forced: Collection[str]

    async def run_of(self, wanted: TaskDefinition) -> tuple[JobRun, TaskDefinition | None]:
        """Return the job's run, and the definition of its task unless that was deleted."""
        name, _, digest = wanted.task_guid.rpartition("-")
        wanted.rootfs = await self._image(wanted)
        job = Job(name=name, digest=digest, image=wanted.rootfs)
        recorded = self._record(job)
        if recorded is not None:
            task = await or_none(self.client.tasks.get(recorded.task, in_domain=wanted.domain))
        else:
            task = await self._unrecorded_task(name)
        if recorded is None or recorded.digest.endswith(_INLINE):
            await self._check_earlier_run(name, wanted, recorded, task)
            recorded = Job()
        is_same = recorded.digest == digest and _is_same_image(recorded.image, wanted.rootfs)
        if is_same and not needs_resolving(recorded.image):
            job.image = recorded.image
        if task is not None and is_same and not task.failed and not _waits_wrongly(task, wanted):
            job.task = name_of(task)
            return JobRun(job, is_new=False), task.definition
        if task is None and is_same and recorded.succeeded:
            job.task, job.succeeded = recorded.task, True
            return JobRun(job, is_new=False), None
        if self.domain is not None:  # each deployment changes its revision
            wanted.task_guid += f"-r{self.domain.provenance.revision}"
        job.task = wanted.task_guid
        previous = task if task is not None and not has_completed(task) else None
        if previous is not None:  # two runs of a migration must not overlap
            wanted.depends_on.add(
                task=name_of(previous), condition=Dependency.COMPLETED, optional=True
            )
        return JobRun(job, is_new=True, previous=previous), wanted

    async def _image(self, job: TaskDefinition) -> str:
        """Return the image with its digest: that of a service with the same tag, or the latest."""
        if not needs_resolving(job.rootfs):
            return job.rootfs
        for lrp in self.documents:
            if isinstance(lrp, LrpDefinition) and is_same_image(lrp.rootfs, job.rootfs):
                found = await stored_lrp(self.client, lrp) if needs_resolving(lrp.rootfs) else None
                image = found.desired_lrp.definition.rootfs if found else lrp.rootfs
                if is_same_image(image, job.rootfs) and not needs_resolving(image):
                    return image
        if self._service(job).build:
            return job.rootfs  # its tag is a digest, and it may not be imported yet
        try:
            return await self.client.images.resolve(job.rootfs, domain=job.domain)
        except DomainError as error:
            if error.reason is not Reason.IMAGE_NOT_AVAILABLE:
                raise
            return job.rootfs  # a job that has run needs no registry; a new run reports the error

    def _record(self, job: Job) -> Job | None:
        """Return the job's record. Under another prefix, the digest identifies it."""
        jobs = self.domain.jobs if self.domain else ()
        by_digest = next((each for each in jobs if each.digest == job.digest), None)
        return next((each for each in jobs if each.name == job.name), by_digest)

    async def _unrecorded_task(self, job_name: str) -> Task | None:
        """Return the latest run of a job that release 0.2 has stored. It recorded no jobs."""
        tasks = await self.client.tasks.list(domain=self.project.name)
        runs = [each for each in tasks if job_name_of(name_of(each)) == job_name]
        latest = max(runs, key=lambda task: task.created_at.ToNanoseconds(), default=None)
        return await or_none(self.client.tasks.get(latest.task_guid)) if latest else None

    async def _check_earlier_run(
        self, job_name: str, wanted: TaskDefinition, recorded: Job | None, task: Task | None
    ) -> None:
        """Raise DeployError if the job has a run of release 0.2, whose digest is not comparable."""
        if task is not None:
            has_run = not task.failed
        elif recorded is not None:
            has_run = recorded.succeeded
        else:  # the task was deleted, but a service that has started still depends on it
            has_run = any(
                job_name_of(each.task) == job_name and each.condition == Dependency.SUCCEEDED
                for lrp in await self.client.lrps.list(domain=self.project.name)
                if not lrp.removing and not initial_dependencies(lrp)
                for each in lrp.depends_on
            )
        service = self._service(wanted)
        if has_run and service.name not in self.forced:
            options = service.around.options
            prefix = job_name.removesuffix(valid_name(service.name))
            # In 0.6, only `deploy` applies a prefix.
            earlier = f"deploy --prefix {prefix}" if prefix else "compose up -d"
            raise DeployError(
                Reason.RESOURCE_CONFLICT,
                f"nothing was stored: job {service.name} last ran under release 0.2, and might run "
                f"again. To keep its result, run `diegod {earlier}` once with a client of 0.6. To "
                f"run it again: {options.command} up -d --force-recreate {service.name}",
            )

    def _service(self, job: TaskDefinition) -> ComposeService:
        name = job.metric_tags[SERVICE_TAG]
        return next(each for each in self.project.services if each.name == name)


def _waits_wrongly(task: Task, wanted: TaskDefinition) -> bool:
    """Return whether a pending run has other dependencies than the job has now."""
    if task.state != Task.PENDING or task.placed_cell_id:
        return False
    now = deepcopy(wanted)
    fill_defaults(now)
    own = [each for each in task.depends_on if not _is_previous_run(each)]
    return own != list(now.depends_on)


def _is_previous_run(dependency: Dependency) -> bool:
    return dependency.optional and dependency.condition == Dependency.COMPLETED


def _is_same_image(one: str, other: str) -> bool:
    """Whether two images match. An image without a digest matches any version of its tag."""
    return is_same_image(one, other) or is_same_image(other, one)
