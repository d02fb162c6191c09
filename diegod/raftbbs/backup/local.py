"""The snapshots that a member takes without any settings, in its data directory.

They undo a mistake or an upgrade. They are lost with the disk, so no metric or status counts them
as a backup of the cluster.
"""

import asyncio
import shutil
import threading
from collections.abc import Sequence
from contextlib import suppress

import structlog

from diegod.config.schema import BackupSettings, BbsSettings
from diegod.models.backups.schedule import RETRY_S
from diegod.models.backups.thinning import DAY_S, HOUR_S, WEEK_S, thinned
from diegod.process.encryption_keys import KeyFiles
from diegod.process.live_value import LiveValue
from diegod.process.statuses import StartError
from diegod.raftbbs.backup.automatic import BackupFailed, backed_up
from diegod.raftbbs.backup.catalog import (
    BEFORE_UPGRADE,
    LOCAL_DIRECTORY,
    Kept,
    find_backups,
    find_before_upgrades,
)
from diegod.raftbbs.backup.file import BackupRefused
from diegod.raftbbs.backup.outcome import BackupOutcome
from diegod.raftbbs.member import Member
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.counters import NO_FORMAT, read_counters
from diegod.raftbbs.store.environment import Environment, StoreFailed
from diegod.raftbbs.store.tables import Tables
from diegod.security.certificate import utc_text
from diegod.v1.cluster_pb2 import Alarm
from diegod.world import Clock

#: A cluster that exists only for a test takes no snapshot.
FIRST_AFTER_S = 300.0
CHECK_EVERY_S = 10.0
#: The snapshots get this part of the space that the store and the workloads do not need.
_SHARE = 0.05
#: A larger store gets only daily snapshots. So does one whose week of snapshots would not fit.
_HOURLY_BYTES_MAX, _SNAPSHOTS_OF_A_WEEK = 64 << 20, 33
_ERRORS = (BackupFailed, BackupRefused, OSError, StoreFailed)

_log = structlog.get_logger("bbs.backup")


def save_before_upgrade(store: Environment, now_s: float, key_files: KeyFiles) -> None:
    """Save a store of an earlier cluster format, before its member starts. Raises StartError.

    The format changes only after every member has started with the new version. So the last member
    saves the state from just before that change.
    """
    tables, own = Tables.open(store), identity.read(store)
    with store.begin_read() as transaction:
        counters = read_counters(tables, transaction)
    directory = store.path.parent / LOCAL_DIRECTORY / BEFORE_UPGRADE.format(counters.cluster_format)
    try:
        found = find_backups(directory, own.cluster_name)
        earlier = [each for each in found if each.manifest.epoch == own.epoch]
        if any(each.verified and each.manifest.revision == counters.revision for each in earlier):
            return
        directory.parent.mkdir(mode=0o700, exist_ok=True)
        _delete([each for each in earlier if not each.verified])
        path = backed_up(store, own, directory, now_s, key_files, with_history=False)
        _delete(earlier)
    except _ERRORS as error:
        raise StartError(
            f"cannot save the store before its upgrade: {error}. The store is unchanged: correct "
            "that, or install the previous version again"
        ) from None
    _log.info("backup.saved_before_upgrade", file=str(path))


class LocalSnapshots:
    """Takes and thins the snapshots. A configured `[bbs.backup] directory` replaces them."""

    def __init__(
        self, settings: BbsSettings, member: Member, clock: Clock, live: LiveValue[BackupSettings]
    ) -> None:
        self._member, self._clock, self._live = member, clock, live
        self._key_files = settings.encryption.keys
        self._reserved_bytes = settings.min_free_disk_mb << 20
        self._directory = member.environment.path.parent / LOCAL_DIRECTORY
        self._stopping = threading.Event()
        self._due_at = clock.monotonic() + FIRST_AFTER_S
        self._used_bytes: int | None = None
        self._every_s = HOUR_S
        self._outcome = BackupOutcome()
        self._shortened_at: float | None = None
        self._shortened = ""
        member.alarm_sources.append(self.alarms)

    async def run(self) -> None:
        try:
            while True:
                free, used = self._member.free_disk_bytes, self._used_bytes
                is_due = self._clock.monotonic() >= self._due_at
                if is_due or used is None or used > self._share_bytes(used + free):
                    await self._member.apart(self.update)
                await asyncio.sleep(CHECK_EVERY_S)
        finally:
            self._stopping.set()  # waiting for a child process would delay the exit

    def alarms(self) -> list[Alarm]:
        """Report a failure until an attempt succeeds, and a deletion for a day."""
        at, name = self._shortened_at, self._member.identity.member_id
        is_recent = at is not None and self._clock.monotonic() - at < DAY_S
        found = self._outcome.alarms()
        if is_recent and not found:
            found = [Alarm(kind="backup", what=self._shortened, is_warning=True)]
        for each in found:
            each.about, each.what = f"snapshots of {name}", f"{name} {each.what}"
            each.fix = f"check the free disk space of {name}"
        return found

    def update(self) -> None:
        """Take a snapshot if one is due, and delete those that have expired or do not fit."""
        try:
            if self._clock.monotonic() >= self._due_at:
                self._due_at = self._clock.monotonic() + HOUR_S
                self._outcome.note_success(self._take_if_due())
        except _ERRORS as error:
            self._due_at = self._clock.monotonic() + RETRY_S
            why = f"cannot take a local snapshot of its store: {error}"
            self._outcome.note_failure(why, self._every_s, self._clock.wall())
        with suppress(OSError):  # the next snapshot reports a broken disk
            self._expire()
            self._free_space()

    def _take_if_due(self) -> float:
        """Return the last time at which the store needed no snapshot."""
        member, store, now_s = self._member, self._member.environment, self._clock.wall()
        counters, needed = member.counters(), store.needed_bytes()
        if self._live.current.directory or counters.cluster_format == NO_FORMAT:
            return now_s
        free, own = shutil.disk_usage(store.path).free, self._own()
        if own:
            newest = own[-1].manifest
            has_key = store.keyring.active in ("", *newest.key_names)
            if newest.revision == counters.revision and has_key:
                return now_s
            share = self._share_bytes(free + (self._used_bytes or 0))
            is_cheap = needed <= _HOURLY_BYTES_MAX and newest.size * _SNAPSHOTS_OF_A_WEEK <= share
            self._every_s = HOUR_S if is_cheap else DAY_S
            if not is_cheap and 0 <= now_s - newest.taken_at_s < DAY_S:
                return newest.taken_at_s
            self._outcome.note_earlier(newest.taken_at_s)
        if free < (least := 2 * needed + self._reserved_bytes):
            raise BackupRefused(f"it needs {least >> 20} MB of disk space, and has {free >> 20} MB")
        keys_of, stops = self._key_files, self._stopping.is_set
        path = backed_up(
            store, member.identity, self._directory, now_s, keys_of, stops, with_history=False
        )
        _log.info("backup.created", file=str(path), bytes=path.stat().st_size)
        return now_s

    def _expire(self) -> None:
        now_s, own = self._clock.wall(), self._own()
        names = thinned({each.path.name: each.manifest.taken_at_s for each in own}, now_s)
        _delete([each for each in own if each.path.name in names])
        _delete([each for each in self._all() if not each.verified])
        replaced = own if self._live.current.directory else []
        upgrades = self._before_upgrades()
        _delete([x for x in (*replaced, *upgrades) if now_s - x.manifest.taken_at_s >= WEEK_S])
        if own and own[-1].manifest.key_names:  # they would expose the secrets next to the store
            _delete([each for each in own if not each.manifest.key_names])

    def _free_space(self) -> None:
        """Delete the hourly snapshots first, and then the daily ones, each oldest first.

        The newest one and those from before an upgrade stay until the disk is nearly full.
        """
        snapshots, upgrades = self._all(), self._before_upgrades()
        days = {each.manifest.taken_at_s // DAY_S: each for each in snapshots}
        order = sorted(snapshots[:-1], key=lambda each: each in days.values())
        used = sum(each.size for each in (*snapshots, *upgrades))
        available = used + shutil.disk_usage(self._member.environment.path).free
        deleted: list[Kept] = []
        for each in (*order, *upgrades, *snapshots[-1:]):
            is_spared = each not in order and available - used >= 2 * self._reserved_bytes
            if used > self._share_bytes(available) and not is_spared:
                used -= each.size
                deleted.append(each)
        _delete(deleted)
        self._used_bytes = used
        saved = [str(each.path) for each in upgrades if each not in deleted]
        self._member.saved_before_upgrade = saved[-1] if saved else ""
        if deleted:
            times = sorted(each.manifest.taken_at_s for each in deleted)
            period = " to ".join(dict.fromkeys(map(utc_text, (times[0], times[-1]))))
            self._shortened_at = self._clock.monotonic()
            self._shortened = f"lacked disk space, and deleted snapshots of its store from {period}"

    def _share_bytes(self, available_bytes: int) -> float:
        return _SHARE * max(0, available_bytes - self._reserved_bytes)

    def _all(self) -> Sequence[Kept]:
        return find_backups(self._directory, self._member.identity.cluster_name)

    def _own(self) -> list[Kept]:
        """Omit the snapshots of a lost cluster with the same name, which may be its last copies."""
        cluster_id = self._member.identity.cluster_id
        return [x for x in self._all() if x.verified and x.manifest.cluster_id == cluster_id]

    def _before_upgrades(self) -> Sequence[Kept]:
        return find_before_upgrades(self._directory, self._member.identity.cluster_name)


def _delete(snapshots: Sequence[Kept]) -> None:
    for each in snapshots:
        each.path.unlink(missing_ok=True)
        _log.info("backup.removed", file=each.path.name)
