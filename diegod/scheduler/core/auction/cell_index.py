"""Caches the cell properties that stay the same between auctions, such as zones and capacities.

The snapshot keeps the cache until a cell changes. The current load on the cells is in `cell_table`.
"""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

import numpy as np

from diegod.contracts.strategy import Ints, Mask
from diegod.models.definitions.constraints import attributes_of
from diegod.models.network.host_port import host_of
from diegod.v1.record_pb2 import Cell

#: The maximum number of cached filter results. There is one per filter and kind of workload.
_ANSWERS_MAX = 1_000


class CellIndex:
    """The fixed properties of the given cells, which must be sorted by id."""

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
        #: The resources, other than memory, disk and containers, that at least one cell limits.
        self.bounded_extras = tuple(
            name for name in ("cpu_percent", "pids") if any(getattr(t, name) for t in totals)
        )
        self._answers: dict[Hashable, Mask] = {}

    def answer(self, key: Hashable) -> Mask | None:
        """Return the mask that `cache_mask` stored under this key, or None.

        Only the masks of filters that depend on nothing but the cells' records are cached.
        """
        return self._answers.get(key)

    def cache_mask(self, key: Hashable, answer: Mask) -> None:
        if len(self._answers) >= _ANSWERS_MAX:
            self._answers.clear()
        self._answers[key] = answer

    @cached_property
    def neighbours(self) -> list[list[int]]:
        """For each cell, the table rows of all cells on its machine, including the cell itself.

        Cells on the same machine share its host ports.
        """
        rows_at: dict[str | int, list[int]] = {}
        hosts = [host_of(cell.address) or row for row, cell in enumerate(self.cells)]
        for row, host in enumerate(hosts):
            rows_at.setdefault(host, []).append(row)
        return [rows_at[host] for host in hosts]

    @cached_property
    def columns(self) -> dict[str, object]:
        """The fixed cell properties that strategies and filters read, one sequence per property."""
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
    """The cell attributes that constraints test, computed on first use."""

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
    """Return why an operator has closed this cell to new workloads, or "" if it is open."""
    return "draining" if cell.HasField("drain") else "cordoned" if cell.cordoned else ""


def read_only(column: Ints) -> Ints:
    """Return a read-only view of the column."""
    view = column.view()
    view.flags.writeable = False
    return view


def _sets(values: Iterable[Iterable[str]]) -> Iterable[frozenset[str]]:
    """Yield each value as a set. Equal values share one set object."""
    known: dict[tuple[str, ...], frozenset[str]] = {}
    for value in values:
        words = tuple(value)
        yield known.get(words) or known.setdefault(words, frozenset(words))


def _zones(cells: Sequence[Cell]) -> tuple[list[int], list[int]]:
    """Return two lists: the zone number of each cell, and each cell's index within its zone."""
    number_of: dict[str, int] = {}
    sizes: dict[str, int] = {}
    zone_of, index_in_zone = [], []
    for cell in cells:
        zone_of.append(number_of.setdefault(cell.zone, len(number_of)))
        index_in_zone.append(sizes.get(cell.zone, 0))
        sizes[cell.zone] = index_in_zone[-1] + 1
    return zone_of, index_in_zone
