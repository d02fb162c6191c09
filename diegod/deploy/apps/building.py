"""Turns an app's source into an image: uploads it, and runs the staging task."""

import asyncio
from contextlib import suppress

from diegod.builders.base_images import configured_images, tool_images
from diegod.builders.staging import staging_task
from diegod.client.file_layers import PackingError
from diegod.client.sources import SourceTree, pack_source
from diegod.contracts.builder import BuildError
from diegod.deploy.apps import dockerfile
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.preparation import PreparedPush
from diegod.deploy.apps.sizing import build_with_limit
from diegod.deploy.apps.tasks import explain_failure, new_task_guid, run_task
from diegod.deploy.checks.capacity import fit_task
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.quantities import amount
from diegod.specs.apps.bindings import with_databases
from diegod.specs.capacity import image_cells
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task

_COPY_TIMEOUT_S = 120.0
_COPY_NOTE_S = 2.0
_HINTS = {
    Task.OUT_OF_MEMORY: ". Raise the limit with --build-memory",
    Task.TIMED_OUT: ". Raise the limit with --build-timeout",
    Task.CELL_LOST: ". Push again to build on another cell",
    Task.DRAINED: ". Push again to build on another cell",
}


async def build_app(app: LockedApp, prepared: PreparedPush, commit: str, *, no_cache: bool) -> str:
    """Return the image's rootfs. Without a plan, build the Dockerfile. Raises DeployError."""
    source, plan, config = prepared.source, prepared.plan, prepared.config
    assert source is not None
    try:
        if plan is None:
            return await _build_dockerfile(app, prepared, commit, no_cache=no_cache)
        cells = image_cells(await app.client.cells.list())
        build = build_with_limit(with_databases(config, app.name), cells)
        configured = configured_images(await app.client.settings.list())
        tools = {
            name: await app.client.images.resolve(rootfs, domain=app.domain)
            for name, rootfs in tool_images(plan, configured).items()
        }
        definition = staging_task(
            plan,
            app=app.name,
            domain=app.domain,
            base_images=configured,
            tools=tools,
            source_layer=await _upload(app, source),
            build=build,
            config=config,
            preferred_cell_id=app.lock.app.staging_cell_id,
            clear_cache=no_cache,
            member=prepared.member,
            commit=commit,
        )
        await fit_task(app.client, cells, "the build", definition)
        app.step(f"Building on {definition.rootfs.removeprefix('docker://')}")
        return await _stage(app, definition, config)
    except BuildError as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
    except PackingError as error:
        raise DeployError(Reason.FAILED, str(error)) from None


async def wait_for_second_copy(app: LockedApp, image: str) -> None:
    """Wait for a second copy of the image, which cells create during the rollout.

    The release already serves, so a failure is only a warning.
    """
    loop = asyncio.get_running_loop()
    note = loop.call_later(_COPY_NOTE_S, app.step, "Copying the image to a second cell")
    try:
        async with asyncio.timeout(_COPY_TIMEOUT_S):
            await app.client.imported_images.wait_for_copies(image)
    except (TimeoutError, DomainError):
        app.detail("warning: only one cell stores the image so far. The copy continues")
    finally:
        note.cancel()


async def _build_dockerfile(
    app: LockedApp, prepared: PreparedPush, commit: str, *, no_cache: bool
) -> str:
    source, recipe, config = prepared.source, prepared.recipe, prepared.config
    assert source is not None
    assert recipe is not None
    build = with_databases(config, app.name)
    build.environment_variables.update({**recipe.arguments(commit), **build.environment_variables})
    if not await dockerfile.has_builder_cell(app.caller, app.domain):
        app.step("Building the Dockerfile on this machine, because no builder cell is available")
        return await dockerfile.build_on_client(
            app.caller,
            source,
            recipe=recipe,
            commit=commit,
            app=app.name,
            domain=app.domain,
            build=build,
            clear_cache=no_cache,
        )
    definition = await dockerfile.dockerfile_task(
        app.caller,
        recipe=recipe,
        commit=commit,
        app=app.name,
        domain=app.domain,
        source_layer=await _upload(app, source),
        build=build,
        preferred_cell_id=app.lock.app.staging_cell_id,
        clear_cache=no_cache,
    )
    app.step("Building the Dockerfile on a builder cell")
    return await _stage(app, definition, config)


async def _upload(app: LockedApp, source: SourceTree) -> str:
    """Return the digest of the source's layer."""
    count, sent_bytes = len(source.paths()), 0
    app.step(f"Uploading {count} file{'' if count == 1 else 's'} ({amount(source.size)})")
    layer = await asyncio.to_thread(pack_source, source, app.domain)
    with app.caller.uploading(app.name) as report:

        def show(sent: int, total: int) -> None:
            nonlocal sent_bytes
            sent_bytes = sent
            report(sent, total)

        previous = app.lock.app.source_layer
        await app.client.imported_images.add_layer(
            layer, app.cause, show, previous=previous, app=app.name
        )
    if not sent_bytes:
        app.detail("The cluster already has them")
    elif sent_bytes < source.size:
        app.detail(f"Sent {amount(sent_bytes)}; the cluster already has the rest")
    await app.lock.update(source_layer=layer.digest)
    return layer.digest


async def _stage(app: LockedApp, definition: TaskDefinition, config: AppConfig) -> str:
    definition.task_guid = new_task_guid(app, "build")
    try:
        task = await run_task(app, definition)
    except asyncio.CancelledError:
        with suppress(DomainError):  # it has finished, or was never stored
            await app.client.tasks.cancel(definition.task_guid, app.cause)
            app.caller.note("the build is cancelled")
        raise
    if task.cell_id != app.lock.app.staging_cell_id and not task.outcome_unknown:
        await app.lock.update(staging_cell_id=task.cell_id)
    if task.failed:
        hint = _HINTS.get(task.failure, f". See: {app.command('logs')} --build")
        if task.failure == Task.OUT_OF_MEMORY and await _is_lowered(app, definition, config):
            hint = (
                f". Domain {app.domain} has a quota, so a build gets only what is unreserved, in "
                "the quota and on the cell. Stop another workload, or let an admin raise the quota"
            )
        why = await explain_failure(app.client, task, definition)
        raise DeployError(Reason.FAILED, f"the build {why}{hint}")
    return task.built_image


async def _is_lowered(app: LockedApp, definition: TaskDefinition, config: AppConfig) -> bool:
    """Whether a quota has lowered the memory limit, so that --build-memory would not help."""
    if not (await app.client.domains.quota(app.domain)).memory_mb:
        return False
    cells = image_cells(await app.client.cells.list())
    return definition.memory_mb < (
        config.build.memory_mb or build_with_limit(config.build, cells).memory_mb
    )
