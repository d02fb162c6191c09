"""Reads everything that the manifest of a running app describes."""

from typing import TYPE_CHECKING

from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.lookup.apps import find_app, processes
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.specs.apps.export_inputs import RunningApp

if TYPE_CHECKING:
    from diegod.client import Client


async def read_running_app(client: "Client", name: str) -> RunningApp:
    """Read the state of a running app. Raises DeployError."""
    found = await find_app(client, name)
    release, lrps, definitions = found.current_release, processes(found.lrps), {}
    for process in release.config.processes:
        if process.type in lrps:
            lrp = (await client.lrps.get(lrps[process.type].process_guid)).desired_lrp
            lrp.definition.instances = latest_instances(lrp)
            definitions[process.type] = lrp.definition
    if not definitions:
        why = f"{name} has no deployed release to describe. Deploy one with diegod push"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    mounted = {mount.volume for each in definitions.values() for mount in each.volume_mounts}
    volumes = [each.volume for each in await client.volumes.list()]
    return RunningApp(
        release,
        definitions,
        {each.name: each for each in volumes if each.name in mounted},
        [each.app_schedule for each in found.schedules],
        await app_ingress(client, name, found.app.domain),
    )
