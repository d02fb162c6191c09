"""Tracks how much of its quota each domain uses, for the check before a write is proposed.

The ledger is built from a snapshot of the state when it is first needed, and is then updated by
every change. Writes that were admitted but are not yet applied also count, so a thousand concurrent
writes are not all measured against the same free quota. No rule of the log depends on the ledger,
so after a change of leader, writes that were in flight may exceed a quota. Does not belong here:
the meaning of a quota (`models.cluster.quotas`), and which tasks wait for quota (the brain).
"""

from collections import Counter, OrderedDict
from collections.abc import Sequence
from typing import Generic, TypeVar

from diegod.models.cluster.quotas import (
    NO_USE,
    LrpUse,
    effective_quota,
    lrp_quota_error,
    memory_limit_error,
    task_quota_error,
    use_of,
)
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.record_pb2 import Change, DesiredLrp, Domain, Task

V = TypeVar("V")

#: A write that has not appeared within this time was not applied.
_EXPECTED_S = 30.0


class _Expected(Generic[V]):
    """Writes that were admitted but are not applied yet, by guid, oldest first."""

    def __init__(self) -> None:
        # To find its first entry, a plain dict scans past all deleted ones.
        self._entries: OrderedDict[str, tuple[float, V]] = OrderedDict()

    def __contains__(self, guid: str) -> bool:
        return guid in self._entries

    def add(self, guid: str, value: V, now: float) -> None:
        self._entries[guid] = now + _EXPECTED_S, value

    def take(self, guid: str) -> V | None:
        entry = self._entries.pop(guid, None)
        return None if entry is None else entry[1]

    def overdue(self, now: float) -> list[V]:
        found = []
        while self._entries and (first := next(iter(self._entries.items())))[1][0] <= now:
            del self._entries[first[0]]
            found.append(first[1][1])
        return found


class QuotaLedger:
    def __init__(self, default: DomainQuota | None = None) -> None:
        self.default = default or DomainQuota()
        self.is_complete = False
        #: The changes that arrived while the state was loading. None before loading starts.
        self._waiting: list[tuple[int, Sequence[Change]]] | None = None
        self._quotas: dict[str, DomainQuota] = {}
        self._pending: dict[str, str] = {}  # task guid -> domain
        self._pending_in: Counter[str] = Counter()
        self._lrps: dict[str, tuple[str, LrpUse]] = {}
        self._used: dict[str, LrpUse] = {}
        self._expected_tasks = _Expected[str]()
        self._expected_lrps = _Expected[tuple[str, LrpUse]]()

    # Updates.

    def begin(self) -> None:
        """Start buffering changes. The rows can then be loaded from any later snapshot."""
        self._waiting = []

    def complete(self, revision: int) -> None:
        """Finish loading, after all rows of this revision have been added."""
        waiting, self._waiting = self._waiting or [], None
        self.is_complete = True
        for at, changes in waiting:
            if at > revision:
                self.take(at, changes)

    def take(self, revision: int, changes: Sequence[Change]) -> None:
        """Apply the changes of one log entry."""
        if self._waiting is not None:
            self._waiting.append((revision, changes))
        if not self.is_complete:
            return
        for change in changes:
            removed = change.verb == Change.REMOVED
            match change.WhichOneof("row"):
                case "task":
                    self.update_task(change.task, removed=removed)
                case "desired_lrp":
                    self.update_lrp(change.desired_lrp, removed=removed)
                case "domain":
                    self.update_domain(change.domain, removed=removed)

    def update_task(self, task: Task, *, removed: bool = False) -> None:
        guid = task.task_guid
        if (domain := self._expected_tasks.take(guid)) is not None:
            self._pending_in[domain] -= 1
        if (domain := self._pending.pop(guid, None)) is not None:
            self._pending_in[domain] -= 1
        if task.state == Task.PENDING and not removed:
            self._pending[guid] = task.domain
            self._pending_in[task.domain] += 1

    def update_lrp(self, desired: DesiredLrp, *, removed: bool = False) -> None:
        guid = desired.process_guid
        if (expected := self._expected_lrps.take(guid)) is not None:
            self._count(*expected, -1)
        if (before := self._lrps.pop(guid, None)) is not None:
            self._count(*before, -1)
        if not removed:
            self._lrps[guid] = desired.domain, use_of(desired)
            self._count(*self._lrps[guid], 1)

    def update_domain(self, domain: Domain, *, removed: bool = False) -> None:
        if removed or not domain.HasField("quota"):
            self._quotas.pop(domain.domain, None)
        else:
            self._quotas[domain.domain] = domain.quota

    # Queries.

    def quota_of(self, domain: str) -> DomainQuota:
        return effective_quota(self._quotas.get(domain), self.default)

    def lrp_use_mb(self, domain: str) -> int:
        return self._used.get(domain, NO_USE).memory_mb

    def admit_task(self, task: Task, now: float) -> str:
        """Return why the task is rejected, or count it against the quota and return ""."""
        self._forget_overdue(now)
        guid, domain, memory_mb = task.task_guid, task.domain, task.needs.resources.memory_mb
        if guid in self._pending or guid in self._expected_tasks:
            return ""  # a retry
        quota = self.quota_of(domain)
        why = task_quota_error(domain, quota, self._pending_in[domain], memory_mb)
        why = why or memory_limit_error(domain, quota, task.needs)
        if not why:
            self._pending_in[domain] += 1
            self._expected_tasks.add(guid, domain, now)
        return why

    def admit_lrp(self, desired: DesiredLrp, now: float, share_mb: int = 0) -> str:
        """Return why the updated LRP is rejected, or count it against the quota and return "".

        A reduction frees quota only after it is applied. `share_mb` replaces the memory quota.
        """
        self._forget_overdue(now)
        guid, domain = desired.process_guid, desired.domain
        _, before = self._lrps.get(guid, (domain, NO_USE))
        expected = self._expected_lrps.take(guid)
        if expected is not None:
            self._count(*expected, -1)
        more = use_of(desired).plus(before, -1)
        used = self._used.get(domain, NO_USE)
        quota = self.quota_of(domain)
        if share_mb:
            quota = effective_quota(DomainQuota(memory_mb=share_mb), quota)
        if why := lrp_quota_error(domain, quota, used, more):
            if expected is not None:
                self._expected_lrps.add(guid, expected, now)
                self._count(*expected, 1)
            return why
        taken = domain, LrpUse(max(0, more.memory_mb), max(0, more.instances))
        self._expected_lrps.add(guid, taken, now)
        self._count(*taken, 1)
        return ""

    def _forget_overdue(self, now: float) -> None:
        for domain in self._expected_tasks.overdue(now):
            self._pending_in[domain] -= 1
        for expected in self._expected_lrps.overdue(now):
            self._count(*expected, -1)

    def _count(self, domain: str, use: LrpUse, sign: int) -> None:
        self._used[domain] = self._used.get(domain, NO_USE).plus(use, sign)
