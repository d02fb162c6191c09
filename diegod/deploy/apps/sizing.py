"""Sizes an app's builds and new processes for the cells, and rejects sizes that cannot fit."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from diegod.builders.staging import DEFAULT_MEMORY_MB
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.checks.capacity import free_capacity
from diegod.models.definitions.actions import memory_mb
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.lifecycle.retirement import starts_first
from diegod.models.network.workload_names import name_of
from diegod.specs import capacity
from diegod.specs.apps.memory import AppMemory, default_memory
from diegod.v1.app_pb2 import BuildConfig, Release
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

_MEMORY_FLAG = "-m (`memory` in the manifest)"


async def process_memory(client: "Client", release: Release) -> AppMemory:
    if not (cells := capacity.image_cells(await client.cells.list())):
        return AppMemory()
    has_quota = bool(quota_mb := (await client.domains.quota(release.domain)).memory_mb)
    largest_mb = max(each.cell.capacity.memory_mb for each in cells)
    domains = await client.domains.list() if has_quota else ()
    is_confined = any(x.domain.confined for x in domains if x.domain.domain == release.domain)
    if is_confined:  # a preview also needs memory for its database and its next build
        largest_mb = min(largest_mb, quota_mb)
    return default_memory(release.builder, largest_mb, has_quota=has_quota, is_confined=is_confined)


def build_with_limit(build: BuildConfig, cells: Sequence[CellStatus]) -> BuildConfig:
    """Return a copy that has a memory limit. Raises DeployError if the user's is too high.

    The default leaves a third of a cell to the running containers and the files that they read.
    """
    shares = (each.cell.capacity.memory_mb * 2 // 3 for each in cells)
    limited = BuildConfig(memory_mb=min(DEFAULT_MEMORY_MB, max(shares, default=DEFAULT_MEMORY_MB)))
    limited.MergeFrom(build)
    size = TaskDefinition(memory_mb=limited.memory_mb)
    capacity.require_large_cell(cells, "the build", size, "--build-memory", "")
    return limited


async def check_sizes(
    app: LockedApp, definitions: Sequence[LrpDefinition], present: Mapping[str, DesiredLrp]
) -> None:
    """Raise DeployError if the rollout could not succeed even without other workloads."""
    cells = await app.client.cells.list()
    for new in definitions:
        name, old = name_of(new), present.get(name_of(new), DesiredLrp())
        if not new.instances or (old.stopped and app.current):
            continue
        capacity.require_large_cell(cells, name, new, _MEMORY_FLAG, "`disk_quota` in the manifest")
        both_mb = memory_mb(new) + old.needs.resources.memory_mb
        if len(cells) == 1 and both_mb > cells[0].cell.capacity.memory_mb and _overlap(old, new):
            raise DeployError(
                Reason.NOT_PLACED,
                f"{name} cannot be placed: its old and new instance need {both_mb} MB of memory, "
                f"but the only cell has {cells[0].cell.capacity.memory_mb} MB. Lower "
                f"{_MEMORY_FLAG}, or accept downtime: run `{app.command('stop')}` first, or set "
                "`update-order: stop-first` in the manifest",
            )


async def check_release_task(client: "Client", task: TaskDefinition) -> None:
    """Raise DeployError if the release task cannot fit.

    Its reservation is not lowered, because a migration must not be killed.
    """
    if not (cells := capacity.image_cells(await client.cells.list(), task.placement_tags)):
        return
    _, free = await free_capacity(client, cells, task)
    if free.memory_mb < task.memory_mb:
        raise DeployError(
            Reason.NOT_PLACED,
            f"the release command cannot be placed: it reserves {task.memory_mb} MB of memory, "
            f"like the app (-m), but LRPs leave only {free.memory_mb} MB. {capacity.FREE_CAPACITY}",
        )


def _overlap(old: DesiredLrp, new: LrpDefinition) -> bool:
    """Whether the update certainly starts an instance while an old one runs."""
    before = old.definition
    is_replaced = (new.rootfs, new.memory_mb) != (before.rootfs, before.memory_mb)
    has_same_order = (new.update, new.volume_mounts) == (before.update, before.volume_mounts)
    must_run = old.counts.running > 0 and not new.update.max_unavailable
    return is_replaced and has_same_order and must_run and starts_first(old)
