"""Collects and orders the items of an auction (Diego: auctionrunner/sortable_auctions.go).

Within one priority and one domain, the sort key `turn` sets the order: the first instance of every
LRP, then tasks, then the other instances by index. So every LRP gets one instance before any LRP
gets its second. Tasks are ordered by arrival. Instances, and tasks that arrived together, are
ordered by memory, largest first. `fair_share` interleaves priorities and domains.
"""

from collections import defaultdict, deque
from collections.abc import Iterable
from dataclasses import replace
from itertools import chain
from typing import Any

from diegod.contracts.strategy import Work
from diegod.models.definitions.features import needed_for_placement
from diegod.models.definitions.host_access import access_of
from diegod.models.definitions.volume_locations import volume_needs
from diegod.models.network.published_ports import claims_of
from diegod.models.settings.needed_grants import needed_grants
from diegod.models.timestamps import seconds
from diegod.models.validation.defaults import value_of
from diegod.scheduler.core.auction.domain_use import DomainUse
from diegod.scheduler.core.auction.failing_cells import (
    avoidance_preferences,
    keeps_failing,
    may_blame_cells,
)
from diegod.scheduler.core.auction.fair_share import FairShareQueue
from diegod.scheduler.core.auction.shared_networks import near_guests, on_owners_cell
from diegod.scheduler.core.auction.work_item import PendingWork, Turn, host_folders_of
from diegod.scheduler.core.convergence.dependencies import instances_wait_for, task_waits_for
from diegod.scheduler.core.convergence.task_repairs import start_deadline
from diegod.scheduler.core.indexes.keys import TASK
from diegod.scheduler.core.indexes.occupancy import containers_of, pids_of
from diegod.scheduler.core.snapshot import ClusterSnapshot, is_wanted
from diegod.v1.record_pb2 import ActualLrp, Task

_NO_TAGS: list[str] = []
#: Shared by all workloads, because an empty set is larger than a `Work`.
_EMPTY_SET: frozenset[Any] = frozenset()


def pending_work(
    snapshot: ClusterSnapshot, now: float, *, hold_replacements: bool = False
) -> list[PendingWork]:
    """Return the workloads that wait for placement, in auction order.

    A workload with an unmet dependency is included, with `waits_for` set. Workloads that
    convergence is about to stop are excluded. `hold_replacements`, which is set while many cells
    are missing, also excludes the replacements of instances on missing cells.
    """
    tasks = (pending_task(snapshot, task) for task in snapshot.pending.values())
    processes = dict.fromkeys(
        row.process_guid for row in snapshot.instance_index.unclaimed.values()
    )
    instances = chain.from_iterable(pending_instances(snapshot, guid) for guid in processes)
    return ordered(
        (
            work_item
            for work_item in chain(tasks, instances)
            if is_placeable(snapshot, work_item, now, hold_replacements=hold_replacements)
        ),
        DomainUse(snapshot),
    )


def is_placeable(
    snapshot: ClusterSnapshot, work_item: PendingWork, now: float, *, hold_replacements: bool
) -> bool:
    """Return whether the item's task or instance is unchanged, and should be placed now."""
    if work_item.work.kind == TASK:
        task = snapshot.pending.get(work_item.row_guid)
        is_same = task is not None and task.provenance.revision == work_item.row_revision
        return is_same and task is not None and now < start_deadline(snapshot, task)
    row = snapshot.instance_index.unclaimed.get(work_item.row_guid)
    if row is None or row.provenance.revision != work_item.row_revision:
        return False
    if not is_wanted(snapshot.desired.get(row.process_guid), row):  # it would only be stopped again
        return False
    return not (
        hold_replacements and snapshot.instance_index.has_suspect(row.process_guid, row.index)
    )


def ordered(pending: Iterable[PendingWork], use: DomainUse | None = None) -> list[PendingWork]:
    """Return the items in the order in which an auction would place them if every item fitted."""
    in_order = sorted(pending, key=turn)
    lines: defaultdict[tuple[int, str], deque[PendingWork]] = defaultdict(deque)
    for work_item in in_order:
        lines[work_item.priority, work_item.domain].append(work_item)
    if len(lines) <= 1:
        return in_order
    turns, found = FairShareQueue(use or DomainUse()), []
    for key, line in lines.items():
        turns.add(turn(line[0]), line[0], key)
    while (line_key := turns.next()) is not None:
        line = lines[line_key]  # type: ignore[index]
        found.append(line.popleft())
        turns.placed(found[-1])
        if line:
            turns.add(turn(line[0]), line[0], line_key)
    return found


def turn(work_item: PendingWork) -> Turn:
    work = work_item.work
    return (
        1 if work.kind == TASK else 2 if work.index else 0,
        work.index,
        work_item.since,
        -work.memory_mb,
        sorted(work.placement_tags) if work.placement_tags else _NO_TAGS,
        work.guid,
        work_item.row_guid,
        work_item.row_revision,
    )


def pending_task(snapshot: ClusterSnapshot, task: Task) -> PendingWork:
    work_item = PendingWork(
        _work(TASK, task.task_guid, 0, task, snapshot),
        task.task_guid,
        task.provenance.revision,
        task.needs.strategy,
        task.placement_error,
        task_waits_for(snapshot, task),
        seconds(task.created_at),
        task.domain,
        value_of(task.needs, "priority"),
        task.needs.preempt,
    )
    return on_owners_cell(snapshot, work_item, task.needs.network_of)


def pending_instances(snapshot: ClusterSnapshot, process_guid: str) -> list[PendingWork]:
    """Return the auction items for the waiting instances of one LRP."""
    desired = snapshot.desired.get(process_guid)
    waits_for = instances_wait_for(snapshot, desired)
    preempted = snapshot.instance_index.preempted.values()
    leaving = [(row.index, row.cell_id) for row in preempted if row.process_guid == process_guid]
    rows = snapshot.instance_index.unclaimed_of(process_guid)
    blames = any(map(keeps_failing, rows)) and may_blame_cells(snapshot, process_guid)
    work_items = [
        pending_instance(
            snapshot,
            row,
            waits_for,
            [cell_id for at, cell_id in leaving if at == row.index],
            blames_cells=blames,
        )
        for row in rows
    ]
    return [
        on_owners_cell(snapshot, each, row.needs.network_of)
        for row, each in zip(rows, near_guests(snapshot, process_guid, work_items), strict=True)
    ]


def pending_instance(
    snapshot: ClusterSnapshot,
    row: ActualLrp,
    waits_for: str = "",
    leaving: Iterable[str] = (),
    *,
    blames_cells: bool = False,
) -> PendingWork:
    """Build the auction item for an instance.

    `leaving` lists the cells that the instance is being preempted from. The item excludes those
    cells.
    """
    work = _work("lrp", row.process_guid, row.index, row, snapshot)
    if others := tuple(f"cell != {cell_id}" for cell_id in leaving):
        work = replace(work, constraints=work.constraints + others)
    if blames_cells and keeps_failing(row):
        work = replace(work, preferences=work.preferences + avoidance_preferences(row))
    return PendingWork(
        work,
        row.instance_guid,
        row.provenance.revision,
        row.needs.strategy,
        row.placement_error,
        waits_for,
        domain=row.domain,
        priority=value_of(row.needs, "priority"),
        preempt=row.needs.preempt,
    )


def _work(
    kind: str, guid: str, index: int, row: Task | ActualLrp, snapshot: ClusterSnapshot
) -> Work:
    needs, domain = row.needs, snapshot.domains.get(row.domain)
    return Work(
        kind=kind,
        guid=guid,
        index=index,
        memory_mb=needs.resources.memory_mb,
        disk_mb=needs.resources.disk_mb,
        containers=containers_of(needs),
        rootfs_provider=needs.rootfs_provider,
        placement_tags=frozenset(needs.placement_tags) if needs.placement_tags else _EMPTY_SET,
        cell_id=needs.cell_id,
        host_folders=host_folders_of(needs) if needs.host_folders else _EMPTY_SET,
        volumes=volume_needs(needs, index) if needs.volumes else _EMPTY_SET,
        constraints=tuple(needs.constraints),
        preferences=tuple((each.constraint, each.weight or 1) for each in needs.preferences),
        max_per_cell=needs.max_per_cell,
        max_per_zone=needs.max_per_zone,
        cpu_percent=needs.resources.cpu_percent,
        pids=pids_of(needs.resources),
        host_ports=tuple(needs.host_ports),
        published_ports=claims_of(needs.published_ports) if needs.published_ports else (),
        features=needed_for_placement(needs, domain),
        host_access=access_of(needs),
        grants=needed_grants(needs),
        backend=needs.backend,
        backend_options=tuple(needs.backend_options),
        may_exceed_memory=needs.may_exceed_memory,
        domain=row.domain,
        image=needs.image,
        parameters=tuple(sorted(needs.parameters.items())) if needs.parameters else (),
    )
