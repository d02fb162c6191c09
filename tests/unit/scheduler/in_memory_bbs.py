"""An in-memory BBS: the real rules over dicts, without a log, disk or network.

The brain's decisions go through the same `apply` that members run, so a repair that the BBS would
reject fails here too. `BrainTestClient` is the brain's client, and can inject faults.
"""

import asyncio
from bisect import bisect_right
from collections.abc import AsyncIterator, Iterable, Sequence
from copy import deepcopy
from typing import Any, TypeVar

from google.protobuf.message import Message

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import RenewReply, RenewRequest
from diegod.models.errors import DomainError, Reason
from diegod.models.network.claims import lrp_name, of_task
from diegod.models.network.routes import claims
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.raftbbs import core
from diegod.raftbbs.core.decision import Changed, Refused
from diegod.raftbbs.core.kinds import key_of
from diegod.raftbbs.core.view import Claimant, CommandContext
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.v1 import record_pb2 as r
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.v1.definition_pb2 import UpdatePolicy
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.task_pb2 import ControlScheduleRequest

Row = TypeVar("Row", bound=Message)

LOCK = "brain"
_TABLES = {
    r.Task: ("task", "task_guid"),
    r.DesiredLrp: ("desired_lrp", "process_guid"),
    r.ActualLrp: ("actual_lrp", "instance_guid"),
    r.Cell: ("cell", "cell_id"),
    r.Domain: ("domain", "domain"),
    r.TaskSchedule: ("task_schedule", "name"),
    r.Lock: ("lock", "name"),
    r.Volume: ("volume", "name"),
    r.Setting: ("setting", "key"),
}


class BrainTestBbs:
    """The rows, and the history of their changes. `now` is replicated time, set by the test."""

    def __init__(self, now: float = 1_000_000.0) -> None:
        self.now = now
        self.revision = 0
        self.rows: dict[tuple[str, str], Message] = {}
        self.history: list[r.Change] = []
        self._definitions: dict[tuple[str, int], bytes] = {}
        self._versions: dict[tuple[str, int], r.LrpVersion] = {}
        self._removed_incarnation = 0
        self._schedules: dict[str, tuple[bytes | None, bytes | None]] = {}
        self._tombstones: dict[str, int] = {}

    # The reads that rules use (diegod.raftbbs.core.view.View).

    def get(self, kind: type[Row], key: str) -> Row | None:
        return self._copy(_TABLES[kind][0], key) if kind in _TABLES else None

    def scan(self, kind: type[Row], prefix: str = "") -> list[Row]:
        rows = self.all(kind) if kind in _TABLES else []
        return [deepcopy(row) for row in rows if key_of(row).startswith(prefix)]

    def task(self, guid: str) -> r.Task | None:
        return self._copy("task", guid)

    def task_definition(self, guid: str) -> bytes | None:
        return b"" if ("task", guid) in self.rows else None

    def tombstone(self, guid: str) -> int | None:
        return self._tombstones.get(guid)

    def task_schedule(self, name: str) -> r.TaskSchedule | None:
        return self._copy("task_schedule", name)

    def schedule_definition(self, name: str) -> bytes | None:
        return self._schedules.get(name, (None, None))[0]

    def schedule_task_definition(self, name: str) -> bytes | None:
        return self._schedules.get(name, (None, None))[1]

    def desired_lrp(self, guid: str) -> r.DesiredLrp | None:
        return self._copy("desired_lrp", guid)

    def lrp_definition(self, guid: str, definition_revision: int) -> bytes | None:
        return self._definitions.get((guid, definition_revision))

    def actual_lrp(self, guid: str) -> r.ActualLrp | None:
        return self._copy("actual_lrp", guid)

    def instances(self, process_guid: str) -> Sequence[r.ActualLrp]:
        rows = [row for row in self.all(r.ActualLrp) if row.process_guid == process_guid]
        return sorted(rows, key=lambda row: row.index)

    def instances_at(self, process_guid: str, index: int) -> Sequence[r.ActualLrp]:
        return [row for row in self.instances(process_guid) if row.index == index]

    def has_instances(self, process_guid: str) -> bool:
        return bool(self.instances(process_guid))

    def claimants(self, claim: str) -> Sequence[Claimant]:
        """Return the workloads that hold a name. Other claims are ignored: these tests have no
        users.
        """
        found = []
        for row in self.rows.values():
            if isinstance(row, r.DesiredLrp) and claim == lrp_name(row.domain, name_of(row)):
                found.append(Claimant(row.domain, row.process_guid))
            elif isinstance(row, r.Task) and claim in of_task(row):
                found.append(Claimant(row.domain, row.task_guid))
        return found

    def holders(self, claim: str) -> Sequence[Claimant]:
        return self.claimants(claim)

    def address_count(self) -> int:
        return sum(bool(row.virtual_address) for row in self.all(r.DesiredLrp))

    def is_address_taken(self, virtual_address: str) -> bool:
        rows = (row for row in self.rows.values() if isinstance(row, r.DesiredLrp))
        return any(row.virtual_address == virtual_address for row in rows)

    def route_owner(self, claim: str) -> str:
        rows = (row for row in self.rows.values() if isinstance(row, r.DesiredLrp))
        return next((row.process_guid for row in rows if claim in claims(row.routes)), "")

    def user(self, name: str) -> None:
        """Return None, because this cluster has no users."""

    def users(self) -> tuple[()]:
        return ()

    def lrp_versions(self, process_guid: str) -> Sequence[r.LrpVersion]:
        kept = [version for (guid, _), version in self._versions.items() if guid == process_guid]
        return [r.LrpVersion.FromString(version.SerializeToString()) for version in kept]

    def removed_incarnation(self) -> int:
        return self._removed_incarnation

    def secret(self, domain: str, name: str) -> None:
        return None

    def cluster_format(self) -> int:
        return CLUSTER_FORMAT

    def cell(self, cell_id: str) -> r.Cell | None:
        return self._copy("cell", cell_id)

    def domain(self, domain: str) -> r.Domain | None:
        return self._copy("domain", domain)

    def lock(self, name: str) -> r.Lock | None:
        return self._copy("lock", name)

    def volume(self, name: str) -> r.Volume | None:
        return self._copy("volume", name)

    # Methods for tests.

    def changes_since(self, revision: int) -> list[r.Change]:
        at = bisect_right(self.history, revision, key=lambda change: change.revision)
        return self.history[at:]

    def all(self, kind: type[Row]) -> list[Row]:
        table = _TABLES[kind][0]
        rows = sorted(self.rows.items(), key=lambda item: item[0])
        return [row for (name, _), row in rows if name == table]

    def submit(self, command: c.Command, by: str) -> c.Outcome:
        context = CommandContext(
            self.revision + 1, int(self.now * NS_PER_S), by, command.cell_incarnation
        )
        command.by = by
        decision = core.apply(self, command, context)
        if isinstance(decision, Refused):
            return c.Outcome(reason=decision.reason.value, message=decision.message)
        if isinstance(decision, Changed):
            self._record(decision, command)
        outcome = c.Outcome(unchanged=not isinstance(decision, Changed))
        outcome.revision = decision.row.provenance.revision
        getattr(outcome, _TABLES[type(decision.row)][0]).CopyFrom(decision.row)
        return outcome

    def do(self, by: str, **command: Message) -> c.Outcome:
        """Submit a command, and assert that it succeeds."""
        cell = self.cell(by.partition("/")[2]) if by.startswith("cell/") else None
        outcome = self.submit(
            c.Command(cell_incarnation=cell.incarnation if cell else 0, **command), by
        )
        assert not outcome.reason, outcome.message
        return outcome

    def _copy(self, table: str, guid: str) -> Any:
        row = self.rows.get((table, guid))
        if row is None:
            return None
        copy = type(row)()
        copy.CopyFrom(row)
        return copy

    def _record(self, decision: Changed, command: c.Command) -> None:
        self.revision += 1
        for row_change in decision.changes:
            row = row_change.row
            row.provenance.CopyFrom(
                r.Provenance(
                    revision=self.revision,
                    by=command.by,
                    cause=command.cause,
                    request_id=command.request_id,
                )
            )
            table, key = _TABLES[type(row)]
            guid = key_of(row) if isinstance(row, r.Setting) else getattr(row, key)
            if isinstance(row, r.DesiredLrp) and row_change.definition is not None:
                self._definitions[guid, row.definition_revision] = row_change.definition
            if isinstance(row, r.TaskSchedule) and row_change.definition is not None:
                self._schedules[guid] = row_change.definition, row_change.task_definition
            if row_change.guid_free_at_ns:
                self._tombstones[guid] = row_change.guid_free_at_ns
            for version in row_change.versions:
                self._versions[guid, version.version] = version
            if row_change.verb == r.Change.REMOVED:
                if isinstance(row, r.Cell):
                    self._removed_incarnation = max(self._removed_incarnation, row.incarnation)
                del self.rows[table, guid]
            else:
                self.rows[table, guid] = row
            change = r.Change(
                revision=self.revision,
                at=stamp(int(self.now * NS_PER_S)),
                verb=row_change.verb,
                by=command.by,
                cause=command.cause,
            )
            getattr(change, table).CopyFrom(row)
            self.history.append(change)


class BrainTestClient:
    """One brain's client for the in-memory BBS."""

    def __init__(
        self, board: BrainTestBbs, name: str = "brain/brain-1", lag_s: float = 0.01
    ) -> None:
        self.board = board
        self.name = name
        self.lag_s = lag_s  # the delay of every response
        self.watch_lag_s = lag_s  # the delay of every change
        self.submit_fails: Reason | None = None  # if set, every write fails with this reason
        self.applies_though_unknown = True
        self.is_cut_off = False
        self.compacted_below = 0
        self.renewals_fail = False
        self.ttl_ms = 10_000  # the TTL of the lock's lease
        self.submitted: list[c.Command] = []
        self.calls: list[int] = []  # how many commands each call carried
        self.watches = 0
        self._breaks = 0

    async def submit(self, commands: Sequence[c.Command]) -> Sequence[c.Outcome]:
        await asyncio.sleep(self.lag_s)
        self._refuse_if_cut_off()
        self.calls.append(len(commands))
        if self.submit_fails is not None and not self._is_unknown_but_done():
            raise DomainError(self.submit_fails, "the test says so")
        outcomes = []
        for command in commands:
            self.submitted.append(command)
            outcomes.append(self.board.submit(command, self.name))
        await asyncio.sleep(self.lag_s)
        if self.submit_fails is not None:
            raise DomainError(self.submit_fails, "the test says so")
        return outcomes

    async def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        self.watches += 1
        breaks = self._breaks
        self._refuse_if_cut_off()
        if 0 < request.from_revision < self.compacted_below:
            raise DomainError(Reason.COMPACTED, "list again")
        position = request.from_revision
        if not position:
            position = self.board.revision
            rows = [as_created(row) for row in self.board.rows.values()]
            yield WatchReply(rows=rows)
            yield WatchReply(rows_end=True, revision=position)
        idle_polls = 0
        while breaks == self._breaks:
            # Poll less often when idle, so that simulating an hour stays fast.
            idle_polls += 1
            await asyncio.sleep(
                self.watch_lag_s if idle_polls < 1000 else max(0.05, self.watch_lag_s)
            )
            self._refuse_if_cut_off()
            if changes := self.board.changes_since(position):
                idle_polls = 0
                position = self.board.revision
                yield WatchReply(changes=changes, revision=position)

    async def renew(self, request: RenewRequest) -> RenewReply:
        await asyncio.sleep(self.lag_s)
        self._refuse_if_cut_off()
        if self.renewals_fail:
            raise DomainError(Reason.UNAVAILABLE, "the lease was not renewed in time")
        lock = self.board.lock(request.lock_name)
        held = lock is not None and lock.owner == self.name and lock.token == request.sequence
        return RenewReply(held=held, ttl_ms=self.ttl_ms)

    def break_watches(self) -> None:
        """Close every watch, as when a member stops."""
        self._breaks += 1

    def actions(self) -> list[str]:
        """Return the names of the submitted commands, other than those for the lock."""
        names = [command.WhichOneof("command") for command in self.submitted]
        return [name for name in names if name not in ("acquire_lock", "release_lock")]

    def _is_unknown_but_done(self) -> bool:
        return self.submit_fails is Reason.UNKNOWN_OUTCOME and self.applies_though_unknown

    def _refuse_if_cut_off(self) -> None:
        if self.is_cut_off:
            raise DomainError(Reason.UNAVAILABLE, "cut off")


def as_created(row: Message) -> r.Change:
    change = r.Change(verb=r.Change.CREATED, revision=row.provenance.revision)
    getattr(change, _TABLES[type(row)][0]).CopyFrom(row)
    return change


class ClusterActors:
    """Helpers that submit the commands of users and cells."""

    def __init__(self, board: BrainTestBbs) -> None:
        self.board = board

    def cell(self, cell_id: str, zone: str = "z1", memory_mb: int = 4096, **fields: object) -> None:
        cell = r.Cell(
            cell_id=cell_id,
            zone=zone,
            address="127.0.0.1:1801",
            capacity=r.Resources(memory_mb=memory_mb, disk_mb=100_000, containers=100),
            rootfs_providers=["preloaded:busybox"],
            **fields,
        )
        self.board.do(f"cell/{cell_id}", register_cell=c.RegisterCell(cell=cell))

    def lose(self, *cell_ids: str) -> None:
        for cell_id in cell_ids:
            cell = self.board.cell(cell_id)
            assert cell is not None
            expire = c.ExpireCell(cell_id=cell_id, incarnation=cell.incarnation)
            self.board.do("bbs/bbs-1", expire_cell=expire)

    def task(self, guid: str, memory_mb: int = 128, **fields: object) -> None:
        needed = needs(memory_mb)
        needed.MergeFrom(r.PlacementNeeds(preempt=fields.pop("preempt", False)))
        needed.volumes.extend(fields.pop("volumes", ()))
        if (priority := fields.pop("priority", None)) is not None:
            needed.priority = priority
        row = r.Task(
            task_guid=guid,
            domain="default",
            needs=needed,
            start_deadline_ms=fields.pop("start_deadline_ms", 1_800_000),
            retention_ms=fields.pop("retention_ms", 604_800_000),
            max_placement_attempts=3,
            **fields,
        )
        self.board.do("user/alice", desire_task=c.DesireTask(task=row))

    def schedule(self, name: str, cron: str, late_ms: int = 60_000, **fields: object) -> None:
        row = r.TaskSchedule(
            name=name,
            domain="default",
            cron=cron,
            late_ms=late_ms,
            task=r.Task(domain="default", needs=needs(128), retention_ms=604_800_000),
            **fields,
        )
        desire = c.DesireSchedule(schedule=row, definition=b"clock", task_definition=b"")
        self.board.do("user/alice", desire_schedule=desire)

    def control_schedule(self, name: str, verb: ControlScheduleRequest.Verb) -> None:
        control = c.ControlSchedule(name=name, verb=verb)
        self.board.do("user/alice", control_schedule=control)

    def lrp(self, guid: str, instances: int = 1, definition: str = "v1", **fields: object) -> None:
        fields.setdefault("update", UpdatePolicy(min_healthy_ms=0))
        needed = needs(fields.pop("memory_mb", 128), fields.pop("tags", ()))
        needed.volumes.extend(fields.pop("volumes", ()))
        needed.MergeFrom(fields.pop("more_needs", r.PlacementNeeds()))
        needed.max_per_cell = fields.pop("max_per_cell", 0)
        row = r.DesiredLrp(
            process_guid=guid, domain="default", instances=instances, needs=needed, **fields
        )
        desire = c.DesireLrp(desired_lrp=row, definition=definition.encode())
        self.board.do("user/alice", desire_lrp=desire)

    def scale(self, guid: str, instances: int) -> None:
        scale = c.ScaleLrp(process_guid=guid, instances=instances)
        self.board.do("user/alice", scale_lrp=scale)

    def remove_lrp(self, guid: str) -> None:
        self.board.do("user/alice", remove_lrp=c.RemoveLrp(process_guid=guid))

    def control(self, guid: str, verb: str, to_version: int = 0) -> None:
        """Send STOP, START, RESTART, PAUSE, RESUME, PROMOTE or ROLLBACK for an LRP."""
        named = ControlLrpRequest.Verb.Value(verb)
        command = c.ControlLrp(process_guid=guid, verb=named, to_version=to_version)
        self.board.do("user/alice", control_lrp=command)

    def retire(self, guid: str, index: int) -> None:
        retire = c.RetireIndex(process_guid=guid, index=index)
        self.board.do("user/alice", retire_index=retire)

    def control_cell(self, verb: str, cell_id: str, deadline_s: float = 600) -> None:
        """Send CORDON, UNCORDON, DRAIN, REMOVE or ACCEPT_LOSS for a cell."""
        named = ControlCellRequest.Verb.Value(verb)
        control = c.ControlCell(cell_id=cell_id, verb=named, deadline_ms=int(deadline_s * 1000))
        self.board.do("user/alice", control_cell=control)

    def freshen(self, domain: str, ttl_s: int = 0) -> None:
        upsert = c.UpsertDomain(domain=domain, ttl_s=ttl_s)
        self.board.do("user/alice", upsert_domain=upsert)

    def start_task(self, guid: str) -> None:
        task = self.board.task(guid)
        assert task is not None
        start = c.StartTask(task_guid=guid, attempt=task.attempt)
        self.board.do(f"cell/{task.placed_cell_id}", start_task=start)

    def complete_task(self, guid: str) -> None:
        task = self.board.task(guid)
        assert task is not None
        complete = c.CompleteTask(task_guid=guid, attempt=task.attempt, exit_status_known=True)
        self.board.do(f"cell/{task.cell_id}", complete_task=complete)

    def claim(self, row: r.ActualLrp) -> None:
        claim = c.ClaimInstance(instance_guid=row.instance_guid)
        self.board.do(f"cell/{row.placed_cell_id}", claim_instance=claim)

    def run(self, row: r.ActualLrp, routable: bool = True) -> None:
        start = c.StartInstance(instance_guid=row.instance_guid, routable=routable)
        self.board.do(f"cell/{row.placed_cell_id}", start_instance=start)

    def run_again(self, row: r.ActualLrp, routable: bool) -> None:
        """Report a new readiness result for an instance that has started."""
        start = c.StartInstance(instance_guid=row.instance_guid, routable=routable)
        self.board.do(f"cell/{row.cell_id}", start_instance=start)

    def is_unhealthy(self, row: r.ActualLrp, why: str) -> None:
        """Report the instance as unhealthy, or as recovered if `why` is empty."""
        start = c.StartInstance(
            instance_guid=row.instance_guid, routable=row.routable, unhealthy_reason=why
        )
        self.board.do(f"cell/{row.cell_id}", start_instance=start)

    def remove_row(self, row: r.ActualLrp) -> None:
        """Report that the instance has stopped, or that its container is gone."""
        remove = c.RemoveInstance(instance_guid=row.instance_guid)
        self.board.do(f"cell/{row.cell_id}", remove_instance=remove)

    def crash(self, row: r.ActualLrp) -> None:
        crash = c.CrashInstance(instance_guid=row.instance_guid, crash_reason="exit status 1")
        self.board.do(f"cell/{row.cell_id}", crash_instance=crash)

    def run_cells(self) -> None:
        """Make every present cell claim, start and stop workloads as its rows require."""
        for row in self.board.all(r.ActualLrp):
            if row.state == r.ActualLrp.UNCLAIMED and self._is_up(row.placed_cell_id):
                self.claim(row)
                self.run(row)
            elif row.state == r.ActualLrp.CLAIMED and self._is_up(row.cell_id) and not row.stopping:
                self.run(row)
            elif row.stopping and self._is_up(row.cell_id):
                remove = c.RemoveInstance(instance_guid=row.instance_guid)
                self.board.do(f"cell/{row.cell_id}", remove_instance=remove)
        for task in self.board.all(r.Task):
            if task.state == r.Task.PENDING and self._is_up(task.placed_cell_id):
                self.start_task(task.task_guid)

    def _is_up(self, cell_id: str) -> bool:
        cell = self.board.cell(cell_id)
        return cell is not None and cell.state == r.Cell.PRESENT


def needs(memory_mb: int, tags: Iterable[str] = ()) -> r.PlacementNeeds:
    return r.PlacementNeeds(
        resources=r.Resources(memory_mb=memory_mb, disk_mb=256, containers=1),
        rootfs_provider="preloaded:busybox",
        placement_tags=list(tags),
    )
