"""Builds the image of an engine, or reuses one that the domain has built in the last day."""

from hashlib import sha256
from typing import TYPE_CHECKING

from diegod.builders.base_images import configured_images
from diegod.builders.database_image import image_task
from diegod.contracts.builder import BuildError
from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import fit_task, image_cells
from diegod.deploy.events import StepStarted
from diegod.deploy.lookup.builds import usable_build
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.deploy.waiting.task_result import await_task
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.database_pb2 import DatabaseImage

if TYPE_CHECKING:
    from diegod.client import Client

#: Compiling the locale takes 150 MB.
_BUILD_MB_MIN = 192


async def engine_image(
    caller: Caller,
    client: "Client",
    domain: str,
    engine: ManagedEngine,
    cell_id: str = "",
    *,
    fresh: bool = False,
) -> DatabaseImage:
    """Return an image for the architecture of `cell_id`. `fresh`: reuse no finished build."""
    try:
        definition = image_task(domain, engine, configured_images(await client.settings.list()))
    except BuildError as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
    recipe = sha256(definition.SerializeToString(deterministic=True)).hexdigest()[:8]
    prefix = f"{engine.name}-image-{recipe}-"
    cells = await client.cells.list()
    architectures = {each.cell.cell_id: each.cell.arch for each in cells}
    wanted = architectures.get(cell_id)
    builds = [
        each
        for each in await client.tasks.list(domain=domain, without_elements=True)
        if each.task_guid.startswith(prefix) and wanted in (None, architectures.get(each.cell_id))
    ]
    task = await usable_build(client, builds, fresh=fresh)
    if task is None:
        definition.task_guid = prefix + client.tasks.new_guid()[-8:]
        if wanted:
            definition.placement.constraints.append(f"arch = {wanted}")
            definition.placement.preferences.add(constraint=f"cell = {cell_id}")
        await fit_task(client, image_cells(cells), "the build", definition, _BUILD_MB_MIN)
        task = (await client.tasks.desire(definition, "diegod db")).task
    if not task.built_image:
        what = f"{engine.title} {engine.major} from the packages of Debian {engine.debian}"
        caller.report(StepStarted(f"Building an image of {what}"))
        async with pulls_reported(caller, client, [task.definition.rootfs]):
            await await_task(caller, client, task, "the build")
    task = await client.tasks.get(task.task_guid)
    version, packages = task.result.split()
    return DatabaseImage(
        rootfs=task.built_image,
        version=version,
        packages=f"{recipe}-{packages[:16]}",
        checked_at=task.completed_at,
    )
