"""Stores the definition of an LRP, unless someone else has changed it in the meantime."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.cluster_support import check_format
from diegod.deploy.checks.route_warnings import warn_about_routes
from diegod.deploy.events import DocumentStored
from diegod.deploy.lookup.workloads import stored_lrp
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.network.traffic_rules import lost_moved_routes
from diegod.models.network.workload_names import name_of
from diegod.status.workload_texts import instances_text
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import DesireLrpReply, GetLrpReply
from diegod.v1.record_pb2 import DesiredLrp
from diegod.world.concurrent_calls import ConcurrentCalls

if TYPE_CHECKING:
    from diegod.client import Client


async def store(
    caller: Caller,
    client: "Client",
    definition: LrpDefinition,
    *,
    at: int | None,
    cause: str,
    removes_routes: bool = False,
) -> DesiredLrp:
    """Store the definition unless the LRP has changed since revision `at`, or since this call.

    `removes_routes`: the user has named each route that the definition no longer has.
    """
    guid = name_of(definition)
    async with ConcurrentCalls() as calls:
        reading = calls.start(stored_lrp(client, definition))
        await check_format(client, [definition])
        found = await reading
    revision = found.desired_lrp.provenance.revision if found else 0
    if at == 0 and revision:
        raise DeployError(Reason.RESOURCE_CONFLICT, f"LRP {guid} already exists")
    lost = found and not removes_routes and lost_moved_routes(found.desired_lrp, definition.routes)
    if lost:
        raise DeployError(Reason.RESOURCE_CONFLICT, lost)
    if at:
        reply = await client.lrps.desire(
            definition, expected_revision=at, cause=cause, by_name=True
        )
    else:
        reply = await _desire_after(client, definition, found, cause)
    stored, text = reply.desired_lrp, f"{guid}: no change" if reply.already_there else ""
    if not revision and stored.process_guid != definition.process_guid:
        caller.step(f"{guid} in domain {stored.domain} has the guid {stored.process_guid}", guid)
    caller.report(DocumentStored(text, "lrp", guid, not reply.already_there))
    _note_ignored_instances(caller, definition, reply.desired_lrp, found)
    await warn_about_routes(caller, client, found.desired_lrp if found else None, reply.desired_lrp)
    return reply.desired_lrp


async def _desire_after(
    client: "Client", definition: LrpDefinition, found: GetLrpReply | None, cause: str
) -> DesireLrpReply:
    """Store the definition, retrying if only a rollout's progress has changed the revision."""
    while True:
        before = found.desired_lrp if found else DesiredLrp()
        try:
            return await client.lrps.desire(
                definition, expected_revision=before.provenance.revision, cause=cause, by_name=True
            )
        except DomainError as error:
            if found is None or error.reason is not Reason.RESOURCE_CONFLICT:
                raise
            found = await stored_lrp(client, definition)
            now = found.desired_lrp if found else before
            if (
                now.provenance.revision == before.provenance.revision
                or now.definition != before.definition
            ):
                raise


def _note_ignored_instances(
    caller: Caller, definition: LrpDefinition, stored: DesiredLrp, before: GetLrpReply | None
) -> None:
    """Report that autoscaling overrides the requested number of instances.

    Defaults are not reported: 1 for `lrp run`, and the earlier number for `lrp update`.
    """
    expected = (0, 1, stored.instances, before.desired_lrp.instances if before else 0)
    if stored.HasField("autoscale") and definition.instances not in expected:
        caller.note(
            f"{name_of(stored)} is autoscaled, so it has {instances_text(stored.instances)} "
            f"instead of {definition.instances}. To set the number, use diegod lrp scale"
        )


def report_progress(caller: Caller, failed: str, done: int, count: int) -> None:
    """Report how many documents were applied before a failure. They remain stored."""
    if count > 1:
        caller.note(
            f"{done} of {count} documents were applied before {failed} failed."
            " It is safe to run the command again"
        )
