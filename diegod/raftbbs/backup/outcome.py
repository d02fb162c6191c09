"""Turns the results of a member's own backups into an alarm."""

import structlog

from diegod.models.backups.schedule import has_lapsed
from diegod.v1.cluster_pb2 import Alarm

_log = structlog.get_logger("bbs.backup")


class BackupOutcome:
    """A failure is a warning, until no backup has succeeded for two intervals."""

    def __init__(self) -> None:
        self._succeeded_at = 0.0
        self._failure: Alarm | None = None

    def note_earlier(self, taken_at_s: float) -> None:
        """Start from a backup that the member has taken before its restart."""
        self._succeeded_at = self._succeeded_at or taken_at_s

    def note_success(self, at_s: float) -> None:
        self._succeeded_at, self._failure = at_s, None

    def note_failure(self, why: str, every_s: float, now_s: float) -> None:
        _log.error("backup.failed", why=why)
        self.note_earlier(now_s - every_s)
        failure = Alarm(kind="backup", what=why)
        failure.is_warning = not has_lapsed(self._succeeded_at, every_s, now_s)
        failure.since.seconds = self._failure.since.seconds if self._failure else int(now_s)
        self._failure = failure

    def alarms(self) -> list[Alarm]:
        """Return a copy, which the caller can change."""
        failure = self._failure  # another thread can replace it
        return [Alarm.FromString(failure.SerializeToString())] if failure else []
