"""A cell's BBS client for volumes."""

from collections.abc import Callable, Collection, Sequence

from diegod.internal.v1.command_pb2 import (
    Command,
    DropVolumeFolder,
    Outcome,
    ReportLocalBackups,
    ReportRefill,
    ReportRepository,
    ReportVolumeBackup,
    TakeVolumeFolder,
    UseVolume,
)
from diegod.internal.v1.saved_files_pb2 import ListNextMountsRequest
from diegod.internal.v1.volume_backup_pb2 import (
    OpenVolumeRepositoryReply,
    OpenVolumeRepositoryRequest,
)
from diegod.internal.v1.volume_replication_pb2 import (
    ListReplicatedVolumesReply,
    ListReplicatedVolumesRequest,
)
from diegod.models.errors import DomainError, Reason
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods.internal import ReplicatedVolumeApi, SavedFilesApi, VolumeRepositoryApi
from diegod.rpc.methods.resources import VolumeApi
from diegod.rpc.polled_list import AGE_S_MAX, PolledList
from diegod.rpc.ring import RingClient
from diegod.v1.definition_pb2 import VolumeMount
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import ListVolumesReply, ListVolumesRequest, VolumeStatus

#: Longer than the interval at which the cell checks for moves, so other loops add no requests.
_RECENT_S = 3.0
#: A backup becomes due without a change of its volume.
_BACKUP_DELAY_S = 60.0


def _max_age_s(reply: ListVolumesReply) -> float:
    """Return how long the statuses may be cached.

    The BBS reports the task of a refill only to its cell, and the task is not in the version.
    """
    if any(each.refill_tasks for each in reply.volumes):
        return 0.0
    return _BACKUP_DELAY_S if reply.volumes else AGE_S_MAX


class VolumesOfBbs:
    """Implements `cellruntime.volumes.manager.VolumeRecords`."""

    def __init__(
        self, client: ClusterClient, bbs: RingClient, incarnation: Callable[[], int]
    ) -> None:
        """`incarnation` returns the incarnation under which this cell is registered."""
        self._client = client
        self._bbs = bbs
        self._incarnation = incarnation
        self._statuses = PolledList(self._read_statuses, lambda: bbs.versions.volumes, _max_age_s)

    async def use(
        self,
        name: str,
        index: int,
        work_domain: str,
        folder_id: str,
        *,
        lost: bool = False,
        begun: bool = False,
    ) -> Volume:
        use = UseVolume(
            name=name,
            index=index,
            work_domain=work_domain,
            folder_id=folder_id,
            lost=lost,
            begun=begun,
        )
        cause = "the volume's data is missing" if lost else "a container mounts the volume"
        command = Command(cause=cause, use_volume=use)
        return (await self.submit(command)).volume

    async def report_size(self, name: str, index: int, folder_id: str, used_mb: int) -> None:
        use = UseVolume(name=name, index=index, folder_id=folder_id, used_mb=used_mb)
        await self.submit(Command(cause=f"the volume uses {used_mb} MB", use_volume=use))

    async def list(self) -> Sequence[Volume]:
        return [status.volume for status in await self.statuses()]

    async def listing(self) -> ListVolumesReply:
        return await self._statuses.read()

    async def report_removed(self, name: str, folder_id: str) -> None:
        drop = DropVolumeFolder(name=name, folder_id=folder_id)
        await self.submit(Command(cause="the volume's data was deleted", drop_volume_folder=drop))

    async def statuses(self) -> Sequence[VolumeStatus]:
        return (await self.listing()).volumes

    async def polled_statuses(self) -> Sequence[VolumeStatus]:
        return (await self._statuses.poll()).volumes

    async def recent_statuses(self) -> Sequence[VolumeStatus]:
        return (await self._statuses.poll(_RECENT_S)).volumes

    async def _read_statuses(self) -> ListVolumesReply:
        return await VolumeApi.LIST.call(self._client, ListVolumesRequest(with_deleted=True))

    async def list_replicated(self, names: Collection[str]) -> ListReplicatedVolumesReply:
        request = ListReplicatedVolumesRequest(names=names)
        return await ReplicatedVolumeApi.LIST.call(self._client, request)

    async def next_mounts(self, instance_guid: str) -> Sequence[VolumeMount]:
        request = ListNextMountsRequest(instance_guid=instance_guid)
        try:
            return (await SavedFilesApi.LIST_NEXT_MOUNTS.call(self._client, request)).mounts
        except DomainError as error:
            if error.reason is Reason.UNIMPLEMENTED:  # For 0.6 only: its members lack the method
                return ()
            raise

    async def open_repository(
        self, request: OpenVolumeRepositoryRequest
    ) -> OpenVolumeRepositoryReply:
        return await VolumeRepositoryApi.OPEN.call(self._client, request)

    async def report_refill(self, report: ReportRefill) -> None:
        cause = "the refill failed" if report.problem else "this cell has the volume's data"
        await self.submit(Command(cause=cause, report_refill=report))

    async def report_backup(self, report: ReportVolumeBackup) -> None:
        cause = "the backup failed" if report.backup.problem else "the volume was backed up"
        await self.submit(Command(cause=cause, report_volume_backup=report))

    async def report_local_backups(self, report: ReportLocalBackups) -> None:
        await self.submit(Command(cause="its local backups changed", report_local_backups=report))

    async def report_repository(self, report: ReportRepository) -> None:
        await self.submit(Command(cause="the repository was checked", report_repository=report))

    async def take(self, take: TakeVolumeFolder) -> None:
        cause = take.problem or "the volume's data was copied to this cell"
        await self.submit(Command(cause=cause, take_volume_folder=take))

    async def submit(self, command: Command) -> Outcome:
        command.cell_incarnation = self._incarnation()
        try:
            (outcome,) = await self._bbs.submit([command])
        finally:
            self._statuses.invalidate()
        if outcome.reason:
            raise DomainError(Reason(outcome.reason), outcome.message)
        return outcome
