"""Builds the image of an engine, or reuses one that the domain has built in the last day."""

from hashlib import sha256

from diegod.database_tools.layout import MEMBERS
from diegod.models.definitions.built_images import usable_build
from diegod.raftbbs.controllers.databases.actions import Steps, call
from diegod.raftbbs.controllers.databases.steps.capacity import fit_task, listed_tasks
from diegod.raftbbs.controllers.databases.steps.tasks import desire_task, run_task
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.resources import ImportedImageApi
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.v1.database_pb2 import DatabaseImage
from diegod.v1.imported_image_pb2 import ListImportedImagesRequest
from diegod.v1.record_pb2 import Cell, Setting, Task
from diegod.v1.task_pb2 import ListTasksRequest

#: Compiling the locale takes 150 MB.
_BUILD_MB_MIN = 192


def choose_first_image(work: DatabaseWork) -> Steps[None]:
    if work.database.parts.server is None and not work.stored.HasField("image"):
        engine = work.engine.for_members() if work.change.replicas == MEMBERS else work.engine
        work.stored.image.CopyFrom((yield from engine_image(work, engine, work.change.cell_id)))


def choose_next_image(work: DatabaseWork) -> Steps[None]:
    """Retain the present image, unless the update needs other or newer packages."""
    record, parts, engine = work.database.record, work.database.parts, work.engine
    needs_packages = engine != work.engine_of(record).with_extensions(record.extensions)
    if needs_packages or work.stored.is_patch:  # an earlier build could have older packages
        engine = engine.for_members() if parts.has_members else engine
        image = yield from engine_image(work, engine, parts.cell_id, fresh=True)
        is_same = image.packages == record.image.packages
        (work.stored.same_packages if is_same else work.stored.image).CopyFrom(image)
        if work.stored.is_patch:
            verb = "already has" if is_same else "gets"
            work.note(f"{work.name} {verb} the newest packages of {engine.title} {image.version}")
    if record.tools_version < TOOLS_VERSION:
        work.note(f"{work.name} gets version {TOOLS_VERSION} of diegod's database tools")


def engine_image(
    work: DatabaseWork, engine: ManagedEngine, cell_id: str, *, fresh: bool = False
) -> Steps[DatabaseImage]:
    """Return an image for the architecture of `cell_id`. `fresh`: reuse no finished build."""
    definition = work.supply.image_task(work.domain, engine, work.state.scan(Setting))
    recipe = sha256(definition.SerializeToString(deterministic=True)).hexdigest()[:8]
    prefix, arch = f"{engine.name}-image-{recipe}-", _arch(work, cell_id)
    if arch:
        definition.placement.constraints.append(f"arch = {arch}")
        definition.placement.preferences.add(constraint=f"cell = {cell_id}")

    def start() -> Steps[None]:
        tasks = yield from listed_tasks(ListTasksRequest(domain=work.domain))
        builds = [x for x in tasks if x.task_guid.startswith(prefix)]
        builds = [x for x in builds if not arch or _arch(work, x.cell_id) == arch]
        images = yield from call(ImportedImageApi.LIST, ListImportedImagesRequest())
        task = usable_build(builds, images, fresh=fresh)
        if not (task or Task()).built_image:
            what = f"{engine.title} {engine.major} from the packages of Debian {engine.debian}"
            work.announce(f"Building an image of {what}")
        if task is None:
            yield from fit_task(definition, "the build", limit_mb_min=_BUILD_MB_MIN)
            yield from desire_task(work, definition, prefix)
        else:
            work.stored.task_guid = task.task_guid

    task = yield from run_task(work, "the build", start)
    version, packages = task.result.split()
    return DatabaseImage(
        rootfs=task.built_image,
        version=version,
        packages=f"{recipe}-{packages[:16]}",
        checked_at=task.completed_at,
    )


def _arch(work: DatabaseWork, cell_id: str) -> str:
    return (work.state.cell(cell_id) or Cell()).arch
