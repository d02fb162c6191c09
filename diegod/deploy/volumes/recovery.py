"""Restores the lost directories of a volume on other cells, and waits for its workloads."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import astuple, dataclass
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.volumes.lookup import conflict, find, paused_backups, reject_members
from diegod.deploy.volumes.recovery_sources import RESTORE_QUESTION, SourceFinder, is_being_restored
from diegod.deploy.volumes.refills import POLL_S, request_refill, wait_for_refill
from diegod.models.definitions.volume_locations import intact_directories
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.volume_backups import name_of
from diegod.status.replicas import check_newer_replicas
from diegod.v1.record_pb2 import ActualLrp, Cell, Volume, VolumeFolder, VolumeRefill
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod volume recover"
_START_WITHIN_S = 120.0
_Ask = Callable[[str], bool]


@dataclass(frozen=True)
class RecoveryOptions:
    index: int | None = None  # None: all lost directories
    cell_id: str = ""
    snapshot_id: str = ""
    secret: str = ""  # of an own repository
    host_folder: str = ""
    is_empty: bool = False  # accept the loss instead


async def recover_volume(
    caller: Caller,
    client: "Client",
    name: str,
    options: RecoveryOptions,
    is_confirmed: _Ask = lambda _: True,
) -> bool:
    """Return False if the data is recovered, but an LRP that should start has not started."""
    index, cell_id, wanted_id, secret, host_folder, is_empty = astuple(options)
    has_choice = bool(cell_id or wanted_id or secret or host_folder)
    if is_empty and has_choice:
        why = "--empty cannot be combined with a backup or with --cell"
        raise DeployError(Reason.INVALID_REQUEST, why)
    status = await find(client, name, _CAUSE)
    reject_members(volume := status.volume)
    lost = _lost_directories(status, index)
    if wanted_id and len(lost) > 1:
        why = "--snapshot requires --index, because several directories are lost"
        raise DeployError(Reason.INVALID_REQUEST, why)
    is_present, is_explicit = await read_presence(client, [status]), is_empty or bool(wanted_id)
    for each in lost:
        for line in check_newer_replicas(volume, each, is_present, is_explicit=is_explicit):
            caller.warn(line)
    if is_empty:
        await _discard(caller, client, volume, lost, is_confirmed)
    else:
        finder = SourceFinder(caller, client, status, secret, host_folder, wanted_id)
        new = [each for each in lost if has_choice or not await is_being_restored(client, each)]
        await _request_all(finder, new, cell_id, is_confirmed)
        for each in lost:
            await _follow(caller, client, name, each)
    started = [await _wait_for_lrp(caller, client, guid) for guid in status.lrps]
    return all(started)


def _lost_directories(status: VolumeStatus, index: int | None) -> list[VolumeFolder]:
    volume, intact = status.volume, intact_directories(status)
    chosen = [each for each in volume.folders if index in (None, each.index)]
    if lost := [each for each in chosen if each not in intact]:
        return sorted(lost, key=lambda each: each.index)
    name = name_of(volume.name, index or 0)
    if not chosen:
        raise conflict(f"volume {name} has no data to recover: no container has used it")
    cells = ", ".join(sorted({each.cell_id for each in chosen}))
    where = "in shared storage" if volume.shared else f"on {cells}"
    raise conflict(
        f"volume {name} is not lost: its data is {where}. To replace the data with a backup, use "
        "diegod volume restore"
    )


async def _request_all(
    finder: SourceFinder, folders: Sequence[VolumeFolder], cell_id: str, is_confirmed: _Ask
) -> None:
    client, volume = finder.client, finder.status.volume
    plans = [(each, await finder.find(each)) for each in folders]
    for folder, source in plans:
        if cell_id and source.cell_id not in ("", cell_id):
            raise conflict(f"--cell: only {source.cell_id} can restore that local backup")
        finder.describe(folder, source)
    if plans:
        _confirm(is_confirmed, RESTORE_QUESTION)
    for folder, source in plans:
        refill = VolumeRefill(cell_id=cell_id or source.cell_id, snapshot_id=source.snapshot_id)
        refill.new_generation = bool(finder.wanted_id)
        await request_refill(client, volume, folder.index, refill, source.repository, "recover")


async def _follow(caller: Caller, client: "Client", name: str, old: VolumeFolder) -> None:
    new = await wait_for_refill(caller, client, name, old.index)
    subject = f"volume {name_of(name, old.index)}"
    if new.folder_id == old.folder_id:
        caller.note(f"{new.cell_id} has returned with {subject}, so the backup was not needed")
    else:
        caller.note(f"{subject} is restored on {new.cell_id}")


async def _discard(
    caller: Caller, client: "Client", volume: Volume, lost: Sequence[VolumeFolder], ask: _Ask
) -> None:
    names = ", ".join(name_of(volume.name, each.index) for each in lost)
    _confirm(ask, f"Accept the loss of volume {names}, and start without its data?")
    for folder in lost:
        await client.volumes.abandon_directory(volume.name, folder.index, cause=_CAUSE)
    caller.note(f"volume {names} starts empty. Its backups are retained")
    for name in await paused_backups(client, volume, None):
        caller.note(f"schedule {name} is paused. To resume it: diegod task schedule resume {name}")


def _confirm(is_confirmed: _Ask, question: str) -> None:
    if not is_confirmed(question):
        raise DeployError(Reason.FAILED, "nothing was changed")


async def _wait_for_other_refills(caller: Caller, client: "Client", status: VolumeStatus) -> bool:
    """Return False at once if a lost directory needs another command."""
    intact = intact_directories(status)
    lost = [each for each in status.volume.folders if status.absent_cells and each not in intact]
    for folder in lost:
        if not await is_being_restored(client, folder):
            return False
    for folder in lost:
        await _follow(caller, client, status.volume.name, folder)
    return True


async def _wait_for_lrp(caller: Caller, client: "Client", guid: str) -> bool:
    """Return False if the LRP should start, but does not."""
    for other in await client.volumes.list():
        if guid in other.lrps and not await _wait_for_other_refills(caller, client, other):
            caller.warn(f"{guid} needs more lost data. Run: {_CAUSE} {other.volume.name}")
            return True
    deadline = caller.clock.monotonic() + _START_WITHIN_S
    while caller.clock.monotonic() < deadline:
        reply = await client.lrps.get(guid)
        if reply.desired_lrp.stopped:
            caller.note(f"{guid} is stopped. To start it: diegod lrp start {guid}")
            return True
        present = {
            s.cell.cell_id for s in await client.cells.list() if s.cell.state == Cell.PRESENT
        }
        up = {
            each.index
            for each in reply.instances
            if each.finished or (each.state == ActualLrp.RUNNING and each.cell_id in present)
        }
        if len(up) >= reply.desired_lrp.instances:
            caller.note(f"{guid} is running")
            return True
        await asyncio.sleep(POLL_S)
    caller.warn(f"{guid} has not started yet. For the reason: diegod explain {guid}")
    return False
