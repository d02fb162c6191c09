"""EventService/Watch: streams the current rows, and then every change, without skipping any."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing, nullcontext
from functools import cache, partial
from itertools import chain

from diegod.models.cluster.outages import to_messages
from diegod.models.cluster.quotas import effective_quota
from diegod.models.cluster.size import is_large, progress_interval_s
from diegod.models.definitions.backend_choice import backend_of
from diegod.models.errors import DomainError, Reason
from diegod.models.limits import NAME_BYTES_MAX
from diegod.models.network.workload_names import name_of
from diegod.models.settings.keys import GRANTS
from diegod.models.settings.table import setting_key
from diegod.models.timestamps import stamp
from diegod.raftbbs.api.auth.redaction import hide_setting
from diegod.raftbbs.api.git.preview_domains import preview_domains, preview_egress
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.api.start_queue import StartQueue
from diegod.raftbbs.api.workloads.cell_rows import INDEXED_KINDS, RowsByCell
from diegod.raftbbs.core.apps.records import find_app, release_of
from diegod.raftbbs.core.kinds import WATCHED_KINDS
from diegod.raftbbs.feed import KINDS, FeedEntry, FeedWatcher, Interest, cells_of
from diegod.raftbbs.store.counters import Counters
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.v1.definition_pb2 import DomainQuota, EgressRule, LrpDefinition
from diegod.v1.event_pb2 import Standstill, WatchReply, WatchRequest
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, Domain, PlacementNeeds, Setting, Task

#: The interval between progress markers on an idle watch.
PROGRESS_S = 2.0
#: Well below the maximum message size, because each definition for a cell can add 256 KiB.
_REPLY_BYTES = 1024 * 1024
_HELD_CHANGES = 100
_KEYED = frozenset({"desired_lrp", "actual_lrp", "task"})
#: The public API promises these to a watch that names no kind.
_DEFAULT_KINDS = frozenset(KINDS) - {"network_node", "setting", "app"}
_ENDED = (Task.COMPLETED, Task.RESOLVING)


class EventService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle
        self._by_cell = RowsByCell(handle)
        self._starts = StartQueue(self._by_cell)
        self._paced_streams = 0

    @property
    def _default_quota(self) -> DomainQuota:
        return self._handle.member.quotas.default

    def handlers(self) -> Handlers:
        return {"diegod.v1.EventService/Watch": self.watch}

    async def watch(self, request: WatchRequest, caller: Principal) -> AsyncIterator[WatchReply]:
        interest = _watch_filter(request, caller)
        feed, position = self._handle.member.feed, request.from_revision
        is_own = _is_own_rows(interest, caller)
        # A new watch includes every acknowledged write. A cell must not wait at a lagging member.
        if not position or (is_own and position > feed.revision):
            await self._handle.read(stale=False)
        # Subscribe before reading, so that concurrent changes are queued.
        watcher = feed.subscribe(interest)
        try:
            with self._starts.ticket() if is_own else nullcontext() as ticket:
                while ticket is not None and not await ticket.wait():
                    yield WatchReply(revision=position)
                async for reply in self._initial_replies(request, interest, caller):
                    position = max(position, reply.revision)
                    yield reply
            live = self._paced if is_own and request.variable_progress else self._live
            async with aclosing(live(watcher, position, caller)) as replies:
                async for reply in replies:
                    yield reply
        finally:
            feed.unsubscribe(watcher)

    async def _initial_replies(
        self, request: WatchRequest, interest: Interest, caller: Principal
    ) -> AsyncIterator[WatchReply]:
        """Yield the initial replies: all rows, or the changes since the resume revision."""

        async def to_messages(state: StateView) -> AsyncGenerator[WatchReply, None]:
            counters = state.counters()
            if standstills := _outages(state, caller):
                yield WatchReply(revision=request.from_revision, standstills=standstills)
            changes: Iterator[Change | None]
            cell_id = caller.id if _is_own_rows(interest, caller) else ""
            if request.from_revision:
                _require_kept(request.from_revision, counters)
                field, changes = "changes", state.changes_after(request.from_revision)
                if cell_id:
                    changes = self._by_cell.changes_after(state, cell_id, request.from_revision)
                end = WatchReply(revision=max(request.from_revision, counters.revision))
            else:
                own = self._by_cell.rows(state, cell_id) if cell_id else None
                field, changes = "rows", _stamped(own or _rows(state, interest), counters)
                end = WatchReply(rows_end=True, revision=counters.revision)
            if request.from_revision or not request.changes_only:
                bundles = _Bundles(field, _completion(state, caller, self._default_quota))
                async for change in _matching(changes, interest):
                    if (full := bundles.add(change)) is not None:
                        yield full
                if bundles.size:
                    yield bundles.take()
            yield end

        async for reply in self._handle.sent(to_messages, WatchReply.ByteSize):
            yield reply

    async def _live(
        self, watcher: FeedWatcher, position: int, caller: Principal
    ) -> AsyncGenerator[WatchReply, None]:
        """Yield the entries after the position, and a progress marker when idle."""
        feed = self._handle.member.feed
        standstills: list[Standstill] = []  # as last sent
        while True:
            seen = feed.revision
            entry = await watcher.next(PROGRESS_S)
            if entry is None:
                # Every entry up to `seen` that concerns this watcher was in its queue by then.
                position = max(position, seen)
                yield WatchReply(revision=position)
            elif entry.revision > position:
                for reply in self._entry_replies(entry, position, caller, standstills):
                    standstills = list(reply.standstills) or standstills
                    yield reply
                position = entry.revision

    async def _paced(
        self, watcher: FeedWatcher, position: int, caller: Principal
    ) -> AsyncGenerator[WatchReply, None]:
        """Yield entries like `_live`, for a cell.

        A member with many cells sends each of them fewer replies.
        """
        self._paced_streams += 1
        wait_s = PROGRESS_S
        try:
            while True:
                entry = await self._collect_changes(watcher, wait_s, caller)
                wait_s = progress_interval_s(PROGRESS_S, self._paced_streams)
                replies = [WatchReply(revision=max(position, entry.revision))]
                if entry.changes and entry.revision > position:
                    replies = self._entry_replies(entry, position, caller, [])
                position = replies[-1].revision
                for reply in replies:
                    reply.progress_ms = int(wait_s * 1000)
                    yield reply
        finally:
            self._paced_streams -= 1

    async def _collect_changes(
        self, watcher: FeedWatcher, wait_s: float, caller: Principal
    ) -> FeedEntry:
        """Wait for changes, and merge them into one entry.

        A cell already has the results of its own claims and starts, so those can be delayed.
        """
        clock = asyncio.get_running_loop().time
        due_at, by, held = clock() + wait_s, str(caller), list[Change]()
        while (entry := await watcher.next(due_at - clock())) is not None:
            held += entry.changes
            may_wait = is_large(self._paced_streams) and len(held) < _HELD_CHANGES
            if not (may_wait and all(_is_echo(each, by) for each in entry.changes)):
                return watcher.merged(FeedEntry(entry.revision, held))
        if watcher.ended is not None:
            raise watcher.ended
        return watcher.merged(FeedEntry(self._handle.member.feed.revision, held))

    def _entry_replies(
        self, entry: FeedEntry, position: int, caller: Principal, known: list[Standstill]
    ) -> list[WatchReply]:
        """Split one entry into replies. The last reply has the entry's revision."""
        with self._handle.state() as state:
            bundles = _Bundles("changes", _completion(state, caller, self._default_quota))
            news = _newer(entry.changes, position)
            replies = [full for change in news if (full := bundles.add(change)) is not None]
            replies.append(bundles.take())
            if (standstills := _outages(state, caller)) != known:
                replies[0].standstills.extend(standstills)
        replies[-1].revision = entry.revision
        return replies


def _is_own_rows(interest: Interest, caller: Principal) -> bool:
    return caller.role is Role.CELL and interest.kinds <= INDEXED_KINDS


def _is_echo(change: Change, by: str) -> bool:
    is_held = change.actual_lrp.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING)
    is_own = change.by == by and change.verb == Change.CHANGED
    return (
        is_own
        and is_held
        and change.actual_lrp.presence == ActualLrp.ORDINARY
        and not change.actual_lrp.stopping
    )


def _outages(state: StateView, caller: Principal) -> list[Standstill]:
    """Return the cluster's outages if the caller is a brain, the only role that uses them.

    A brain receives an outage before any later change.
    """
    if caller.role is not Role.BRAIN:
        return []
    return to_messages(state.standstills())


def _watch_filter(request: WatchRequest, caller: Principal) -> Interest:
    unknown = [kind for kind in request.kinds if kind not in KINDS]
    if unknown:
        raise DomainError(
            Reason.INVALID_REQUEST,
            f"kinds: unknown kind {', '.join(unknown)}; expected one of {', '.join(KINDS)}",
        )
    only_settings = {*request.kinds} == {"setting"}
    if caller.role is Role.CELL and request.cell_id != caller.id and not only_settings:
        raise DomainError(Reason.PERMISSION_DENIED, f"{caller} may watch only its own workloads")
    kinds = frozenset(request.kinds) or _DEFAULT_KINDS
    if caller.role is Role.BRAIN and not request.kinds:
        kinds |= {"setting", "app"}
    return Interest(kinds, request.domain, request.cell_id, request.guid)


def _require_kept(revision: int, counters: Counters) -> None:
    if revision < counters.compacted:
        raise DomainError(
            Reason.COMPACTED, f"revision {revision} is no longer retained: list again"
        )


async def _matching(changes: Iterator[Change | None], interest: Interest) -> AsyncIterator[Change]:
    async for change in unhurried(changes):
        if change is not None and interest.matches(change):
            yield change


def _newer(changes: Sequence[Change], revision: int) -> Sequence[Change]:
    if changes and changes[0].revision > revision:  # they are in order
        return changes
    return [change for change in changes if change.revision > revision]


def _rows(state: StateView, interest: Interest) -> Iterator[Change | None]:
    """Yield every row of these kinds.

    Yield None for a row that cannot match, so that it still counts toward yielding to the event
    loop.
    """
    names = (interest.domain, interest.cell_id, interest.guid)
    words = [name.encode() for name in names if name]
    kinds = interest.kinds
    by_key = kinds & _KEYED if interest.guid else frozenset()
    return chain(_all_rows(state, kinds - by_key, words), _rows_of(state, by_key, interest.guid))


def _stamped(rows: Iterator[Change | None], counters: Counters) -> Iterator[Change | None]:
    """Add the current time to each row of a snapshot."""
    for row in rows:
        if row is not None:
            row.at.CopyFrom(stamp(counters.at_ns))
        yield row


def _rows_of(state: StateView, kinds: frozenset[str], guid: str) -> Iterator[Change]:
    """Read the rows by key. `apply` starts one watch for each LRP, so a scan would be quadratic."""
    if len(guid.encode()) > NAME_BYTES_MAX:  # no row has it, and LMDB rejects long keys
        return
    if "desired_lrp" in kinds and (desired := state.desired_lrp(guid)) is not None:
        yield Change(verb=Change.CREATED, desired_lrp=desired, revision=desired.provenance.revision)
    if "actual_lrp" in kinds:
        for actual in filter(None, [state.actual_lrp(guid), *state.instances(guid)]):
            yield Change(
                verb=Change.CREATED, actual_lrp=actual, revision=actual.provenance.revision
            )
    if "task" in kinds and (task := state.task(guid)) is not None:
        yield Change(verb=Change.CREATED, task=task, revision=task.provenance.revision)


def _all_rows(
    state: StateView, kinds: Iterable[str], words: Sequence[bytes]
) -> Iterator[Change | None]:
    tables, transaction = state.tables, state.transaction
    for kind in WATCHED_KINDS:
        if kind.name in kinds and not kind.indexed:
            for row in state.scan(kind.message):
                revision = row.provenance.revision
                yield Change(verb=Change.CREATED, revision=revision, **{kind.name: row})
    if "task_schedule" in kinds:
        for schedule in tables.task_schedules.scan(transaction):
            revision = schedule.provenance.revision
            yield Change(verb=Change.CREATED, task_schedule=schedule, revision=revision)
    if "desired_lrp" in kinds:
        for _, desired in tables.desired_lrps.scan(transaction):
            revision = desired.provenance.revision
            yield Change(verb=Change.CREATED, desired_lrp=desired, revision=revision)
    if "actual_lrp" in kinds:
        for actual in tables.actual_lrps.scan_for(transaction, words):
            yield actual and Change(
                verb=Change.CREATED, actual_lrp=actual, revision=actual.provenance.revision
            )
    if "task" in kinds:
        for task in tables.tasks.scan_for(transaction, words):
            yield task and Change(verb=Change.CREATED, task=task, revision=task.provenance.revision)


class _Bundles:
    """Groups changes into replies of limited size. It fills in only the reader's own copies.

    Each reply of changes ends at a revision boundary, so a client that resumes after it receives no
    duplicates.
    """

    def __init__(self, field: str, complete: Callable[[Change], None] | None) -> None:
        self._field = field
        self._complete = complete
        self._begin()

    def add(self, change: Change) -> WatchReply | None:
        """Add a change. If it starts a new reply, return the previous one."""
        is_full = self.size >= _REPLY_BYTES and (
            self._field == "rows" or change.revision != self._reply.changes[-1].revision
        )
        full = self.take() if is_full else None
        own = self._add()
        own.CopyFrom(change)
        if own.HasField("setting"):
            hide_setting(own.setting)
        if self._complete is not None:
            self._complete(own)
        self.size += own.ByteSize()
        return full

    def take(self) -> WatchReply:
        """Return a reply with the changes that were added since the last reply."""
        reply = self._reply
        if reply.changes:
            reply.revision = reply.changes[-1].revision
        self._begin()
        return reply

    def _begin(self) -> None:
        self._reply, self.size = WatchReply(), 0
        self._add: Callable[[], Change] = getattr(self._reply, self._field).add


def _completion(
    state: StateView, caller: Principal, default_quota: DomainQuota
) -> Callable[[Change], None] | None:
    """Return a function that adds definitions to a cell's own rows. Other callers get None."""
    if caller.role is not Role.CELL:
        return None
    return partial(
        _open_definition, state, caller.id, cache(partial(_domain, state, default_quota, caller.id))
    )


def _open_definition(
    state: StateView, cell_id: str, domain_of: Callable[[str, str, str], Domain], change: Change
) -> None:
    """Add the definition to a row that is on this cell."""
    kind = change.WhichOneof("row")
    if change.verb == Change.REMOVED:
        return
    if kind == "task" and cell_id in cells_of(task := change.task):
        if change.verb == Change.CHANGED and task.state in _ENDED:
            return  # a finished task needs no definition
        task.definition.ParseFromString(state.task_definition(task.task_guid) or b"")
        _add_domain_limits(task, domain_of)
        task.grants.extend(_grants(state, task.needs, task.domain, cell_id))
    elif kind == "actual_lrp" and cell_id in cells_of(change.actual_lrp):
        actual = change.actual_lrp
        encoded = state.lrp_definition(actual.process_guid, actual.definition_revision)
        if encoded is not None:
            actual.definition.CopyFrom(LrpDefinition.FromString(encoded))
            if actual.definition.app:
                _set_rollout_check(state, actual)
            _add_domain_limits(actual, domain_of)
            actual.grants.extend(_grants(state, actual.needs, actual.domain, cell_id))


def _set_rollout_check(state: StateView, instance: ActualLrp) -> None:
    """Give a new `web` instance the check of its pending release.

    The stored definition lacks it, so that restarts and rollbacks do not depend on it. It replaces
    a check, because a cell requires that the number of an instance's checks never changes.
    """
    definition = instance.definition
    app, checks = (
        find_app(state, definition.domain, definition.app),
        definition.check_definition.startup_checks,
    )
    if app is None or not app.pending_release or not checks or name_of(definition) != app.name:
        return
    lrp = state.desired_lrp(instance.process_guid)
    release = release_of(state, app, app.pending_release)
    if lrp is None or release is None or not release.HasField("rollout_check"):
        return
    is_new = instance.definition_revision == lrp.definition_revision and any(
        each.process_guid == lrp.process_guid
        and each.previous_version < each.version == lrp.version
        for each in app.rollout.processes
    )
    if is_new and (port := checks[0].http_check.port):
        checks[0].http_check.CopyFrom(release.rollout_check)
        checks[0].http_check.port = port


def _grants(state: StateView, needs: PlacementNeeds, domain: str, cell_id: str) -> Iterable[str]:
    if not (needs.grants or needs.host_folders):
        return ()
    row = state.get(Setting, setting_key(GRANTS, domain, cell_id))
    return row.values if row is not None else ()


def _domain(
    state: StateView,
    default_quota: DomainQuota,
    cell_id: str,
    name: str,
    backend: str,
    rootfs_provider: str,
) -> Domain:
    """Return the egress rules and the effective quota of a domain, for a backend of the cell."""
    row = state.domain(name) or Domain()
    rules: Iterable[EgressRule] = row.egress_rules
    if row.confined and name in preview_domains(state):
        found = backend_of(state.cell(cell_id) or Cell(), backend, rootfs_provider)
        if found is None or "egress" not in found.unsupported_options:  # else the cell's table
            rules = preview_egress(state, row)
    return Domain(egress_rules=rules, quota=effective_quota(row.quota, default_quota))


def _add_domain_limits(row: Task | ActualLrp, domain_of: Callable[[str, str, str], Domain]) -> None:
    domain = domain_of(row.domain, row.needs.backend, row.needs.rootfs_provider)
    row.domain_egress_rules.extend(domain.egress_rules)
    if row.needs.may_exceed_memory:  # it was stored before the domain had a quota
        row.domain_memory_mb = domain.quota.memory_mb
