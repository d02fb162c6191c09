"""DiskService on a member: calls each cell, and applies the caller's permissions."""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from diegod.internal.v1.cell_disk_pb2 import CellDiskRequest
from diegod.internal.v1.command_pb2 import Command, PurgeDeletedData, RemoveImage
from diegod.models.errors import DomainError, Problem, Reason
from diegod.raftbbs.api.auth.permissions import require_admin
from diegod.raftbbs.api.member_handle import ADDITIONAL_WRITE, MemberHandle, invalid
from diegod.raftbbs.api.resources.deleted_data import all_deleted
from diegod.raftbbs.api.resources.unused_images import prunable_images
from diegod.raftbbs.api.resources.volumes import volume_statuses
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods import method
from diegod.security.identity import Principal
from diegod.v1 import disk_pb2 as api
from diegod.v1.disk_pb2 import DiskPart
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import Cell
from diegod.v1.user_pb2 import User
from diegod.v1.volume_pb2 import VolumeStatus

_SERVICE = "diegod.v1.DiskService"
_IMAGE_KINDS = {DiskPart.IMAGES, DiskPart.RELEASES}
#: A cell does not record which domain this data belongs to.
_SHARED_KINDS = {DiskPart.BUILD_CACHES, DiskPart.LOGS, DiskPart.SET_ASIDE_IMAGES}
_KINDS = {*_IMAGE_KINDS, *_SHARED_KINDS, DiskPart.SET_ASIDE_VOLUMES}
_REMOVALS_AT_ONCE = 100
_CELL_TIMEOUT_S = 150.0


class DiskService:
    def __init__(self, handle: MemberHandle, dialer: Dialer, wall: Callable[[], float]) -> None:
        self._handle = handle
        self._dialer = dialer
        self._wall = wall

    def handlers(self) -> Handlers:
        return {f"{_SERVICE}/Measure": self.measure, f"{_SERVICE}/Prune": self.prune}

    async def measure(
        self, request: api.MeasureDisksRequest, caller: Principal
    ) -> api.MeasureDisksReply:
        cells, user = await self._cells(request.cell_id), self._user(caller)
        async with self._handle.snapshot() as state:
            unused = await prunable_images(state, self._wall(), user.domains)
            volumes = await volume_statuses(state)
            domains = {each.id: each.volume.domain for each in all_deleted(state)}
            needed = {n for n, e in volumes.items() if e.lrps or e.tasks or e.absent_cells}
            schedules = state.tables.task_schedules.scan(state.transaction)
            tasks = (task for each in schedules for task in (each.task, *each.steps))
            needed.update(use.volume for task in tasks for use in task.needs.volumes)
        query = CellDiskRequest(domains=user.domains, unused_digests=[e.digest for e in unused])
        disks = await asyncio.gather(*(self._call(cell, "Measure", query) for cell in cells))
        for disk in disks:
            parts = _parts_for(user, disk.parts, volumes, needed, domains)
            del disk.parts[:]
            disk.parts.extend(parts)
        return api.MeasureDisksReply(cells=disks)

    async def prune(self, request: api.PruneDisksRequest, caller: Principal) -> api.PruneDisksReply:
        kinds = set(request.kinds)
        if not kinds or kinds - _KINDS:
            names = ", ".join(map(DiskPart.Kind.Name, sorted(_KINDS)))
            raise invalid([Problem("kinds", f"must be one or more of {names}")])
        cells, user = await self._cells(request.cell_id), self._user(caller)
        if user.domains and kinds & _SHARED_KINDS:
            raise DomainError(
                Reason.PERMISSION_DENIED,
                f"{user.name} is not allowed to delete the data of other domains: this requires "
                "an operator with access to all domains",
            )
        if DiskPart.SET_ASIDE_VOLUMES in kinds:
            with self._handle.state() as state:
                require_admin(state, caller, "purge deleted data")
        query = CellDiskRequest(domains=user.domains)
        if kinds & _IMAGE_KINDS:
            kinds |= _IMAGE_KINDS
            query.unused_digests.extend(await self._remove_records(request, caller, user.domains))
        query.kinds.extend(sorted(kinds))
        pruned = await asyncio.gather(*(self._call(cell, "Prune", query) for cell in cells))
        if DiskPart.SET_ASIDE_VOLUMES in kinds:  # the cells have measured it, and now delete it
            await self._purge(request, caller, {each.cell_id for each in pruned if not each.error})
        return api.PruneDisksReply(cells=pruned)

    async def _purge(
        self, request: api.PruneDisksRequest, caller: Principal, cell_ids: Collection[str]
    ) -> None:
        with self._handle.state() as state:
            deleted = all_deleted(state)
        for each in (x for x in deleted if any(copy.cell_id in cell_ids for copy in x.copies)):
            purge = Command(purge_deleted_data=PurgeDeletedData(name=each.volume.name, id=each.id))
            await self._handle.write(caller, request, purge, ADDITIONAL_WRITE)

    async def _remove_records(
        self, request: api.PruneDisksRequest, caller: Principal, domains: Collection[str]
    ) -> list[str]:
        """Remove image records, and return their digests."""

        async def remove(image: ImportedImage) -> None:
            removal = RemoveImage(digest=image.digest, stored_at=image.since)
            try:
                await self._handle.write(caller, request, Command(remove_image=removal))
                removed.append(image.digest)
            except DomainError as error:  # it was stored again, or is gone
                if error.reason not in (Reason.RESOURCE_CONFLICT, Reason.RESOURCE_NOT_FOUND):
                    raise

        removed: list[str] = []
        async with self._handle.snapshot() as state:
            unused = await prunable_images(state, self._wall(), domains)
        for first in range(0, len(unused), _REMOVALS_AT_ONCE):
            await asyncio.gather(*map(remove, unused[first : first + _REMOVALS_AT_ONCE]))
        return removed

    async def _cells(self, cell_id: str) -> Sequence[Cell]:
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            cells = [cell for cell in state.scan(Cell) if cell_id in ("", cell.cell_id)]
        if cell_id and not cells:
            why = f'cell "{cell_id}" not found. To list the cells: diegod cell ls'
            raise DomainError(Reason.RESOURCE_NOT_FOUND, why)
        return cells

    def _user(self, caller: Principal) -> User:
        """Return the calling user. In a cluster without users, every client is an admin."""
        with self._handle.state() as state:
            return state.user(caller.id) or User(role=User.ADMIN)

    async def _call(self, cell: Cell, verb: str, request: CellDiskRequest) -> Any:
        called = method(f"diegod.internal.v1.CellDiskService/{verb}")
        reply = called.reply(error="it is missing")
        try:
            if cell.state == Cell.PRESENT:
                reply = await self._dialer.call(cell.address, called, request, _CELL_TIMEOUT_S)
        except DomainError as error:
            reply.error = error.message
        reply.cell_id = cell.cell_id
        return reply


def _parts_for(
    user: User,
    parts: Sequence[DiskPart],
    volumes: Mapping[str, VolumeStatus],
    needed: Collection[str],
    deleted_domains: Mapping[int, str],
) -> list[DiskPart]:
    """Merge the volumes of other domains into unnamed parts, and set what the user can free."""
    shown: dict[bytes, DiskPart] = {}
    for part in parts:
        status = None if part.deleted_id else volumes.get(part.volume)
        domain = status.volume.domain if status else deleted_domains.get(part.deleted_id)
        is_own = not user.domains or domain in user.domains
        name = DiskPart(kind=part.kind)
        if is_own:
            name.volume, name.set_aside_id, name.path = part.volume, part.set_aside_id, part.path
            name.deleted_id = part.deleted_id
        total = shown.setdefault(name.SerializeToString(), name)
        total.size_bytes += part.size_bytes
        total.elsewhere_bytes += part.elsewhere_bytes
        least = User.ADMIN if part.deleted_id else User.OPERATOR
        if user.role >= least and (is_own or part.kind in _IMAGE_KINDS):
            is_unused = status is not None and part.volume not in needed
            total.reclaimable_bytes += part.size_bytes if is_unused else part.reclaimable_bytes
    return sorted(
        shown.values(), key=lambda e: (e.kind == DiskPart.OTHER, e.kind, not e.volume, e.volume)
    )
