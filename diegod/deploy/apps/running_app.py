"""Reads everything that the manifest of a running app describes."""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.deploy.apps.locked_app import app_lrps
from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.lookup.apps import find_app
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.lifecycle.apps import lrp_name
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.specs.apps.export_inputs import RunningApp
from diegod.v1.app_pb2 import GetAppReply
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def read_running_app(client: "Client", name: str) -> RunningApp:
    """Read the state of a running app. Raises DeployError."""
    found = await find_app(client, name)
    if (app := await running_app(client, found, await app_lrps(client, found))) is None:
        why = f"{name} has no deployed release to describe. Deploy one with diegod push"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    mounted = {mount.volume for each in app.definitions.values() for mount in each.volume_mounts}
    volumes = [each.volume for each in await client.volumes.list()]
    return replace(app, volumes={each.name: each for each in volumes if each.name in mounted})


async def running_app(
    client: "Client", found: GetAppReply, lrps: Mapping[str, DesiredLrp]
) -> RunningApp | None:
    """Return the app without its volumes, if it has a release. `lrps` have their definitions."""
    release, definitions = found.current_release, {}
    for process in release.config.processes:
        if lrp := lrps.get(lrp_name(release.app, process.type)):
            definitions[process.type] = deepcopy(lrp.definition)
            definitions[process.type].instances = latest_instances(lrp)
    if not definitions:
        return None
    ingress = await app_ingress(client, release.app, release.domain)
    schedules = [each.app_schedule for each in found.schedules]
    return RunningApp(release, definitions, {}, schedules, ingress)
