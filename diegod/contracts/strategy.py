"""The interfaces of placement strategies and placement filters.

Both receive one workload and all cells at once, as columns. Both must be pure: the result depends
only on the arguments. All columns of a `CellColumns` list the cells in the same order.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

from diegod.models.definitions.host_access import HostAccess
from diegod.models.definitions.volume_locations import VolumeNeed
from diegod.models.network.published_ports import PortClaim
from diegod.models.settings.needed_grants import NeededGrants
from diegod.models.settings.table import SettingsTable
from diegod.v1.record_pb2 import Cell, HostFolder, Volume, VolumeDriver

Floats = NDArray[np.float64]
Ints = NDArray[np.int64]
Mask = NDArray[np.bool_]


class HostFolderNeed(NamedTuple):
    """A host directory that a workload requests."""

    folder: str  # a name or a path from the cells' settings
    written: bool  # whether it is mounted writable
    domain: str  # the workload's domain


@dataclass(frozen=True, slots=True)
class Work:
    """One workload to place: a task, or one instance of an LRP."""

    kind: str  # "task" or "lrp"
    guid: str  # task_guid or process_guid
    index: int  # the instance index; 0 for a task
    memory_mb: int
    disk_mb: int
    containers: int
    rootfs_provider: str
    placement_tags: frozenset[str] = frozenset()
    cell_id: str = ""  # the only cell that may run it; "" allows any cell
    host_folders: frozenset[HostFolderNeed] = frozenset()
    volumes: frozenset[VolumeNeed] = frozenset()
    constraints: tuple[str, ...] = ()  # such as "zone = z1"; a cell must satisfy all of them
    preferences: tuple[tuple[str, int], ...] = ()  # soft constraints and their weights
    max_per_cell: int = 0  # the maximum number of its LRP's instances per cell; 0 is unlimited
    max_per_zone: int = 0  # the same limit per zone
    cpu_percent: int = 0  # its CPU limit; with 0 it is unlimited and reserves no CPU
    pids: int = 0  # its maximum number of processes and threads
    host_ports: tuple[int, ...] = ()  # the fixed host ports that it requests
    features: tuple[str, ...] = ()  # features that the cell's diegod version must support
    host_access: HostAccess | None = None  # None: an admin submitted it, or there are no users
    published_ports: tuple[PortClaim, ...] = ()  # the ranges of host ports that it publishes
    grants: NeededGrants | None = None  # what it uses of the host; None: nothing
    backend: str = ""  # the container backend that it has chosen; "" means none
    backend_options: tuple[str, ...] = ()  # what its backend must support, such as "privileged"
    may_exceed_memory: bool = False  # its memory limit is above `memory_mb`, or it has none
    domain: str = ""
    image: str = ""  # its rootfs, if that is an image
    parameters: tuple[tuple[str, str], ...] = ()  # `placement.parameters`, sorted by name

    def parameter(self, name: str, default: str = "") -> str:
        """Return the value of one of the workload's placement parameters."""
        return dict(self.parameters).get(name, default)


@dataclass(frozen=True)
class CellMeasurements:
    """The measured usage of each cell's machine, including processes outside containers.

    A cell without a measurement has an infinite age, one CPU, its capacity as its total memory, and
    0 in the other columns. So all its containers count as unmeasured.
    """

    age_s: Floats  # a few seconds, unless the cell has stopped responding
    cpus: Floats
    cpu_percent: Floats  # the mean over a few seconds; 100 is one busy CPU
    memory_mb: Floats  # in use, without the page cache
    memory_mb_total: Floats
    containers: Floats  # the containers that ran during the whole measurement
    reserved_mb: Floats  # the memory that those had reserved


@dataclass(frozen=True)
class CellColumns:
    """The candidate cells, one row per cell, including placements made so far in this auction."""

    cell_ids: Sequence[str]
    zones: Sequence[str]
    memory_mb_total: Ints
    disk_mb_total: Ints
    containers_total: Ints
    memory_mb_free: Ints
    disk_mb_free: Ints
    containers_free: Ints
    starting: Ints  # the number of containers that are starting
    tasks: Ints  # the number of tasks
    same_process: Ints  # instances of the workload's LRP on the cell that are not being replaced
    same_process_in_zone: Ints  # the same count for the cell's whole zone
    index_in_zone: Ints  # the cell's position among the cells of its zone
    rootfs_providers: Sequence[frozenset[str]] = field(default_factory=tuple)
    placement_tags: Sequence[frozenset[str]] = field(default_factory=tuple)
    optional_placement_tags: Sequence[frozenset[str]] = field(default_factory=tuple)
    unhealthy_reasons: Sequence[str] = field(default_factory=tuple)  # "" means healthy
    cordons: Sequence[str] = field(default_factory=tuple)  # "cordoned", "draining" or ""
    #: Outdated instances of the workload's LRP that keep serving until they are replaced, plus the
    #: consecutive crashes on this cell of its instances that are waiting for placement.
    same_process_outdated: Ints | None = None
    host_folders: Sequence[Sequence[HostFolder]] = field(default_factory=tuple)
    volumes: Mapping[str, Volume] = field(default_factory=dict)  # the cluster's volumes, by name
    volume_drivers: Sequence[Sequence[VolumeDriver]] = field(default_factory=tuple)
    #: The cell attributes that constraints match: "zone", "os", "arch", "tag.gpu".
    attributes: Sequence[Mapping[str, str]] = field(default_factory=tuple)
    #: Free CPU and PIDs. Very large for a cell that does not track them; None if no cell does.
    cpu_percent_free: Ints | None = None
    pids_free: Ints | None = None
    #: For a workload with fixed host ports: by row, the fixed ports in use on that cell's machine.
    host_ports_taken: Mapping[int, Sequence[int]] = field(default_factory=dict)
    records: Sequence[Cell] = field(default_factory=tuple)  # the cells' records; read-only
    #: Like `host_ports_taken`, for published ports. Both are set if the workload has either kind.
    published_ports_taken: Mapping[int, Sequence[PortClaim]] = field(default_factory=dict)
    settings: SettingsTable = field(default_factory=SettingsTable)  # cluster-wide; read-only
    #: Read `measured` instead, which is never None.
    measurements: CellMeasurements | None = None

    @property
    def measured(self) -> CellMeasurements:
        """The latest measurements. Add `containers_unmeasured` or `memory_mb_unmeasured`."""
        if self.measurements is not None:
            return self.measurements
        zero, total = np.zeros(len(self)), self.memory_mb_total.astype(np.float64)
        return CellMeasurements(zero + np.inf, zero + 1, zero, zero, total, zero, zero)

    @property
    def containers_unmeasured(self) -> Floats:
        """The containers that were placed too recently for `measured`, also in this auction.

        A strategy that ignores them sends a whole burst to the cell that was idle.
        """
        placed = self.containers_total - self.containers_free
        return np.maximum(placed - self.measured.containers, 0.0)

    @property
    def memory_mb_unmeasured(self) -> Floats:
        """The memory that those containers have reserved."""
        reserved = self.memory_mb_total - self.memory_mb_free
        return np.maximum(reserved - self.measured.reserved_mb, 0.0)

    def __len__(self) -> int:
        """Return the number of cells."""
        return len(self.cell_ids)


class PlacementStrategy(Protocol):
    """Ranks the cells that can run a workload."""

    def score(self, cells: CellColumns, work: Work) -> Floats:
        """Return a finite score for each cell. The lowest score wins; the first cell wins a tie."""


class PlacementFilter(Protocol):
    """Decides which cells can run a workload."""

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        """Return a boolean for each cell: True if it may run the workload."""

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        """Return why the cells marked in `refused` were rejected, such as "not enough memory".

        The text is shown to users and must be one short line.
        """


class ScalarStrategy:
    """A base class for strategies that score one cell at a time. Override `score_one`."""

    def score_one(self, cells: CellColumns, row: int, work: Work) -> float:
        """Return the score of the cell in `row`. The lowest score wins."""
        raise TypeError(f"{type(self).__name__} defines neither score nor score_one")

    def score(self, cells: CellColumns, work: Work) -> Floats:
        """Return the result of `score_one` for every cell."""
        scores = [self.score_one(cells, row, work) for row in range(len(cells))]
        return np.array(scores, dtype=np.float64)
