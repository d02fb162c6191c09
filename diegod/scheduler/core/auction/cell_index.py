"""Caches the cell properties that stay the same between auctions, by row and as columns.

The cache is stored with the snapshot until a cell changes. Does not belong here: the load on the
cells (`cell_table`).
"""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

import numpy as np

from diegod.contracts.strategy import Ints, Mask
from diegod.models.definitions.constraints import attributes_of
from diegod.models.network.host_port import host_of
from diegod.v1.record_pb2 import Cell

#: Answers that are kept: one a filter and kind of work.
_ANSWERS_MAX = 1_000


class CellIndex:
    """Of cells in the order of their ids."""

    def __init__(self, cells: Sequence[Cell]) -> None:
        self.cells = cells
        self.cell_ids = tuple(cell.cell_id for cell in cells)
        self.incarnations = [cell.incarnation for cell in cells]
        self.row_of = {cell_id: row for row, cell_id in enumerate(self.cell_ids)}
        self.zone_of, self.index_in_zone = _zones(cells)
        self.zone_count = max(self.zone_of, default=-1) + 1
        self.zone_numbers = np.array(self.zone_of, dtype=np.int64)
        totals = [cell.capacity for cell in cells]
        self.memory_mb_total = [total.memory_mb for total in totals]
        self.disk_mb_total = [total.disk_mb for total in totals]
        self.containers_total = [total.containers for total in totals]
        #: What some cell has a bound on, beside these three.
        self.bounded_extras = tuple(
            name for name in ("cpu_percent", "pids") if any(getattr(t, name) for t in totals)
        )
        self._answers: dict[Hashable, Mask] = {}

    def answer(self, key: Hashable) -> Mask | None:
        """Of a filter that looks at nothing else, as it was given before."""
        return self._answers.get(key)

    def keep(self, key: Hashable, answer: Mask) -> None:
        if len(self._answers) >= _ANSWERS_MAX:
            self._answers.clear()
        self._answers[key] = answer

    @cached_property
    def neighbours(self) -> list[list[int]]:
        """By row, the rows of the cells at its address, itself too: they have the same ports."""
        rows_at: dict[str | int, list[int]] = {}
        hosts = [host_of(cell.address) or row for row, cell in enumerate(self.cells)]
        for row, host in enumerate(hosts):
            rows_at.setdefault(host, []).append(row)
        return [rows_at[host] for host in hosts]

    @cached_property
    def columns(self) -> dict[str, object]:
        """For strategies and filters; only made when one asks."""
        cells = self.cells
        return {
            "cell_ids": self.cell_ids,
            "zones": tuple(c.zone for c in cells),
            "rootfs_providers": tuple(_sets(c.rootfs_providers for c in cells)),
            "placement_tags": tuple(_sets(c.placement_tags for c in cells)),
            "optional_placement_tags": tuple(_sets(c.optional_placement_tags for c in cells)),
            "volume_drivers": tuple(tuple(c.volume_drivers) for c in cells),
            "attributes": _Attributes(cells),
            "host_folders": tuple(tuple(c.host_folders) for c in cells),
            "records": tuple(cells),
            "unhealthy_reasons": tuple(c.unhealthy_reason for c in cells),
            "cordons": tuple(cordon(c) for c in cells),
            "memory_mb_total": read_only(np.array(self.memory_mb_total, dtype=np.int64)),
            "disk_mb_total": read_only(np.array(self.disk_mb_total, dtype=np.int64)),
            "containers_total": read_only(np.array(self.containers_total, dtype=np.int64)),
            "index_in_zone": read_only(np.array(self.index_in_zone, dtype=np.int64)),
        }


class _Attributes(Sequence[Mapping[str, str]]):
    """What constraints ask for; found when one does."""

    def __init__(self, cells: Sequence[Cell]) -> None:
        self._cells = cells
        self._found: dict[int, Mapping[str, str]] = {}

    def __len__(self) -> int:
        return len(self._cells)

    def __getitem__(self, row: Any) -> Any:
        if (found := self._found.get(row)) is None:
            found = self._found[row] = attributes_of(self._cells[row])
        return found


def cordon(cell: Cell) -> str:
    """Why an operator's word keeps new work off this cell; empty: nothing does."""
    return "draining" if cell.HasField("drain") else "cordoned" if cell.cordoned else ""


def read_only(column: Ints) -> Ints:
    """The same numbers, through a view that can't be written to."""
    view = column.view()
    view.flags.writeable = False
    return view


def _sets(values: Iterable[Iterable[str]]) -> Iterable[frozenset[str]]:
    """Cells that offer the same share one set."""
    known: dict[tuple[str, ...], frozenset[str]] = {}
    for value in values:
        words = tuple(value)
        yield known.get(words) or known.setdefault(words, frozenset(words))


def _zones(cells: Sequence[Cell]) -> tuple[list[int], list[int]]:
    """The number of each cell's zone, and which one of its zone each cell is."""
    number_of: dict[str, int] = {}
    sizes: dict[str, int] = {}
    zone_of, index_in_zone = [], []
    for cell in cells:
        zone_of.append(number_of.setdefault(cell.zone, len(number_of)))
        index_in_zone.append(sizes.get(cell.zone, 0))
        sizes[cell.zone] = index_in_zone[-1] + 1
    return zone_of, index_in_zone
