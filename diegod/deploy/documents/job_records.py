"""Records the tasks that other documents depend on as jobs, so that they do not run twice."""

import hashlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.waiting.jobs import jobs_of
from diegod.models.lifecycle.dependencies import job_of
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.apply_order import Document
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Job

if TYPE_CHECKING:
    from diegod.client import Client

_DIGEST_BYTES = 8


async def without_succeeded(
    caller: Caller, client: "Client", documents: Sequence[Document]
) -> list[Document]:
    """Omit each unchanged job that has succeeded and whose task record is gone."""
    jobs = _jobs(documents)
    if not jobs:
        return list(documents)
    domains = {each.domain.domain: each.domain for each in await client.domains.list()}
    omitted = set()
    for position, (domain, job) in jobs.items():
        recorded = job_of(domains.get(domain), job.task)
        if recorded is not None and recorded.succeeded and recorded.digest == job.digest:
            caller.note(f"task {job.task} has already succeeded")
            omitted.add(position)
    return [each for position, each in enumerate(documents) if position not in omitted]


async def record_jobs(client: "Client", documents: Sequence[Document], cause: str) -> None:
    by_domain: dict[str, list[Job]] = {}
    for domain, job in _jobs(documents).values():
        by_domain.setdefault(domain, []).append(job)
    for domain, jobs in by_domain.items():
        await client.domains.set_jobs(domain, jobs, cause)


def _jobs(documents: Sequence[Document]) -> dict[int, tuple[str, Job]]:
    """Return the domain and the record of each job, by its position among the documents."""
    awaited = {(job.domain, job.task) for job in jobs_of(documents) if job.must_complete}
    jobs = {}
    for position, task in enumerate(documents):
        if isinstance(task, TaskDefinition):
            domain, name = task.domain or DEFAULT_DOMAIN, name_of(task)
            if (domain, name) in awaited:
                encoded = task.SerializeToString(deterministic=True)
                digest = hashlib.blake2b(encoded, digest_size=_DIGEST_BYTES).hexdigest()
                jobs[position] = domain, Job(name=name, task=name, digest=digest)
    return jobs
