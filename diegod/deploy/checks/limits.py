"""Warns if a workload runs on a backend that does not enforce its memory limit."""

from contextlib import suppress
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.models.definitions.backend_choice import backend_of
from diegod.models.errors import DomainError
from diegod.models.validation.defaults import DEFAULT_MEMORY_MB
from diegod.v1.record_pb2 import PlacementNeeds

if TYPE_CHECKING:
    from diegod.client import Client


async def warn_of_unenforced_limit(
    caller: Caller, client: "Client", name: str, needs: PlacementNeeds, cell_id: str
) -> None:
    """Warn about an unenforced limit, unless it is the default, which the user did not set."""
    memory_mb = needs.resources.memory_mb
    if not cell_id or memory_mb in (0, DEFAULT_MEMORY_MB) or needs.may_exceed_memory:
        return
    with suppress(DomainError):  # the workload runs either way
        cell = (await client.cells.get(cell_id)).cell
        backend = backend_of(cell, needs.backend, needs.rootfs_provider)
        is_listed = needs.rootfs_provider in cell.unlimited_rootfs_providers
        if backend.is_unlimited if backend else is_listed:
            caller.warn(
                f"warning: the memory limit of {name} ({memory_mb} MB) is not enforced, because "
                f"its backend on cell {cell_id} has no resource limits"
            )
