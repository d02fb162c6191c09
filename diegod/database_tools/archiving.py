"""The background jobs of a PostgreSQL server that fill and measure its repository.

Each job has a thread, so that a slow repository delays neither the others nor the report.
"""

import json
import math
import shutil
from collections.abc import Callable
from pathlib import Path
from threading import Event, Lock, Thread
from typing import Any

from diegod.database_tools import inherited_wal, pgbackrest, system, takeover, wal_queue
from diegod.database_tools.archive import (
    DAY_S,
    DIRECTORY_SEGMENTS,
    RETENTION_DAYS,
    TIMELINE_SEGMENTS,
    ArchiveContents,
    segment_of,
)
from diegod.database_tools.configuration import switch_interval_s
from diegod.database_tools.disk_space import require_space, run_guarded
from diegod.database_tools.layout import VOLUME
from diegod.database_tools.remote_backup import back_up_remotely
from diegod.database_tools.sql import query
from diegod.database_tools.system import timestamp

#: Both files have fields of a `RecoveryReport`. The first also lists the `damaged` backups.
TRIAL_FILE = f"{VOLUME}/trial.json"
STATE_FILE = f"{VOLUME}/recovery.json"
_LOCAL = Path(VOLUME, pgbackrest.LOCAL_NAME)
_EVERY_S = 30
#: Requests to a database's own (S3 or SFTP) repository can cost money.
_IDLE_SCAN_EVERY_S = 300
_RETRY_MAX_S = 1800
_FIRST_BACKUP_WAIT_S = 30


def measure() -> dict[str, Any]:
    """Return a `RecoveryReport`, without a request to the repository."""
    report = _stored(STATE_FILE) | _stored(TRIAL_FILE)
    report["has_damaged_backup"] = bool(report.pop("damaged", None))
    error = wal_queue.push_error() or report.get("archive_error") or wal_queue.lag_error()
    own = {"repository": pgbackrest.own_address(), "is_unchecked": "windows" not in report}
    return report | own | {"archive_error": error}


def damaged_backups(volume: str = VOLUME) -> set[str]:
    return set(_stored(f"{volume}/{Path(TRIAL_FILE).name}").get("damaged", ()))


def trial_passed_at() -> str | None:
    trial = _stored(TRIAL_FILE)
    return trial.get("trial_passed_at" if trial.get("trial_error") else "trial_at")


def _stored(path: str) -> dict[str, Any]:
    """Ignore a file about an earlier repository."""
    try:
        fields: dict[str, Any] = json.loads(Path(path).read_text("utf-8"))
    except (FileNotFoundError, ValueError):
        return {}
    return fields if fields.get("repository") == pgbackrest.own_address() else {}


class RepositoryJobs:
    def __init__(self) -> None:
        self._address = pgbackrest.own_address()
        self._report = {"repository": self._address, "created_at": timestamp(system.now())}
        self._report |= _stored(STATE_FILE) | {"archive_error": "", "backup_error": ""}
        self._report_lock, self._scan_lock = Lock(), Lock()
        self._scan_now, self._backup_now, self._backup_tried = Event(), Event(), Event()
        self._contents = ArchiveContents()
        self._scans, self._scanned_at = 0, -math.inf
        self._new_marks: dict[int, float] = {}
        self._snapshot, self._segment = "", 0
        self._switch_at = -math.inf
        # Without a backup on the current timeline, there is a gap.
        current = wal_queue.last_segment(complete=False)
        self._archived = current - current % TIMELINE_SEGMENTS
        self._retry_s = _EVERY_S

    def start(self) -> None:
        """Wait for the first backup of a repository or timeline, so that no write precedes it."""
        is_new = not _stored(STATE_FILE)
        self._publish()
        if pgbackrest.is_replicated():  # the new timeline then continues the archive without a gap
            self._attempt(self._switch, "archive_error")
        Thread(target=self._keep_backing_up, daemon=True).start()
        if is_new:
            self._backup_tried.wait(_FIRST_BACKUP_WAIT_S)
        Thread(target=self._keep_switching, daemon=True).start()
        Thread(target=self._keep_scanning, daemon=True).start()

    def _publish(self, **fields: Any) -> None:
        with self._report_lock:
            self._report |= fields
            try:
                system.write_file(STATE_FILE, json.dumps(self._report))
            except OSError as error:
                system.log(f"cannot write {STATE_FILE}: {error}")

    def _attempt(self, job: Callable[[], None], error_field: str) -> bool:
        try:
            job()
        except Exception as error:  # the thread must continue, and the report has the error
            if (why := str(error) or repr(error)) != self._report.get(error_field):
                system.log(f"{error_field.replace('_', ' ')}: {why}")
            self._publish(**{error_field: why})
            return False
        return True

    def _keep_switching(self) -> None:
        while True:
            next_at = system.monotonic() + _EVERY_S
            if self._attempt(self._switch, "archive_error"):
                self._scan_now.set()
            system.sleep(max(0, next_at - system.monotonic()))

    def _switch(self) -> None:
        """Queue the new commits. `archive_timeout` would also fill the queue during an outage."""
        moment, snapshot = system.now(), query("select pg_current_snapshot()")
        if snapshot != self._snapshot:
            is_failing = wal_queue.push_error() and wal_queue.waiting_segments()
            complete = not is_failing and system.monotonic() >= self._switch_at
            if complete:  # the passes are `_EVERY_S` apart, and no switch may be late
                self._switch_at = system.monotonic() + switch_interval_s() - _EVERY_S + 1
            self._segment = wal_queue.last_segment(complete=complete)
            self._snapshot = snapshot if complete else ""
        self._new_marks[self._segment] = moment
        wal_queue.update_limit()
        wal_queue.await_archived(self._segment, _EVERY_S / 2)

    def _keep_scanning(self) -> None:
        while self._scan_now.wait():
            self._scan_now.clear()
            if self._attempt(self._scan, "archive_error"):
                self._backup_now.set()

    def _scan(self, *, force: bool = False) -> None:
        with self._scan_lock:
            last = segment_of(query("select left(last_archived_wal, 24) from pg_stat_archiver"))
            is_recent = system.monotonic() < self._scanned_at + _IDLE_SCAN_EVERY_S
            is_idle = self._address and is_recent and last <= self._archived
            reads = force or not is_idle or self._report.get("archive_error")
            contents = self._read_contents() if reads else self._contents
            contents.damaged = damaged_backups()
            self._contents, self._archived = contents, max(last, self._archived)
            contents.add_marks(marks := self._new_marks.copy())
            for segment in (each for each in marks if each < self._archived):
                del self._new_marks[segment]
            if reads and contents.marks:
                pgbackrest.write_marks(contents.marks)
            newest = contents.backup_before(math.inf)
            self._publish(
                windows=[
                    {"start": timestamp(a), "end": timestamp(b)} for a, b in contents.windows()
                ],
                last_backup_at=newest and timestamp(newest.finished_at),
                has_open_gap=contents.has_open_gap(self._archived),
                archive_error="",
            )

    def _read_contents(self) -> ArchiveContents:
        """List the directories that can have new WAL, and one of the others in turn."""
        known, contents = self._contents, pgbackrest.read_backups()
        if self._address and takeover.detect(contents, wal_queue.last_segment(complete=False)):
            raise system.DatabaseToolError(takeover.ERROR)
        if pgbackrest.is_replicated() and inherited_wal.push_histories(contents):
            contents = pgbackrest.read_backups()
        directories = pgbackrest.wal_directories(contents)
        older = [each for each in directories if each < known.newest_segment // DIRECTORY_SEGMENTS]
        cached = {each for at, each in enumerate(older) if at != self._scans % len(older)}
        contents.segments = {x for x in known.segments if x // DIRECTORY_SEGMENTS in cached}
        pgbackrest.read_segments(contents, sorted({*directories} - cached))
        inherited_wal.push_segments(contents)
        contents.marks = known.marks or (pgbackrest.read_marks() if directories else {})
        self._scans, self._scanned_at = self._scans + 1, system.monotonic()
        return contents

    def _keep_backing_up(self) -> None:
        if not self._attempt(self._scan, "archive_error"):
            self._backup_tried.set()
            self._backup_now.wait()
        while True:
            has_succeeded = self._attempt(self._back_up_if_due, "backup_error")
            self._backup_tried.set()
            if has_succeeded:
                self._retry_s = _EVERY_S
            else:
                system.sleep(self._retry_s)
                self._retry_s = min(2 * self._retry_s, _RETRY_MAX_S)
            self._backup_now.clear()
            self._backup_now.wait()

    def _back_up_if_due(self) -> None:
        if kind := self._contents.due_backup(system.now(), self._archived):
            pgbackrest.call("stanza-create")
            if self._address:
                back_up_remotely(kind)
            else:
                _back_up_locally(kind)
            self._snapshot = ""  # a mark counts for this backup only on one of its segments
            system.sleep(1 - system.now() % 1)  # its window starts at the next full second
            self._scan(force=True)
        if self._report.get("backup_error"):
            self._publish(backup_error="")
        if self._address and _LOCAL.exists():
            disk = shutil.disk_usage(VOLUME)
            age_s = system.now() - self._contents.backups[0].finished_at
            if age_s > RETENTION_DAYS * DAY_S or disk.free < disk.total // 10:
                shutil.rmtree(_LOCAL)


def _back_up_locally(kind: str) -> None:
    try:
        pgbackrest.call("expire")  # also when there is no space for a backup
        size = int(query("select sum(pg_database_size(oid)) from pg_database"))
        require_space(VOLUME, size // 4 if kind == "full" else 0)  # it is compressed
        run_guarded(VOLUME, "nice", *pgbackrest.COMMAND, "backup", f"--type={kind}")
    finally:
        for backup in _LOCAL.glob("backup/db/[0-9]*"):
            if not (backup / "backup.manifest").exists():
                shutil.rmtree(backup, ignore_errors=True)
