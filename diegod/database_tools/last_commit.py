"""Finds the last commit before a position in the archived WAL."""

import re
from pathlib import Path
from tempfile import TemporaryDirectory

from diegod.database_tools import pgbackrest, system
from diegod.database_tools.archive import (
    SEGMENT_BYTES,
    TIMELINE_SEGMENTS,
    ArchiveContents,
    BaseBackup,
    position_text,
    segment_name,
)

_LAST_COMMIT = "pg_waldump --rmgr=Transaction \"$@\" | sed -n '/, desc: COMMIT/p' | tail -n 1"


def last_commit_target(
    contents: ArchiveContents, backup: BaseBackup, end: int, directory: str
) -> dict[str, str]:
    """Return the setting with which a replay stops right after the last commit before `end`.

    It reads the WAL backwards, and stores two segments at a time below `directory`.
    """
    segment_by_number = {x % TIMELINE_SEGMENTS: x for x in contents.reachable_segments(backup)}
    while end > backup.end_position:
        last = (end - 1) // SEGMENT_BYTES
        # The ranges overlap, because a record can continue in the next segment.
        start = max((last - 1) * SEGMENT_BYTES, backup.end_position)
        with TemporaryDirectory(dir=directory) as scratch:
            for number in range(start // SEGMENT_BYTES, last + 1):
                # pg_waldump reads one timeline, so all files get the names of the first.
                file = Path(scratch, segment_name(TIMELINE_SEGMENTS + number))
                name = segment_name(segment_by_number[number])
                pgbackrest.retried(pgbackrest.call, "archive-get", name, str(file))
            options = ("-p", scratch, "-s", position_text(start), "-e", position_text(end))
            record = system.run("bash", "-o", "pipefail", "-c", _LAST_COMMIT, "bash", *options)
        if found := re.search("lsn: ([0-9A-F/]+)", record):
            return {"recovery_target_lsn": found[1]}
        if start == backup.end_position:
            break
        end = last * SEGMENT_BYTES
    return {"recovery_target": "immediate"}
