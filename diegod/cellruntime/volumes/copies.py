"""Moves volumes between cells: receives a volume's data from another cell, or sends it to one.

    data on the old cell -> tar stream and digest -> data on the new cell -> the BBS records it

The volume stays on the old cell until the last step; then the old cell deletes its copy. No
container starts with the volume during a move (`raftbbs.core.resources.volumes`), and the data is
not read while a container can write to it. An interrupted copy resumes (`archive.py`), unless the
receiving cell's agent restarts. Replicated volumes move differently (`replication/handover.py`).
"""

import asyncio
import hashlib
import shutil
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Iterable, Mapping
from contextlib import aclosing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Self

import structlog

from diegod.cellruntime.interfaces import RunBlocking
from diegod.cellruntime.volumes.archive import CopyError, Extraction, pack, packed_bytes
from diegod.cellruntime.volumes.manager import CellVolumes, VolumeRecords, takeover_command
from diegod.cellruntime.volumes.markers import Marker
from diegod.cellruntime.volumes.users import DirectoryKey
from diegod.contracts.backend import BackendError
from diegod.internal.v1.volume_copy_pb2 import (
    GetCopyProgressReply,
    GetCopyProgressRequest,
    ReadVolumeReply,
    ReadVolumeRequest,
)
from diegod.models.errors import DomainError, Reason
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import VolumeCopyApi
from diegod.security.identity import Principal
from diegod.v1.record_pb2 import Volume, VolumeFolder

READ = "diegod.internal.v1.VolumeCopyService/Read"
GET_PROGRESS = "diegod.internal.v1.VolumeCopyService/GetProgress"
_CHECK_EVERY_S = 2.0
_NEW = "data.new"

_log = structlog.get_logger("volumes")


@dataclass(frozen=True)
class _Move:
    name: str
    index: int
    revision: int  # the revision that requested the move

    @classmethod
    def of(cls, volume: Volume, folder: VolumeFolder) -> Self:
        return cls(volume.name, folder.index, folder.move)


@dataclass
class _Copy:
    extraction: Extraction
    total_bytes: int = 0  # 0: the other cell does not report it


class VolumeCopies:
    def __init__(
        self,
        cell_id: str,
        volumes: CellVolumes,
        records: VolumeRecords,
        dialer: Dialer,
        in_use: Callable[[], Mapping[DirectoryKey, Collection[str]] | None],
        run_blocking: RunBlocking,
    ) -> None:
        """`in_use`: returns the containers that mount each directory. None: not known yet."""
        self._cell_id = cell_id
        self._volumes = volumes
        self._records = records
        self._dialer = dialer
        self._in_use = in_use
        self._run_blocking = run_blocking
        self._copies: dict[_Move, _Copy] = {}  # in progress, or waiting to be resumed

    def handlers(self) -> dict[str, Callable[..., Any]]:
        return {READ: self.read, GET_PROGRESS: self.get_progress}

    # Sending.

    async def read(
        self, request: ReadVolumeRequest, caller: Principal
    ) -> AsyncIterator[ReadVolumeReply]:
        data = await self._authorized_directory(caller.id, request)
        await self._volumes.set_sent(request.folder_id, is_sent=True)
        try:
            async with aclosing(_replies(data, request)) as replies:
                async for reply in replies:
                    yield reply
        except CopyError as error:
            raise DomainError(Reason.RESOURCE_CONFLICT, str(error)) from None

    async def _authorized_directory(self, cell_id: str, request: ReadVolumeRequest) -> Path:
        volumes = {volume.name: volume for volume in await self._records.list()}
        volume = volumes.get(request.name, Volume())
        folder = next((f for f in volume.folders if f.folder_id == request.folder_id), None)
        if not cell_id or folder is None or folder.moving_to != cell_id:
            raise DomainError(
                Reason.PERMISSION_DENIED,
                f"volume {request.name} is not being moved to cell {cell_id}",
            )
        used = self._in_use()
        if used is None:
            raise DomainError(Reason.UNAVAILABLE, f"cell {self._cell_id} is still starting")
        if users := sorted(used.get((request.name, folder.index), ())):
            raise DomainError(
                Reason.RESOURCE_CONFLICT, f"container {users[0]} is still using the volume"
            )
        try:
            data = await self._volumes.data_of(request.folder_id)
        except BackendError as error:
            raise DomainError(Reason.UNAVAILABLE, str(error)) from None
        if data is None:
            raise DomainError(
                Reason.RESOURCE_NOT_FOUND, f"the volume's data is missing on cell {self._cell_id}"
            )
        return data

    # Receiving.

    async def get_progress(
        self, request: GetCopyProgressRequest, caller: Principal
    ) -> GetCopyProgressReply:
        reply = GetCopyProgressReply()
        for move, copy in self._copies.items():
            reply.copies.add(
                name=move.name,
                index=move.index,
                move=move.revision,
                bytes_done=copy.extraction.received_bytes,
                bytes_total=copy.total_bytes,
            )
        return reply

    async def keep(self) -> None:
        """Polls the BBS for moves to this cell and performs them, until cancelled."""
        try:
            while True:
                await asyncio.sleep(_CHECK_EVERY_S)
                try:
                    await self.check()
                except DomainError as error:
                    _log.info("volumes.check_failed", why=error.message)
        finally:
            await self.close()

    async def close(self) -> None:
        """Discard the partial copies that are waiting to be resumed."""
        for move in list(self._copies):
            await self._drop(move)

    async def check(self) -> None:
        statuses = await self._records.polled_statuses()
        for move in self._copies.keys() - self._moves(each.volume for each in statuses):
            await self._drop(move)
        for status in statuses:
            for folder in status.volume.folders:
                if folder.moving_to == self._cell_id and not folder.replication.active:
                    address = status.cell_addresses[folder.cell_id]
                    await self._copy_until_cancelled(status.volume, folder, address)

    def _moves(self, volumes: Iterable[Volume]) -> set[_Move]:
        """Return the moves to this cell."""
        return {
            _Move.of(volume, folder)
            for volume in volumes
            for folder in volume.folders
            if folder.moving_to == self._cell_id and not volume.removing
        }

    async def _copy_until_cancelled(
        self, volume: Volume, folder: VolumeFolder, address: str
    ) -> None:
        """Copy the directory unless its move is cancelled.

        A copy may take hours, and the user may cancel the move meanwhile.
        """
        move = _Move.of(volume, folder)
        taking = asyncio.create_task(self._copy(volume, folder, address))
        try:
            while not (await asyncio.wait([taking], timeout=_CHECK_EVERY_S))[0]:
                with suppress(DomainError):  # the copy continues while the BBS is unreachable
                    is_wanted = move in self._moves(await self._records.list())
                    if not is_wanted and move in self._copies:
                        return
            taking.result()
        finally:
            taking.cancel()
            await asyncio.gather(taking, return_exceptions=True)

    async def _copy(self, volume: Volume, folder: VolumeFolder, address: str) -> None:
        marker = Marker.of(volume, folder.index, folder.folder_id, folder.move)
        try:
            folder_id, place, is_here = await self._volumes.copy_of(marker)
        except BackendError as error:
            take = takeover_command("", marker)
            take.problem = str(error)
            await self._records.take(take)
            return
        take, move = takeover_command(folder_id, marker), _Move.of(volume, folder)
        if not is_here:
            try:
                await self._receive(move, folder.folder_id, address, place / _NEW)
                await self._drop(move)
                await self._volumes.keep_copy(folder_id, marker, place / _NEW)
            except DomainError as error:  # the next attempt resumes the copy
                take.problem = f"cell {folder.cell_id}: {error.message}"
            except (CopyError, OSError) as error:
                await self._drop(move)
                take.problem = str(error)
        await self._records.take(take)
        if not take.problem:
            _log.info("volume.copied", volume=volume.name, folder=folder_id)

    async def _receive(self, move: _Move, folder_id: str, address: str, into: Path) -> None:
        """Raises DomainError if the stream breaks, and CopyError if the copy must start again."""
        request = ReadVolumeRequest(name=move.name, folder_id=folder_id)
        if copy := self._copies.get(move):
            request.offset = copy.extraction.received_bytes
            request.digest = copy.extraction.digest
        replies = self._dialer.stream(address, VolumeCopyApi.READ, request, None)
        first = await anext(replies, ReadVolumeReply())
        if copy is None or not first.resumes:
            if request.offset:  # the data has changed, or the other cell can't resume
                _log.warning("volume.copy_restarted", volume=move.name, lost_bytes=request.offset)
            await self._drop(move)
            await self._run_blocking(partial(_recreate, into))
            copy = self._copies[move] = _Copy(await Extraction.start(into))
        copy.total_bytes, digest = first.total_bytes, b""
        await copy.extraction.add(first.data)
        async for reply in replies:
            await copy.extraction.add(reply.data)
            digest = reply.digest
        if not digest:
            raise DomainError(
                Reason.UNAVAILABLE, "the connection closed before all data was received"
            )
        await copy.extraction.finish(digest)

    async def _drop(self, move: _Move) -> None:
        if copy := self._copies.pop(move, None):
            await copy.extraction.close()


async def _replies(data: Path, request: ReadVolumeRequest) -> AsyncGenerator[ReadVolumeReply, None]:
    """Stream the data from `request.offset`, or from the start if the receiver's bytes differ."""
    total_bytes = await packed_bytes(data)
    for offset in (request.offset, 0):
        digest = hashlib.sha256()
        async with aclosing(pack(data)) as pieces:
            left, rest = offset, b""
            while left and (piece := await anext(pieces, b"")):
                skipped, rest = piece[:left], piece[left:]
                digest.update(skipped)
                left -= len(skipped)
            if offset and digest.digest() != request.digest:
                continue
            digest.update(rest)
            yield ReadVolumeReply(data=rest, resumes=offset > 0, total_bytes=total_bytes)
            async for piece in pieces:
                digest.update(piece)
                yield ReadVolumeReply(data=piece)
        yield ReadVolumeReply(digest=digest.digest())
        return


def _recreate(folder: Path) -> None:
    """Creates the directory empty, removing whatever an earlier attempt left."""
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(mode=0o700)
