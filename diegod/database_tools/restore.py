"""`restore new [SECONDS]` fills a new database's volume. `restore trial` tests the repository.

Both get the source's secret. The result of `new` is the restored moment, in seconds since 1970,
and then a line for each warning.
"""

import json
import math
import shutil
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from diegod.database_tools import pgbackrest, restore_checks, system, takeover
from diegod.database_tools.archive import TIMELINE_SEGMENTS, ArchiveContents, BaseBackup
from diegod.database_tools.archiving import TRIAL_FILE, damaged_backups, trial_passed_at
from diegod.database_tools.data_format import claim_volume
from diegod.database_tools.disk_space import DiskSpaceError, require_space
from diegod.database_tools.last_commit import last_commit_target
from diegod.database_tools.layout import (
    DATABASE,
    PGDATA,
    RESULT_FILE,
    SOURCE_VOLUME,
    TRIAL_DIRECTORY,
    VOLUME,
)
from diegod.database_tools.pgbackrest import RemoteReadError, retried
from diegod.database_tools.replay import last_checkpoint, replayed, restore_backup
from diegod.database_tools.sql import query
from diegod.database_tools.system import DatabaseToolError, timestamp

_PARTIAL = f"{PGDATA}.new"


class _Replay(NamedTuple):
    """The state in which a replay has stopped."""

    position: int
    last_commit_at: float
    databases: list[str]
    half_dropped: list[str]


def _restore_new(target: float) -> None:
    """Restore into the new database's volume. An infinite target means the archive's end."""
    started_at = system.now()
    if started_at < target < math.inf:
        why = f"{timestamp(target)} is in the future: the cell's time is {timestamp(started_at)}"
        raise DatabaseToolError(why)
    claim_volume()
    for leftover in (_PARTIAL, PGDATA):
        shutil.rmtree(leftover, ignore_errors=True)
    source = last_checkpoint(f"{SOURCE_VOLUME}/{Path(PGDATA).name}")
    contents = retried(_open_repository, target)
    contents.damaged = damaged_backups(SOURCE_VOLUME)
    if takeover.was_detected(SOURCE_VOLUME):
        contents.backups = [x for x in contents.backups if x.first_segment <= source.segment]
    backup = retried(_choose_backup, contents, _PARTIAL, target)
    restore_backup(_PARTIAL, backup)
    last = contents.last_reachable(backup)
    # A shutdown archives everything before its checkpoint.
    is_complete = source.is_shutdown and source.segment == last + 1
    until = started_at if is_complete else contents.restorable_until(backup)
    timeline = _timeline(backup, last)
    if target == math.inf:
        replay = _replay(last, timeline)
        target = max(until, replay.last_commit_at)
    else:
        replay = _replay_until(target, until, contents, backup)
    if replay.half_dropped:
        # A replay stops only at the next commit, and DROP DATABASE takes effect before its own.
        stop = last_commit_target(contents, backup, replay.position, VOLUME)
        restore_backup(_PARTIAL, backup)
        replay = _replay(0, timeline | stop)
    lines = [f"{target:.6f}", *_missing_databases(replay, target)]
    system.rename(_PARTIAL, PGDATA)
    system.write_file(RESULT_FILE, "\n".join(lines))


def _open_repository(target: float) -> ArchiveContents:
    """Open the repository that covers the target time.

    The local one still has the days before the database got its own repository.
    """
    pgbackrest.configure(_PARTIAL, SOURCE_VOLUME)
    contents = pgbackrest.read_backups()
    if pgbackrest.own_address() and not contents.backup_before(target):
        pgbackrest.configure(_PARTIAL, SOURCE_VOLUME, local=True)
        if (local := pgbackrest.read_backups()).backup_before(target):
            return local
        pgbackrest.configure(_PARTIAL, SOURCE_VOLUME)
    return contents


def _choose_backup(contents: ArchiveContents, directory: str, target: float) -> BaseBackup:
    contents.marks = pgbackrest.read_marks()
    if backup := contents.backup_before(target):
        intact = contents.backup_before(target, intact=True) or backup
        directories = pgbackrest.wal_directories(contents, intact.first_segment)
        pgbackrest.read_segments(contents, directories)
        if contents.last_reachable(intact) >= backup.first_segment:
            backup = intact
    if backup is None or not contents.last_reachable(backup):
        raise DatabaseToolError(_not_restorable(contents, target))
    require_space(str(Path(directory).parent), backup.data_bytes)
    return backup


def _timeline(backup: BaseBackup, last_segment: int) -> dict[str, str]:
    """Return the setting with which a replay follows the failovers after a backup."""
    first, last = (each // TIMELINE_SEGMENTS for each in (backup.first_segment, last_segment))
    return {} if first == last else {"recovery_target_timeline": str(last)}


def _replay(through_segment: int, settings: dict[str, str]) -> _Replay:
    """Replay the WAL, and open the databases."""
    with replayed(_PARTIAL, through_segment, **settings):
        restore_checks.open_databases()
        return _Replay(
            int(query("select pg_last_wal_replay_lsn() - '0/0'")),
            float(query("select extract(epoch from pg_last_xact_replay_timestamp())") or 0),
            restore_checks.database_names(),
            restore_checks.half_dropped_databases(),
        )


def _replay_until(
    target: float, archived_until: float, contents: ArchiveContents, backup: BaseBackup
) -> _Replay:
    last, moment = contents.last_reachable(backup), str(datetime.fromtimestamp(target, UTC))
    timeline = _timeline(backup, last)
    try:
        return _replay(0, timeline | {"recovery_target_time": moment})
    except (DiskSpaceError, RemoteReadError, restore_checks.UnusableDatabaseError):
        raise
    except DatabaseToolError as error:
        if target > archived_until:
            why = f"{_not_restorable(contents, target)}\nPostgreSQL: {error}"
            raise DatabaseToolError(why) from None
        # PostgreSQL also fails if no commit follows the target.
        replay = _replay(last, timeline)
        if replay.last_commit_at > target:
            raise
        return replay


def _missing_databases(replay: _Replay, target: float) -> Iterator[str]:
    """Yield a warning for each. Raises DatabaseToolError if the apps could not connect."""
    when = f"at {timestamp(target)}. To get its data, restore an earlier moment"
    for name in replay.half_dropped:
        why = f"database {name} was being dropped {when}"
        if name == DATABASE:
            raise DatabaseToolError(why)
        yield why
    if DATABASE not in replay.databases:
        yield f"database {DATABASE} is empty, because it did not exist {when}"


def _not_restorable(contents: ArchiveContents, target: float) -> str:
    pgbackrest.read_segments(contents, pgbackrest.wal_directories(contents))
    periods = ", ".join(f"{timestamp(a)} to {timestamp(b)}" for a, b in contents.windows())
    if not periods:
        return "the repository has no usable base backup"
    moment = "the newest state" if target == math.inf else timestamp(target)
    return f"the repository cannot restore {moment}. It can restore {periods}"


def _trial() -> None:
    directory, failure, damaged = f"{TRIAL_DIRECTORY}/trial", "", damaged_backups()
    backup = None
    try:
        pgbackrest.configure(directory)
        contents = retried(pgbackrest.read_backups)
        backup = retried(_choose_backup, contents, directory, math.inf)
        damaged &= {each.label for each in contents.backups}
        restore_backup(directory, backup)
        last = contents.last_reachable(backup)
        with replayed(directory, last, fsync="off", **_timeline(backup, last)):
            restore_checks.check_tables()
        damaged.discard(backup.full_label)
    except (DatabaseToolError, OSError) as error:
        failure = pgbackrest.error_summary(str(error))
        if backup and not isinstance(error, DiskSpaceError | RemoteReadError | OSError):
            with suppress(DatabaseToolError):  # an unreachable repository is not damaged
                pgbackrest.read_backups()
                damaged.add(backup.full_label)
    shutil.rmtree(directory, ignore_errors=True)
    result = {"trial_at": timestamp(system.now()), "trial_error": failure, "damaged": [*damaged]}
    earlier = {"repository": pgbackrest.own_address(), "trial_passed_at": trial_passed_at()}
    system.write_file(TRIAL_FILE, json.dumps(earlier | result))
    if failure:
        raise DatabaseToolError(failure)


def main(verb: str, target: str = "inf") -> None:
    if verb == "trial":
        _trial()
    else:
        _restore_new(float(target))


if __name__ == "__main__":
    system.run_main(main)
