"""Lets the primary's commits continue while one member is slow, or cannot write.

It only gives Patroni a reason to act: Patroni changes the synchronous set, and promotes. The
guard's thread writes to no file and no log, because a hanging disk would block it.
"""

import json
import os
import select
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.database_tools import layout, postgres, sql, system
from diegod.database_tools.members import etcd, examination, patroni, peers
from diegod.database_tools.members.commits import STALLED_S, CommitWatch, Fault, Sample, own_fault
from diegod.database_tools.members.rules import StreamingStandby, member_name
from diegod.database_tools.system import DatabaseToolError

if TYPE_CHECKING:
    from subprocess import Popen

#: It takes no lock and no transaction ID, so it writes no WAL.
_PREPARE = """
prepare sample as select jsonb_build_array(
    pg_current_wal_flush_lsn() - '0/0',
    (select jsonb_object_agg(application_name, jsonb_build_array(sync_state = 'sync',
            greatest(0, pg_current_wal_flush_lsn() - replay_lsn), flush_lsn - '0/0'))
        from pg_stat_replication where state = 'streaming' and replay_lsn is not null),
    jsonb_agg(backend_xid) filter (where wait_event = 'SyncRep'),
    bool_or(wait_event_type = 'IO' or wait_event = 'WALWrite')
) from pg_stat_activity;
"""
_EVERY_S, _EXAMINE_EVERY_S = 2, 6
_WITHDRAWAL_KEY = "/diegod/withdrawal"


class _Sampler:
    """Samples the server through one session, because a new one needs the disk."""

    def __init__(self) -> None:
        self._psql: Popen[bytes] | None = None
        self._is_waiting = False

    def take(self) -> Sample | None:
        """Return None if the server has not answered yet, or if the session has failed."""
        if self._psql is None and postgres.is_ready():
            self._psql = sql.start_session(_PREPARE)
        if (psql := self._psql) is None:
            return None
        assert psql.stdin and psql.stdout  # noqa: PT018
        try:
            if not self._is_waiting:
                os.write(psql.stdin.fileno(), b"execute sample;\n")
            self._is_waiting = not select.select([psql.stdout], [], [], 1)[0]
            if self._is_waiting:
                return None
            flushed, standbys, waiting, uses_disk = json.loads(psql.stdout.readline())
        except (OSError, ValueError):
            self.close()
            return None
        names = (*map(member_name, peers.other_indexes()),)
        found = {n: StreamingStandby(*x) for n, x in (standbys or {}).items() if n in names}
        return Sample(flushed, found, waiting or (), bool(uses_disk))

    def close(self) -> None:
        if self._psql is not None:
            self._psql.kill()
        self._psql, self._is_waiting = None, False


class PrimaryGuard:
    def __init__(self) -> None:
        self.commits = CommitWatch(system.monotonic())
        self.fault: Fault | None = None  # for which this member has withdrawn
        self._sampler, self._disk = _Sampler(), examination.DiskProbe()
        self._examined_at = 0.0

    def keep_guarding(self, server: "Popen[bytes]") -> None:
        """Guard the primary until it withdraws, also during a shutdown that does not finish."""
        examination.serve(self._disk)
        while self.fault is None:
            system.sleep(_EVERY_S)
            if not postgres.PID_FILE.exists() or Path(layout.PGDATA, "standby.signal").exists():
                self._sampler.close()
                self.commits = CommitWatch(system.monotonic())
                continue
            with suppress(DatabaseToolError, OSError, ValueError, KeyError):  # it is repeated
                if self._sample():
                    patroni.exclude(self.commits.excluded)
            with suppress(DatabaseToolError, OSError, ValueError, KeyError):
                if fault := self._find_fault():
                    self._withdraw(fault, server)

    def _sample(self) -> bool:
        if sample := self._sampler.take():
            self.commits.add(sample, system.monotonic())
        return sample is not None

    def _find_fault(self) -> Fault | None:
        """Return this member's fault, if a standby could take over and would do better."""
        now, report = system.monotonic(), Path(layout.VOLUME, layout.REPORT_NAME)
        if self.commits.suspects_disk(now) or system.now() > report.stat().st_mtime + STALLED_S:
            self._disk.start()
        if now < self._examined_at + _EXAMINE_EVERY_S or not self._is_stalled():
            return None
        with ThreadPoolExecutor() as pool:
            standbys = [*pool.map(examination.examine, peers.other_indexes())]
        self._examined_at = now
        self._sample()  # the stall can have ended meanwhile
        return own_fault(standbys, disk_hangs=self._hangs()) if self._is_stalled() else None

    def _is_stalled(self) -> bool:
        return self._hangs() or self.commits.is_stalled(system.monotonic())

    def _hangs(self) -> bool:
        return self._disk.hangs() and system.monotonic() >= self.commits.flushed_at + STALLED_S

    def _withdraw(self, fault: Fault, server: "Popen[bytes]") -> None:
        """Kill both servers, because a shutdown needs the disk and the link.

        No standby is promoted for as long as this member's Patroni claims to be the primary.
        """
        postmaster = int(postgres.PID_FILE.read_text("utf-8").partition("\n")[0])
        self.fault = fault
        server.kill()
        with suppress(ProcessLookupError):
            os.kill(postmaster, signal.SIGKILL)
        announce(fault)
        patroni.release_lock(peers.other_indexes()[0])


def announce(fault: Fault) -> None:
    """Leave the cause of a withdrawal for the next primary."""
    with suppress(DatabaseToolError):
        etcd.write(_WITHDRAWAL_KEY, f"{peers.own_index()} {fault}", peers.other_indexes()[0])


def take_announcement() -> str:
    """Return why another member has just withdrawn, or "". Raises DatabaseToolError."""
    index, _, fault = etcd.read(_WITHDRAWAL_KEY).partition(" ")
    if fault:
        etcd.write(_WITHDRAWAL_KEY, "")
    return "" if index == str(peers.own_index()) else fault
