"""Defines a one-off task with the image and the configuration of an app's release."""

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from diegod.deploy.apps.sizing import process_memory
from diegod.deploy.lookup.apps import find_app, find_process, processes, usable_release
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.definitions import one_off_task
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.client import Client


async def app_task(
    client: "Client", name: str, command: list[str], process: str, added: Iterable[str] = ()
) -> TaskDefinition:
    """`added`: the names of the variables that `override_task` will set."""
    found = await find_app(client, name)
    if not (release := usable_release(found)).image:
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"app {name} has no image yet. Run diegod push first",
        )
    lrps = processes(found.lrps)
    if not process:
        process = command[0] if len(command) == 1 and command[0] in lrps else next(iter(lrps), "")
    like = None
    if process:
        reply = await client.lrps.get(find_process(found, process).process_guid)
        like = reply.desired_lrp.definition
    guid = f"{name}-run-{RandomIds().new_id()[:8]}"
    task = one_off_task(release, command, guid=guid, like=like, added=added)
    memory = await process_memory(client, release)
    if like is None and not any(each.memory_mb for each in release.config.processes[:1]):
        memory.apply(task)
    memory.apply_quota(task)
    return task


def override_task(
    task: TaskDefinition, variables: Mapping[str, str], user: str, workdir: str
) -> None:
    remove_where(task.secrets, lambda secret: secret.environment_variable in variables)
    task.environment_variables.update(variables)
    action = task.action.run
    action.user, action.dir = user or action.user, workdir or action.dir
