"""Brings data files that are older than their repository up to date, before the server starts.

That happens when a volume returns from a backup or a replica. The server then continues on a new
timeline, so its WAL cannot conflict with that of the server which it replaces.
"""

import json
import math
from pathlib import Path

from diegod.database_tools import pgbackrest, system
from diegod.database_tools.archive import TIMELINE_SEGMENTS, ArchiveContents, segment_name
from diegod.database_tools.archiving import STATE_FILE
from diegod.database_tools.layout import FORMAT_FILE, PGDATA, VOLUME
from diegod.database_tools.replay import last_checkpoint, replayed, restore_backup
from diegod.database_tools.system import DatabaseToolError
from diegod.database_tools.wal_queue import STATUS_DIRECTORY

#: Has the volume's identity and the repository's address, as of the last start.
_LAST_START = Path(VOLUME, "last-start.json")
_RESTART_TIMEOUT_S = 10


def roll_forward() -> None:
    """Raises DatabaseToolError if the server could serve outdated data."""
    file = Path(FORMAT_FILE).stat()
    identity, address = f"{file.st_ino}-{file.st_ctime_ns}", pgbackrest.own_address()
    last = json.loads(_LAST_START.read_text("utf-8")) if _LAST_START.exists() else ["", ""]
    is_copy = last[0] != identity or not Path(PGDATA).exists()  # no copy preserves the ctime
    if address and (is_copy or last[1] == address):
        try:
            _catch_up(is_copy=is_copy)
        except DatabaseToolError as error:
            raise DatabaseToolError(
                f"the volume can be older than the repository {address}, and cannot be updated "
                f"from it: {error}. Repair the repository, or accept the volume's data with "
                "`diegod db update NAME --repository local`"
            ) from None
    if last != [identity, address] or not _LAST_START.exists():
        system.write_file(str(_LAST_START), json.dumps([identity, address]))


def _catch_up(*, is_copy: bool) -> None:
    try:
        contents = pgbackrest.read_backups(120 if is_copy else _RESTART_TIMEOUT_S)
    except DatabaseToolError as error:
        if is_copy:
            raise
        system.log(f"starting without the repository: {error}")
        return
    start, newest = last_checkpoint(PGDATA).segment, contents.newest_segment
    # The snapshot of a virtual machine is outdated too, but has the same identity.
    is_behind = newest >= start and not any(STATUS_DIRECTORY.glob(f"{segment_name(newest)}.*"))
    backup = contents.backup_before(math.inf)
    if backup is None or not (is_copy or is_behind):
        return
    system.log("the volume can be older than its repository: replaying the archived WAL")
    _LAST_START.unlink(missing_ok=True)
    Path(STATE_FILE).unlink(missing_ok=True)
    _require_wal(contents, max(start, backup.first_segment))
    if start < backup.first_segment:
        restore_backup(PGDATA, backup)
    # With `archive_mode`, the new timeline's files are queued for the real server.
    through = newest if is_behind else 0
    with replayed(PGDATA, through, recovery_target_timeline="latest", archive_mode="on"):
        system.log("the volume is up to date")


def _require_wal(contents: ArchiveContents, start: int) -> None:
    if start > contents.newest_segment:
        return
    pgbackrest.read_segments(contents, pgbackrest.wal_directories(contents, start))
    numbers = {each % TIMELINE_SEGMENTS for each in contents.segments}
    needed = range(start % TIMELINE_SEGMENTS, contents.newest_segment % TIMELINE_SEGMENTS)
    if not numbers.issuperset(needed):
        raise DatabaseToolError(
            "its WAL has a gap. `diegod db restore` restores the part before it"
        )
