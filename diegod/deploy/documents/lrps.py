"""Stores an LRP's definition if its revision is unchanged, and waits for its instances.

Does not belong here: building the definition (`apply.py`), and the wait itself (`watch.py`).
"""

import asyncio
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from diegod.cli.lrp.group import print_changed
from diegod.cli.terminal.errors import FAILED, REFUSED, CliError
from diegod.cli.terminal.session import Session
from diegod.deploy.checks.cluster_support import check_format
from diegod.deploy.checks.route_warnings import warn_about_routes
from diegod.deploy.checks.traffic import require_moved_routes
from diegod.deploy.lookup.workloads import stored_lrp
from diegod.deploy.texts import instances_text
from diegod.deploy.waiting.dependencies import DependencyWait
from diegod.deploy.waiting.jobs import DeployedJob, wait_for_job
from diegod.deploy.waiting.lrps import wait_until_up
from diegod.deploy.waiting.pulls import pulls_told
from diegod.models.errors import DomainError
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def store(
    session: Session,
    client: "Client",
    definition: LrpDefinition,
    *,
    at: int | None,
    cause: str = "diegod lrp apply",
    removes_routes: bool = False,
) -> DesiredLrp:
    """Store the definition unless the LRP has changed since revision `at`, or since this call.

    `removes_routes`: the user has named each route that the definition no longer has.
    """
    guid = name_of(definition)
    await check_format(client, [definition])
    found = await stored_lrp(client, definition)
    if at is None or at == 0:
        revision = found.desired_lrp.provenance.revision if found else 0
        if at == 0 and revision:
            raise CliError(
                f"{guid} already exists at revision {revision}, but --at 0 requires a new LRP. "
                "Run diegod lrp plan again",
                REFUSED,
            )
    else:
        revision = at
    if found and not removes_routes:
        require_moved_routes(found.desired_lrp, definition)
    reply = await client.lrps.desire(
        definition, expected_revision=revision, cause=cause, by_name=True
    )
    if reply.already_there:
        session.say(f"{guid}: no change")
    elif not revision and reply.desired_lrp.process_guid != definition.process_guid:
        stored = reply.desired_lrp
        session.say(f"{guid} in domain {stored.domain} has the guid {stored.process_guid}")
    _note_ignored_instances(session, definition, reply.desired_lrp, found)
    await warn_about_routes(
        session, client, found.desired_lrp if found else None, reply.desired_lrp
    )
    return reply.desired_lrp


def _note_ignored_instances(
    session: Session, definition: LrpDefinition, stored: DesiredLrp, before: GetLrpReply | None
) -> None:
    """A number of 1 is the default of `lrp run`, and the earlier number is that of `lrp update`."""
    expected = (0, 1, stored.instances, before.desired_lrp.instances if before else 0)
    if stored.HasField("autoscale") and definition.instances not in expected:
        session.say(
            f"{name_of(stored)} is autoscaled, so it has {instances_text(stored.instances)} "
            f"instead of {definition.instances}. To set the number, use diegod lrp scale"
        )


async def store_each(
    session: Session, client: "Client", definitions: Sequence[LrpDefinition], *, at: int | None
) -> list[DesiredLrp]:
    stored: list[DesiredLrp] = []
    for each in definitions:
        try:
            stored.append(await store(session, client, each, at=at))
        except DomainError:
            report_progress(session, f"lrp {each.process_guid}", len(stored), len(definitions))
            raise
        client = session.patient(client)
    return stored


def report_progress(session: Session, failed: str, done: int, count: int) -> None:
    """What was stored before a failure stays stored."""
    if count > 1:
        session.say(
            f"{done} of {count} documents were applied before {failed} failed."
            " It is safe to run the command again"
        )


async def watched(
    session: Session,
    client: "Client",
    stored: Sequence[DesiredLrp],
    *,
    detach: bool,
    jobs: Sequence[DeployedJob] = (),
    settled: Collection[str] = (),
) -> None:
    """Wait for the LRPs and jobs concurrently, and then print the records of the LRPs.

    `settled`: the guids of LRPs that need no wait.
    """
    if not detach:
        awaited = [each for each in stored if each.process_guid not in settled]
        async with pulls_told(session, client, [each.definition.rootfs for each in awaited]):
            try:
                await all_up(session, session.patient(client), awaited, jobs)
            except DomainError:
                what = stored[0].process_guid if len(stored) == 1 else f"all {len(stored)} LRPs"
                session.say(f"{what}: stored; only the wait failed. Check with: diegod lrp ls")
                raise
    print_changed(session, list(stored))


async def all_up(
    session: Session,
    client: "Client",
    lrps: Sequence[DesiredLrp],
    jobs: Sequence[DeployedJob] = (),
) -> None:
    """Wait for each one. All failures are reported, and the first decides the exit status."""
    dependencies = DependencyWait(session, client)
    waits = [
        *(wait_for_job(session, client, dependencies, job) for job in jobs),
        *(wait_until_up(session, client, lrp, dependencies, latest=True) for lrp in lrps),
    ]
    results = await asyncio.gather(*waits, return_exceptions=True)
    failures = [each for each in results if isinstance(each, BaseException)]
    for failure in failures:
        if not isinstance(failure, CliError) or len(failures) == 1:
            raise failure
    if failures:
        first = failures[0]
        status = first.status if isinstance(first, CliError) else FAILED
        lines = [str(each) for each in failures]
        what = "jobs and LRPs failed" if jobs else "LRPs failed to start"
        raise CliError(f"{len(failures)} of {len(waits)} {what}", status, lines)
