"""Orders, plans and applies documents of any kind against a cluster."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar

from diegod.deploy.caller import Caller
from diegod.deploy.checks.cluster_support import check_format, name_conflict
from diegod.deploy.documents.lrp_plans import lrp_plan_of
from diegod.deploy.documents.lrps import store
from diegod.deploy.documents.volumes import store_volume, stored_volumes
from diegod.deploy.events import DocumentStored
from diegod.deploy.lookup.workloads import stored_task
from diegod.models.deploy_errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.models.network.allow_rules import access_change_of
from diegod.models.network.workload_names import name_of, set_identity
from diegod.models.validation.admission import fill_defaults
from diegod.specs.apply_order import (
    CycleError,
    Document,
    in_apply_order,
    ref_of,
    waits_for,
)
from diegod.specs.plan import Plan
from diegod.specs.plan_others import plan_domain, plan_schedule, plan_task
from diegod.specs.plan_volumes import plan_volume
from diegod.v1.database_pb2 import DatabaseDefinition
from diegod.v1.definition_pb2 import (
    DomainDefinition,
    LrpDefinition,
    TaskDefinition,
    TaskScheduleDefinition,
    VolumeDefinition,
)
from diegod.v1.record_pb2 import DesiredLrp, Task, TaskSchedule

if TYPE_CHECKING:
    from diegod.client import Client

D = TypeVar("D", TaskDefinition, TaskScheduleDefinition)
_CAUSE = "diegod apply"


def ordered(documents: Sequence[Document]) -> list[Document]:
    """Return the documents with dependencies first. Raises DeployError if that is impossible."""
    if problems := [*_waiting_for_schedules(documents)]:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was stored", problems)
    try:
        return in_apply_order(documents)
    except CycleError as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None


def _waiting_for_schedules(documents: Sequence[Document]) -> Iterator[str]:
    """Yield an error for each dependency on a schedule, whose tasks each have their own name."""
    refs = {ref_of(each): each for each in documents}
    for (kind, name), document in refs.items():
        for other_kind, other in waits_for(document):
            if (
                other_kind == "task"
                and ("task_schedule", other) in refs
                and ("task", other) not in refs
            ):
                yield (
                    f"{kind} {name} depends on task {other}, which is a schedule. "
                    "Define both as `steps` of one task_schedule"
                )


async def plans_of(
    caller: Caller, client: "Client", documents: Sequence[Document], *, starts: bool = False
) -> list[Plan]:
    """Plan the documents. The first request quickly detects an unreachable cluster.

    `starts`: the command also starts the LRPs that are stopped.
    """
    patient = caller.patient(client)
    return [
        await _plan_of(patient if n else client, each, starts) for n, each in enumerate(documents)
    ]


async def _plan_of(client: "Client", document: Document, starts: bool) -> Plan:
    """Plan one document against the cluster's current state."""
    if isinstance(document, LrpDefinition):
        return await lrp_plan_of(client, document, starts=starts)
    if isinstance(document, TaskDefinition):
        return await _task_plan(client, document)
    if isinstance(document, TaskScheduleDefinition):
        await check_format(client, [document])
        return plan_schedule(await _schedule(client, document.name), _filled(document))
    if isinstance(document, VolumeDefinition):
        return plan_volume((await stored_volumes(client)).get(document.name), document)
    if isinstance(document, DatabaseDefinition):
        from diegod.deploy.documents.databases import database_plan_of  # slow to import

        return await database_plan_of(client, document)
    domains = {each.domain.domain: each.domain for each in await client.domains.list()}
    current = domains.get(document.domain)
    has_row = current is not None and current.provenance.revision > 0
    return plan_domain(current if has_row else None, document)


def _filled(document: D) -> D:
    """Return the definition with its defaults filled in, as the BBS stores it."""
    filled = type(document)()
    filled.CopyFrom(document)
    fill_defaults(filled)
    return filled


async def _task_plan(client: "Client", document: TaskDefinition) -> Plan:
    await check_format(client, [document])
    found, new = await stored_task(client, document), _filled(document)
    if found is None:
        return replace(plan_task(None, new), refusal=await name_conflict(client, new))
    if not new.name:
        set_identity(new, found.task_guid, found.name)
    return plan_task(found, new)


async def _schedule(client: "Client", name: str) -> TaskSchedule | None:
    try:
        return await client.schedules.get(name)
    except DomainError as error:
        if error.reason is Reason.RESOURCE_NOT_FOUND:
            return None
        raise


async def apply_one(
    caller: Caller, client: "Client", document: Document, cause: str = _CAUSE
) -> DesiredLrp | None:
    """Store the document. Return its row if it is an LRP."""
    if isinstance(document, LrpDefinition):
        return await store(caller, client, document, at=None, cause=cause)
    if isinstance(document, TaskDefinition):
        reply = await client.tasks.desire(document, cause=cause, by_name=True)
        there = "already exists" if reply.already_there else "is stored"
        text = f"task {name_of(document)} {there} ({Task.State.Name(reply.task.state)})"
        caller.report(DocumentStored(text, *ref_of(document), not reply.already_there))
    elif isinstance(document, TaskScheduleDefinition):
        answer = await client.schedules.desire(document, cause=cause)
        there = "no change" if answer.already_there else "stored"
        text = f"schedule {document.name}: {there}"
        caller.report(DocumentStored(text, *ref_of(document), not answer.already_there))
    elif isinstance(document, VolumeDefinition):
        await store_volume(caller, client, document, cause)
    elif isinstance(document, DatabaseDefinition):
        from diegod.deploy.documents.databases import store_database  # slow to import

        await store_database(caller, client, document, cause)
    else:
        if (access := access_change_of(document)) is not None:
            await client.domains.set_access(document.domain, access, cause)
        await client.domains.upsert(
            document.domain,
            document.ttl_s,
            cause,
            egress_rules=document.egress_rules,
            quota=document.quota if document.HasField("quota") else None,
        )
        text = f"domain {document.domain} is fresh{_how_long(document)}"
        caller.report(DocumentStored(text, *ref_of(document), is_changed=True))
    return None


def _how_long(domain: DomainDefinition) -> str:
    return f" for {domain.ttl_s} s" if domain.ttl_s else " indefinitely"


def refused(error: DomainError, document: Document, done: int, count: int) -> DeployError:
    """Return the error for a rejected document, with the number of those that remain applied."""
    kind, name = ref_of(document)
    stored = f"{done} of {count} documents were applied"
    details = as_deploy_error(error).details
    message = f"{kind} {name}: {error.message}. {stored}; fix the error and apply again"
    return DeployError(error.reason, message, details)


def refuse(plans: Sequence[Plan], obstacles: Sequence[str] = ()) -> None:
    """Raise DeployError if apply would be rejected."""
    refused = [each.refusal for each in plans if each.refusal] + [*obstacles]
    if refused:
        raise DeployError(Reason.RESOURCE_CONFLICT, "apply would be rejected", refused)
