"""Runs the auction on a described cluster, or on a snapshot of a real one, and holds the result."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from diegod.contracts.strategy import PlacementFilter, PlacementStrategy, Work
from diegod.models.definitions.features import CELL_FEATURES
from diegod.scheduler.builtin import with_weights
from diegod.scheduler.core.auction.cell_table import CellTable
from diegod.scheduler.core.auction.domain_use import DomainUse
from diegod.scheduler.core.auction.pending_work import ordered, pending_work
from diegod.scheduler.core.auction.placement_plan import Placement, PlacementPlan
from diegod.scheduler.core.auction.run import Auction, PlacementRules, run_auction
from diegod.scheduler.core.auction.work_item import PendingWork
from diegod.scheduler.core.auction.work_queue import over_quota
from diegod.scheduler.core.indexes.keys import TASK
from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.scheduler.core.measurements import Measurement
from diegod.scheduler.core.snapshot import ClusterSnapshot, InstancesByCell
from diegod.scheduler.simulation.description import PLENTY_MB, DescribedCell, Description
from diegod.v1.record_pb2 import Cell, Resources


@dataclass(frozen=True)
class Outcome:
    plan: PlacementPlan
    cells: CellTable  # their state after the auction

    @cached_property
    def placed_mb(self) -> dict[int, Counter[str]]:
        """The memory that the auction placed on each cell, by table row and then workload guid."""
        found: dict[int, Counter[str]] = {}
        for each in self.plan.placements:
            work, row = each.work_item.work, self.cells.row_of[each.cell_id]
            found.setdefault(row, Counter())[work.guid] += work.memory_mb
        return found

    def to_json(self, seconds: float) -> dict[str, object]:
        """Return the outcome as a JSON object. Its field names match those of the JSON input."""
        return {
            "placed": [
                {**_identity_fields(each.work_item.work), "cell_id": each.cell_id}
                for each in self.plan.placements
            ],
            "failed": [
                {**_identity_fields(each.work_item.work), "reason": each.text}
                for each in self.plan.rejections
            ],
            "seconds": round(seconds, 6),
            "summary": self.summary(),
        }

    def summary(self) -> dict[str, object]:
        rows = self.cells.rows
        by_zone: Counter[str] = Counter()
        for row, cell in enumerate(self.cells.cells):
            by_zone[cell.zone] += self.cells.booked[row]
        shares = [
            1 - free / total
            for free, total in zip(rows.memory_mb_free, rows.memory_mb_total, strict=True)
            if 0 < total < PLENTY_MB
        ]
        return {
            "placed": len(self.plan.placements),
            "failed": len(self.plan.rejections),
            "cells": len(self.cells.cells),
            "placed_by_zone": dict(by_zone),
            "memory_used_percent": {
                "lowest": round(100 * min(shares, default=0.0), 1),
                "highest": round(100 * max(shares, default=0.0), 1),
            },
        }


def simulate_description(
    described: Description,
    strategies: Mapping[str, PlacementStrategy],
    filters: Mapping[str, PlacementFilter],
) -> Outcome:
    """Auction all described workloads in one batch."""
    table = _table(described)
    batch = ordered(map(_pending, described.work))
    return Outcome(run_auction(batch, table, _rules(described, strategies, filters)), table)


def simulate_cluster(
    snapshot: ClusterSnapshot, now: float, more: Iterable[Work], rules: PlacementRules
) -> Outcome:
    """Simulate an auction of the snapshot's waiting workloads plus `more`.

    Workloads in `more` that already exist are not placed again.
    """
    new = [_pending(work) for work in more if not _exists(snapshot, work)]
    table, use = CellTable.of(snapshot, now), DomainUse(snapshot, rules.quota)
    batch = ordered([*pending_work(snapshot, now), *new], DomainUse(snapshot, rules.quota))
    auction, placements, rejections = Auction(table, rules), [], []
    for work_item in batch:
        result = over_quota(work_item, use) or auction.place(work_item)
        if isinstance(result, Placement):
            use.book(work_item)
            placements.append(result)
        else:
            rejections.append(result)
    return Outcome(PlacementPlan(placements, tuple(rejections)), table)


def _exists(snapshot: ClusterSnapshot, work: Work) -> bool:
    if work.kind == TASK:
        return work.guid in snapshot.tasks
    return any(row.index == work.index for row in snapshot.instance_index.rows_of(work.guid))


def _rules(
    described: Description,
    strategies: Mapping[str, PlacementStrategy],
    filters: Mapping[str, PlacementFilter],
) -> PlacementRules:
    weighted = with_weights(strategies, described.starting_weight, described.binpack_weight)
    return PlacementRules(weighted, filters, described.strategy, described.starting_max)


def _table(described: Description) -> CellTable:
    cells = [
        Cell(
            cell_id=each.cell_id,
            zone=each.zone,
            state=Cell.PRESENT,
            capacity=Resources(
                memory_mb=each.memory_mb, disk_mb=each.disk_mb, containers=each.containers
            ),
            rootfs_providers=each.rootfs,
            placement_tags=each.tags,
            optional_placement_tags=each.optional_tags,
            os=each.os,
            os_version=each.os_version,
            arch=each.arch,
            features=CELL_FEATURES,
        )
        for each in described.cells
    ]
    loads = {each.cell_id: CellLoad(starting=each.starting) for each in described.cells}
    where: dict[str, Counter[str]] = {}
    for instance in described.running:
        load = loads[instance.cell_id]
        load.memory_mb += instance.memory_mb
        load.disk_mb += instance.disk_mb
        load.containers += 1
        where.setdefault(instance.process_guid, Counter())[instance.cell_id] += 1
    table = CellTable(
        cells,
        [loads[cell.cell_id] for cell in cells],
        lambda process_guid: InstancesByCell(where.get(process_guid, {}), {}),
    )
    table.measure({x.cell_id: _measurement(x, loads[x.cell_id]) for x in described.cells}, 0.0)
    return table


def _measurement(cell: DescribedCell, load: CellLoad) -> Measurement:
    used_mb = load.memory_mb if cell.memory_mb_used is None else cell.memory_mb_used
    usage = cell.cpus, cell.cpu_percent_used, used_mb, cell.memory_mb
    return Measurement(0.0, *usage, load.containers, load.memory_mb)


def _pending(work: Work) -> PendingWork:
    return PendingWork(work, f"{work.guid}/{work.index}", 0)


def _identity_fields(work: Work) -> dict[str, object]:
    if work.kind == "task":
        return {"task_guid": work.guid}
    return {"process_guid": work.guid, "index": work.index}
