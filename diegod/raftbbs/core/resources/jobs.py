"""Rules for a domain's jobs: the tasks whose success the domain retains after their deletion."""

from collections.abc import Sequence

from diegod.models.lifecycle.dependencies import job_of
from diegod.models.limits import DOMAIN_JOBS_MAX
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.core.decision import RowChange
from diegod.raftbbs.core.resources.scoped_names import task_in
from diegod.raftbbs.core.view import View
from diegod.v1.record_pb2 import Change, Domain, Job, Task


def merged_jobs(view: View, old: Domain | None, given: Sequence[Job]) -> list[Job]:
    """Return the domain's jobs with the given ones. Above the limit, deleted ones are dropped."""
    jobs = {job.name: job for job in (old.jobs if old is not None else ())}
    for job in given:
        before, jobs[job.name] = jobs.get(job.name), Job()
        jobs[job.name].CopyFrom(job)
        is_same_run = before is not None and (before.task, before.digest) == (job.task, job.digest)
        if before is not None and is_same_run and before.succeeded:
            jobs[job.name].succeeded = True  # the task was deleted after the client's read
    if old is not None and (excess := len(jobs) - DOMAIN_JOBS_MAX) > 0:
        others = sorted(jobs.keys() - {job.name for job in given})
        deleted = [name for name in others if task_in(view, old.domain, jobs[name].task) is None]
        for name in deleted[:excess]:
            del jobs[name]
    return [jobs[name] for name in sorted(jobs)]


def retained_success(view: View, task: Task) -> tuple[RowChange, ...]:
    """Return the change to the domain of a task that is being deleted, if it is a job."""
    domain = view.domain(task.domain)
    job = job_of(domain, name_of(task))
    if domain is None or job is None or job.succeeded != task.failed:
        return ()
    job.succeeded = not task.failed
    return (RowChange(Change.CHANGED, domain),)
