"""Restores the tables that an off-site backup has omitted, before the server starts.

The backup's own WAL has the commits that were not archived yet, so it is replayed last.
"""

import math
import shutil
from pathlib import Path

from diegod.database_tools import pgbackrest, system
from diegod.database_tools.archive import TIMELINE_SEGMENTS, segment_name, segment_of
from diegod.database_tools.archiving import STATE_FILE
from diegod.database_tools.layout import PGDATA, SAVED_WAL, TABLE_DIRECTORY, VOLUME
from diegod.database_tools.replay import replay_latest, require_wal, restore_backup
from diegod.database_tools.system import DatabaseToolError
from diegod.database_tools.wal_queue import STATUS_DIRECTORY

_WAL = STATUS_DIRECTORY.parent


def lacks_tables() -> bool:
    is_omitted = _WAL.exists() and not Path(VOLUME, TABLE_DIRECTORY).exists()
    return is_omitted or Path(SAVED_WAL).exists()


def restore_tables() -> None:
    """Restore the tables. An interrupted call can be repeated. Raises DatabaseToolError."""
    system.log("the volume's backup omits the tables: restoring them from the repository")
    if not Path(SAVED_WAL).exists():
        system.rename(str(_WAL), SAVED_WAL)
    try:
        _restore()
    except DatabaseToolError as error:
        own, other = pgbackrest.own_address(), "diegod volume restore --snapshot"
        raise DatabaseToolError(
            "the volume's backup omits the tables, and they cannot be restored from the repository "
            f"{own or 'in the volume'}: {error}. "
            + ("Repair the repository" if own else f"Choose another backup with `{other}`")
        ) from None
    shutil.rmtree(used := f"{SAVED_WAL}.used", ignore_errors=True)
    system.rename(SAVED_WAL, used)  # a part of it must not look like an unfinished restore
    shutil.rmtree(used)


def _restore() -> None:
    contents = pgbackrest.read_backups()
    if (backup := contents.backup_before(math.inf)) is None:
        raise DatabaseToolError("it has no backup")
    require_wal(contents, backup.first_segment)
    Path(STATE_FILE).unlink(missing_ok=True)
    restore_backup(PGDATA, backup)
    archived = contents.newest_segment
    complete = (segment_of(x.stem) for x in Path(SAVED_WAL, STATUS_DIRECTORY.name).iterdir())
    last = replay_latest(max([archived, *complete]))
    if not pgbackrest.own_address():  # there, the replaced server can still write these segments
        for segment in range(archived + 1, archived - archived % TIMELINE_SEGMENTS + last + 1):
            _queue(segment_name(segment))


def _queue(name: str) -> None:
    """Queue a saved segment for archiving, so that its period can be restored too."""
    (_WAL / name).unlink(missing_ok=True)
    (_WAL / name).hardlink_to(Path(SAVED_WAL, name))
    (STATUS_DIRECTORY / f"{name}.done").unlink(missing_ok=True)
    system.write_file(str(STATUS_DIRECTORY / f"{name}.ready"), "")
