"""Off-site backups of the cluster."""

from collections.abc import AsyncIterator, Sequence
from typing import Any

from diegod.client.interfaces import Cluster
from diegod.models.errors import DomainError, Reason
from diegod.v1 import backup_pb2 as api

_SERVICE = "diegod.v1.BackupService"
_ATTEMPTS = 3
_LEADER_CHANGED = (Reason.NOT_LEADER, Reason.UNKNOWN_OUTCOME)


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
        return self._progress("SetUp", request)

    async def turn_off(self, cause: str = "") -> None:
        """Stop the scheduled backups. The existing backups remain."""
        await self._call("TurnOff", api.TurnOffBackupsRequest(cause=cause))

    def run(self, cause: str = "") -> AsyncIterator[api.BackupProgress]:
        """Back up the volumes, the images and the store now. Yield the result of each step."""
        return self._progress("Run", api.RunBackupRequest(cause=cause))

    def verify(self, backup_id: str = "") -> AsyncIterator[api.BackupProgress]:
        """Rehearse a restore of a backup, by default the newest. Yield the result of each step."""
        request = api.VerifyBackupRequest(backup_id=backup_id)
        return self._progress("Verify", request)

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

    async def _progress(self, verb: str, request: Any) -> AsyncIterator[api.BackupProgress]:
        """Start the operation again if the leader changes during it."""
        for retries_left in reversed(range(_ATTEMPTS)):
            has_started = False
            try:
                async for progress in self._cluster.stream(f"{_SERVICE}/{verb}", request):
                    has_started = True
                    yield progress
            except DomainError as error:
                is_cut = has_started and error.reason is Reason.UNAVAILABLE
                if not (retries_left and (is_cut or error.reason in _LEADER_CHANGED)):
                    raise
            else:
                return

    async def _call(self, verb: str, request: Any) -> Any:
        return await self._cluster.call(f"{_SERVICE}/{verb}", request, self._timeout_s)
