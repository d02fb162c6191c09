"""Computes what the contents of a repository can restore. Pure.

A WAL segment is an integer whose high bits are its timeline, so the next segment is one higher.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

SEGMENT_BYTES = 16 << 20
#: The number of segments in one directory of the repository.
DIRECTORY_SEGMENTS = 256
TIMELINE_SEGMENTS = 1 << 40
DAY_S = 86_400
RETENTION_DAYS = 7


def segment_of(name: str) -> int:
    """Parse the name of a file in pg_wal or in the repository. Return 0 if it is no segment."""
    if not re.fullmatch(r"[0-9A-F]{24}(-[0-9a-f]{40}\.zst)?", name):
        return 0
    return int(name[:16], 16) * DIRECTORY_SEGMENTS + int(name[16:24], 16)


def segment_name(segment: int) -> str:
    return f"{segment // DIRECTORY_SEGMENTS:016X}{segment % DIRECTORY_SEGMENTS:08X}"


def position_of(text: str) -> int:
    """Parse a position in the WAL, such as 0/3000158."""
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def position_text(position: int) -> str:
    return f"{position >> 32:X}/{position % (1 << 32):X}"


class BaseBackup(NamedTuple):
    label: str
    is_full: bool
    finished_at: float
    first_segment: int
    last_segment: int
    data_bytes: int
    end_position: int = 0  # in the WAL. A replay cannot stop earlier

    @property
    def full_label(self) -> str:
        """The label of the full backup that it needs."""
        return self.label.partition("_")[0]


@dataclass
class ArchiveContents:
    backups: list[BaseBackup] = field(default_factory=list)  # oldest first
    segments: set[int] = field(default_factory=set)
    #: For some segments, a time: all earlier commits are in that segment or before it. A file's
    #: own time cannot replace this, because archiving can lag, and an idle server writes no file.
    marks: dict[int, float] = field(default_factory=dict)
    #: The `full_label` of each backup that has failed its trial restore.
    damaged: set[str] = field(default_factory=set)
    newest_segment: int = 0
    wal_path: str = ""
    #: For a replicated database: the names of its history files, and for each failover, the
    #: segment in which a timeline ended, with the one that replaces it in the next timeline.
    histories: list[str] = field(default_factory=list)
    forks: dict[int, int] = field(default_factory=dict)

    def follow_history(self, timeline: int, history: str) -> None:
        """Read a history file. Omit the backups that a primary finished after it was replaced."""
        ends = re.findall(r"(?m)^(\d+)\t([0-9A-F]+/[0-9A-F]+)", history)
        for parent, position in reversed(ends):
            number = position_of(position) // SEGMENT_BYTES
            fork = int(parent) * TIMELINE_SEGMENTS + number
            self.forks[fork], timeline = timeline * TIMELINE_SEGMENTS + number, int(parent)
            discarded = range(fork, (timeline + 1) * TIMELINE_SEGMENTS)
            self.backups = [each for each in self.backups if each.last_segment not in discarded]

    def lacks_inherited(self, segment: int) -> bool:
        """Return whether a backup needs this segment of a finished timeline, which is missing."""
        if segment in self.segments or all(segment < x.first_segment for x in self.backups):
            return False
        return any(end - end % TIMELINE_SEGMENTS <= segment < end for end in self.forks)

    def reachable_segments(self, backup: BaseBackup) -> Iterator[int]:
        segment = backup.first_segment
        while segment in self.segments:
            yield segment
            segment += 1
            while segment in self.forks:
                segment = self.forks[segment]

    def last_reachable(self, backup: BaseBackup) -> int:
        """Return the last segment that can be replayed on a backup, or 0 if it is unusable."""
        last = max(self.reachable_segments(backup), default=0)
        return last if last >= backup.last_segment else 0

    def restorable_until(self, backup: BaseBackup) -> float:
        reachable = range(backup.first_segment, self.last_reachable(backup) + 1)
        return max([backup.finished_at, *(at for x, at in self.marks.items() if x in reachable)])

    def windows(self) -> list[tuple[float, float]]:
        found: dict[int, tuple[float, float]] = {}
        for backup in self.backups:
            if backup.full_label not in self.damaged and (last := self.last_reachable(backup)):
                start = found[last][0] if last in found else backup.finished_at
                found[last] = start, self.restorable_until(backup)
        return sorted(found.values())

    def backup_before(self, moment: float, *, intact: bool = False) -> BaseBackup | None:
        """Return the latest backup that finished by this time, or None.

        A replaced server can still take backups, so the later timeline has precedence.
        """
        usable = (x for x in self.backups if not (intact and x.full_label in self.damaged))
        earlier = (each for each in usable if each.finished_at <= moment)
        return max(earlier, key=lambda each: each.first_segment, default=None)

    def has_open_gap(self, archived_segment: int) -> bool:
        """Whether missing WAL prevents every backup from replaying to the archive's end.

        `archived_segment` is the last one that the server regards as archived.
        """
        last = max(map(self.last_reachable, self.backups), default=None)
        return last is not None and last < max(archived_segment, self.backups[-1].last_segment)

    def add_marks(self, marks: dict[int, float]) -> None:
        """Retain the last mark of each hour, and the last one before each gap."""
        known = self.marks | marks
        retained, gaps = {}, 0
        for segment in sorted(self.segments):
            gaps += segment - 1 not in self.segments
            if segment in known:
                retained[gaps, known[segment] // 3600] = segment
        self.marks = {each: known[each] for each in retained.values()}

    def due_backup(self, now: float, archived_segment: int) -> str:
        """Return pgBackRest's type of the backup to take now, or ""."""
        full = [each for each in self.backups if each.is_full]
        if (
            not full
            or full[-1].label in self.damaged
            or now - full[-1].finished_at >= RETENTION_DAYS * DAY_S
        ):
            return "full"
        is_old = now - self.backups[-1].finished_at >= DAY_S
        return "diff" if is_old or self.has_open_gap(archived_segment) else ""
