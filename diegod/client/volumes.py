"""Volumes: persistent data that outlives containers."""

from collections.abc import Mapping, Sequence
from typing import Any

from diegod.client.interfaces import Cluster
from diegod.v1 import record_pb2, volume_pb2
from diegod.world import Ids

_SERVICE = "diegod.v1.VolumeService"


class Volumes:
    """Volume operations, available as `Client.volumes`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def create(
        self,
        name: str,
        size_mb: int,
        *,
        cell_id: str = "",
        domain: str = "",
        driver: str = "",
        driver_options: Mapping[str, str] | None = None,
        origin: "record_pb2.Volume.Origin.ValueType" = record_pb2.Volume.NAMED,
        placed_with: str = "",
        cause: str = "",
    ) -> record_pb2.Volume:
        """Create a volume and return it. Creating an identical volume again is not an error.

        `cell_id` selects the cell that stores it; by default its first use decides. `driver`
        selects a volume driver; by default the data is stored in a directory on the cell. `origin`
        records why the volume exists; it replaces the origin NAMED of an existing volume.
        `placed_with` names a volume that belongs on the same cell, also for an existing volume.
        """
        request = volume_pb2.CreateVolumeRequest(
            request_id=self._ids.new_id(),
            name=name,
            domain=domain,
            size_mb=size_mb,
            cell_id=cell_id,
            cause=cause,
            driver=driver,
            driver_options=driver_options or {},
            origin=origin,
            placed_with=placed_with,
        )
        reply: volume_pb2.CreateVolumeReply = await self._call("Create", request)
        return reply.volume

    async def list(self, *, with_moves: bool = False) -> list[volume_pb2.VolumeStatus]:
        """Return all volumes and the workloads that use them, from one revision.

        With `with_moves`, include the copy progress of volumes that are being moved.
        """
        reply: volume_pb2.ListVolumesReply = await self._call(
            "List", volume_pb2.ListVolumesRequest(with_moves=with_moves)
        )
        return list(reply.volumes)

    async def move(
        self, name: str, cell_id: str, *, index: int = 0, cause: str = ""
    ) -> record_pb2.Volume:
        """Request a move to another cell, and return the volume.

        The target cell copies the data once no container uses it. Until then the volume stays where
        it is. `index` selects one directory of a per-instance volume.
        """
        request = volume_pb2.MoveVolumeRequest(
            request_id=self._ids.new_id(), name=name, index=index, cell_id=cell_id, cause=cause
        )
        reply: volume_pb2.MoveVolumeReply = await self._call("Move", request)
        return reply.volume

    async def remove(self, name: str, *, accept_loss: bool = False, cause: str = "") -> int:
        """Remove a volume and delete its data from its cells. Return the revision of the removal.

        With `accept_loss`, abandon any data that is on missing cells.
        """
        request = volume_pb2.RemoveVolumeRequest(
            request_id=self._ids.new_id(), name=name, accept_loss=accept_loss, cause=cause
        )
        reply: volume_pb2.RemoveVolumeReply = await self._call("Remove", request)
        return reply.revision

    async def abandon_directory(
        self, name: str, index: int, *, cause: str = ""
    ) -> record_pb2.Volume:
        """Abandon one instance's directory that is lost or on a missing cell. Return the volume.

        The volume's other directories are not affected.
        """
        request = volume_pb2.GiveUpVolumeFolderRequest(
            request_id=self._ids.new_id(), name=name, index=index, cause=cause
        )
        reply: volume_pb2.GiveUpVolumeFolderReply = await self._call("GiveUpFolder", request)
        return reply.volume

    async def recover(
        self,
        name: str,
        *,
        index: int = 0,
        refill: record_pb2.VolumeRefill | None = None,
        cause: str = "",
    ) -> record_pb2.Volume:
        """Request a refill of a lost directory from a backup, and return the volume.

        By default, the brain chooses a cell, which restores the newest off-site backup. The
        directory has the field `refill` until that has finished.
        """
        request = volume_pb2.RecoverVolumeRequest(
            request_id=self._ids.new_id(), name=name, index=index, refill=refill, cause=cause
        )
        reply: volume_pb2.RecoverVolumeReply = await self._call("Recover", request)
        return reply.volume

    async def backups(self, name: str, *, index: int = 0) -> Sequence[volume_pb2.VolumeBackup]:
        """Return the off-site backups of one directory, oldest first."""
        request = volume_pb2.ListVolumeBackupsRequest(name=name, index=index)
        replies = self._cluster.stream(f"{_SERVICE}/ListBackups", request)
        return [backup async for reply in replies for backup in reply.backups]

    give_up_folder = abandon_directory  # the former name

    async def _call(self, verb: str, request: Any) -> Any:
        return await self._cluster.call(f"{_SERVICE}/{verb}", request, self._timeout_s)
