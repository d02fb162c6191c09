"""Decides when the next off-site backup is due, and when a backup is overdue or has lapsed."""

from diegod.models.timestamps import seconds
from diegod.v1.backup_pb2 import BackupState

RETRY_S = 300.0
#: The time that one attempt may take, however short the interval is.
ATTEMPT_S = 3600.0


def is_due(state: BackupState, every_s: float, now: float) -> bool:
    """Return whether a backup is due.

    If a wrong clock dated the last backup in the future, backups do not wait until that date.
    """
    is_old = abs(now - seconds(state.verified_backup_at)) >= every_s
    return is_old and abs(now - seconds(state.attempted_at)) >= min(RETRY_S, every_s)


def is_overdue(succeeded_at: float, every_s: float, now: float) -> bool:
    return now - succeeded_at > every_s + max(every_s, ATTEMPT_S)


def has_lapsed(succeeded_at: float, every_s: float, failed_at: float) -> bool:
    """Return whether a failed attempt makes the cluster unhealthy.

    The time of the attempt decides, so a machine that was off gets a new attempt first.
    """
    return failed_at - succeeded_at >= 2 * every_s
