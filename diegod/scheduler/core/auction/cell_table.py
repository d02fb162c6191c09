"""Tracks the cells' free resources during an auction, in a table with one row for each cell.

Each placement is booked (its resources are reserved) before the next one is decided. The changing
values are stored in lists, which are fast for one cell at a time (`rankings`). Strategies and
filters see the same values as read-only numpy columns. Only the methods of `CellTable` modify the
values.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from operator import add

import numpy as np

from diegod.contracts.strategy import CellColumns, CellMeasurements, Ints, Work
from diegod.models.settings.table import SettingsTable
from diegod.scheduler.core.auction.cell_index import CellIndex, read_only
from diegod.scheduler.core.auction.extra_resources import ExtraResources
from diegod.scheduler.core.auction.first_uses import FirstUses
from diegod.scheduler.core.indexes.keys import TASK
from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.scheduler.core.measurements import Measurement
from diegod.scheduler.core.snapshot import ClusterSnapshot, InstancesByCell
from diegod.v1.record_pb2 import Cell, Volume

#: Returns the cells of a process's instances, given its guid.
InstanceLocator = Callable[[str], InstancesByCell]

_NOWHERE = InstancesByCell({}, {})
_NONE: Mapping[int, int] = {}  # one shared object, because it is read for every workload


class Siblings:
    """The number of instances that one LRP has on each cell (by table row) and in each zone."""

    __slots__ = ("in_zone", "on_cell", "outdated")

    def __init__(
        self, on_cell: dict[int, int], outdated: Mapping[int, int], in_zone: list[int]
    ) -> None:
        self.on_cell = on_cell  # counts the instances that stay
        self.outdated = outdated  # counts the instances that await replacement, plus crashes
        self.in_zone = in_zone  # counts the instances that stay, by zone number


@dataclass(frozen=True)
class CellRows:
    """The current resources of the present cells. Each list has one entry per cell."""

    memory_mb_total: list[int]
    disk_mb_total: list[int]
    containers_total: list[int]
    memory_mb_free: list[int]
    disk_mb_free: list[int]
    containers_free: list[int]
    starting: list[int]
    tasks: list[int]
    index_in_zone: list[int]


#: The key of the `CellIndex` in the snapshot's cache.
_CELL_INDEX_KEY = "facts"
_FREE_COLUMNS = ("memory_mb_free", "disk_mb_free", "containers_free")
#: The columns that `book` changes.
_CHANGING = (*_FREE_COLUMNS, "starting", "tasks")


class CellTable:
    """The present cells and their free resources, sorted by cell id regardless of input order.

    If cells have equal scores, the auction chooses the one that is first in the table.
    """

    def __init__(
        self,
        cells: Sequence[Cell],
        loads: Sequence[CellLoad],
        instances_by_cell: InstanceLocator,
        volumes: Mapping[str, Volume] | None = None,
        cell_index: CellIndex | None = None,
        settings: SettingsTable | None = None,
    ) -> None:
        """Build the table. Pass `cell_index` to reuse an existing index of the same cells."""
        if cell_index is None:
            cells, loads = _by_id(cells, loads)
            cell_index = CellIndex(cells)
        self.cell_index = cell_index
        self.cells, self.cell_ids, self.row_of = (
            cell_index.cells,
            cell_index.cell_ids,
            cell_index.row_of,
        )
        self.zone_of, self.zone_count = cell_index.zone_of, cell_index.zone_count
        memory_mb, disk_mb = cell_index.memory_mb_total, cell_index.disk_mb_total
        containers = cell_index.containers_total
        self.rows = CellRows(
            memory_mb_total=memory_mb,
            disk_mb_total=disk_mb,
            containers_total=containers,
            memory_mb_free=[
                has - load.memory_mb for has, load in zip(memory_mb, loads, strict=True)
            ],
            disk_mb_free=[has - load.disk_mb for has, load in zip(disk_mb, loads, strict=True)],
            containers_free=[
                has - load.containers for has, load in zip(containers, loads, strict=True)
            ],
            starting=[load.starting for load in loads],
            tasks=[load.tasks for load in loads],
            index_in_zone=cell_index.index_in_zone,
        )
        self.extras = ExtraResources(cell_index, loads)
        self.starting_count = sum(self.rows.starting)
        #: The row of each booking in order, and the number of bookings on each row.
        self.bookings: list[int] = []
        self.booked = [0] * len(cells)
        #: The row of each booking that left too little capacity for some expected workload.
        self.filling_bookings: list[int] = []
        self._largest_request = (0, 0, 0)  # memory, disk and containers
        self._instances_by_cell = instances_by_cell
        self.known: dict[str, Siblings] = {}  # by process
        self.no_siblings = Siblings({}, {}, [0] * self.zone_count)  # used for tasks
        self._volumes = volumes or {}
        self.first_uses: FirstUses | None = None  # set only if built from a snapshot
        self._settings = settings or SettingsTable()
        self._measurements: CellMeasurements | None = None
        self._changing = {
            name: np.array(getattr(self.rows, name), dtype=np.int64) for name in _CHANGING
        }
        self._bookings_in_columns = 0  # the number of bookings that the columns include

    @classmethod
    def of(cls, snapshot: ClusterSnapshot, now: float = inf) -> "CellTable":
        cell_index = snapshot.cell_cache.get(_CELL_INDEX_KEY)
        if not isinstance(cell_index, CellIndex):
            cell_index = snapshot.cell_cache[_CELL_INDEX_KEY] = CellIndex(snapshot.present_cells())
        loads = [snapshot.load_at(cell_id, now) for cell_id in cell_index.row_of]
        table = cls(
            cell_index.cells,
            loads,
            snapshot.instances_by_cell,
            snapshot.volumes,
            cell_index,
            snapshot.settings,
        )
        table.first_uses = FirstUses(snapshot)
        table.measure(snapshot.measurements, now)
        return table

    def measure(self, measurements: Mapping[str, Measurement], now: float) -> None:
        """Pass these measurements, by cell id, to the strategies and filters."""
        if measurements and self.cells:
            rows = (
                measurements.get(cell_id) or Measurement(-inf, 1, 0, 0, memory_mb)
                for cell_id, memory_mb in zip(self.cell_ids, self.rows.memory_mb_total, strict=True)
            )
            columns = np.array([*rows], dtype=np.float64).T
            columns[0] = np.maximum(now - columns[0], 0)
            columns.flags.writeable = False
            self._measurements = CellMeasurements(*columns)

    def siblings(self, process_guid: str) -> Siblings:
        found = self.known.get(process_guid)
        if found is None:
            found = self.known[process_guid] = self._find_siblings(process_guid)
        return found

    def siblings_of(self, process_guids: Sequence[str]) -> list[Siblings]:
        found = [*map(self.known.get, process_guids)]
        return [
            each or self.siblings(guid) for each, guid in zip(found, process_guids, strict=True)
        ]

    def columns(self, work: Work) -> CellColumns:
        """Return the cells' current state, in the form that strategies and filters read.

        The columns also count the instances of the workload's LRP. For a task, those counts are
        zero.
        """
        self._update_columns()
        on_cell, in_zone, outdated = (np.zeros(len(self.cells), dtype=np.int64) for _ in range(3))
        if work.kind != TASK:
            siblings = self.siblings(work.guid)
            _fill(on_cell, siblings.on_cell)
            _fill(outdated, siblings.outdated)
            if siblings.on_cell:
                in_zone = np.array(siblings.in_zone, dtype=np.int64)[self.cell_index.zone_numbers]
        return CellColumns(
            **self.cell_index.columns,  # type: ignore[arg-type]
            **self.extras.columns(work),
            volumes=self._volumes,
            settings=self._settings,
            measurements=self._measurements,
            **{name: read_only(each) for name, each in self._changing.items()},  # type: ignore[arg-type]
            same_process=read_only(on_cell),
            same_process_in_zone=read_only(in_zone),
            same_process_outdated=read_only(outdated),
        )

    def expect(self, work: Work) -> None:
        """Start tracking which cells become too full for workloads like this one."""
        memory_mb, disk_mb, containers = self._largest_request
        self._largest_request = (
            max(memory_mb, work.memory_mb),
            max(disk_mb, work.disk_mb),
            max(containers, work.containers),
        )
        self.extras.expect(work)

    def book(self, row: int, work: Work) -> None:
        """Reserve the workload's resources on this cell."""
        rows = self.rows
        rows.memory_mb_free[row] -= work.memory_mb
        rows.disk_mb_free[row] -= work.disk_mb
        rows.containers_free[row] -= work.containers
        if work.host_ports or work.published_ports or self.cell_index.bounded_extras:
            self.extras.take(row, work)
        if work.volumes and self.first_uses is not None:
            self.first_uses.book(work, self.cell_ids[row])
        rows.starting[row] += 1
        self.starting_count += 1
        self._note_booking(row)
        if work.kind == TASK:
            rows.tasks[row] += 1
            return
        siblings = self.known.get(work.guid) or self.siblings(work.guid)
        siblings.on_cell[row] = siblings.on_cell.get(row, 0) + 1
        siblings.in_zone[self.zone_of[row]] += 1

    def book_many(self, taken: Sequence[int], work: Work) -> None:
        """Reserve the resources of one copy of `work` for each table row in `taken`.

        Unlike `book`, this does not update the LRP's instance counts per cell and zone.
        """
        self._update_columns()
        times = np.bincount(np.array(taken, dtype=np.int64), minlength=len(self.cells))
        steps = -work.memory_mb, -work.disk_mb, -work.containers, 1, int(work.kind == TASK)
        for name, step in zip(_CHANGING, steps, strict=True):
            if step:
                self._changing[name] = self._changing[name] + times * step
                getattr(self.rows, name)[:] = self._changing[name].tolist()
        self.booked[:] = map(add, self.booked, times.tolist())
        self.extras.take_many(times, work)
        is_short = np.zeros(len(times), dtype=np.bool_) | self.extras.is_short(slice(None))
        for name, requested in zip(_FREE_COLUMNS, self._largest_request, strict=True):
            is_short |= self._changing[name] < requested
        self.filling_bookings += np.flatnonzero(is_short & (times > 0)).tolist()
        self.bookings += taken
        self._bookings_in_columns = len(self.bookings)
        self.starting_count += len(taken)

    def free(self, row: int, work: Work) -> None:
        """Release the workload's resources on this cell.

        Do not call this during an auction, which assumes that free capacity only shrinks.
        """
        rows = self.rows
        rows.memory_mb_free[row] += work.memory_mb
        rows.disk_mb_free[row] += work.disk_mb
        rows.containers_free[row] += work.containers
        self.extras.release(row, work)
        self.bookings.append(row)  # its columns are out of date

    def hold(self, row: int, amount: Work) -> None:
        """Reserve the resources of `amount` on the cell, without placing a workload there."""
        rows = self.rows
        rows.memory_mb_free[row] -= amount.memory_mb
        rows.disk_mb_free[row] -= amount.disk_mb
        rows.containers_free[row] -= amount.containers
        self.extras.take(row, amount)
        self._note_booking(row)

    def _note_booking(self, row: int) -> None:
        self.bookings.append(row)
        self.booked[row] += 1
        memory_mb, disk_mb, containers = self._largest_request
        rows = self.rows
        if (
            rows.memory_mb_free[row] < memory_mb
            or rows.disk_mb_free[row] < disk_mb
            or rows.containers_free[row] < containers
            or (self.cell_index.bounded_extras and self.extras.is_short(row))
        ):
            self.filling_bookings.append(row)

    def _find_siblings(self, process_guid: str) -> Siblings:
        staying, outdated, failing = (
            self._instances_by_cell(process_guid) if process_guid else _NOWHERE
        )
        if not (staying or outdated or failing):  # the usual case for a new process
            return Siblings({}, _NONE, [0] * self.zone_count)
        if failing:  # treat a cell with crashes like one with outdated instances
            outdated = Counter(outdated) + Counter(failing)
        on_cell, in_zone = self._by_row(staying), [0] * self.zone_count
        for row, count in on_cell.items():
            in_zone[self.zone_of[row]] += count
        return Siblings(on_cell, self._by_row(outdated), in_zone)

    def _by_row(self, by_cell: Mapping[str, int]) -> dict[int, int]:
        """Key the counts by table row instead of cell id, omitting cells outside the table."""
        rows = ((self.row_of.get(cell_id), count) for cell_id, count in by_cell.items())
        return {row: count for row, count in rows if row is not None}

    def _update_columns(self) -> None:
        """Copy the resource changes since the last call from the lists into the numpy columns."""
        new, self._bookings_in_columns = (
            self.bookings[self._bookings_in_columns :],
            len(self.bookings),
        )
        for name in _CHANGING:
            values = getattr(self.rows, name)
            if len(new) > len(values) // 8:
                self._changing[name] = np.array(values, dtype=np.int64)
                continue
            column = self._changing[name]
            for row in new:
                column[row] = values[row]


def _by_id(
    cells: Sequence[Cell], loads: Sequence[CellLoad]
) -> tuple[Sequence[Cell], Sequence[CellLoad]]:
    ids = [cell.cell_id for cell in cells]
    order = sorted(range(len(ids)), key=ids.__getitem__)
    return [cells[row] for row in order], [loads[row] for row in order]


def _fill(column: Ints, counts: Mapping[int, int]) -> None:
    for row, count in counts.items():
        column[row] = count
