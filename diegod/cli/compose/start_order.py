"""Applies `depends_on` options that need the cluster: `restart: true`, and limits of old nodes."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.cli.compose.jobs import ProjectJobs
from diegod.cli.terminal.session import Session
from diegod.models.network.workload_names import name_of
from diegod.specs.apply_order import Document
from diegod.specs.compose.project import SERVICE_TAG, ComposeProject
from diegod.specs.plan import Plan, PlanStep
from diegod.v1.definition_pb2 import Dependency, LrpDefinition, TaskDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

_REPLACED = (PlanStep.REPLACED_START_FIRST, PlanStep.REPLACED_STOP_FIRST, PlanStep.REPLACED_AT_ONCE)


def use_earlier_conditions(documents: Sequence[Document]) -> None:
    """Replace STARTED and `optional`, which a cluster of format 3 does not support."""
    for document in documents:
        if not isinstance(document, LrpDefinition | TaskDefinition):
            continue
        known = []
        for each in document.depends_on:
            if each.lrp:
                known.append(Dependency(lrp=each.lrp))
            elif each.condition != Dependency.STARTED:
                condition = Dependency.COMPLETED if each.optional else each.condition
                known.append(Dependency(task=each.task, condition=condition))
        del document.depends_on[:]
        document.depends_on.extend(known)


def dependants_to_restart(
    project: ComposeProject, documents: Sequence[Document], plans: Sequence[Plan], jobs: ProjectJobs
) -> set[str]:
    """Return the LRPs that keep their definition, but restart with a dependency that changes."""
    new_runs = {run.job.task for run in jobs.runs if run.is_new}
    replaced, kept = set(), {}
    for document, plan in zip(documents, plans, strict=True):
        if not isinstance(document, LrpDefinition | TaskDefinition):
            continue
        service = document.metric_tags[SERVICE_TAG]
        if isinstance(document, TaskDefinition):
            replaced |= {service} if name_of(document) in new_runs else set()
        elif any(each.step in _REPLACED for each in plan.steps):
            replaced.add(service)
        elif plan.revision:
            kept[service] = name_of(document)
    return {
        name
        for service, name in kept.items()
        if replaced.intersection(project.restarts_with.get(service, ()))
    }


async def restart_dependants(
    session: Session, client: "Client", lrps: Sequence[DesiredLrp], names: set[str], cause: str
) -> list[DesiredLrp]:
    """Restart the named LRPs once their dependencies are met. Return the current rows of all."""
    rows = []
    for lrp in lrps:
        row = lrp
        if name_of(lrp) in names and not lrp.stopped:
            reply = await client.lrps.control(
                lrp.process_guid, ControlLrpRequest.RESTART, cause=cause, after_dependencies=True
            )
            row = reply.desired_lrp
            row.definition.CopyFrom(lrp.definition)
            session.say(f"{name_of(lrp)} restarts, because a dependency has changed")
        rows.append(row)
    return rows
