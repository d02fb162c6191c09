"""Waits for all LRPs and jobs of a deployment at the same time."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING, TypeVar

from diegod.deploy.caller import Caller
from diegod.deploy.waiting.dependencies import DependencyWait
from diegod.deploy.waiting.jobs import DeployedJob, wait_for_job
from diegod.deploy.waiting.lrps import wait_until_up
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

T = TypeVar("T")


async def wait_for_workloads(
    caller: Caller, client: "Client", lrps: Sequence[DesiredLrp], jobs: Sequence[DeployedJob] = ()
) -> None:
    """Wait for each one, even if another has failed. Raises DeployError with all failures."""
    client = caller.patient(client)
    dependencies = DependencyWait(caller, client)
    async with pulls_reported(caller, client, [each.definition.rootfs for each in lrps]):
        results = await asyncio.gather(
            *(wait_for_job(caller, client, dependencies, job) for job in jobs),
            *(wait_until_up(caller, client, lrp, dependencies, latest=True) for lrp in lrps),
            return_exceptions=True,
        )
    try:
        successes(results, "jobs and LRPs failed" if jobs else "LRPs failed to start")
    except DomainError as error:
        if not isinstance(error, DeployError):
            what = lrps[0].process_guid if len(lrps) == 1 else f"all {len(lrps)} LRPs"
            caller.note(f"{what}: stored; only the wait failed. Check with: {caller.cli} lrp ls")
        raise


def successes(results: Sequence[T | BaseException], what_failed: str) -> list[T]:
    """Return the results, or raise their failures as one error with the reason of the first."""
    failures = []
    for each in results:
        if isinstance(each, DeployError):
            failures.append(each)
        elif isinstance(each, BaseException):
            raise each
    if len(failures) == 1:
        raise failures[0]
    if failures:
        message = f"{len(failures)} of {len(results)} {what_failed}"
        raise DeployError(failures[0].reason, message, [each.message for each in failures])
    return [each for each in results if not isinstance(each, BaseException)]
