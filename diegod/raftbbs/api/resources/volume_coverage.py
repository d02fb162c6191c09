"""The volumes' part of `diegod backup`: what is not covered, backing up now, and verifying."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from typing import NamedTuple

from diegod.internal.v1.volume_backup_pb2 import RunVolumeBackupsRequest
from diegod.models.backups.policy import BackupPolicy
from diegod.models.backups.volumes import FIRST_BACKUP_S, destination_id, gets_backups
from diegod.models.databases.names import PREFIX, volume_name
from diegod.models.definitions.features import NO_LOCAL_BACKUPS
from diegod.models.errors import DomainError
from diegod.models.timestamps import seconds
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.core.cluster.backups import backup_policy, stored_backups
from diegod.raftbbs.core.databases.lookup import stored_database
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import VolumeBackupApi
from diegod.specs.volume_backups import name_of
from diegod.v1.record_pb2 import Cell, Volume, VolumeFolder

_CONCURRENT_CELLS = 16
#: The time that a due backup has to finish before it is reported as missing.
_GRACE_S = 600.0

#: The name of a directory, and its problem or "".
VolumeResult = tuple[str, str]


class UncoveredDirectory(NamedTuple):
    volume: Volume
    folder: VolumeFolder
    text: str


def coverage(state: StateView, now: float) -> list[str]:
    """Return a line for each volume and host directory that a rebuild would not bring back."""
    directories = (*unrestorable(state), *backup_problems(state, now))
    return [*(each.text for each in directories), *excluded_data(state)]


def unrestorable(state: StateView) -> Iterator[UncoveredDirectory]:
    """Yield each directory whose newest backup is damaged or missing."""
    damaged = {name for each in stored_backups(state).repositories for name in each.damaged_ids}
    for name, volume, folder in _directories(state) if damaged else ():
        if folder.backup.snapshot_id in damaged:
            text = f"volume {name}: its newest backup cannot be restored"
            yield UncoveredDirectory(volume, folder, text)


def backup_problems(state: StateView, now: float) -> Iterator[UncoveredDirectory]:
    """Yield each directory that should have a current backup, but has none."""
    destination, policy = destination_id(stored_backups(state).destination), backup_policy(state)
    for name, volume, folder in _directories(state):
        if problem := _backup_problem(folder, destination, policy, now):
            obstacle = _obstacle(state, folder)
            text = f"volume {name}: {problem}" + (f"; {obstacle}" if obstacle else "")
            yield UncoveredDirectory(volume, folder, text)


def excluded_data(state: StateView) -> Iterator[str]:
    """Yield a line for each store of data that off-site backups never include."""
    for volume in state.scan(Volume):
        if volume.driver and not volume.removing:
            yield f"volume {volume.name}: the driver {volume.driver} stores its data"
    offered = (each for cell in state.scan(Cell) for each in cell.host_folders)
    for name in sorted({each.name for each in offered if not each.read_only}):
        yield f"host directory {name}: only volumes are backed up"


def local_exclusion(state: StateView, volume: Volume) -> str:
    """Return why a volume gets no local backups, or ""."""
    if state.cluster_format() < FORMAT_8:  # For 0.6 only
        return "the cluster's upgrade has not finished"
    if volume.driver:
        return f"the driver {volume.driver} stores its data"
    if volume.disposable:
        return "it holds a preview's data or scratch data"
    name = volume.name.removeprefix(PREFIX).partition("_")[0]
    is_database = volume_name(volume.domain, name) == volume.name
    record = stored_database(state, volume.domain, name) if is_database else None
    if volume.replicated_by or (record is not None and record.engine == "postgres"):
        return "PostgreSQL has its own archive, which diegod db restore reads"
    cells = [state.cell(each.cell_id) or Cell() for each in volume.folders]
    if cells and all(NO_LOCAL_BACKUPS in each.features for each in cells):
        return "its cell has local backups turned off"
    return ""


def back_up_all(
    handle: MemberHandle, dialer: Dialer, *, only_local: bool = False
) -> AsyncIterator[VolumeResult]:
    return _run_on_cells(handle, dialer, RunVolumeBackupsRequest(only_local=only_local))


def verify_all(handle: MemberHandle, dialer: Dialer) -> AsyncIterator[VolumeResult]:
    """Have each cell restore the newest backups of its volumes to a scratch directory."""
    return _run_on_cells(handle, dialer, RunVolumeBackupsRequest(verify=True))


def cell_problem(cell: Cell | None) -> str:
    return "is missing" if cell is None or cell.state != Cell.PRESENT else ""


async def _run_on_cells(
    handle: MemberHandle, dialer: Dialer, request: RunVolumeBackupsRequest
) -> AsyncIterator[VolumeResult]:
    results: asyncio.Queue[VolumeResult] = asyncio.Queue()
    by_address: dict[str, set[str]] = {}
    slots = asyncio.Semaphore(_CONCURRENT_CELLS)
    await handle.read(stale=False)
    with handle.state() as state:
        directories = list(_directories(state, only_local=request.only_local))
        for name, _, folder in directories:
            cell = state.cell(folder.cell_id)
            if (obstacle := _obstacle(state, folder)) or cell is None:
                results.put_nowait((name, obstacle))
            else:
                by_address.setdefault(cell.address, set()).add(name)

    async def run_on(address: str, names: set[str]) -> None:
        problem = "it was moved or removed meanwhile"
        try:
            async with slots:
                async for each in dialer.stream(address, VolumeBackupApi.RUN, request, None):
                    if (name := name_of(each.name, each.index)) in names:
                        names.remove(name)
                        results.put_nowait((name, each.problem))
        except DomainError as error:
            problem = f"the request to its cell failed: {error.message}"
        finally:
            for name in sorted(names):
                results.put_nowait((name, problem))

    tasks = [asyncio.create_task(run_on(*each)) for each in by_address.items()]
    try:
        for _ in directories:
            yield await results.get()
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()


def _directories(
    state: StateView, *, only_local: bool = False
) -> Iterator[tuple[str, Volume, VolumeFolder]]:
    for volume in state.scan(Volume):
        if only_local and local_exclusion(state, volume):
            continue
        for folder in volume.folders if gets_backups(volume) and not volume.removing else ():
            yield name_of(volume.name, folder.index), volume, folder


def _obstacle(state: StateView, folder: VolumeFolder) -> str:
    if folder.HasField("refill"):
        return "its backups are paused until it is refilled"
    if folder.moving_to:
        return "it is being moved"
    problem = cell_problem(state.cell(folder.cell_id))
    return problem and f"its cell {folder.cell_id} {problem}"


def _backup_problem(
    folder: VolumeFolder, destination: str, policy: BackupPolicy, now: float
) -> str:
    backup = folder.backup
    if backup.problem:
        return f"its last backup failed on {folder.cell_id}: {backup.problem}"
    if backup.destination_id != destination:
        is_new = now - seconds(folder.since) < FIRST_BACKUP_S + _GRACE_S
        return "" if is_new else "it has no backup yet"
    if (age_s := now - seconds(backup.taken_at)) > 2 * policy.every_s + _GRACE_S:
        return f"its newest backup is {age_s / 3600:.1f} h old"
    return backup.inconsistency and f"its backup is not crash-consistent: {backup.inconsistency}"
