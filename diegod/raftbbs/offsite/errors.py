"""The failures that a backup or a restore reports to the operator."""

from diegod.models.errors import DomainError
from diegod.raftbbs.backup.automatic import BackupFailed
from diegod.raftbbs.backup.file import BackupRefused
from diegod.raftbbs.store.environment import StoreFailed
from diegod.raftbbs.store.identity import StoreRefused
from diegod.raftbbs.store.key_registry import KeysRefused
from diegod.restic.errors import ResticError
from diegod.security.errors import SecurityError

BACKUP_ERRORS = (
    *(BackupFailed, BackupRefused, ResticError, DomainError, OSError),
    *(StoreFailed, StoreRefused, KeysRefused, SecurityError),
)


def reason_of(error: Exception) -> str:
    return error.message if isinstance(error, DomainError | SecurityError) else str(error)
