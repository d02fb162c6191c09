"""Measures the state of this member, and writes it for its checks and for its cell."""

import json
import math
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod.database_tools import (
    archiving,
    layout,
    memory_kills,
    pgbackrest,
    postgres,
    system,
    takeover,
)
from diegod.database_tools.archive import SEGMENT_BYTES, TIMELINE_SEGMENTS, segment_of
from diegod.database_tools.members import etcd, guard, patroni, peers, rules
from diegod.database_tools.members.markers import set_marker
from diegod.database_tools.members.primary import PrimaryDuties
from diegod.database_tools.members.rules import MemberState
from diegod.database_tools.serve import measure
from diegod.database_tools.system import DatabaseToolError

_TRIAL_KEY, _TAKEOVER_KEY = "/diegod/trial", "/diegod/taken-over"
_MEASURE_EVERY_S = 30
_STALLED_S = 20
#: An unchanged report is written this often, which is well before its cell considers it stale.
_PRIMARY_REPORT_S, _STANDBY_REPORT_S = 8, 30
#: A standby on a lost machine is excluded too, but disconnects within this time.
_SLOW_REPORTED_AFTER_S = 10


class MemberMonitor:
    def __init__(self, duties: PrimaryDuties, primary_guard: guard.PrimaryGuard) -> None:
        self.have_all_caught_up = False
        self.can_fail_over = False  # only for the primary
        self.needs_copy = False
        self._duties, self._guard = duties, primary_guard
        self._withdrawal: str | None = None  # of the previous primary. None: not read yet
        self._published: tuple[str | None, dict[str, Any], float] = None, {}, 0
        self._problem = "it is starting"
        self._measured: dict[str, Any] = {}
        self._replication: dict[str, Any] | None = None
        self._replayed, self._replayed_at = 0, system.monotonic()

    def state(self) -> MemberState:
        if not Path(layout.MEMBER_FILE).exists():
            return MemberState.EMPTY
        if Path(layout.CONVERTING_FILE).exists():
            return MemberState.ALONE
        return MemberState.BEHIND if self._problem else MemberState.CURRENT

    def keep_checking(self) -> None:
        while True:
            problem = ""
            try:
                self._check()
            except Exception as error:  # the thread must continue
                problem, self.can_fail_over, self._replication = str(error), False, None
            if bool(problem) != bool(self._problem):
                system.log(f"this member is behind: {problem}" if problem else "it has caught up")
            self._problem = problem
            with suppress(OSError):  # the cell reports a full disk
                self._publish()
            system.sleep(2 if Path(layout.READY_FILE).exists() else 1)

    def keep_measuring(self) -> None:
        """Measure the database periodically, in its own thread because it is slow if large."""
        measured_at = -math.inf
        while True:
            if not self._duties.are_active:
                self._measured = {}
            is_due = system.monotonic() > measured_at + _MEASURE_EVERY_S
            with suppress(DatabaseToolError, OSError, ValueError):
                if self._duties.are_active and (is_due or not self._measured):
                    self._measured = measure(postgres)
                if is_due and not self._problem:
                    _share_trial()
                    _share_takeover()
            measured_at = system.monotonic() if is_due else measured_at
            system.sleep(0.5)

    def _check(self) -> None:
        """Raises DatabaseToolError unless this member is current."""
        if not Path(layout.PGDATA).exists():
            raise DatabaseToolError("it has no copy of the database yet")
        cluster = patroni.call("/cluster")
        members = {each["name"]: each for each in cluster["members"]}
        self.have_all_caught_up = sum(map(rules.has_caught_up, members.values())) == layout.MEMBERS
        candidates = [name for name, each in members.items() if each["role"] == "sync_standby"]
        if members.keys() - {rules.member_name(peers.own_index())}:
            _end_single_server()
        config = patroni.configuration() | {"pause": cluster.get("pause")}
        if is_primary := self._duties.are_active:
            self._check_primary(members, candidates, config)
        else:
            self.can_fail_over, self._replication, self._withdrawal = False, None, None
            self._check_standby(members)
        if not etcd.has_data():
            raise DatabaseToolError("it joins etcd when all members have caught up")
        etcd.require_vote()
        is_ready = is_primary or candidates or not config.get("synchronous_mode")
        if is_ready and not Path(layout.READY_FILE).exists():
            Path(layout.READY_FILE).touch()

    def _check_primary(
        self, members: dict[str, Any], candidates: list[str], config: dict[str, Any]
    ) -> None:
        """Check the primary's replication state.

        Only existing members are queried, because the names of others can take long to resolve.
        """
        others = {
            each: peers.state_of(each)
            if rules.member_name(each) in members
            else MemberState.UNREACHABLE
            for each in peers.other_indexes()
        }
        commits, now = self._guard.commits, system.monotonic()
        slow = commits.excluded if now > commits.excluded_at + _SLOW_REPORTED_AFTER_S else ""
        report = rules.replication_report(
            peers.own_index(), others, commits.standbys(now), candidates, config, slow
        )
        self._replication, self.can_fail_over = report, not report["failover_obstacle"]
        if self._withdrawal is None:
            self._withdrawal = guard.take_announcement()
        if {*others.values()} == {MemberState.CURRENT}:
            if config.get(patroni.CONVERTING):
                patroni.call("/config", {"synchronous_mode_strict": True, patroni.CONVERTING: None})
            # A new leader of etcd extends all leases, which would delay a failover.
            etcd.hand_over(others)

    def _check_standby(self, members: dict[str, Any]) -> None:
        status = patroni.call("/patroni")
        own = members.pop(rules.member_name(peers.own_index()), None)
        leader = next((each for each in members.values() if each["role"] == "leader"), None)
        replayed = status.get("xlog", {}).get("replayed_location") or 0
        if replayed != self._replayed or leader is None:
            self._replayed, self._replayed_at = replayed, system.monotonic()
        if leader is None or own is None:
            raise DatabaseToolError("no member is the primary")
        if status.get("replication_state") != "streaming":
            is_stalled = replayed and system.monotonic() > self._replayed_at + _STALLED_S
            if is_stalled and own["role"] == "replica":
                self.needs_copy = replayed // SEGMENT_BYTES < _oldest_segment(leader["host"])
            raise DatabaseToolError(f"it receives no WAL, and PostgreSQL is {status['state']}")
        self._duties.has_current_secret = False
        if not rules.has_caught_up(own):
            raise DatabaseToolError("it is replaying WAL")
        if is_disk_full():
            raise DatabaseToolError("its disk is full")

    def _publish(self) -> None:
        """Write what has changed. Each write costs the file system a commit of its journal."""
        problem, last, due_at = self._published
        if problem != self._problem:
            with suppress(OSError):
                Path(layout.PROBLEM_FILE).write_text(self._problem, "utf-8")
            set_marker(layout.CURRENT_FILE, exists=not self._problem)
        report, now = self._report(), system.monotonic()
        if report != last or now >= due_at:
            # It is not synced, because that would delay commits.
            new = Path(layout.VOLUME, f"{layout.REPORT_NAME}.new")
            checked = {"checked_at": system.timestamp(system.now())}
            new.write_text(json.dumps(report | checked), "utf-8")
            new.replace(new.with_suffix(""))
            due_at = now + (_PRIMARY_REPORT_S if self._duties.are_active else _STANDBY_REPORT_S)
        self._published = self._problem, report, due_at

    def _report(self) -> dict[str, Any]:
        if not (self._duties.are_active and (measured := self._measured)):
            return {**memory_kills.measure()}
        replication = self._replication or {
            "members": [{"index": peers.own_index(), "role": "PRIMARY"}],
            "failover_obstacle": f"the primary cannot check the others: {self._problem}",
        }
        replication = replication | {
            "commit_wait_s": int(self._guard.commits.commit_wait_s()),
            "withdrawal": self._withdrawal or None,
        }
        own = {"recovery": archiving.measure(), "replication": replication}
        return measured | own | memory_kills.measure()


def is_disk_full() -> bool:
    """PostgreSQL can then reject writes without crashing, and Patroni would not fail over."""
    return shutil.disk_usage(layout.VOLUME).free < layout.FULL_DISK_BYTES


def _end_single_server() -> None:
    """Mark the conversion as finished. Another member can have newer data from now on."""
    if Path(layout.CONVERTING_FILE).exists():
        system.rename(layout.CONVERTING_FILE, layout.MEMBER_FILE)


def _oldest_segment(host: str) -> int:
    """Return the number of the oldest WAL segment that the primary still has."""
    source = f"host={host} user={patroni.ROLE} dbname=postgres target_session_attrs=primary"
    psql = ("env", f"PGPASSFILE={layout.RUNTIME}/pgpass", "psql", "-XAtw", source, "-c")
    names = system.run(*psql, "select pg_ls_dir('pg_wal', true, false)", timeout_s=10).split()
    return min(each % TIMELINE_SEGMENTS for each in map(segment_of, names) if each)


def _share_trial() -> None:
    """Share the trial restore's result, which is written only to member 0, through etcd."""
    file, shared = Path(archiving.TRIAL_FILE), etcd.read(_TRIAL_KEY) or "{}"
    own = file.read_text("utf-8") if file.exists() else "{}"
    own_at, shared_at = (json.loads(each).get("trial_at", "") for each in (own, shared))
    if own_at > shared_at:
        etcd.write(_TRIAL_KEY, own)
    elif shared_at > own_at:
        system.write_file(str(file), shared)


def _share_takeover() -> None:
    """Share a detected takeover through etcd.

    A later primary can have the same timeline as the copy, and would not detect it.
    """
    if not pgbackrest.own_address():  # as in a drill
        return
    is_shared = etcd.read(_TAKEOVER_KEY) == pgbackrest.own_address()
    if is_shared and not takeover.was_detected():
        takeover.record()
    elif takeover.was_detected() and not is_shared:
        etcd.write(_TAKEOVER_KEY, pgbackrest.own_address())
