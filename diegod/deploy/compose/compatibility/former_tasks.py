"""Handles a service with `restart: "no"` that has run as a task, and is an LRP now.

It was a job until the file changed, or release 0.2 deployed it. A task that has succeeded is not
repeated, and one that still runs gets no second container.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING

from diegod.deploy.compose.deployed import deployed_project, is_active, service_of
from diegod.models.definitions.image_reference import is_same_image
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.restarts import is_one_shot
from diegod.specs.compose.service import ComposeService, ImageBuild
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def adopt_former_tasks(
    client: "Client",
    project: ComposeProject,
    images: Mapping[ImageBuild, str],
) -> None:
    """Handle the services that ran as tasks. Raise DeployError if one cannot be deployed yet."""
    services = [
        each
        for each in project.services
        if isinstance(each.definition, LrpDefinition) and is_one_shot(each.fields)
    ]
    if not services:
        return
    deployed = await deployed_project(client, project.name)
    tasks = {service_of(each): each for each in deployed.jobs}
    has_run = {service_of(each.desired_lrp) for each in deployed.lrps if each.instances}
    obstacles = []
    for service in services:
        definition, task = service.definition, tasks.get(service.name)
        assert isinstance(definition, LrpDefinition)
        if service.name in has_run:
            continue
        if task is not None and is_active(task):
            obstacles.append(
                f"service {service.name} is still running as a task. Wait for it, or run: "
                f"{service.around.options.cli} task cancel {task.task_guid}"
            )
        elif task is not None and not task.failed and _is_same(task.definition, service, images):
            definition.instances = 0
            why = f"is not started, because it has already succeeded as task {task.task_guid}"
            service.changed(service.fields.members["restart"], "restart", why)
    if obstacles:
        raise DeployError(Reason.RESOURCE_CONFLICT, "nothing was stored", obstacles)


def _is_same(
    task: TaskDefinition, service: ComposeService, images: Mapping[ImageBuild, str]
) -> bool:
    definition = service.definition
    built = images.get(service.build) if service.build else None
    rootfs = f"docker://{built}" if built else definition.rootfs
    return (
        is_same_image(task.rootfs, rootfs)
        and task.action == definition.action
        and task.environment_variables == definition.environment_variables
    )
