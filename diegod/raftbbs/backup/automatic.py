"""Takes a member's automatic backups in the background, verifies and prunes them, and runs `after`.

A failure is logged, and is shown as an alarm in `bbs status` until a backup succeeds. The interval
is measured from the latest existing backup, so a restart does not cause an extra one.
"""

import shutil
import tempfile
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

import structlog

from diegod.config.schema import BackupSettings, BbsSettings
from diegod.process.encryption_keys import KeyFiles, describe_missing_keys
from diegod.process.live_value import LiveValue
from diegod.raftbbs.api.cluster.backup import SAVE_FOLDER
from diegod.raftbbs.backup import file
from diegod.raftbbs.backup.catalog import SUFFIX, UNVERIFIED, Kept, find_backups, name_of
from diegod.raftbbs.backup.check_store import NO_FILES, check_in_subprocess
from diegod.raftbbs.backup.copying import require_disk_space, take
from diegod.raftbbs.backup.directories import directory_problem
from diegod.raftbbs.backup.file import BackupRefused
from diegod.raftbbs.backup.outcome import BackupOutcome
from diegod.raftbbs.core.cluster.backup_retention import to_remove
from diegod.raftbbs.member import Member
from diegod.raftbbs.raft.store_compaction import COMPACTION_DIRECTORY
from diegod.raftbbs.store.environment import DATA_FILE, Environment, StoreFailed
from diegod.raftbbs.store.identity import StoreIdentity
from diegod.world import Clock
from diegod.world.programs import never, run_program

COPY_FOLDER = "backup"
AFTER_TIMEOUT_S = 600.0
HOUR_S = 3600.0
_RETRY_S_MAX = 300.0
_FILE_WORD = "{file}"

_log = structlog.get_logger("bbs.backup")


class BackupFailed(Exception):  # noqa: N818 - a sentence for the operator
    """A backup could not be created or verified. The message gives the reason."""


class Backups:
    """Takes a member's backups. Without a configured directory, `local` takes them."""

    def __init__(
        self,
        settings: BbsSettings,
        member: Member,
        clock: Clock,
        live: LiveValue[BackupSettings] | None = None,
    ) -> None:
        """`live`: the current settings, if they can change while the member runs."""
        self._can_change = live is not None
        self._live = live or LiveValue(settings.backup)
        self._settings = settings.backup
        self._key_files = settings.encryption.keys
        self._member = member
        self._clock = clock
        self._stopping = threading.Event()
        self._outcome = BackupOutcome()
        member.alarm_sources.append(lambda: self._outcome.alarms())

    async def run(self) -> None:
        """Take backups periodically until the member stops."""
        if not (self._settings.directory or self._can_change):
            return
        try:
            await self._keep_backing_up()
        finally:
            self._stopping.set()  # waiting for a child process would delay the exit

    async def _keep_backing_up(self) -> None:
        while True:
            if self._settings != self._live.current:
                self._settings, self._outcome = self._live.current, BackupOutcome()
            is_on = bool(self._settings.directory)
            due_in_s = await self._member.apart(self._due_in_s) if is_on else None
            if await self._live.wait_for_change(self._settings, due_in_s):
                continue
            started_at = self._clock.wall()
            if why := await self._member.apart(self._make_one):
                self._outcome.note_failure(why, self._every_s, self._clock.wall())
                await self._live.wait_for_change(self._settings, min(_RETRY_S_MAX, self._every_s))
            else:
                self._outcome.note_success(started_at)

    @property
    def _every_s(self) -> float:
        return self._settings.every_h * HOUR_S

    def _due_in_s(self) -> float:
        """Return the seconds until the next backup.

        Return 0 if the directory is unreadable, so that a backup fails and reports the error.
        """
        cluster_id = self._member.identity.cluster_id
        try:
            own = (each for each in self._kept() if each.manifest.cluster_id == cluster_id)
            verified = [each for each in own if each.verified]
        except OSError:
            return 0.0
        if not verified:
            return 0.0
        self._member.backup_taken_at = verified[-1].manifest.taken_at_s
        self._outcome.note_earlier(self._member.backup_taken_at)
        age_s = self._clock.wall() - self._member.backup_taken_at
        return max(0.0, self._every_s - max(0.0, age_s))

    def _kept(self) -> Sequence[Kept]:
        identity = self._member.identity
        return find_backups(
            Path(self._settings.directory), identity.cluster_name, identity.member_id
        )

    def _make_one(self) -> str:
        """Take and verify one backup. Return the error, or "" on success."""
        if why := directory_problem(Path(self._settings.directory), create=True):
            return f"backup to {self._settings.directory} failed: {why}"
        try:
            path = backed_up(
                self._member.environment,
                self._member.identity,
                Path(self._settings.directory),
                self._clock.wall(),
                self._key_files,
                self._stopping.is_set,
            )
            self._prune(path.name)
            run_after(self._settings.after, path, self._stopping.is_set)
        except BackupFailed as error:
            return str(error)
        except (OSError, StoreFailed, BackupRefused) as error:
            return f"backup to {self._settings.directory} failed: {error}"
        _log.info("backup.created", file=str(path), bytes=path.stat().st_size)
        return ""

    def _prune(self, just_taken: str) -> None:
        kept = {each.path.name: each for each in self._kept()}
        summaries = [each.summary() for each in kept.values()]
        keep_for_h = self._settings.keep_for_h
        keep_for_s = keep_for_h * HOUR_S if keep_for_h else None
        names = to_remove(
            summaries,
            self._settings.keep,
            keep_for_s,
            self._clock.wall(),
            cluster_id=self._member.identity.cluster_id,
            just_taken=just_taken,
        )
        for name in names:
            kept[name].path.unlink(missing_ok=True)
            _log.info("backup.removed", file=name)


def backed_up(
    environment: Environment,
    identity: StoreIdentity,
    directory: Path,
    now_s: float,
    key_files: KeyFiles = NO_FILES,
    gives_up: Callable[[], bool] = never,
    *,
    with_history: bool = True,
) -> Path:
    """Take a backup into a directory, and read it back with the keys of these files.

    Raises BackupFailed, BackupRefused, OSError or StoreFailed.
    """
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    _sweep(directory, identity)
    copy = environment.path / COPY_FOLDER
    require_disk_space(environment, environment.path)
    require_disk_space(environment, directory)
    try:
        manifest = take(environment, copy, now_s, with_history=with_history)
        path = directory / name_of(manifest)
        unverified = path.with_name(path.name + UNVERIFIED)
        with (copy / DATA_FILE).open("rb") as data:
            file.write(unverified, file.pieces(manifest, data))
    finally:
        shutil.rmtree(copy, ignore_errors=True)
    problems = problems_of(unverified, key_files, directory, gives_up)
    if problems:
        raise BackupFailed(f"{unverified} failed verification: {problems[0]}")
    file.finalize_file(unverified, path)
    return path


def problems_of(
    path: Path,
    key_files: KeyFiles = NO_FILES,
    scratch: Path | None = None,
    gives_up: Callable[[], bool] = never,
) -> list[str]:
    """Return a backup's problems, by extracting it and reading it in a child process.

    Without its encryption keys, only the digest can be checked.
    """
    with tempfile.TemporaryDirectory(prefix="diegod-verify-", dir=scratch) as folder:
        try:
            manifest = file.extract(path, Path(folder))
        except BackupRefused as error:
            return [str(error)]
        if missing := describe_missing_keys(manifest.key_names, key_files):
            return [f"the checksums are correct, but the data cannot be decrypted: {missing}"]
        return check_in_subprocess(Path(folder), manifest, key_files, gives_up).problems


def sweep_copies(store: Path) -> None:
    """Remove the temporary copies that a crashed member left. Each is as large as the store."""
    for name in (COPY_FOLDER, SAVE_FOLDER, COMPACTION_DIRECTORY):
        shutil.rmtree(store / name, ignore_errors=True)


def run_after(argv: Sequence[str], path: Path, gives_up: Callable[[], bool] = never) -> None:
    """Run the operator's `after` command for a finished backup. Raises BackupFailed."""
    if not argv:
        return
    command = [word.replace(_FILE_WORD, str(path)) for word in argv]
    try:
        done = run_program(command, AFTER_TIMEOUT_S, is_cancelled=gives_up)
    except OSError as error:
        raise BackupFailed(f"{path} was created, but the `after` command failed: {error}") from None
    if done.status:
        said = done.error_text.splitlines()
        detail = f": {said[-1]}" if said else ""
        raise BackupFailed(
            f"{path} was created, but the `after` command exited with status {done.status}{detail}"
        )


def _sweep(directory: Path, identity: StoreIdentity) -> None:
    """Remove partial files from an earlier run of this member."""
    for path in directory.glob(f"{identity.cluster_name}-{identity.member_id}-*{SUFFIX}*.part"):
        path.unlink(missing_ok=True)
