"""Builds an app from its Dockerfile: as a task on a builder cell, or else on this machine."""

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.builders.base_images import configured_images
from diegod.builders.dockerfile.recipe import Recipe
from diegod.builders.dockerfile.stages import ImageUse
from diegod.builders.dockerfile.task import buildah_rootfs, buildah_task
from diegod.builders.dockerfile.used_images import used_images
from diegod.client.file_layers import PackingError
from diegod.client.sources import SourceTree
from diegod.contracts.builder import BuildError
from diegod.deploy.apps.local_build import build_archive, import_built_image, local_secrets
from diegod.deploy.apps.sizing import build_with_limit
from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import fit_task
from diegod.deploy.checks.grants import settings_of
from diegod.deploy.images.builder_choice import find_builder
from diegod.models.definitions.backend_choice import backend_of
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.settings.grants import BUILDER
from diegod.models.settings.keys import GRANTS
from diegod.models.settings.table import set_command
from diegod.specs.capacity import accepts_workloads
from diegod.v1.app_pb2 import BuildConfig
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Cell

if TYPE_CHECKING:
    from diegod.client import Client


async def has_builder_cell(caller: Caller, domain: str) -> bool:
    """Whether a cell can build for the domain now. Reports marked cells if none of them can."""
    async with caller.client() as client:
        marked = await marked_cells(client, domain)
    if not all(map(builder_obstacle, marked)):
        return True
    for cell in marked:
        caller.note(f"the builder cell {cell.cell_id} {builder_obstacle(cell)}")
    return False


async def dockerfile_task(
    caller: Caller,
    *,
    recipe: Recipe,
    app: str,
    domain: str,
    source_layer: str,
    build: BuildConfig,
    preferred_cell_id: str,
    clear_cache: bool,
    commit: str,
) -> TaskDefinition:
    """Return the task that builds the image on a builder cell, without a `task_guid`."""
    async with caller.client() as client:
        cells = [cell for cell in await marked_cells(client, domain) if not builder_obstacle(cell)]
        if not cells:
            raise DeployError(
                Reason.FAILED, f"domain {domain} no longer has a builder cell. Push again"
            )
        first = next((cell for cell in cells if cell.cell_id == preferred_cell_id), cells[0])
        kind = (first.arch, first.placement_tags)
        alike = [cell.cell_id for cell in cells if (cell.arch, cell.placement_tags) == kind]
        statuses = [each for each in await client.cells.list() if each.cell.cell_id in alike]
        with _source_errors():
            uses = used_images(recipe.path, recipe.text, build.environment_variables, first.arch)
            task = buildah_task(
                recipe,
                await _resolve(client, recipe.path, uses, domain),
                rootfs=buildah_rootfs(configured_images(await client.settings.list())),
                app=app,
                domain=domain,
                source_layer=source_layer,
                build=build_with_limit(build, statuses),
                preferred_cell_id=preferred_cell_id,
                clear_cache=clear_cache,
                commit=commit,
            )
        await fit_task(client, statuses, "the build", task)
    # A wider grant, such as `privileged`, would also admit the task to cells that are not marked.
    task.placement.constraints.append(f"cell in {', '.join(alike)}")
    task.placement_tags.extend(first.placement_tags)
    return task


async def build_on_client(
    caller: Caller,
    source: SourceTree,
    *,
    recipe: Recipe,
    app: str,
    domain: str,
    build: BuildConfig,
    clear_cache: bool,
    commit: str,
) -> str:
    """Build the image here, import it into the domain, and return its rootfs with the digest."""
    async with caller.client() as client:
        cells = [status.cell for status in await client.cells.list()]
    suggested = next((cell.cell_id for cell in cells if not builder_obstacle(cell)), "CELL")
    command = set_command(GRANTS, domain, [suggested], [BUILDER])
    mark = f"have an admin push with --grant, or run: {command}"
    with _source_errors():
        builder = await find_builder(recipe.text, caller.warn)
    if builder is None:
        raise DeployError(
            Reason.FAILED,
            f"cannot build {recipe.path}: domain {domain} has no available builder cell, and "
            f"neither buildah nor docker is in PATH. Install one of them, or {mark}",
        )
    with tempfile.TemporaryDirectory(prefix="diegod-build-") as scratch, _source_errors():
        archive = await build_archive(
            caller,
            builder,
            source,
            Path(scratch),
            recipe=replace(recipe, text=f"{recipe.text}\n{recipe.suffix(commit)}\n"),
            arguments=build.environment_variables,
            secrets=local_secrets(build, mark),
            cells=cells,
            clear_cache=clear_cache,
        )
        return await import_built_image(caller, archive, app, domain)


async def marked_cells(client: "Client", domain: str) -> list[Cell]:
    settings = await settings_of(client)
    cells = (status.cell for status in await client.cells.list())
    return [cell for cell in cells if BUILDER in settings.granted(domain, cell.cell_id)]


def builder_obstacle(cell: Cell) -> str:
    """Return why the cell cannot build now, or "" if it can."""
    if cell.state != Cell.PRESENT:
        return "is missing"
    if not accepts_workloads(cell):
        return "accepts no new workloads"
    backend = backend_of(cell, "", "docker")
    has_namespaces = backend and "user_namespace" not in backend.unsupported_options
    if "docker" not in cell.rootfs_providers or not has_namespaces:
        return "cannot run images in a user namespace: list the runc backend first"
    return ""


async def _resolve(
    client: "Client", dockerfile: str, uses: Sequence[ImageUse], domain: str
) -> dict[ImageUse, str]:
    resolved: dict[str, str] = {}
    for use in uses:
        try:
            if use.name not in resolved:
                resolved[use.name] = await client.images.resolve(use.rootfs, domain=domain)
        except DomainError as error:
            if error.reason is not Reason.IMAGE_NOT_AVAILABLE:
                raise
            raise DeployError(Reason.FAILED, f"{dockerfile}:{use.line}: {error.message}") from None
    return {use: resolved[use.name] for use in uses}


@contextmanager
def _source_errors() -> Iterator[None]:
    try:
        yield
    except (BuildError, PackingError) as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
