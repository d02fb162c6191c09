"""Lists a volume's automatic backups, and requests a local one. The volume's cells do the work."""

import asyncio
from collections.abc import AsyncIterator

from diegod.internal.v1.volume_backup_pb2 import ListCellVolumeBackupsRequest as CellRequest
from diegod.models.definitions.features import LOCAL_BACKUPS
from diegod.models.definitions.volume_locations import directory_of, recover_command
from diegod.models.errors import DomainError, Reason
from diegod.models.timestamps import nanoseconds
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.resources.volume_coverage import cell_problem, local_exclusion
from diegod.raftbbs.api.resources.volume_repositories import cells_of
from diegod.raftbbs.core.cluster.backups import stored_backups
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.internal import VolumeBackupApi
from diegod.security.identity import Principal
from diegod.specs.volume_backups import name_of
from diegod.v1 import volume_pb2 as api
from diegod.v1.record_pb2 import Volume

_LIST_TIMEOUT_S, _LOCAL_TIMEOUT_S = 100.0, 10.0


class VolumeBackupLists:
    def __init__(self, handle: MemberHandle, dialer: Dialer | None) -> None:
        self._handle = handle
        self._dialer = dialer

    def handlers(self) -> Handlers:
        service = "diegod.v1.VolumeService"
        return {f"{service}/ListBackups": self.list_backups, f"{service}/BackUp": self.back_up}

    async def list_backups(
        self, request: api.ListVolumeBackupsRequest, caller: Principal
    ) -> AsyncIterator[api.ListVolumeBackupsReply]:
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            volume = _volume(state, request.name)
            is_set_up = bool(stored_backups(state).destination.address)
        if not (request.with_local or request.only_local):
            yield await self._offsite(volume, request.index)
            return
        cell_ids = {each.cell_id for each in volume.local_backups if each.index == request.index}
        cell_ids |= {each.cell_id for each in volume.folders if each.index == request.index}
        calls = [self._local(volume, request.index, each) for each in sorted(cell_ids)]
        if is_set_up and not request.only_local:
            calls.append(self._offsite(volume, request.index))
        reply = api.ListVolumeBackupsReply()
        for found in await asyncio.gather(*calls, return_exceptions=True):
            if isinstance(found, DomainError):
                reply.problems.append(found.message)
            elif isinstance(found, BaseException):
                raise found
            else:
                reply.MergeFrom(found)
        reply.backups.sort(key=lambda each: nanoseconds(each.taken_at))
        yield reply

    async def back_up(
        self, request: api.BackUpVolumeRequest, caller: Principal
    ) -> AsyncIterator[api.VolumeBackup]:
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            volume = _volume(state, request.name)
            folder = directory_of(volume, request.index)
            cell = state.cell(folder.cell_id) if folder else None
            why = local_exclusion(state, volume)
        if folder is None:
            why = why or "it has no data yet"
        elif problem := cell_problem(cell):
            why = why or f"its cell {folder.cell_id} {problem}"
        elif cell and LOCAL_BACKUPS not in cell.features:  # For 0.6 only
            why = why or f"its cell {cell.cell_id} has not been upgraded"
        if why or cell is None or self._dialer is None:
            name = name_of(volume.name, request.index)
            raise DomainError(
                Reason.RESOURCE_CONFLICT, f"volume {name} gets no local backup: {why}"
            )
        async for each in self._dialer.stream(cell.address, VolumeBackupApi.BACK_UP, request, None):
            yield each

    async def _local(self, volume: Volume, index: int, cell_id: str) -> api.ListVolumeBackupsReply:
        with self._handle.state() as state:
            cell = state.cell(cell_id)
        has_some = any(
            x.count for x in volume.local_backups if (x.cell_id, x.index) == (cell_id, index)
        )
        if has_some and (problem := cell_problem(cell)):
            raise DomainError(
                Reason.CELL_MISSING, f"cell {cell_id} has local backups, but {problem}"
            )
        if (
            cell is None
            or cell_problem(cell)
            or LOCAL_BACKUPS not in cell.features
            or not self._dialer
        ):
            return api.ListVolumeBackupsReply()
        query = CellRequest(domain=volume.domain, index=index, local_volume_id=volume.volume_id)
        return await self._dialer.call(cell.address, VolumeBackupApi.LIST, query, _LOCAL_TIMEOUT_S)

    async def _offsite(self, volume: Volume, index: int) -> api.ListVolumeBackupsReply:
        with self._handle.state() as state:
            cells = map(state.cell, sorted(cells_of(state, volume.domain)))
            cell = next((each for each in cells if not cell_problem(each)), None)
        if cell is None or self._dialer is None:
            raise DomainError(
                Reason.RESOURCE_CONFLICT,
                f"only a cell with a volume of domain {volume.domain} can read its backups, and "
                "none is available. To restore the newest backup first: "
                + recover_command(volume, index),
            )
        query = CellRequest(domain=volume.domain, name=volume.name, index=index)
        return await self._dialer.call(cell.address, VolumeBackupApi.LIST, query, _LIST_TIMEOUT_S)


def _volume(state: StateView, name: str) -> Volume:
    if (volume := state.volume(name)) is None:
        raise DomainError(Reason.RESOURCE_NOT_FOUND, f'volume "{name}" not found')
    return volume
