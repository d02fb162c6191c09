"""Finds the LRPs and tasks of a Compose project in the cluster, by their domain and their tags."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.selected_project import loaded_model
from diegod.deploy.compose.service_graph import ServiceGraph
from diegod.deploy.lookup.workloads import or_none
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.did_you_mean import unknown
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.files.model import ComposeModel
from diegod.specs.compose.one_off import ONE_OFF_TAG
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.compose.project import PROJECT_TAG, SERVICE_TAG
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import DesiredLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client


def service_of(record: DesiredLrp | Task) -> str:
    return record.definition.metric_tags.get(SERVICE_TAG, "")


def is_one_off(task: Task) -> bool:
    return ONE_OFF_TAG in task.definition.metric_tags


def is_active(task: Task) -> bool:
    return task.state in (Task.PENDING, Task.RUNNING)


@dataclass(frozen=True)
class DeployedProject:
    """A project's LRPs and tasks, with their definitions. Tasks are sorted oldest first."""

    name: str
    lrps: Sequence[GetLrpReply]
    tasks: Sequence[Task]

    @property
    def services(self) -> list[str]:
        lrps = (each.desired_lrp for each in self.lrps)
        return sorted({*map(service_of, lrps), *map(service_of, self.tasks)})

    @property
    def jobs(self) -> list[Task]:
        """The latest task of each service that runs to completion."""
        return [*{service_of(each): each for each in self.tasks if not is_one_off(each)}.values()]

    def only(self, services: Sequence[str]) -> "DeployedProject":
        lrps = [each for each in self.lrps if service_of(each.desired_lrp) in services]
        tasks = [each for each in self.tasks if service_of(each) in services]
        return DeployedProject(self.name, lrps, tasks)

    @property
    def graph(self) -> ServiceGraph:
        lrps = [each.desired_lrp for each in self.lrps]
        return ServiceGraph(lrps, (each.definition for each in self.tasks))


async def deployed_project(client: "Client", name: str) -> DeployedProject:
    """Read a project. Each record is fetched again, because lists omit definitions and tags."""
    lrps = await asyncio.gather(
        *(or_none(client.lrps.get(lrp.process_guid)) for lrp in await client.lrps.list(domain=name))
    )
    listed = [each for each in await client.tasks.list(domain=name) if not each.schedule_name]
    tasks = await asyncio.gather(*(or_none(client.tasks.get(each.task_guid)) for each in listed))
    return DeployedProject(
        name,
        [each for each in lrps if each is not None and _belongs(each.desired_lrp, name)],
        sorted(
            (each for each in tasks if each is not None and _belongs(each, name)),
            key=lambda task: task.created_at.ToNanoseconds(),
        ),
    )


async def deployed_projects(client: "Client") -> list[DeployedProject]:
    """Return the projects of all domains that the user may read."""
    projects = []
    for status in await client.domains.list():
        try:
            if status.lrps or status.tasks:
                projects.append(await deployed_project(client, status.domain.domain))
        except DomainError as error:
            if error.reason is not Reason.PERMISSION_DENIED:
                raise
    return [each for each in projects if each.lrps or each.jobs]


def _belongs(record: DesiredLrp | Task, project: str) -> bool:
    return record.definition.metric_tags.get(PROJECT_TAG) == project


async def model_of(caller: Caller, options: ComposeOptions) -> ComposeModel:
    """Load the project for a command that only needs its name. With -p, the file is optional."""
    model = await loaded_model(caller, options)
    errors = model.log.of(Conversion.REFUSED)
    is_named_only = model.name and not model.file_names and not options.files
    if errors and not is_named_only:
        message = "cannot read the project. Fix the file, or name it with -p in another directory"
        raise DeployError(Reason.INVALID_REQUEST, message, [str(each) for each in errors])
    return model


async def find_project(
    caller: Caller, client: "Client", model: ComposeModel, services: Sequence[str] | None
) -> DeployedProject:
    """Return the named services, or all. Raises DeployError for a name that the project lacks."""
    deployed = await deployed_project(caller.patient(client), model.name)
    known = sorted({*model.all_services, *deployed.services})
    for name in services or ():
        if name not in known:
            hint = unknown(name, known) if known else "not deployed"
            raise DeployError(
                Reason.RESOURCE_NOT_FOUND, f"project {model.name}: service {name} is {hint}"
            )
    return deployed.only(services) if services else deployed


def active_part(
    caller: Caller, deployed: DeployedProject, model: ComposeModel, *, with_orphans: bool = False
) -> DeployedProject:
    """Return the services of a command that names none, and report the others.

    As in Docker Compose, it omits orphans and the services of inactive profiles.
    """
    if not model.file_names:
        return deployed
    names = []
    for name in deployed.services:
        if name in model.active or (with_orphans and name not in model.all_services):
            names.append(name)
        elif name in model.all_services:
            caller.note(f"{name} is skipped, because its profile is not active. Use --profile")
        else:
            removal = f"To remove it: {model.options.command} down {name}"
            caller.note(f"{name} is skipped, because it is not in the file. {removal}")
    return deployed.only(names)
