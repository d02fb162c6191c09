"""The deployment steps for `depends_on`: jobs and `restart: true`."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.jobs import JobRun, cancel_replaced_runs, plan_jobs
from diegod.deploy.waiting.jobs import DeployedJob, jobs_of
from diegod.models.network.workload_names import name_of
from diegod.specs.apply_order import Document
from diegod.specs.compose.project import SERVICE_TAG, ComposeProject
from diegod.specs.plan import Plan, PlanStep
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

_REPLACED = (PlanStep.REPLACED_START_FIRST, PlanStep.REPLACED_STOP_FIRST, PlanStep.REPLACED_AT_ONCE)


@dataclass(frozen=True)
class DeploymentOrder:
    """The ordering steps of a deployment. Their `plans` have one plan for each document."""

    project: ComposeProject
    documents: list[Document]
    runs: Sequence[JobRun]

    async def store_jobs(self, client: "Client", cause: str) -> None:
        """Record the jobs in the domain, before their tasks are stored."""
        await cancel_replaced_runs(client, self.runs, cause)
        if self.runs:
            await client.domains.set_jobs(self.project.name, [e.job for e in self.runs], cause)

    def jobs(self) -> list[DeployedJob]:
        new_runs = self._new_runs()
        return [replace(job, is_new=job.task in new_runs) for job in jobs_of(self.documents)]

    def without_existing_tasks(self) -> list[Document]:
        new_runs = self._new_runs()
        return [
            each
            for each in self.documents
            if not isinstance(each, TaskDefinition) or name_of(each) in new_runs
        ]

    async def restart_dependants(
        self,
        caller: Caller,
        client: "Client",
        lrps: Sequence[DesiredLrp],
        plans: Sequence[Plan],
        cause: str,
    ) -> list[DesiredLrp]:
        """Apply `restart: true` to the unchanged services. Return the current rows of `lrps`."""
        names, rows = self._dependants(plans), []
        for lrp in lrps:
            if name_of(lrp) not in names or lrp.stopped:
                rows.append(lrp)
                continue
            reply = await client.lrps.control(
                lrp.process_guid, ControlLrpRequest.RESTART, cause=cause, after_dependencies=True
            )
            reply.desired_lrp.definition.CopyFrom(lrp.definition)
            rows.append(reply.desired_lrp)
            caller.note(f"{name_of(lrp)} restarts, because a dependency has changed")
        return rows

    def _dependants(self, plans: Sequence[Plan]) -> set[str]:
        new_runs = self._new_runs()
        tasks = (each for each in self.documents if isinstance(each, TaskDefinition))
        changed = {each.metric_tags[SERVICE_TAG] for each in tasks if name_of(each) in new_runs}
        kept = {}
        for lrp, plan in self._lrps(plans):
            if _is_replaced(plan):
                changed.add(lrp.metric_tags[SERVICE_TAG])
            elif plan.revision:
                kept[lrp.metric_tags[SERVICE_TAG]] = name_of(lrp)
        restarts_with = self.project.restarts_with
        return {kept[each] for each in kept if changed.intersection(restarts_with.get(each, ()))}

    def _new_runs(self) -> set[str]:
        return {run.job.task for run in self.runs if run.is_new}

    def _lrps(self, plans: Sequence[Plan]) -> Iterator[tuple[LrpDefinition, Plan]]:
        for document, plan in zip(self.documents, plans, strict=True):
            if isinstance(document, LrpDefinition):
                yield document, plan


async def plan_order(
    client: "Client",
    project: ComposeProject,
    documents: Sequence[Document],
    forced: Collection[str],
) -> DeploymentOrder:
    """Decide which jobs run. Stores nothing."""
    return DeploymentOrder(project, *await plan_jobs(client, project, documents, forced))


def _is_replaced(plan: Plan) -> bool:
    return any(each.step in _REPLACED for each in plan.steps)
