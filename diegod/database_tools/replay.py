"""Restores a base backup, and replays WAL in a server that has no port and archives nothing."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from diegod.database_tools import pgbackrest, system
from diegod.database_tools.archive import (
    SEGMENT_BYTES,
    TIMELINE_SEGMENTS,
    ArchiveContents,
    BaseBackup,
    segment_name,
    segment_of,
)
from diegod.database_tools.disk_space import DiskSpaceError, guarded, run_guarded
from diegod.database_tools.layout import PGDATA, SAVED_WAL
from diegod.database_tools.postgres_settings import server_command
from diegod.database_tools.prefetch import prefetch_options
from diegod.database_tools.sql import query

#: The last record of a segment can continue in the next one.
_RECORD_BYTES_MAX = 1 << 20
#: pgBackRest exits with status 1 if the file does not exist. PostgreSQL regards every status below
#: 126 as the end of the archive. Only the last attempt's error is printed.
_RESTORE_COMMAND = f"""
for delay in 0 {" ".join(map(str, pgbackrest.RETRY_DELAYS_S))}; do
    sleep $delay
    error=$({" ".join(pgbackrest.COMMAND)} {{options}} archive-get %f %p 2>&1) && exit
    test $? = 1 || continue
    test -e {SAVED_WAL}/%f || exit 1
    cp {SAVED_WAL}/%f %p && exit
    exit 255
done
echo "$error" >&2
exit 255
"""
_SETTINGS = {
    "listen_addresses": "",
    "archive_mode": "off",
    "archive_command": "",
    "hot_standby": "off",
    "autovacuum": "off",
    "jit": "off",
    "shared_buffers": "32MB",
    "max_wal_size": "256MB",
    "log_min_messages": "fatal",
    "log_line_prefix": "",
    "recovery_target_action": "promote",
    "recovery_target_timeline": "current",
}


class Checkpoint(NamedTuple):
    segment: int = 0  # where recovery starts. 0: there are no complete data files
    is_shutdown: bool = False


def last_checkpoint(directory: str) -> Checkpoint:
    if not Path(directory, "global/pg_control").exists():
        return Checkpoint()
    lines = (each.partition(":") for each in system.run("pg_controldata", directory).splitlines())
    fields = {name: value.strip() for name, _, value in lines}
    segment = segment_of(fields["Latest checkpoint's REDO WAL file"])
    return Checkpoint(segment, fields["Database cluster state"] == "shut down")


def restore_backup(directory: str, backup: BaseBackup) -> None:
    """Restore a base backup. Existing files that match it are not downloaded."""
    Path(directory).mkdir(exist_ok=True)
    Path(directory, "postmaster.pid").unlink(missing_ok=True)
    pgbackrest.retried(_restore_files, directory, backup.label, system.now(), set())


def _restore_files(
    directory: str, label: str, started_at: float, restored: set[tuple[Path, float]]
) -> None:
    """Run pgBackRest again for as long as it adds files to `restored`.

    pgBackRest 2.55 does not close the files that it reads over SFTP, and a server allows about
    1,000 for each connection.
    """
    options = (f"--set={label}", "--delta", "--target-timeline=current")
    while True:
        try:
            return run_guarded(directory, *pgbackrest.COMMAND, "restore", *options)
        except DiskSpaceError:
            raise
        except system.DatabaseToolError:
            # A file gets its original time when it is complete.
            files = {(x, x.lstat().st_mtime) for x in Path(directory).rglob("*")}
            if not (new := {each for each in files if each[1] < started_at} - restored):
                raise
            restored |= new


@contextmanager
def replayed(directory: str, through_segment: int, **settings: str) -> Iterator[None]:
    """Replay WAL in a server that the block can query.

    The replay must reach `through_segment`, unless that is 0.
    """
    pid_file = Path(directory, "postmaster.pid")
    pid_file.unlink(missing_ok=True)
    Path(directory, "recovery.signal").touch()

    def is_ready() -> bool:
        try:
            return pid_file.read_text("utf-8").split()[-1:] == ["ready"]
        except FileNotFoundError:
            return False

    def command(options: str) -> list[str]:
        # Arguments take precedence over the restored `ALTER SYSTEM` settings.
        own = _SETTINGS | settings | {"restore_command": _RESTORE_COMMAND.format(options=options)}
        return [*server_command(directory, {}), *(f"--{k}={v}" for k, v in own.items())]

    with (
        prefetch_options(Path(directory).parent) as options,
        guarded(directory, command(options), is_ready),
    ):
        position = query("""
            alter system reset restore_command;
            alter system reset recovery_target_timeline;
            select pg_last_wal_replay_lsn() - '0/0';
        """)
        end = (through_segment % TIMELINE_SEGMENTS + 1) * SEGMENT_BYTES
        if int(position) < end - _RECORD_BYTES_MAX:
            raise system.DatabaseToolError(
                f"the archived WAL is damaged in or before segment {segment_name(through_segment)}"
            )
        yield


def replay_latest(through_segment: int) -> int:
    """Bring a server's own files up to date. Return the last replayed segment, without a timeline.

    With `archive_mode`, the new timeline's files are queued for the real server.
    """
    with replayed(PGDATA, through_segment, recovery_target_timeline="latest", archive_mode="on"):
        system.log("the volume is up to date")
        return (int(query("select pg_last_wal_replay_lsn() - '0/0'")) - 1) // SEGMENT_BYTES


def require_wal(contents: ArchiveContents, start: int) -> None:
    """Raise DatabaseToolError if the archive lacks a segment after `start`."""
    if start > contents.newest_segment:
        return
    pgbackrest.read_segments(contents, pgbackrest.wal_directories(contents, start))
    numbers = {each % TIMELINE_SEGMENTS for each in contents.segments}
    needed = range(start % TIMELINE_SEGMENTS, contents.newest_segment % TIMELINE_SEGMENTS)
    if not numbers.issuperset(needed):
        raise system.DatabaseToolError(
            "its WAL has a gap. `diegod db restore` restores the part before it"
        )
