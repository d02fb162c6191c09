"""The failures that a backup or a restore reports to the operator."""

from diegod.models.errors import DomainError
from diegod.raftbbs.backup.automatic import BackupFailed
from diegod.raftbbs.backup.file import BackupRefused
from diegod.raftbbs.store.environment import StoreFailed
from diegod.raftbbs.store.identity import StoreRefused
from diegod.raftbbs.store.key_registry import KeysRefused
from diegod.restic.errors import ResticError, ResticFault
from diegod.security.errors import SecurityError

BACKUP_ERRORS = (
    *(BackupFailed, BackupRefused, ResticError, DomainError, OSError),
    *(StoreFailed, StoreRefused, KeysRefused, SecurityError),
)


class NoRepositoryError(BackupRefused):
    """The directory of the backups lacks the cluster's repository."""


def is_missing_repository(error: Exception) -> bool:
    if isinstance(error, ResticError):
        return error.fault is ResticFault.NO_REPOSITORY
    return isinstance(error, NoRepositoryError)


def reason_of(error: Exception) -> str:
    return error.message if isinstance(error, DomainError | SecurityError) else str(error)
