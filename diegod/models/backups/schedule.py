"""Decides when the next off-site backup is due, and when it is overdue."""

from diegod.models.timestamps import seconds
from diegod.v1.backup_pb2 import BackupState

RETRY_S = 300.0
#: A backup that is in progress is not overdue, however short the interval is.
_GRACE_S = 3600.0


def is_due(state: BackupState, every_s: float, now: float) -> bool:
    """Return whether a backup is due.

    If a wrong clock dated the last backup in the future, backups do not wait until that date.
    """
    is_old = abs(now - seconds(state.verified_backup_at)) >= every_s
    return is_old and abs(now - seconds(state.attempted_at)) >= min(RETRY_S, every_s)


def is_overdue(state: BackupState, every_s: float, now: float) -> bool:
    age_s = now - seconds(state.verified_backup_at)
    return state.HasField("verified_backup_at") and age_s > every_s + max(every_s, _GRACE_S)
