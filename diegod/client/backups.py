"""Off-site backups of the cluster."""

from collections.abc import AsyncIterator, Sequence
from typing import Any

from diegod.client.interfaces import Cluster
from diegod.v1 import backup_pb2 as api

_SERVICE = "diegod.v1.BackupService"


class OffsiteBackups:
    """Operations on off-site backups, available as `Client.backups`. They need the admin role."""

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s

    def set_up(
        self, destination: api.BackupDestination, cause: str = ""
    ) -> AsyncIterator[api.BackupProgress]:
        """Create the repository and schedule backups. Yield warnings."""
        request = api.SetUpBackupsRequest(destination=destination, cause=cause)
        return self._cluster.stream(f"{_SERVICE}/SetUp", request)

    async def turn_off(self, cause: str = "") -> None:
        """Stop the scheduled backups. The existing backups remain."""
        await self._call("TurnOff", api.TurnOffBackupsRequest(cause=cause))

    def run(self) -> AsyncIterator[api.BackupProgress]:
        """Back up the volumes, the images and the store now. Yield the result of each step."""
        return self._cluster.stream(f"{_SERVICE}/Run", api.RunBackupRequest())

    def verify(self, backup_id: str = "") -> AsyncIterator[api.BackupProgress]:
        """Rehearse a restore of a backup, by default the newest. Yield the result of each step."""
        request = api.VerifyBackupRequest(backup_id=backup_id)
        return self._cluster.stream(f"{_SERVICE}/Verify", request)

    async def list(self) -> list[api.ClusterBackup]:
        """Return the backups of the store, oldest first."""
        replies = self._cluster.stream(f"{_SERVICE}/List", api.ListBackupsRequest())
        return [each async for each in replies]

    def remove(
        self, backup_ids: Sequence[str], cause: str = ""
    ) -> AsyncIterator[api.BackupProgress]:
        """Delete backups of the store, and the images that only they need."""
        request = api.RemoveBackupsRequest(backup_ids=backup_ids, cause=cause)
        return self._cluster.stream(f"{_SERVICE}/Remove", request)

    async def export_recovery(self, cause: str = "") -> api.ExportRecoveryReply:
        """Return the contents of a recovery file. Call `confirm_recovery` after saving them."""
        request = api.ExportRecoveryRequest(cause=cause)
        reply: api.ExportRecoveryReply = await self._call("ExportRecovery", request)
        return reply

    async def confirm_recovery(self, fingerprints: Sequence[str], cause: str = "") -> None:
        """Record that a recovery file was saved, which clears its alarm."""
        request = api.ConfirmRecoveryRequest(fingerprints=fingerprints, cause=cause)
        await self._call("ConfirmRecovery", request)

    async def _call(self, verb: str, request: Any) -> Any:
        return await self._cluster.call(f"{_SERVICE}/{verb}", request, self._timeout_s)
