"""Applies documents of any kind: checks all of them, stores them in order, and waits."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from itertools import takewhile
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.grants import grant_obstacles, require_grants
from diegod.deploy.checks.version_order import warn_of_version_order
from diegod.deploy.documents.bindings import add_bindings
from diegod.deploy.documents.job_records import record_jobs, without_succeeded
from diegod.deploy.documents.kinds import apply_one, ordered, plans_of, refuse, refused
from diegod.deploy.documents.lrps import report_progress
from diegod.deploy.documents.volume_placement import place_volumes_together
from diegod.deploy.documents.volumes import volume_obstacles
from diegod.deploy.waiting.addresses import report_urls
from diegod.deploy.waiting.jobs import jobs_of
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.models.errors import DomainError, Reason
from diegod.specs.apply_order import Document, ref_of
from diegod.specs.plan import Plan
from diegod.v1.definition_pb2 import VolumeDefinition
from diegod.v1.record_pb2 import DesiredLrp
from diegod.world.concurrent_calls import ConcurrentCalls

if TYPE_CHECKING:
    from diegod.client import Client

_CONCURRENT_MAX = 32
#: Errors that another definition or attempt can fix. A lost connection is reported separately.
_OF_THE_DOCUMENT = (
    Reason.INVALID_REQUEST,
    Reason.RESOURCE_EXISTS,
    Reason.RESOURCE_CONFLICT,
    Reason.INVALID_STATE_TRANSITION,
    Reason.PERMISSION_DENIED,
)


async def apply_documents(
    caller: Caller, documents: Sequence[Document], *, wait: bool = True
) -> list[DesiredLrp]:
    """Return the LRPs. Nothing is stored if the cluster would reject any of the documents."""
    documents = ordered(documents)
    async with caller.client() as client:
        await add_bindings(caller, client, documents)
        documents = await without_succeeded(caller, client, documents)
        plans = await plans_of(caller, client, documents)
        refuse(plans, await volume_obstacles(client, documents))
        await require_grants(client, documents, caller.cli)
        await warn_of_version_order(caller, client, documents)
        await record_jobs(client, documents, "diegod apply")
        lrps = await store_documents(caller, client, documents)
        if wait:
            jobs = [each for each in jobs_of(documents) if each.must_complete]
            await wait_for_workloads(caller, client, lrps, jobs)
            await report_urls(caller, client, lrps)
    return lrps


async def plan_documents(
    caller: Caller, documents: Sequence[Document]
) -> tuple[list[Plan], list[str]]:
    """Return what `apply_documents` would change, and why the cluster would reject it."""
    documents = ordered(documents)
    async with caller.client() as client:
        await add_bindings(caller, client, documents)
        documents = await without_succeeded(caller, client, documents)
        plans = await plans_of(caller, client, documents)
        obstacles = await grant_obstacles(client, documents, caller.cli)
        return plans, obstacles + await volume_obstacles(client, documents)


async def store_documents(
    caller: Caller,
    client: "Client",
    documents: list[Document],
    cause: str = "diegod apply",
    unchanged: Collection[tuple[str, str]] = (),
) -> list[DesiredLrp]:
    """Store the documents in order, and return the LRPs.

    `unchanged` has the kinds and names of those whose plan changes nothing. Their order has no
    effect, so consecutive ones are sent concurrently.
    """
    lrps, client = [], caller.patient(client)
    ends = (n for n, each in enumerate(documents, 1) if isinstance(each, VolumeDefinition))
    after_volumes, done = max(ends, default=0), 0
    while done < len(documents):
        following = documents[done : done + _CONCURRENT_MAX] if done >= after_volumes else []
        batch = [*takewhile(lambda each: ref_of(each) in unchanged, following)]
        if done == after_volumes:
            await place_volumes_together(client, documents, cause)
        reads = client.cached_reads() if batch else nullcontext(client)
        async with reads as sender, ConcurrentCalls() as calls:
            writes = [
                calls.start(apply_one(caller, sender, each, cause))
                for each in batch or [documents[done]]
            ]
            for write in writes:
                with _failure_reported(caller, documents, done):
                    lrps.append(await write)
                done += 1
    return [each for each in lrps if each is not None]


@contextmanager
def _failure_reported(caller: Caller, documents: Sequence[Document], done: int) -> Iterator[None]:
    try:
        yield
    except DomainError as error:
        if error.reason in _OF_THE_DOCUMENT:
            raise refused(error, documents[done], done, len(documents)) from error
        report_progress(caller, " ".join(ref_of(documents[done])), done, len(documents))
        raise
