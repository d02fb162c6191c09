"""The built-in placement filters. Each checks one condition for running a workload on a cell.

The filters are ordinary plugins. A filter whose inputs do not change during an auction can declare
that with `fixed_for`; its result is then cached for all equivalent workloads. A filter that can
explain why it rejected a single cell implements `explain_one`, and also `shortage`, which measures
how far the cell is from passing.
"""

from collections.abc import Hashable, Sequence
from typing import Protocol, runtime_checkable

import numpy as np

from diegod.contracts.strategy import CellColumns, Ints, Mask, PlacementFilter, Work
from diegod.models.databases.members import machine_problem
from diegod.models.definitions import backend_choice, features, host_access
from diegod.models.definitions.constraints import parse_constraint
from diegod.models.definitions.host_folders import denial_reason
from diegod.models.definitions.volume_locations import (
    VolumeNeed,
    directory_of,
    driver_problem,
    place_of,
    reserved_cells,
)
from diegod.models.network.published_ports import PortClaim, first_overlap, fixed_claims
from diegod.models.replication.mounts import combination_problem
from diegod.scheduler.core.auction.grant_filters import GrantsFilter, PathLocationsFilter
from diegod.v1.record_pb2 import Cell, HostFolderUse, VolumeDriver, VolumeUse

_UNITS = {"": "", "mb": " MB", "percent": " %"}


@runtime_checkable
class FixedFilter(PlacementFilter, Protocol):
    """A filter whose result can be cached for all workloads with the same `fixed_for` value."""

    def fixed_for(self, work: Work) -> Hashable:
        """Return all properties of the workload that the result depends on."""


@runtime_checkable
class DetailedFilter(PlacementFilter, Protocol):
    """A filter that can explain why it rejected a single cell."""

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        """Return a short reason, such as "lacks 52400 MB of memory"."""

    def shortage(self, cells: CellColumns, row: int, work: Work) -> float:
        """Return how far the cell is from passing the filter, or 1 for a yes-or-no condition."""


class _YesOrNo:
    """A base class for filters that a cell passes or fails outright, so `shortage` is always 1."""

    def shortage(self, cells: CellColumns, row: int, work: Work) -> float:
        return 1.0


class CellFilter(_YesOrNo):
    """A workload that is pinned to a cell runs only there."""

    def fixed_for(self, work: Work) -> Hashable:
        return work.cell_id

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        wanted = work.cell_id
        return _mask([not wanted or cell_id == wanted for cell_id in cells.cell_ids])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        wanted = work.cell_id
        absent = "" if wanted in cells.cell_ids else f" ({wanted} is not available)"
        return f"other than {wanted}{absent}"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return f"is not the requested cell {work.cell_id}"


class HealthFilter(_YesOrNo):
    """A cell that reports itself unhealthy accepts no new workloads."""

    def fixed_for(self, work: Work) -> Hashable:
        return ()

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        return _mask([not reason for reason in cells.unhealthy_reasons])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return f"unhealthy ({cells.cell_ids[row]}: {cells.unhealthy_reasons[row]})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return f"is unhealthy: {cells.unhealthy_reasons[row]}"


class CordonFilter(_YesOrNo):
    """A cell that is cordoned or being drained accepts no new workloads."""

    def fixed_for(self, work: Work) -> Hashable:
        return ()

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        return _mask([not cordon for cordon in cells.cordons])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return f"unschedulable ({cells.cell_ids[row]} is {cells.cordons[row]})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return f"is {cells.cordons[row]}"


class RootfsFilter(_YesOrNo):
    """The cell must offer the root file system under exactly the requested name."""

    def fixed_for(self, work: Work) -> Hashable:
        return work.rootfs_provider

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        wanted = work.rootfs_provider
        return _mask([not wanted or wanted in offered for offered in cells.rootfs_providers])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        return f"without rootfs {work.rootfs_provider}"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return f"has no rootfs {work.rootfs_provider}"


class BackendFilter(_YesOrNo):
    """The cell must have the workload's backend, which must support its options and its size."""

    def fixed_for(self, work: Work) -> Hashable:
        return work.backend, work.rootfs_provider, work.backend_options, _memory_limit_mb(work)

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        if not cells.records:
            return np.full(len(cells), not work.backend, dtype=np.bool_)
        return _mask([not self.explain_one(cells, row, work) for row in range(len(cells))])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        rows = [int(row) for row in np.flatnonzero(refused)]
        having = (x for x in rows if backend_choice.backend_of(cells.records[x], work.backend, ""))
        row = next(having, rows[0])  # its reason is more useful than that of a cell without it
        why = self.explain_one(cells, row, work)
        return f"without a suitable backend ({cells.cell_ids[row]} {why})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        needs = work.backend, work.rootfs_provider, work.backend_options, _memory_limit_mb(work)
        return backend_choice.obstacle(cells.records[row], *needs)


def _memory_limit_mb(work: Work) -> int:
    return 0 if work.may_exceed_memory else work.memory_mb


class PlacementTagsFilter(_YesOrNo):
    """The workload must have every tag that the cell requires, and only tags that the cell offers.

    A cell offers its required and its optional tags, as in Diego's rep/resources.go. So a workload
    without tags runs only on cells that require no tags.
    """

    def fixed_for(self, work: Work) -> Hashable:
        return work.placement_tags

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        pairs = zip(cells.placement_tags, cells.optional_placement_tags, strict=True)
        return _mask(
            [required <= work.placement_tags <= required | optional for required, optional in pairs]
        )

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        detail = self.explain_one(cells, row, work)
        return f"with mismatched placement tags ({cells.cell_ids[row]} {detail})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        required = cells.placement_tags[row]
        lacking = work.placement_tags - required - cells.optional_placement_tags[row]
        if lacking:
            return f"has no tag {_listed(lacking)}"
        return f"accepts only workloads tagged {_listed(required - work.placement_tags)}"


class ConstraintsFilter(_YesOrNo):
    """The cell must meet all of the workload's constraints."""

    def fixed_for(self, work: Work) -> Hashable:
        return work.constraints

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        admitted = np.ones(len(cells), dtype=np.bool_)
        for text in work.constraints:
            admitted &= matching_cells(cells, text)
        return admitted

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return (
            f"excluded by constraints ({cells.cell_ids[row]} {self.explain_one(cells, row, work)})"
        )

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        attributes = cells.attributes[row]
        for text in work.constraints:
            constraint = parse_constraint(text)
            if not constraint.holds(attributes):
                has = attributes.get(constraint.attribute)
                return (
                    f"has {constraint.attribute} {has or '(unset)'}, but the constraint is {text}"
                )
        return "meets the constraints"


class CrowdingFilter(_YesOrNo):
    """Enforces an LRP's limits on instances per cell and per zone.

    The result changes with each placement, so the auction never treats an LRP with such a limit as
    equivalent to other workloads.
    """

    def equivalence_key(self, work: Work) -> Hashable:
        return work.guid if work.max_per_cell or work.max_per_zone else ""

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        admitted = np.ones(len(cells), dtype=np.bool_)
        if work.max_per_cell:
            admitted &= cells.same_process < work.max_per_cell
        if work.max_per_zone:
            admitted &= cells.same_process_in_zone < work.max_per_zone
        return admitted

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return f"at the instance limit for {work.guid} ({self._where(cells, row, work)})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return f"is at the instance limit for {work.guid}: {self._where(cells, row, work)}"

    def _where(self, cells: CellColumns, row: int, work: Work) -> str:
        if work.max_per_cell and cells.same_process[row] >= work.max_per_cell:
            return f"{cells.same_process[row]} on {cells.cell_ids[row]}"
        return f"{cells.same_process_in_zone[row]} in zone {cells.zones[row]}"


class HostPortsFilter(_YesOrNo):
    """No other workload on the cell may use the same host port."""

    def equivalence_key(self, work: Work) -> Hashable:
        return work.host_ports, work.published_ports

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        admitted = np.ones(len(cells), dtype=np.bool_)
        for row in {*cells.host_ports_taken, *cells.published_ports_taken}:
            admitted[row] = not self._taken(cells, row, work)
        return admitted

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return f"with a host port in use ({self._taken(cells, row, work)} on {cells.cell_ids[row]})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return f"already has host port {self._taken(cells, row, work)} in use"

    def _taken(self, cells: CellColumns, row: int, work: Work) -> PortClaim | None:
        fixed = fixed_claims(cells.host_ports_taken.get(row, ()))
        taken = (*fixed, *cells.published_ports_taken.get(row, ()))
        return first_overlap((*fixed_claims(work.host_ports), *work.published_ports), taken)


def matching_cells(cells: CellColumns, constraint: str) -> Mask:
    """Return the mask of the cells that meet the constraint."""
    holds = parse_constraint(constraint).holds
    return _mask([holds(attributes) for attributes in cells.attributes])


class HostFoldersFilter(_YesOrNo):
    """The cell's settings must offer each named host directory that the workload mounts."""

    def fixed_for(self, work: Work) -> Hashable:
        return work.host_folders

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        if not work.host_folders:
            return np.ones(len(cells), dtype=np.bool_)
        return _mask([not self.explain_one(cells, row, work) for row in range(len(cells))])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return (
            f"without a host directory ({cells.cell_ids[row]} {self.explain_one(cells, row, work)})"
        )

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        offered = cells.host_folders[row]
        uses = (HostFolderUse(**need._asdict()) for need in sorted(work.host_folders))
        uses = (use for use in uses if not use.folder.startswith("/"))  # see `GrantsFilter`
        return next((found for use in uses if (found := denial_reason(offered, use))), "")


class FeaturesFilter(_YesOrNo):
    """The cell's version of diegod must support every feature that the workload uses."""

    def fixed_for(self, work: Work) -> Hashable:
        return work.features

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        if not work.features:
            return np.ones(len(cells), dtype=np.bool_)
        return _mask([not self.explain_one(cells, row, work) for row in range(len(cells))])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return f"too old ({cells.cell_ids[row]} {self.explain_one(cells, row, work)})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return features.missing_features_reason(cells.records[row].features, work.features)


class HostAccessFilter(_YesOrNo):
    """A workload that a non-admin submitted may use the host only as the cell's settings allow."""

    def fixed_for(self, work: Work) -> Hashable:
        return work.host_access and (work.host_access, work.rootfs_provider, work.backend)

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        if work.host_access is None:
            return np.ones(len(cells), dtype=np.bool_)
        return _mask([not self.explain_one(cells, row, work) for row in range(len(cells))])

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        row = int(np.argmax(refused))
        return f"without host access ({cells.cell_ids[row]} {self.explain_one(cells, row, work)})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        cell = cells.records[row]
        return host_access.denial_reason(cell, work.rootfs_provider, work.backend, work.host_access)


class VolumesFilter(_YesOrNo):
    """A workload runs on the cell that has its data, and waits while that cell is missing.

    A volume that a driver provides is usable on any cell that has the driver.
    """

    def fixed_for(self, work: Work) -> Hashable:
        return work.volumes, work.max_per_cell, work.volumes and work.kind

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        admitted = np.full(len(cells), not _combination_problem(cells, work), dtype=np.bool_)
        for need in work.volumes:
            place = place_of(cells.volumes, need)
            if place.problem:
                admitted[:] = False
            elif place.cell_id and not (
                place.is_being_created and place.cell_id not in cells.cell_ids
            ):
                admitted &= _mask([cell_id == place.cell_id for cell_id in cells.cell_ids])
            if reserved := reserved_cells(cells.volumes, need, work.max_per_cell):
                admitted &= _mask([cell_id not in reserved for cell_id in cells.cell_ids])
            if problems := _machine_problems(cells, work, need):
                admitted &= _mask([not each for each in problems])
            if place.needs_pool:
                admitted &= _mask([_has_pool(each) for each in cells.records])
            if place.driver:
                admitted &= _mask([not driver_problem(d, place.driver) for d in _drivers(cells)])
        return admitted

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        return f"without {self._why(cells, int(np.argmax(refused)), work)}"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        return f"does not have {self._why(cells, row, work)}"

    def _why(self, cells: CellColumns, row: int, work: Work) -> str:
        if problem := _combination_problem(cells, work):
            return f"usable volumes ({problem})"
        for need in sorted(work.volumes):
            place = place_of(cells.volumes, need)
            cell_id = place.cell_id
            lacking = driver_problem(_drivers(cells)[row], place.driver)
            if place.needs_pool and not _has_pool(cells.records[row]):
                lacking = "the cell cannot store replicated volumes: run diegod doctor there"
            if problem := place.problem or lacking:
                return f"volume {need.volume} ({problem})"
            if cell_id not in ("", cells.cell_ids[row]):
                if place.is_being_created:
                    return f"volume {need.volume} ({cell_id} is still creating it)"
                absent = "" if cell_id in cells.cell_ids else ", which is missing"
                return f"volume {need.volume} (it is on {cell_id}{absent})"
            if cells.cell_ids[row] in reserved_cells(cells.volumes, need, work.max_per_cell):
                why = "the directories of other instances count towards max_per_cell"
                return f"a place for volume {need.volume} ({why})"
            if (problems := _machine_problems(cells, work, need)) and problems[row]:
                return f"a place for volume {need.volume} ({problems[row]})"
        return "its volumes"


def _machine_problems(cells: CellColumns, work: Work, need: VolumeNeed) -> list[str]:
    """Return an entry for each cell if this is a new directory of a replicated database."""
    volume = cells.volumes.get(need.volume)
    if volume is None or not volume.replicated_by or directory_of(volume, need.index):
        return []
    if work.kind == "task":
        return [f"member {need.index} has not started yet"] * len(cells)
    by_id = {each.cell_id: each for each in cells.records}
    return [machine_problem(volume, need.index, each, by_id.get) for each in cells.records]


class CapacityFilter:
    """The cell must have enough free capacity of one resource, such as memory."""

    def __init__(self, resource: str) -> None:
        self._resource = resource
        self._free = f"{resource}_free"
        self._noun, _, self._unit = resource.partition("_")

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        if getattr(cells, self._free) is None:  # no cell limits this resource
            return np.ones(len(cells), dtype=np.bool_)
        return self._free_of(cells) >= self.needed_by(work)

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        """Describe the rejection, naming the cell that lacks the least of the resource."""
        rows = np.flatnonzero(refused)
        nearest = int(rows[np.argmax(self._free_of(cells)[rows])])
        lacks = f"{self._lacking(cells, nearest, work)}{self._unit_text()}"
        return f"short of {self._noun} (nearest: {cells.cell_ids[nearest]} lacks {lacks})"

    def explain_one(self, cells: CellColumns, row: int, work: Work) -> str:
        amount = f"{self._lacking(cells, row, work)}{self._unit_text()}"
        return f"lacks {amount} of {self._noun}" if self._unit else f"lacks {amount} {self._noun}"

    def shortage(self, cells: CellColumns, row: int, work: Work) -> float:
        """Return the fraction of the request that the cell lacks (above 1 if overcommitted)."""
        return self._lacking(cells, row, work) / max(self.needed_by(work), 1)

    def _lacking(self, cells: CellColumns, row: int, work: Work) -> int:
        return self.needed_by(work) - int(self._free_of(cells)[row])

    def _unit_text(self) -> str:
        return _UNITS[self._unit]

    def _free_of(self, cells: CellColumns) -> Ints:
        column: Ints = getattr(cells, self._free)
        return column

    def needed_by(self, work: Work) -> int:
        needed: int = getattr(work, self._resource)
        return needed


BUILTIN: dict[str, PlacementFilter] = {
    "cell": CellFilter(),
    "health": HealthFilter(),
    "cordon": CordonFilter(),
    "rootfs": RootfsFilter(),
    "backend-choice": BackendFilter(),
    "placement-tags": PlacementTagsFilter(),
    "constraints": ConstraintsFilter(),
    "host-folders": HostFoldersFilter(),
    "features": FeaturesFilter(),
    "host-access": HostAccessFilter(),
    "path-locations": PathLocationsFilter(),
    "grants": GrantsFilter(),
    "volumes": VolumesFilter(),
    "crowding": CrowdingFilter(),
    "host-ports": HostPortsFilter(),
    "memory": CapacityFilter("memory_mb"),
    "disk": CapacityFilter("disk_mb"),
    "containers": CapacityFilter("containers"),
    "cpu": CapacityFilter("cpu_percent"),
    "pids": CapacityFilter("pids"),
}


#: The filters that read only the cells' rows, so their results can be cached across auctions.
CELL_ONLY_FILTERS = frozenset(
    {
        *("cell", "health", "cordon", "rootfs", "placement-tags", "constraints", "host-folders"),
        *("features", "host-access", "backend-choice"),
    }
)


def _mask(admitted: Sequence[bool]) -> Mask:
    return np.array(admitted, dtype=np.bool_)


def _combination_problem(cells: CellColumns, work: Work) -> str:
    """Return why the workload's volumes cannot be mounted together, or "" if they can.

    The API rejects such a combination, but a concurrent conversion of a volume or an automatic
    rollback can still cause one.
    """
    if len(work.volumes) < 2:
        return ""
    uses = (
        VolumeUse(volume=n.volume, index=n.index, domain=n.domain) for n in sorted(work.volumes)
    )
    return combination_problem(uses, cells.volumes.get)


def _has_pool(cell: Cell) -> bool:
    return features.REPLICATED_VOLUMES in cell.features


def _drivers(cells: CellColumns) -> Sequence[Sequence[VolumeDriver]]:
    """Return each cell's volume drivers. If `cells.volume_drivers` is unset, no cell has any."""
    return cells.volume_drivers or [()] * len(cells)


def _listed(tags: frozenset[str]) -> str:
    return ", ".join(sorted(tags))
