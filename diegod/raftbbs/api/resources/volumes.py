"""VolumeService: creates, lists, moves and removes volumes, whose data outlives containers."""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.volume_locations import intact_directories
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.limits import DISK_MB_MAX
from diegod.models.validation import field_rules as rules
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.models.validation.volume_options import option_problems
from diegod.raftbbs.api.git.credentials import deployment_scope
from diegod.raftbbs.api.member_handle import MemberHandle, StepCaller, invalid, unhurried
from diegod.raftbbs.api.resources.database_secrets import add_key_backups
from diegod.raftbbs.api.resources.deleted_data import all_deleted
from diegod.raftbbs.api.resources.replica_admission import (
    admit_creation,
    admit_growth,
    admit_update,
)
from diegod.raftbbs.api.resources.volume_backups import stop_backups
from diegod.raftbbs.api.resources.volume_databases import add_databases
from diegod.raftbbs.api.resources.volume_drivers import remover, resolve_driver
from diegod.raftbbs.api.resources.volume_lag import add_lag
from diegod.raftbbs.api.resources.volume_moves import add_progress
from diegod.raftbbs.api.resources.volume_refills import add_refill_tasks, refill_problems
from diegod.raftbbs.api.resources.volume_repositories import add_backup_plan
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.status.replicas import complete_replicas
from diegod.v1 import volume_pb2 as api
from diegod.v1.record_pb2 import Cell, PlacementNeeds, Task, Volume

_SERVICE = "diegod.v1.VolumeService"
_USERS_MAX = 100  # the maximum number of workloads listed for one volume
_OPTIONS_MAX, _OPTION_CHARACTERS_MAX = 32, 1024
_ASIDE_ID_CHARACTERS_MAX = 256


class VolumeService:
    def __init__(
        self,
        handle: MemberHandle,
        dialer: Dialer | None = None,
        wall: Callable[[], float] = lambda: 0.0,
    ) -> None:
        """`dialer`: queries cells for the progress of moves and the lag of replicas."""
        self._handle = handle
        self._dialer = dialer
        self._wall = wall

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Create": self.create,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Remove": self.remove,
            f"{_SERVICE}/Move": self.move,
            f"{_SERVICE}/GiveUpFolder": self.give_up_folder,
            f"{_SERVICE}/Recover": self.recover,
            f"{_SERVICE}/Update": self.update,
            f"{_SERVICE}/AcceptLoss": self.accept_loss,
            f"{_SERVICE}/Discard": self.discard,
        }

    async def create(
        self, request: api.CreateVolumeRequest, caller: Principal
    ) -> api.CreateVolumeReply:
        if problems := _problems(request):
            raise invalid(problems)
        volume = Volume(
            name=request.name,
            domain=request.domain or DEFAULT_DOMAIN,
            size_mb=request.size_mb,
            cell_id=request.cell_id,
            driver=request.driver,
            driver_options=request.driver_options,
            origin=request.origin,
            placed_with=request.placed_with,
            replicas=request.replicas,
            max_loss_ms=request.max_loss_ms,
            disposable=self._is_preview(caller),
        )
        if volume.driver or volume.driver_options:
            await self._handle.read(stale=False)
            async with self._handle.snapshot() as state:
                resolve_driver(state, volume)
        await admit_creation(self._handle, volume)
        command = c.Command(create_volume=c.CreateVolume(volume=volume))
        outcome = await self._handle.write(caller, request, command)
        return api.CreateVolumeReply(volume=outcome.volume)

    def _is_preview(self, caller: Principal) -> bool:
        if isinstance(caller, StepCaller):
            return caller.is_preview
        with self._handle.state() as state:
            scope = deployment_scope(state, caller)
        return scope is not None and scope.is_preview

    async def list(
        self, request: api.ListVolumesRequest, caller: Principal
    ) -> api.ListVolumesReply:
        await self._handle.read(request.stale)
        async with self._handle.snapshot() as state:
            found = (await volume_statuses(state, with_users=caller.role is not Role.CELL)).values()
            add_backup_plan(state, found, self._wall())
            if request.with_databases:
                add_key_backups(state, found)
            if caller.role is Role.CELL:
                _add_cell_addresses(state, found)
                add_refill_tasks(state, found, caller.id)
            revision = state.counters().revision
            deleted = all_deleted(state) if request.with_deleted else ()
        if self._dialer is not None and (request.with_moves or request.with_lag):
            await asyncio.gather(
                add_progress(self._handle, self._dialer, found if request.with_moves else ()),
                add_lag(self._handle, self._dialer, found if request.with_lag else ()),
            )
        if self._dialer is not None and request.with_databases:
            await add_databases(self._handle, self._dialer, found, self._wall())
        return api.ListVolumesReply(volumes=found, revision=revision, deleted=deleted)

    async def remove(
        self, request: api.RemoveVolumeRequest, caller: Principal
    ) -> api.RemoveVolumeReply:
        """Remove a volume. A volume that is in use is rejected, unless its data is lost."""
        await self._handle.read(stale=False)
        async with self._handle.snapshot() as state:
            status = (await volume_statuses(state, request.name)).get(request.name)
            is_shared = status is not None and status.volume.shared
            removed_by = remover(state, status.volume) if status and is_shared else ""
            is_lost = status is not None and _is_lost(state, status)
        if status is not None and not (request.accept_loss and is_lost):
            _require_unused(status)
        remove = c.RemoveVolume(
            name=request.name, accept_loss=request.accept_loss, removed_by=removed_by
        )
        outcome = await self._handle.write(caller, request, c.Command(remove_volume=remove))
        # After a retry, the name can belong to a newer volume, whose backups must continue.
        if request.accept_loss and status and status.volume.volume_id == outcome.volume.volume_id:
            await stop_backups(self._handle, caller, status.volume)
        return api.RemoveVolumeReply(revision=outcome.revision)

    async def move(self, request: api.MoveVolumeRequest, caller: Principal) -> api.MoveVolumeReply:
        move = c.MoveVolume(name=request.name, index=request.index, cell_id=request.cell_id)
        move.stop_instances = request.stop_instances
        outcome = await self._handle.write(caller, request, c.Command(move_volume=move))
        return api.MoveVolumeReply(volume=outcome.volume)

    async def give_up_folder(
        self, request: api.GiveUpVolumeFolderRequest, caller: Principal
    ) -> api.GiveUpVolumeFolderReply:
        give_up = c.GiveUpVolumeFolder(name=request.name, index=request.index)
        command = c.Command(give_up_volume_folder=give_up)
        outcome = await self._handle.write(caller, request, command)
        await stop_backups(self._handle, caller, outcome.volume, request.index)
        return api.GiveUpVolumeFolderReply(volume=outcome.volume)

    async def recover(
        self, request: api.RecoverVolumeRequest, caller: Principal
    ) -> api.RecoverVolumeReply:
        if problems := list(refill_problems(request.refill)):
            raise invalid(problems)
        recover = c.RecoverVolume(name=request.name, index=request.index, refill=request.refill)
        outcome = await self._handle.write(caller, request, c.Command(recover_volume=recover))
        return api.RecoverVolumeReply(volume=outcome.volume)

    async def update(
        self, request: api.UpdateVolumeRequest, caller: Principal
    ) -> api.UpdateVolumeReply:
        problems = [*rules.guid("name", request.name)]
        problems += option_problems(request.size_mb, request.replicas, request.max_loss_ms)
        if request.replicated_by:
            problems += rules.guid("replicated_by", request.replicated_by)
        if problems:
            raise invalid(problems)
        await admit_update(self._handle, request.name, request.replicas, request.size_mb)
        if self._dialer is not None and request.size_mb:
            await admit_growth(self._handle, self._dialer, request.name, request.size_mb)
        update = c.UpdateVolume(
            name=request.name,
            size_mb=request.size_mb,
            replicas=request.replicas,
            max_loss_ms=request.max_loss_ms,
            replicated_by=request.replicated_by,
        )
        outcome = await self._handle.write(caller, request, c.Command(update_volume=update))
        return api.UpdateVolumeReply(volume=outcome.volume)

    async def accept_loss(
        self, request: api.AcceptVolumeLossRequest, caller: Principal
    ) -> api.AcceptVolumeLossReply:
        if not request.loss_ms:
            raise invalid(
                [Problem("loss_ms", "is required: use that of the newest replica's offer")]
            )
        accept = c.AcceptVolumeLoss(name=request.name, index=request.index, loss_ms=request.loss_ms)
        outcome = await self._handle.write(caller, request, c.Command(accept_volume_loss=accept))
        return api.AcceptVolumeLossReply(volume=outcome.volume)

    async def discard(
        self, request: api.DiscardSetAsideRequest, caller: Principal
    ) -> api.DiscardSetAsideReply:
        if not 0 < len(request.id) <= _ASIDE_ID_CHARACTERS_MAX:
            raise invalid([Problem("id", "must be the id of an entry of the volume's set_aside")])
        discard = c.DiscardSetAside(name=request.name, id=request.id)
        outcome = await self._handle.write(caller, request, c.Command(discard_set_aside=discard))
        return api.DiscardSetAsideReply(volume=outcome.volume)


def _add_cell_addresses(state: StateView, statuses: Iterable[api.VolumeStatus]) -> None:
    for status in statuses:
        for folder in status.volume.folders:
            if folder.moving_to and (cell := state.cell(folder.cell_id)) is not None:
                status.cell_addresses[folder.cell_id] = cell.address


def _problems(request: api.CreateVolumeRequest) -> list[Problem]:
    return [
        *rules.guid("name", request.name),
        *rules.domain("domain", request.domain),
        *rules.between("size_mb", request.size_mb, 1, DISK_MB_MAX),
        *option_problems(0, request.replicas, request.max_loss_ms),
        *rules.domain("cell_id", request.cell_id),
        *rules.plugin_name("driver", request.driver),
        *_option_problems(request.driver_options),
        *_origin_problems(request.origin),
        *(rules.guid("placed_with", request.placed_with) if request.placed_with else ()),
    ]


def _origin_problems(origin: int) -> Iterator[Problem]:
    if origin not in Volume.Origin.values():
        yield Problem("origin", f"{origin} is not one of {', '.join(Volume.Origin.keys())}")


def _option_problems(options: Mapping[str, str]) -> Iterator[Problem]:
    if len(options) > _OPTIONS_MAX:
        yield Problem("driver_options", f"has {len(options)} entries; the limit is {_OPTIONS_MAX}")
    for name, value in options.items():
        if len(name) + len(value) > _OPTION_CHARACTERS_MAX:
            yield Problem(
                f"driver_options.{name[:64]}", f"is longer than {_OPTION_CHARACTERS_MAX} characters"
            )


def _is_lost(state: StateView, status: api.VolumeStatus) -> bool:
    """Whether the volume is being removed, or no present cell has any of its data."""
    volume = status.volume
    replicas = (each for folder in volume.folders for each in complete_replicas(folder))
    has_data = intact_directories(status) or any(
        _is_present(state.cell(r.cell_id)) for r in replicas
    )
    return volume.removing or (bool(volume.folders) and not has_data)


def _require_unused(status: api.VolumeStatus) -> None:
    users = [*(f"LRP {name}" for name in status.lrps), *(f"task {name}" for name in status.tasks)]
    if users:
        others = f" and {len(users) - 1} more" if len(users) > 1 else ""
        raise DomainError(
            Reason.RESOURCE_CONFLICT, f"volume {status.volume.name} is in use by {users[0]}{others}"
        )


def volume_status(state: StateView, volume: Volume) -> api.VolumeStatus:
    """Return a volume with its absent cells, but without its users."""
    absent = _absent(state, volume)
    missing = (each for each in absent if not _is_present(state.cell(each)))
    return api.VolumeStatus(volume=volume, absent_cells=absent, missing_cells=missing)


async def volume_statuses(
    state: StateView, name: str = "", *, with_users: bool = True
) -> Mapping[str, api.VolumeStatus]:
    """Return all volumes, or the named one. Finding their users reads every LRP and task."""
    volumes = [state.volume(name)] if name else state.scan(Volume)
    statuses = {each.name: volume_status(state, each) for each in volumes if each is not None}
    if not (statuses and with_users):
        return statuses
    async for _, lrp in unhurried(state.tables.desired_lrps.scan(state.transaction)):
        if not lrp.removing:
            both = (*_used(statuses, lrp.needs), *_used(statuses, lrp.waiting.desired.needs))
            for status in {each.volume.name: each for each in both}.values():
                status.lrps.append(lrp.process_guid)
    async for _, task in unhurried(state.tables.tasks.scan(state.transaction)):
        if task.state in (Task.PENDING, Task.RUNNING):
            for status in _used(statuses, task.needs):
                status.tasks.append(task.task_guid)
    for status in statuses.values():
        del status.lrps[_USERS_MAX:], status.tasks[_USERS_MAX:]
    return statuses


def _used(
    statuses: Mapping[str, api.VolumeStatus], needs: PlacementNeeds
) -> Iterable[api.VolumeStatus]:
    """Return the volumes that a workload uses.

    A workload of another domain cannot mount a volume, so it does not block a removal or a restore.
    """
    domains = {use.volume: use.domain for use in needs.volumes if use.volume in statuses}
    return [
        statuses[name] for name, domain in domains.items() if statuses[name].volume.domain == domain
    ]


def _absent(state: StateView, volume: Volume) -> list[str]:
    if volume.shared:
        return []
    gone = (
        folder.cell_id
        for folder in volume.folders
        if folder.lost or not _is_present(state.cell(folder.cell_id))
    )
    return list(dict.fromkeys(gone))


def _is_present(cell: Cell | None) -> bool:
    return cell is not None and cell.state == Cell.PRESENT
