"""The SDK's methods for the backups of volumes. Each does what its `diegod volume` command does."""

from datetime import datetime, timedelta

from diegod.deploy.lookup.workloads import caller_domain
from diegod.deploy.volumes.listing import (
    VolumeBackupSummary,
    back_up,
    checked_snapshot_id,
    list_backups,
)
from diegod.deploy.volumes.lookup import find
from diegod.deploy.volumes.recovery import RecoveryOptions, recover_volume
from diegod.deploy.volumes.restoring import RestoreOptions, VolumeRestore
from diegod.deploy.volumes.undeletion import undelete_volume
from diegod.sdk.connection import ProgramCaller
from diegod.sdk.definitions import restore_moment


class VolumeMethods:
    """The methods for volumes. Each raises `DomainError` on failure.

    `index` selects a directory of a per-instance volume. `repository` is the secret of a volume's
    own repository, and `folder` its host directory. Without them, the automatic backups are used.
    """

    _caller: ProgramCaller

    async def volume_backups(
        self, name: str, *, index: int = 0, repository: str = "", folder: str = ""
    ) -> list[VolumeBackupSummary]:
        """Return the backups of a volume, oldest first."""
        caller, domain = self._caller, caller_domain(self._caller.connected)
        return await list_backups(
            caller, caller.connected, name, index, repository, folder, default_domain=domain
        )

    async def volume_backup(self, name: str, *, index: int = 0) -> VolumeBackupSummary:
        """Take a local backup, which is retained for a week on the disk of the volume's cell."""
        client = self._caller.connected
        return await back_up(client, await find(client, name, "volume_backup"), index)

    async def volume_restore(
        self,
        name: str,
        new_name: str | None = None,
        *,
        to: datetime | timedelta | None = None,
        snapshot: str = "",
        source: str = "",
        index: int = 0,
        repository: str = "",
        folder: str = "",
    ) -> VolumeBackupSummary:
        """Restore a backup into the volume or into the new volume `new_name`, and return it.

        `to` is a time or a duration before now, and `snapshot` is a backup's id. `source` names
        another volume whose backup it is.
        """
        caller = self._caller
        options = RestoreOptions(
            index=index,
            snapshot_id=checked_snapshot_id(snapshot),
            moment=restore_moment(to, caller.clock.wall()),
            new_name=new_name,
            source=source,
            secret=repository,
            host_folder=folder,
        )
        return await VolumeRestore(caller, caller.connected, name, options).run()

    async def volume_undelete(self, name: str, *, new_name: str = "", deleted_id: int = 0) -> None:
        """Bring back the data that a removal or a restore has set aside in the last week."""
        client = self._caller.connected
        await undelete_volume(client, name, new_name=new_name, deleted_id=deleted_id)

    async def volume_recover(
        self,
        name: str,
        *,
        index: int | None = None,
        cell: str = "",
        snapshot: str = "",
        repository: str = "",
        folder: str = "",
        empty: bool = False,
    ) -> bool:
        """Restore a volume whose machine is lost, or with `empty` accept the loss.

        Return False if the volume is recovered, but one of its services has not started yet.
        """
        wanted_id = checked_snapshot_id(snapshot)
        options = RecoveryOptions(index, cell, wanted_id, repository, folder, empty)
        return await recover_volume(self._caller, self._caller.connected, name, options)
