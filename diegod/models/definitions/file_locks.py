"""Finds the volumes whose writers cannot lock each other out. Pure.

Under a backend with its own kernel, such as gVisor, a file lock does not reach other containers.
Two writers of one SQLite file then overwrite each other's commits, and neither gets an error.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from diegod.models.definitions.backend_choice import backend_of
from diegod.models.network.workload_names import name_of
from diegod.v1.record_pb2 import (
    Cell,
    DesiredLrp,
    PlacementNeeds,
    Task,
    TaskSchedule,
    Volume,
    VolumeUse,
)

_NAMES_MAX = 4


@dataclass(frozen=True)
class Writer:
    """A workload, and the number of its containers that can run at the same time."""

    name: str
    needs: PlacementNeeds
    containers: int = 1
    is_lrp: bool = False

    def containers_at(self, use: VolumeUse, index: int) -> int:
        """Return how many of them write to one directory of a volume."""
        if use.per_instance and self.is_lrp:
            return int(index < self.containers)
        return self.containers if index == use.index else 0


@dataclass(frozen=True)
class LockConflict:
    volume: str
    domain: str
    backend: str
    containers: int  # the most that write to one directory
    names: Sequence[str]

    @property
    def what(self) -> str:
        more = " and others" if len(self.names) > _NAMES_MAX else ""
        return (
            f"volume {self.volume} has {self.containers} writers "
            f"({', '.join(self.names[:_NAMES_MAX])}{more}), but under {self.backend} a file lock "
            "does not reach other containers, so a database such as SQLite loses writes"
        )

    @property
    def fix(self) -> str:
        return (
            "let one container write at a time, or use another backend. If its programs need no "
            f"locks, mount it with -v {self.volume}:/PATH:no-locks, or set `no-locks` in the "
            "manifest or `x-no-locks` in the Compose file"
        )


def writes_volumes(needs: PlacementNeeds) -> bool:
    return any(use.written for use in needs.volumes)


def lrp_writer(lrp: DesiredLrp) -> Writer:
    needs = lrp.waiting.desired.needs if lrp.HasField("waiting") else lrp.needs
    count = max(lrp.instances, lrp.autoscale.max)
    return Writer(name_of(lrp) if count < 2 else f"{count} of {name_of(lrp)}", needs, count, True)


def task_writers(tasks: Iterable[Task]) -> Iterator[Writer]:
    """An array counts for its elements, and a schedule for its runs."""
    for task in tasks:
        is_own = not (task.HasField("element") or task.schedule_name)
        if is_own and task.state in (Task.PENDING, Task.RUNNING):
            size = task.array.size or 1
            count = min(size, task.array.max_running or size)
            yield Writer(f"task {name_of(task)}", task.needs, count)


def schedule_writers(
    schedules: Iterable[TaskSchedule], lrps: Sequence[DesiredLrp]
) -> Iterator[Writer]:
    """An app's schedule has the mounts of `web`, or else of another process type."""
    for each in schedules:
        own = (x for x in lrps if each.app and (x.domain, x.app) == (each.domain, each.app))
        like = min(own, key=name_of, default=None)
        runs = (each.max_running or 2) if each.allow_overlap else 1
        for row in (like,) if like else each.steps or [each.task]:
            yield Writer(f"schedule {each.name}", row.needs, runs)


@dataclass(frozen=True)
class LockCheck:
    cells: Sequence[Cell]
    volume_of: Callable[[str], Volume | None] = lambda _: None

    @property
    def is_needed(self) -> bool:
        return any(each.has_private_locks for cell in self.cells for each in cell.backends)

    def conflicts(self, writers: Iterable[Writer]) -> list[LockConflict]:
        uses: dict[tuple[str, str], dict[tuple[int, int], tuple[Writer, VolumeUse]]]
        uses = defaultdict(dict)
        for number, writer in enumerate(writers):
            for use in writer.needs.volumes:
                if use.written and writer.containers:  # two mounts of a directory are one writer
                    uses[use.volume, use.domain][number, use.index] = writer, use
        found = (self._conflict(*key, [*each.values()]) for key, each in sorted(uses.items()))
        return [each for each in found if each is not None]

    def rejection(self, before: Iterable[Writer], after: Iterable[Writer]) -> str:
        """Return why a change adds a writer to a conflict, or "". An existing one can remain."""
        known = {(each.volume, each.domain): each.containers for each in self.conflicts(before)}
        for each in self.conflicts(after):
            if each.containers > known.get((each.volume, each.domain), 0):
                return f"with this change, {each.what}. To continue, {each.fix}"
        return ""

    def _conflict(
        self, volume: str, domain: str, uses: Sequence[tuple[Writer, VolumeUse]]
    ) -> LockConflict | None:
        if any(use.no_locks for _, use in uses):
            return None
        found = []
        for index in sorted({use.index for _, use in uses}):
            counts = [(writer, writer.containers_at(use, index)) for writer, use in uses]
            writers, total = [x for x, count in counts if count], sum(n for _, n in counts)
            backends = (self._private_backend(each.needs, volume) for each in writers)
            if total > 1 and (backend := next(filter(None, backends), "")):
                found.append(
                    LockConflict(volume, domain, backend, total, [x.name for x in writers])
                )
        return max(found, key=lambda each: each.containers, default=None)

    def _private_backend(self, needs: PlacementNeeds, name: str) -> str:
        """Return a backend with private locks that may run the workload, or ""."""
        volume = self.volume_of(name) or Volume()
        holders = set() if volume.shared else {each.cell_id for each in volume.folders}
        for cell in self.cells:
            is_tagged = {*cell.placement_tags} <= {*needs.placement_tags}
            is_possible = cell.cell_id in (holders or {needs.cell_id or cell.cell_id}) and is_tagged
            backend = backend_of(cell, needs.backend, needs.rootfs_provider)
            if backend and backend.has_private_locks and (needs.backend or is_possible):
                return backend.name
        return ""
