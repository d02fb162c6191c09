"""Builds and starts a domain's poller, whose image also runs the deployments."""

import asyncio
import re
from copy import deepcopy
from hashlib import sha256
from typing import TYPE_CHECKING

from diegod import __version__
from diegod.builders.base_images import configured_images
from diegod.builders.git_image import runner_image_task
from diegod.client.file_layers import PackingError, pack_layer
from diegod.contracts.builder import BuildError
from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import fit_task
from diegod.deploy.events import StepStarted
from diegod.deploy.git.runner_source import (
    client_plugins,
    plugin_metadata,
    requirements,
    source_entries,
)
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.lrps import wait_until_gone
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.deploy.waiting.task_result import await_task
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.models.definitions.built_images import usable_build
from diegod.models.definitions.features import GIT_VERSION_TAG
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.git.branches import POLLER
from diegod.models.network.workload_names import name_of
from diegod.specs.capacity import image_cells
from diegod.specs.git.workloads import poller_definition
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod app connect"
#: The key of the poller's `metric_tags` that lists the plugins in its image.
_PLUGINS_TAG = "diegod.git.plugins"


async def start_poller(caller: Caller, client: "Client", domain: str) -> ActualLrp:
    """Start the poller and return its instance. Its image is rebuilt if this client is newer."""
    found = await or_none(client.lrps.get(POLLER, in_domain=domain))
    if found and found.desired_lrp.removing:
        await wait_until_gone(caller, client, found.desired_lrp, removed=True)
        found = None
    has_quota = bool((await client.domains.quota(domain)).memory_mb)
    definition = poller_definition(domain, has_quota=has_quota)
    if found:
        lrp, definition = found.desired_lrp, deepcopy(found.desired_lrp.definition)
    if await _update_image(caller, client, definition):
        lrp = (await client.lrps.desire(definition, cause=_CAUSE, by_name=True)).desired_lrp
        await wait_for_workloads(caller, client, [lrp])
    for each in await client.lrps.instances(process_guid=lrp.process_guid):
        if each.state == each.RUNNING and not each.stopping:
            return each
    why = f"the LRP {POLLER} is not running. See diegod explain {POLLER} -d {domain}"
    raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}, or remove it to have it built again")


async def update_pollers(caller: Caller, client: "Client") -> None:
    """Update the pollers after an upgrade.

    A failure is a warning, because the earlier image continues to work.
    """
    for lrp in await client.lrps.list():
        try:
            if name_of(lrp) == POLLER and not (lrp.removing or lrp.stopped):
                await start_poller(caller, client, lrp.domain)
        except DomainError as error:
            caller.warn(
                f"warning: domain {lrp.domain} still deploys from Git with the earlier builders: "
                f"{error.message}. To update them: diegod app connect APP -d {lrp.domain}"
            )


async def remove_unused_poller(client: "Client", domain: str) -> None:
    found = await or_none(client.lrps.get(POLLER, in_domain=domain))
    if found and not any(each.is_connected for each in await client.apps.list(domain=domain)):
        await client.lrps.remove(found.desired_lrp.process_guid, _CAUSE)


def _version_order(version: str) -> tuple[list[int], bool, str]:
    """Order by the three numbers. `0.6.0.dev0` precedes `0.6.0`, and "" precedes all."""
    numbers = [int(each) for each in re.findall(r"\d+", version)[:3]]
    is_final = not re.search("[a-z]", version)
    return numbers, is_final, version


async def _update_image(caller: Caller, client: "Client", poller: LrpDefinition) -> bool:
    """Return whether it has set a new image."""
    tags, plugins = poller.metric_tags, {f"{x.name}=={x.version}" for x in client_plugins()}
    version, present = tags.get(GIT_VERSION_TAG, ""), {*tags.get(_PLUGINS_TAG, "").split()}
    is_newer = _version_order(__version__) > _version_order(version)
    if not (is_newer or (version == __version__ and plugins - present)):
        return False
    if lacking := {x.partition("=")[0] for x in present} - {x.partition("=")[0] for x in plugins}:
        caller.warn(
            f"warning: the image of {POLLER} is not updated, because this client lacks its "
            f"plugins: {', '.join(sorted(lacking))}"
        )
        return False
    try:
        task = await _build(caller, client, poller.domain)
    except (BuildError, PackingError) as error:
        raise DeployError(Reason.FAILED, str(error)) from None
    poller.rootfs = task.built_image
    tags.update({GIT_VERSION_TAG: __version__, _PLUGINS_TAG: " ".join(sorted(plugins))})
    remove_where(poller.placement.constraints, lambda each: each.startswith("arch = "))
    del poller.placement.preferences[:]
    for cell in (x.cell for x in await client.cells.list() if x.cell.cell_id == task.cell_id):
        poller.placement.constraints.append(f"arch = {cell.arch}")
        poller.placement.preferences.add(constraint=f"cell = {cell.cell_id}")
    return True


async def _build(caller: Caller, client: "Client", domain: str) -> Task:
    """Return the finished build, reusing one from the last day if possible."""
    plugins = client_plugins()
    layer = await asyncio.to_thread(pack_layer, source_entries(plugins), domain)
    files = {"requirements.txt": "\n".join(requirements(plugins)), **dict(plugin_metadata(plugins))}
    images = configured_images(await client.settings.list())
    definition = runner_image_task(domain, layer.digest, files, images)
    definition.metric_tags[GIT_VERSION_TAG] = __version__
    recipe = sha256(definition.SerializeToString(deterministic=True)).hexdigest()[:8]
    prefix = f"git-image-{recipe}-"
    tasks = await client.tasks.list(domain=domain, without_elements=True)
    builds = [each for each in tasks if each.task_guid.startswith(prefix)]
    task = usable_build(builds, await client.imported_images.overview())
    if task is None or not task.built_image:
        caller.report(StepStarted(f"Building the image that runs Git for domain {domain}"))
    if task is None:
        await client.imported_images.add_layer(layer, _CAUSE)
        definition.task_guid = prefix + client.tasks.new_guid()[-8:]
        await fit_task(client, image_cells(await client.cells.list()), "the build", definition)
        task = (await client.tasks.desire(definition, _CAUSE)).task
    if task.built_image:
        return task
    async with pulls_reported(caller, client, [task.definition.rootfs]):
        return await await_task(caller, client, task, "the build")
