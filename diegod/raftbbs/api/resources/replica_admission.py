"""Checks that a volume can get replicas, given its data and the workloads that already mount it."""

from collections import Counter
from collections.abc import AsyncIterator

from diegod.models.errors import DomainError, Reason
from diegod.models.replication.mounts import combination_problem
from diegod.models.validation.volume_options import conversion_size_problem
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.api.resources.volume_lag import measure
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.v1.record_pb2 import PlacementNeeds, Task, Volume


async def admit_creation(handle: MemberHandle, volume: Volume) -> None:
    """Raise DomainError if a new volume cannot be replicated."""
    if volume.replicas < 2 and not volume.max_loss_ms:
        return
    await handle.read(stale=False)
    async with handle.snapshot() as state:
        if state.volume(volume.name) is None:
            await _check_mounts(state, volume)


async def admit_update(handle: MemberHandle, name: str, replicas: int, size_mb: int) -> None:
    """Raise DomainError if an existing volume cannot be converted to a replicated one."""
    if replicas < 2:
        return
    await handle.read(stale=False)
    async with handle.snapshot() as state:
        volume = state.volume(name)
        if volume is None or volume.replicas > 1 or volume.driver:
            return
        volume.replicas, volume.size_mb = replicas, size_mb or volume.size_mb
        if problem := conversion_size_problem(volume):
            raise DomainError(Reason.RESOURCE_CONFLICT, f"{problem}: set a larger --size")
        await _check_mounts(state, volume)


async def admit_growth(handle: MemberHandle, dialer: Dialer, name: str, size_mb: int) -> None:
    """Raise DomainError if a cell lacks the disk space for the new size.

    A cell that does not respond reports an alarm instead if it lacks the space.
    """
    await handle.read(stale=False)
    with handle.state() as state:
        volume = state.volume(name)
    if volume is None or size_mb <= volume.size_mb:
        return
    copies = Counter(
        cell_id
        for folder in volume.folders
        if folder.replication.active
        for cell_id in (folder.cell_id, *(each.cell_id for each in folder.replication.replicas))
    )
    sizes_max = [
        (volume.size_mb + reply.growth_max_mb // copies[cell_id], cell_id)
        for cell_id, reply in (await measure(handle, dialer, copies)).items()
        if reply.HasField("growth_max_mb")
    ]
    if sizes_max and min(sizes_max)[0] < size_mb:
        size_max_mb, cell_id = min(sizes_max)
        raise DomainError(
            Reason.RESOURCE_CONFLICT,
            f"volume {name} can grow to at most {size_max_mb} MB: cell {cell_id} lacks the disk "
            "space for more, because each copy reserves twice its size",
        )


async def _check_mounts(state: StateView, volume: Volume) -> None:
    def volume_of(name: str) -> Volume | None:
        return volume if name == volume.name else state.volume(name)

    async for workload, needs in _workloads(state):
        is_user = any((u.volume, u.domain) == (volume.name, volume.domain) for u in needs.volumes)
        if is_user and (problem := combination_problem(needs.volumes, volume_of)):
            raise DomainError(Reason.RESOURCE_CONFLICT, f"change {workload} first: {problem}")


async def _workloads(state: StateView) -> AsyncIterator[tuple[str, PlacementNeeds]]:
    async for _, lrp in unhurried(state.tables.desired_lrps.scan(state.transaction)):
        if not lrp.removing:
            yield f"LRP {lrp.process_guid}", lrp.needs
            yield f"LRP {lrp.process_guid}", lrp.waiting.desired.needs
    async for _, task in unhurried(state.tables.tasks.scan(state.transaction)):
        if task.state in (Task.PENDING, Task.RUNNING):
            yield f"task {task.task_guid}", task.needs
    async for schedule in unhurried(state.tables.task_schedules.scan(state.transaction)):
        for task in (schedule.task, *schedule.steps):
            yield f"schedule {schedule.name}", task.needs
