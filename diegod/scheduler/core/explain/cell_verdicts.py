"""Reports for each cell whether it can run a workload, and if not, why.

This module calls the auction's own filters and strategies with the same inputs, so it always agrees
with the auction. `cli` formats the result.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import numpy as np

from diegod.contracts.strategy import CellColumns, Floats, Mask, PlacementFilter, Work
from diegod.models.settings.table import SettingsTable
from diegod.scheduler.core.auction.cell_table import CellTable
from diegod.scheduler.core.auction.filters import DetailedFilter
from diegod.scheduler.core.auction.run import PlacementRules, format_error, run_auction
from diegod.scheduler.core.auction.work_item import PendingWork
from diegod.scheduler.core.indexes.occupancy import CellLoad, without_ports
from diegod.scheduler.core.measurements import Measurement
from diegod.scheduler.core.snapshot import InstancesByCell
from diegod.v1.record_pb2 import Cell, Volume

#: A pseudo-filter for missing cells, which are excluded before the auction applies any filter.
PRESENCE = "presence"


@dataclass(frozen=True)
class FilterCount:
    """The number of cells that one filter excludes.

    `first` counts only the cells that no earlier filter rejects. So the sum of `first` over all
    filters, plus the number of eligible cells, is the total number of cells.
    """

    name: str
    refused: int  # all cells that it rejects, regardless of other filters
    first: int
    alone: int  # the cells that no other filter rejects
    text: str  # as in a placement error: "short of memory (nearest: cell-1 lacks 52400 MB)"


@dataclass(frozen=True)
class CellVerdict:
    cell_id: str
    zone: str
    reasons: tuple[str, ...]  # such as "lacks 52400 MB of memory"; empty if it is eligible
    refused_by: tuple[str, ...]  # the filters, in the same order
    shortage: float  # by how much it misses; orders the cells that fail equally many filters
    score: float | None = None  # the strategy's score, lowest wins; None if not eligible

    @property
    def is_possible(self) -> bool:
        return not self.reasons


@dataclass(frozen=True)
class PlacementView:
    """All cells as the next auction would evaluate them for one workload."""

    cells: tuple[CellVerdict, ...]  # sorted by cell id
    filters: tuple[FilterCount, ...]  # in evaluation order
    strategy: str
    refusal: str  # the auction's placement error; empty if it would find a cell
    choice: str = ""  # the cell that the strategy would choose

    @property
    def possible(self) -> tuple[CellVerdict, ...]:
        """The eligible cells, best first."""
        possible = [cell for cell in self.cells if cell.is_possible]
        return tuple(sorted(possible, key=_rank))

    @property
    def nearest_miss(self) -> CellVerdict | None:
        """The rejected cell that fails the fewest filters, and of those the closest to passing."""
        missed = [cell for cell in self.cells if not cell.is_possible]
        return min(missed, key=lambda c: (len(c.reasons), c.shortage, c.cell_id), default=None)


def view(
    cells: Sequence[Cell],
    loads: Mapping[str, CellLoad],
    work: Work,
    rules: PlacementRules,
    strategy: str,
    instances_by_cell: InstancesByCell,
    volumes: Mapping[str, Volume] | None = None,
    settings: SettingsTable | None = None,
    measurements: Mapping[str, Measurement] | None = None,
    now: float = 0.0,
) -> PlacementView:
    ordered = sorted(cells, key=lambda cell: cell.cell_id)
    present = [cell for cell in ordered if cell.state == Cell.PRESENT]
    absent = [cell for cell in ordered if cell.state != Cell.PRESENT]
    table = CellTable(
        present,
        [loads.get(cell.cell_id) or CellLoad() for cell in present],
        lambda process_guid: instances_by_cell,
        volumes,
        settings=settings,
    )
    table.measure(measurements or {}, now)
    name = strategy or rules.default_strategy
    columns = table.columns(work)
    rules, refused_by = _apply_filters(columns, work, rules)
    verdicts = _verdicts(present, columns, work, rules, refused_by, name)
    counts = _counts(absent, columns, work, rules, refused_by)
    choice, refusal = _outcome(table, work, rules, name)  # must be last, because it books
    return PlacementView(
        tuple(sorted([*verdicts, *map(_absent, absent)], key=lambda each: each.cell_id)),
        counts,
        name,
        refusal,
        choice,
    )


@dataclass(frozen=True)
class _Failed:
    """Replaces a filter that raised. It rejects all cells, and gives the error as the reason."""

    error: Exception

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        return np.zeros(len(cells), dtype=np.bool_)

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        return f"failed: {format_error(self.error)}"


def _apply_filters(
    columns: CellColumns, work: Work, rules: PlacementRules
) -> tuple[PlacementRules, dict[str, Mask]]:
    """Apply each filter, and return the placement rules and the cells that each filter rejects.

    A filter that raises rejects all cells, as in the auction. In the returned rules, a `_Failed`
    replaces that filter.
    """
    filters, refused_by = dict(rules.filters), {}
    for name, each in rules.filters.items():
        try:
            refused_by[name] = ~each.admits(columns, work)
            if refused_by[name].any():
                each.explain(columns, work, refused_by[name])
        except Exception as error:  # a plugin's failure is part of the explanation
            filters[name] = _Failed(error)
            refused_by[name] = ~filters[name].admits(columns, work)
    return replace(rules, filters=filters), refused_by


def _outcome(table: CellTable, work: Work, rules: PlacementRules, strategy: str) -> tuple[str, str]:
    """Auction this workload alone. Return (cell id, ""), or ("", placement error)."""
    plan = run_auction([PendingWork(work, work.guid, 0, strategy)], table, rules)
    if plan.placements:
        return plan.placements[0].cell_id, ""
    return "", plan.rejections[0].text


def _verdicts(
    present: Sequence[Cell],
    columns: CellColumns,
    work: Work,
    rules: PlacementRules,
    refused_by: Mapping[str, Mask],
    strategy: str,
) -> list[CellVerdict]:
    scores = _scores(columns, work, rules, strategy)
    verdicts = []
    for row, cell in enumerate(present):
        names = [name for name, refused in refused_by.items() if refused[row]]
        filters = [rules.filters[name] for name in names]
        score = float(scores[row]) if scores is not None and not names else None
        verdicts.append(
            CellVerdict(
                cell.cell_id,
                cell.zone,
                tuple(_reason(each, columns, row, work) for each in filters),
                tuple(names),
                sum(_shortage(each, columns, row, work) for each in filters),
                score,
            )
        )
    return verdicts


def _scores(
    columns: CellColumns, work: Work, rules: PlacementRules, strategy: str
) -> Floats | None:
    """Return every cell's score, or None if the strategy is unknown, fails or is invalid."""
    known = rules.strategies.get(strategy)
    if known is None or not len(columns):
        return None
    try:
        scores = known.score(columns, work)
    except Exception:  # the auction's placement error reports this
        return None
    is_usable = scores.shape == (len(columns),) and bool(np.isfinite(scores).all())
    return scores if is_usable else None


def _counts(
    absent: Sequence[Cell],
    columns: CellColumns,
    work: Work,
    rules: PlacementRules,
    refused_by: Mapping[str, Mask],
) -> tuple[FilterCount, ...]:
    how_many = sum(refused.astype(np.int64) for refused in refused_by.values())
    left = np.ones(len(columns), dtype=np.bool_)
    counts = []
    if absent:
        ids = ", ".join(cell.cell_id for cell in absent[:3]) + (", …" if len(absent) > 3 else "")
        counts.append(
            FilterCount(PRESENCE, len(absent), len(absent), len(absent), f"missing ({ids})")
        )
    for name, refused in refused_by.items():
        first = left & refused
        left &= ~refused
        # Match the auction's text if it has one: describe the cells that earlier filters passed.
        about = first if first.any() else refused
        text = rules.filters[name].explain(columns, work, about) if refused.any() else ""
        alone = int(np.count_nonzero(refused & (how_many == 1)))
        counts.append(
            FilterCount(
                name, int(np.count_nonzero(refused)), int(np.count_nonzero(first)), alone, text
            )
        )
    return tuple(counts)


def _reason(each: PlacementFilter, columns: CellColumns, row: int, work: Work) -> str:
    if isinstance(each, DetailedFilter):
        return each.explain_one(columns, row, work)
    only = np.zeros(len(columns), dtype=np.bool_)
    only[row] = True
    return each.explain(columns, work, only)


def _shortage(each: PlacementFilter, columns: CellColumns, row: int, work: Work) -> float:
    return each.shortage(columns, row, work) if isinstance(each, DetailedFilter) else 1.0


def _absent(cell: Cell) -> CellVerdict:
    return CellVerdict(cell.cell_id, cell.zone, ("is missing",), (PRESENCE,), 1.0)


def _rank(verdict: CellVerdict) -> tuple[float, str]:
    return (np.inf if verdict.score is None else verdict.score, verdict.cell_id)


def without(load: CellLoad, work: Work, *, is_starting: bool) -> CellLoad:
    """Return a cell's load without this workload, as if the workload were not placed yet."""
    return replace(
        load,
        memory_mb=load.memory_mb - work.memory_mb,
        disk_mb=load.disk_mb - work.disk_mb,
        containers=load.containers - work.containers,
        starting=load.starting - is_starting,
        tasks=load.tasks - (work.kind == "task"),
        cpu_percent=load.cpu_percent - work.cpu_percent,
        pids=load.pids - work.pids,
        host_ports=without_ports(load.host_ports, work.host_ports),
        published_ports=without_ports(load.published_ports, work.published_ports),
    )
