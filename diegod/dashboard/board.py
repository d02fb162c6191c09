"""Holds the page's current data, and tracks which changes each browser has not yet received.

A slow browser skips intermediate states but always gets the latest, because only the names of
changed cards are queued. Fetching rows belongs in `following`, and sockets in `server`.

In a large cluster, a browser gets only the instances of the LRP or cell that its page shows, and
the totals of each cell.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from diegod.dashboard.cards import (
    PROBLEM_STATES,
    Card,
    cell_card,
    instance_card,
    lrp_card,
    schedule_card,
    task_card,
    task_outcome,
)
from diegod.dashboard.volume_rows import backed_up_volume
from diegod.models.lifecycle.canaries import canary_revision
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, Task, TaskSchedule
from diegod.views.picture import COLORS, color_of, look, whereabouts

#: Kind and key: ("instance", its guid), ("cluster", "").
Name = tuple[str, str]

CELL, INSTANCE, LRP, TASK, SCHEDULE, CLUSTER = (
    *("cell", "instance", "lrp", "task", "schedule", "cluster"),
)
#: The totals of the instances on a cell, or on none (""). Only a large cluster has these cards.
LOAD = "load"
#: A cluster with more instances is large, until it has shrunk by a tenth.
INSTANCES_MAX = 5_000
#: These kinds are polled. A watch reports all others.
_ASKED_FOR = (SCHEDULE, CLUSTER)
#: The page shows this many of the latest tasks that are not on a cell, and as many failed ones.
TASKS_MAX = 300
#: The number of all tasks by their outcome.
_TASK_COUNTS = (CLUSTER, "tasks")
_ON_CELLS = (Task.RUNNING, Task.RESOLVING)


class ProcessColors:
    """Assigns each LRP a stable color for the lifetime of the `Board`.

    The color is the one that `visualize` uses, unless it is taken and others are still free.
    """

    def __init__(self) -> None:
        self._colors: dict[str, int] = {}
        self._used = Counter[int]()

    def of(self, process_guid: str) -> int:
        if process_guid not in self._colors:
            used = self._used
            first = color_of(process_guid)
            free = sorted(range(COLORS), key=lambda color: (used[color], (color - first) % COLORS))
            self._colors[process_guid] = free[0]
            used[free[0]] += 1
        return self._colors[process_guid]

    def forget(self, process_guid: str) -> None:
        if process_guid in self._colors:
            self._used[self._colors.pop(process_guid)] -= 1


class Focus(NamedTuple):
    """The LRP or the cell that a browser's page shows. Both are empty for other pages."""

    process_guid: str = ""
    cell_id: str = ""

    def includes(self, row: ActualLrp) -> bool:
        return row.process_guid == self.process_guid or "" != self.cell_id == whereabouts(row)


class BoardReader:
    """Tracks the changes that one browser has not received yet."""

    def __init__(self, board: "Board", names: Iterable[Name], focus: Focus) -> None:
        self.focus = focus
        self._board = board
        self._changed = set(names)
        self._is_told = asyncio.Event()
        self._is_told.set()

    def notice(self, name: Name) -> None:
        self._changed.add(name)
        self._is_told.set()

    async def changed(self) -> None:
        await self._is_told.wait()

    def take(self) -> Mapping[str, Mapping[str, Card | None]]:
        """Return the cards changed since the last call, by kind and key. None means removed."""
        self._is_told.clear()
        names, self._changed = self._changed, set()
        taken: dict[str, dict[str, Card | None]] = {}
        for kind, key in sorted(names):
            taken.setdefault(kind, {})[key] = self._board.card((kind, key), self.focus)
        return taken


class Board:
    def __init__(self) -> None:
        self._cards: dict[Name, Card] = {}
        self._lrp_cards: dict[Name, Card] = {}  # cached until the LRP or an instance changes
        self._colors = ProcessColors()
        self._lrps: dict[str, DesiredLrp] = {}
        self._instances: dict[str, dict[str, ActualLrp]] = {}  # by process and guid
        self._by_guid: dict[str, ActualLrp] = {}
        self._loads: defaultdict[str, Counter[str]] = defaultdict(Counter)  # by cell
        self._problems: Mapping[str, ClusterProblem] = {}  # those of PROBLEM_STATES, by LRP
        self.is_large = False
        self._idle_tasks: dict[str, None] = {}  # the latest last
        self._failed_tasks: dict[str, None] = {}  # apart, so that other tasks do not displace them
        self._outcomes: dict[str, str] = {}  # of all tasks, by guid
        self._task_counts = Counter[str]()
        self._backups: dict[str, Task] = {}  # also those that are too old to have a card
        self._readers: set[BoardReader] = set()
        self._has_readers = asyncio.Event()
        self._unseen: set[Name] = set()

    def begin(self) -> None:
        """Start a full resync. `complete` removes the rows that were not received again."""
        self._unseen = {name for name in self._cards if name[0] not in _ASKED_FOR}
        self._unseen |= {(LRP, guid) for guid in self._lrps}
        self._unseen |= {(INSTANCE, guid) for guid in self._by_guid}
        self._unseen |= {(TASK, guid) for guid in self._outcomes}

    def complete(self) -> None:
        gone, self._unseen = self._unseen, set()
        for kind, key in sorted(gone):
            if kind == LRP:
                self._set_lrp(key, None)
                continue
            if kind == INSTANCE:
                self._observe_instance(self._by_guid[key], is_gone=True)
                continue
            if kind == TASK:
                self._observe_task(Task(task_guid=key), is_gone=True)
                continue
            self._put((kind, key), None)

    def observe(self, change: Change) -> None:
        is_gone = change.verb == Change.REMOVED
        match change.WhichOneof("row"):
            case "cell":
                cell = change.cell
                self._put((CELL, cell.cell_id), None if is_gone else cell_card(cell))
            case "actual_lrp":
                self._observe_instance(change.actual_lrp, is_gone)
            case "desired_lrp":
                row = change.desired_lrp
                self._set_lrp(row.process_guid, None if is_gone else row)
            case "task":
                self._observe_task(change.task, is_gone)

    def set_schedules(self, schedules: Iterable[TaskSchedule], now: float) -> None:
        self._set_all(SCHEDULE, {each.name: schedule_card(each, now) for each in schedules})

    def set_problems(self, problems: Sequence[ClusterProblem]) -> None:
        found = {each.about: each for each in reversed(problems) if each.kind in PROBLEM_STATES}
        before, self._problems = self._problems, found
        for guid in {*before, *found}:
            if before.get(guid) != found.get(guid):
                self._note((LRP, guid))

    def set_cluster(self, card: Mapping[str, Any]) -> None:
        self._put((CLUSTER, ""), card)

    def set_silence(self, why: str) -> None:
        """Record why the cluster is not responding. The page keeps showing the last data."""
        self._put((CLUSTER, ""), {**self._cards.get((CLUSTER, ""), {}), "silence": why})

    def card(self, name: Name, focus: Focus | None = None) -> Card | None:
        kind, key = name
        if kind == INSTANCE:
            instance = self._by_guid.get(key)
            is_shown = instance and (focus is None or self._shows(focus, instance))
            return self._instance_card(instance) if instance and is_shown else None
        if kind == LOAD:
            return dict(+self._loads[key]) if self.is_large else None
        if kind != LRP:
            return self._cards.get(name)
        row = self._lrps.get(key)
        if row is None:
            return None
        if name not in self._lrp_cards:
            color, problem = self._colors.of(key), self._problems.get(key)
            self._lrp_cards[name] = lrp_card(row, self.instances_of(key), color, problem)
        return self._lrp_cards[name]

    @property
    def lrps(self) -> Mapping[str, DesiredLrp]:
        return self._lrps

    @property
    def backups(self) -> Collection[Task]:
        """The tasks that back up a volume."""
        return self._backups.values()

    def instances_of(self, process_guid: str) -> Collection[ActualLrp]:
        return self._instances.get(process_guid, {}).values()

    def open(self, focus: Focus | None = None) -> BoardReader:
        """Return a reader for a new browser, with all of its cards pending."""
        focus = focus or Focus()
        names = [*self._cards, *((LRP, guid) for guid in self._lrps)]
        names += [(LOAD, cell_id) for cell_id in self._loads if self.is_large]
        is_one_lrp = self.is_large and not focus.cell_id
        rows = self.instances_of(focus.process_guid) if is_one_lrp else self._by_guid.values()
        names += [(INSTANCE, row.instance_guid) for row in rows if self._shows(focus, row)]
        reader = BoardReader(self, names, focus)
        self._readers.add(reader)
        self._has_readers.set()
        return reader

    def close(self, reader: BoardReader) -> None:
        self._readers.discard(reader)
        if not self._readers:
            self._has_readers.clear()

    async def wait_for_reader(self) -> None:
        await self._has_readers.wait()

    def _set_all(self, kind: str, cards: Mapping[str, Card]) -> None:
        gone = {key for known, key in self._cards if known == kind} - cards.keys()
        for key in sorted(gone):
            self._put((kind, key), None)
        for key, card in cards.items():
            self._put((kind, key), card)

    def _set_lrp(self, guid: str, row: DesiredLrp | None) -> None:
        """Store or remove an LRP. Its card counts instances, so it is built on demand."""
        self._unseen.discard((LRP, guid))
        if row is None:
            self._lrps.pop(guid, None)
            self._colors.forget(guid)
        else:
            before, self._lrps[guid] = self._lrps.get(guid, DesiredLrp()), row
            if canary_revision(before) != canary_revision(row):
                for each in self.instances_of(guid):
                    self._note_instance(each)
        self._note((LRP, guid))

    def _observe_instance(self, row: ActualLrp, is_gone: bool) -> None:
        guid, rows = row.instance_guid, self._instances.setdefault(row.process_guid, {})
        self._unseen.discard((INSTANCE, guid))
        old = self._by_guid.get(guid)
        if old is not None and not is_gone and old == row:
            return
        if old is not None:
            del self._by_guid[guid], self._instances[old.process_guid][guid]
            self._count(old, -1)
        if not is_gone:
            self._colors.of(row.process_guid)  # colours are assigned in the order of arrival
            rows[guid] = self._by_guid[guid] = row
            self._count(row, 1)
        if not rows:
            del self._instances[row.process_guid]
        if row.process_guid in self._lrps:
            self._note((LRP, row.process_guid))
        self._update_size()

    def _count(self, row: ActualLrp, sign: int) -> None:
        cell_id = whereabouts(row)
        self._loads[cell_id][look(row)] += sign
        self._loads[cell_id]["memory_mb"] += sign * row.needs.resources.memory_mb
        self._note_instance(row)
        if self.is_large:
            self._note((LOAD, cell_id))

    def _update_size(self) -> None:
        is_large = len(self._by_guid) > INSTANCES_MAX * (0.9 if self.is_large else 1)
        if is_large != self.is_large:
            self.is_large = is_large
            for kind, keys in ((INSTANCE, self._by_guid), (LOAD, self._loads)):
                for key in keys:
                    self._note((kind, key))

    def _shows(self, focus: Focus, row: ActualLrp) -> bool:
        return not self.is_large or focus.includes(row)

    def _note_instance(self, row: ActualLrp) -> None:
        for reader in self._readers:
            if self._shows(reader.focus, row):
                reader.notice((INSTANCE, row.instance_guid))

    def _instance_card(self, row: ActualLrp) -> Card:
        guid = row.process_guid
        return instance_card(row, self._colors.of(guid), self._lrps.get(guid))

    def has_task_failed(self, guid: str) -> bool:
        card = self._cards.get((TASK, guid))
        return card is not None and bool(card["failed"])

    def _observe_task(self, task: Task, is_gone: bool) -> None:
        guid, outcome = task.task_guid, task_outcome(task)
        for index in (self._idle_tasks, self._failed_tasks, self._backups):
            index.pop(guid, None)
        if guid in self._outcomes:
            self._task_counts[self._outcomes.pop(guid)] -= 1
        if not is_gone:
            self._outcomes[guid] = outcome
            self._task_counts[outcome] += 1
        if not is_gone and backed_up_volume(task):
            self._backups[guid] = task
        if not is_gone and task.state not in _ON_CELLS:
            latest = self._failed_tasks if outcome == "failed" else self._idle_tasks
            latest[guid] = None
            if len(latest) > TASKS_MAX:
                oldest = next(iter(latest))
                del latest[oldest]
                self._put((TASK, oldest), None)
        self._put((TASK, guid), None if is_gone else task_card(task))
        self._put(_TASK_COUNTS, dict(+self._task_counts) or None)

    def _put(self, name: Name, card: Card | None) -> None:
        self._unseen.discard(name)
        if self._cards.get(name) == card:
            return
        if card is None:
            del self._cards[name]
        else:
            self._cards[name] = card
        self._note(name)

    def _note(self, name: Name) -> None:
        self._lrp_cards.pop(name, None)
        for reader in self._readers:
            reader.notice(name)
