"""Reports the resource usage of this cell and its containers, where the backend measures it."""

import os
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection
from typing import Any

from diegod.cellruntime.container_access.running import ReachableContainer, ReachableContainers
from diegod.cellruntime.core.keys import InstanceKey, TaskKey
from diegod.contracts.backend import ContainerBackend
from diegod.contracts.exec import MeasuresUsage, Usage
from diegod.security.identity import Principal
from diegod.telemetry.host_usage import host_usage
from diegod.v1.container_pb2 import CellUsage, ContainerUsage, GetUsageReply, GetUsageRequest
from diegod.world import Clock

_NS_PER_S = 1_000_000_000
_MIB = 1024 * 1024


class UsageService:
    def __init__(self, cell_id: str, containers: ReachableContainers, clock: Clock) -> None:
        self._cell_id = cell_id
        self._containers = containers
        self._clock = clock

    def handlers(self) -> dict[str, Callable[..., Any]]:
        return {"diegod.v1.ContainerService/GetUsage": self.get_usage}

    async def get_usage(self, request: GetUsageRequest, caller: Principal) -> GetUsageReply:
        cell = CellUsage(cell_id=self._cell_id, cpus=os.cpu_count() or 1)
        if not request.instance_guids and (host := host_usage()):
            cell.host.CopyFrom(host)
        cell.at_ns = int(self._clock.monotonic() * _NS_PER_S)
        if request.host_only:
            return GetUsageReply(cells=[cell])
        async for container, usage in measure(self._containers, set(request.instance_guids)):
            cell.containers.append(_of_container(container, usage))
        return GetUsageReply(cells=[cell])


async def measure(
    containers: ReachableContainers, instance_guids: Collection[str] = ()
) -> AsyncIterator[tuple[ReachableContainer, Usage]]:
    """Yields each container's resource usage, with one call per backend.

    With `instance_guids`, it measures only those instances.
    """
    running = containers.running()
    by_backend: dict[ContainerBackend, list[str]] = defaultdict(list)
    for container in running.values():
        key = container.key
        is_named = isinstance(key, InstanceKey) and key.instance_guid in instance_guids
        if is_named or not instance_guids:
            by_backend[container.backend].append(container.handle)
    for backend, handles in by_backend.items():
        if isinstance(backend, MeasuresUsage):
            for handle, usage in (await backend.usage(handles)).items():
                yield running[handle], usage


def _of_container(container: ReachableContainer, usage: Usage) -> ContainerUsage:
    told, key = ContainerUsage(), container.key
    if isinstance(key, TaskKey):
        told.task_guid = key.task_guid
    elif isinstance(key, InstanceKey):
        told.instance_guid = key.instance_guid
    told.usage.memory_bytes, told.usage.memory_bytes_max = (
        usage.memory_bytes,
        container.memory_mb * _MIB,
    )
    told.usage.cpu_ns, told.usage.processes = usage.cpu_ns, usage.processes
    if usage.read_bytes is not None:
        told.usage.read_bytes = usage.read_bytes
    if usage.written_bytes is not None:
        told.usage.written_bytes = usage.written_bytes
    return told
