"""Volumes: persistent data that outlives containers."""

from collections.abc import Mapping, Sequence

from diegod.client.interfaces import Cluster
from diegod.rpc.methods.resources import VolumeApi
from diegod.v1 import record_pb2, volume_pb2
from diegod.world import Ids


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
        replicas: int = 0,
        max_loss_ms: int = 0,
        cause: str = "",
    ) -> record_pb2.Volume:
        """Create a volume and return it. Creating an identical volume again is not an error.

        `cell_id` selects the cell that stores it; by default its first use decides. `driver`
        selects a volume driver; by default the data is stored in a directory on the cell. `origin`
        records why the volume exists; it replaces the origin NAMED of an existing volume.
        `placed_with` names a volume that belongs on the same cell, also for an existing volume.

        `replicas` is the number of copies, including the primary. With 2 or more, `size_mb` is
        enforced, and the volume fails over automatically if it would lose at most `max_loss_ms`
        of writes (default: 30 s).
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
            replicas=replicas,
            max_loss_ms=max_loss_ms,
        )
        reply = await VolumeApi.CREATE.call(self._cluster, request, self._timeout_s)
        return reply.volume

    async def update(
        self,
        name: str,
        *,
        size_mb: int = 0,
        replicas: int = 0,
        max_loss_ms: int = 0,
        replicated_by: str = "",
        cause: str = "",
    ) -> record_pb2.Volume:
        """Change the options that are not 0, and return the volume.

        Adding replicas to a plain volume starts a conversion, which restarts its instances. When
        it has finished, each directory has `replication.active` or `replication.problem`.
        """
        request = volume_pb2.UpdateVolumeRequest(
            request_id=self._ids.new_id(),
            name=name,
            size_mb=size_mb,
            replicas=replicas,
            max_loss_ms=max_loss_ms,
            replicated_by=replicated_by,
            cause=cause,
        )
        reply = await VolumeApi.UPDATE.call(self._cluster, request, self._timeout_s)
        return reply.volume

    async def accept_loss(
        self, name: str, loss_ms: int, *, index: int = 0, cause: str = ""
    ) -> record_pb2.Volume:
        """Let a waiting failover lose up to `loss_ms` of writes, and return the volume.

        The `offer` of each replica has the loss that its promotion could cause.
        """
        request = volume_pb2.AcceptVolumeLossRequest(
            request_id=self._ids.new_id(), name=name, index=index, loss_ms=loss_ms, cause=cause
        )
        reply = await VolumeApi.ACCEPT_LOSS.call(self._cluster, request, self._timeout_s)
        return reply.volume

    async def discard(self, name: str, aside_id: str, *, cause: str = "") -> record_pb2.Volume:
        """Request the deletion of one entry of the volume's `set_aside`, and return the volume."""
        request = volume_pb2.DiscardSetAsideRequest(
            request_id=self._ids.new_id(), name=name, id=aside_id, cause=cause
        )
        reply = await VolumeApi.DISCARD.call(self._cluster, request, self._timeout_s)
        return reply.volume

    async def list(
        self, *, with_moves: bool = False, with_lag: bool = False, with_databases: bool = False
    ) -> list[volume_pb2.VolumeStatus]:
        """Return all volumes and the workloads that use them, from one revision.

        With `with_moves`, include the copy progress of volumes that are being moved. With
        `with_lag`, include the lag of replicas. With `with_databases`, include the state of
        database servers.
        """
        reply = await VolumeApi.LIST.call(
            self._cluster,
            volume_pb2.ListVolumesRequest(
                with_moves=with_moves, with_lag=with_lag, with_databases=with_databases
            ),
            self._timeout_s,
        )
        return list(reply.volumes)

    async def move(
        self,
        name: str,
        cell_id: str,
        *,
        index: int = 0,
        stop_instances: bool = False,
        cause: str = "",
    ) -> record_pb2.Volume:
        """Request a move to another cell, and return the volume.

        The target cell copies the data once no container uses it. Until then the volume stays where
        it is. A replicated volume is copied while it is in use, and its instances then restart on
        the target. `index` selects one directory of a per-instance volume.

        With `stop_instances`, the brain stops the instances of a plain volume until the move ends.
        The directory then has `replication.quiescing`.
        """
        request = volume_pb2.MoveVolumeRequest(
            request_id=self._ids.new_id(), name=name, index=index, cell_id=cell_id, cause=cause
        )
        request.stop_instances = stop_instances
        reply = await VolumeApi.MOVE.call(self._cluster, request, self._timeout_s)
        return reply.volume

    async def remove(self, name: str, *, accept_loss: bool = False, cause: str = "") -> int:
        """Remove a volume, and set its data aside for a week. Return the revision of the removal.

        With `accept_loss`, abandon any data that is on missing cells.
        """
        request = volume_pb2.RemoveVolumeRequest(
            request_id=self._ids.new_id(), name=name, accept_loss=accept_loss, cause=cause
        )
        reply = await VolumeApi.REMOVE.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def deleted(self) -> Sequence[volume_pb2.DeletedData]:
        """Return the removed and replaced data of the last week, oldest first."""
        request = volume_pb2.ListVolumesRequest(with_deleted=True)
        return (await VolumeApi.LIST.call(self._cluster, request, self._timeout_s)).deleted

    async def undelete(
        self, deleted: volume_pb2.DeletedData, *, new_name: str = "", cause: str = ""
    ) -> record_pb2.Volume:
        """Bring back an entry of `deleted()`, and return its volume."""
        request = volume_pb2.UndeleteVolumeRequest(
            request_id=self._ids.new_id(),
            cause=cause,
            domain=deleted.volume.domain,
            deleted_name=deleted.volume.name,
            id=deleted.id,
            new_name=new_name,
        )
        return (await VolumeApi.UNDELETE.call(self._cluster, request, self._timeout_s)).volume

    async def purge(self, deleted: volume_pb2.DeletedData, *, cause: str = "") -> None:
        """Delete an entry of `deleted()` permanently. Only an admin may."""
        request = volume_pb2.PurgeDeletedDataRequest(
            request_id=self._ids.new_id(), cause=cause, name=deleted.volume.name, id=deleted.id
        )
        await VolumeApi.PURGE.call(self._cluster, request, self._timeout_s)

    async def abandon_directory(
        self, name: str, index: int, *, cause: str = ""
    ) -> record_pb2.Volume:
        """Abandon one instance's directory that is lost or on a missing cell. Return the volume.

        The volume's other directories are not affected.
        """
        request = volume_pb2.GiveUpVolumeFolderRequest(
            request_id=self._ids.new_id(), name=name, index=index, cause=cause
        )
        reply = await VolumeApi.GIVE_UP_FOLDER.call(self._cluster, request, self._timeout_s)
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
        reply = await VolumeApi.RECOVER.call(self._cluster, request, self._timeout_s)
        return reply.volume

    async def backups(self, name: str, *, index: int = 0) -> Sequence[volume_pb2.VolumeBackup]:
        """Return the off-site backups of one directory, oldest first."""
        request = volume_pb2.ListVolumeBackupsRequest(name=name, index=index)
        replies = VolumeApi.LIST_BACKUPS.stream(self._cluster, request)
        return [backup async for reply in replies for backup in reply.backups]

    async def all_backups(
        self, name: str, *, index: int = 0, only_local: bool = False
    ) -> volume_pb2.ListVolumeBackupsReply:
        """Return the local and the off-site `backups` of one directory, oldest first.

        A local backup has a `cell_id`. `problems` names the repositories that could not be read.
        """
        request = volume_pb2.ListVolumeBackupsRequest(
            name=name, index=index, with_local=True, only_local=only_local
        )
        found = volume_pb2.ListVolumeBackupsReply()
        async for reply in VolumeApi.LIST_BACKUPS.stream(self._cluster, request):
            found.MergeFrom(reply)
        return found

    async def back_up(self, name: str, *, index: int = 0) -> volume_pb2.VolumeBackup:
        """Take a local backup of one directory, and return it. Thinning spares it for a week.

        If the files have not changed since the newest backup, return that one.
        """
        request = volume_pb2.BackUpVolumeRequest(name=name, index=index)
        (backup,) = [each async for each in VolumeApi.BACK_UP.stream(self._cluster, request)]
        return backup
