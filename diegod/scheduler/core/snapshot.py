"""The brain's view of the cluster: the records (rows) of the BBS at one revision, with indexes.

Convergence and the auction read the snapshot. Only `apply_changes` modifies it, so it reflects
exactly the changes that the BBS has streamed. Decisions that were sent but have not appeared in
that stream are tracked in `in_flight`.
"""

from bisect import insort
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import NamedTuple, TypeAlias, TypeVar

from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.cluster.outages import Standstill
from diegod.models.cluster.quotas import NO_USE, LrpUse, use_of
from diegod.models.lifecycle.apps import app_key
from diegod.models.network.published_ports import PortClaim, claims_of
from diegod.models.network.workload_names import name_of
from diegod.models.replication.directories import is_replicated
from diegod.models.settings.table import SettingsTable
from diegod.models.timestamps import seconds
from diegod.models.validation.defaults import DEFAULT_MAX_PIDS
from diegod.scheduler.core.array_index import ArrayIndex
from diegod.scheduler.core.auction.withheld_capacity import WithheldCapacity
from diegod.scheduler.core.volume_users import VolumeUsers
from diegod.v1.definition_pb2 import Dependency, DomainQuota, LrpDefinition
from diegod.v1.record_pb2 import (
    ActualLrp,
    Alert,
    App,
    Cell,
    Change,
    DesiredLrp,
    Domain,
    PlacementNeeds,
    Resources,
    Task,
    TaskSchedule,
    Volume,
)

Occupant: TypeAlias = Task | ActualLrp
_K = TypeVar("_K")
_V = TypeVar("_V")
_NONE: dict[str, ActualLrp] = {}
#: After this many consecutive crashes, an instance prefers another cell.
FAILING_FROM = 2


class Key(NamedTuple):
    """Identifies one object that convergence checks.

    The object is a task, an LRP with its instances, a schedule, a cell, a domain, an app, or a
    replicated volume.
    """

    kind: str
    guid: str


TASK, PROCESS, CELL, SCHEDULE, DOMAIN = "task", "process", "cell", "schedule", "domain"
APP, VOLUME = "app", "volume"
#: All volumes that await a refill share one key, because their placements depend on one another.
REFILLS = Key("refills", "")


@dataclass(frozen=True)
class Touched:
    """The keys of the tasks, LRPs and other objects that a batch of changes affects."""

    keys: tuple[Key, ...]
    capacity_grew: bool  # a cell may have more free capacity, so rejected workloads can be retried


@dataclass
class CellLoad:
    """The resources of the workloads that are placed or running on a cell."""

    memory_mb: int = 0
    disk_mb: int = 0
    containers: int = 0
    starting: int = 0
    tasks: int = 0
    cpu_percent: int = 0
    pids: int = 0
    host_ports: tuple[int, ...] = ()  # the fixed ports of its workloads; may have duplicates
    published_ports: tuple[PortClaim, ...] = ()


def key_of(row: Occupant) -> Key:
    if isinstance(row, Task):
        return Key(TASK, row.task_guid)
    return Key(PROCESS, row.process_guid)


def dependency_key(dependency: Dependency) -> Key:
    return Key(PROCESS, dependency.lrp) if dependency.lrp else Key(TASK, dependency.task)


class InstancesByCell(NamedTuple):
    staying: Mapping[str, int]
    outdated: Mapping[str, int]  # they keep serving until they are replaced
    #: By cell, how often the instances that now wait for placement have crashed there.
    failing: Mapping[str, int] = MappingProxyType({})


def containers_of(needs: PlacementNeeds) -> int:
    return needs.resources.containers or 1


def pids_of(resources: Resources) -> int:
    return resources.pids or DEFAULT_MAX_PIDS


def without_ports(held: Sequence[_V], ports: Iterable[_V]) -> tuple[_V, ...]:
    return tuple((Counter(held) - Counter(ports)).elements())


class ClusterSnapshot:
    def __init__(self) -> None:
        self.revision = 0
        self.at = 0.0  # the latest replicated timestamp seen, or 0
        self.standstills: Sequence[Standstill] = ()  # the cluster's outages, oldest first
        self.tasks: dict[str, Task] = {}
        self.desired: dict[str, DesiredLrp] = {}
        self.instances: dict[str, ActualLrp] = {}
        self.cells: dict[str, Cell] = {}
        #: A cache for values that are derived from the cells. Cleared when any cell changes.
        self.cell_cache: dict[str, object] = {}
        self.domains: dict[str, Domain] = {}
        self.volumes: dict[str, Volume] = {}
        #: The names of the volumes with a directory that awaits a refill.
        self.refilling: set[str] = set()
        #: The names of the replicated volumes, and of plain ones whose instances stop for a move.
        self.replicated: dict[str, None] = {}
        self.volume_users = VolumeUsers()
        self.array_index = ArrayIndex()
        self.default_quota = DomainQuota()  # as stored with the brain lock
        self.settings = SettingsTable()
        #: The cells that are present and not being drained. Their workloads can stay.
        self.steady: dict[str, None] = {}
        #: The GLOBAL LRPs, which need an instance on every eligible cell.
        self.everywhere: dict[str, None] = {}
        #: The LRPs that have an autoscaling policy.
        self.autoscaled: dict[str, None] = {}
        #: When each missing cell was lost, in the order of loss; without accepted losses.
        self.missing: list[tuple[float, str]] = []
        self.schedules: dict[str, TaskSchedule] = {}
        self.apps: dict[str, App] = {}  # by `app_key`
        self.alerts: Sequence[Alert] = ()  # the alerts that are stored with the brain lock
        #: Exactly the tasks and instances that wait for placement.
        self.pending: dict[str, Task] = {}
        self.unclaimed: dict[str, ActualLrp] = {}
        #: Preempted instances, which evacuate to free capacity for another workload.
        self.preempted: dict[str, ActualLrp] = {}
        #: For alerts and metrics: instances that have crashed, and those that get no traffic.
        self.with_crashes: dict[str, ActualLrp] = {}
        self.not_serving: dict[str, ActualLrp] = {}
        self._instances_of: dict[str, dict[str, ActualLrp]] = {}
        self._unclaimed_of: dict[str, dict[str, None]] = {}
        #: The number of suspect instances, by process and index.
        self._suspects: dict[tuple[str, int], int] = {}
        #: When each cell was last seen to claim a workload.
        self._last_claim_at: dict[str, float] = {}
        self.withheld = WithheldCapacity()
        self.starting_left = 0  # increases whenever a container may have finished starting
        #: The memory in use on cells, by kind of workload and domain.
        self.used_mb: dict[tuple[str, str], int] = {}
        #: By domain, how much of its quota its LRPs use.
        self.desired_in: dict[str, LrpUse] = {}
        self._occupants: dict[str, dict[Key, int]] = {}
        self._loads: dict[str, CellLoad] = {}
        self._present_count = 0
        #: Instance counts by domain and process, and counts of adopted instances by process.
        self._in_domain: dict[str, dict[str, int]] = {}
        self._adopted: dict[str, int] = {}
        #: The guids of the tasks and LRPs whose names differ from them, by domain and name.
        self._named: dict[tuple[str, Key], str] = {}
        #: By schedule, the unfinished tasks of its slots.
        self._unfinished: dict[str, dict[str, None]] = {}
        #: By task or process, the workloads that depend on it.
        self._dependents: dict[Key, dict[Key, None]] = {}
        #: By an LRP's domain and name: the LRPs and unfinished tasks that join its network.
        self._network_guests: dict[tuple[str, str], dict[Key, None]] = {}

    def apply_changes(self, changes: Iterable[Change]) -> Touched:
        """Apply the initial records or later changes, in the order that the BBS streamed them."""
        keys: dict[Key, None] = {}
        capacity_grew = False
        for change in changes:
            self.at = max(self.at, seconds(change.at))
            self.revision = max(self.revision, change.revision)
            removed = change.verb == Change.REMOVED
            match change.WhichOneof("row"):
                case "task":
                    task = change.task
                    key = Key(TASK, task.task_guid)
                    keys[key] = None
                    keys.update(self._dependents.get(key, ()))
                    keys.update(self._note_name(key, task, removed))
                    if self._may_trigger_retry(task):
                        keys[Key(SCHEDULE, task.schedule_name)] = None
                    if task.HasField("element"):
                        keys[Key(TASK, task.element.array_guid)] = None
                    if task.app:  # a release command delays the expiry of its app
                        keys[Key(APP, app_key(task.domain, task.app))] = None
                    capacity_grew |= self._set_task(task, removed)
                    if task.needs.volumes:
                        self.volume_users.update(task, removed=removed)
                case "actual_lrp":
                    keys[Key(PROCESS, change.actual_lrp.process_guid)] = None
                    keys.update(self.network_guests_of(change.actual_lrp.process_guid))
                    capacity_grew |= self._set_instance(change.actual_lrp, removed)
                    if self.replicated:
                        keys.update(self._replicated_in(change.actual_lrp.needs))
                case "desired_lrp":
                    key = Key(PROCESS, change.desired_lrp.process_guid)
                    keys[key] = None
                    keys.update(self._note_name(key, change.desired_lrp, removed))
                    if app := change.desired_lrp.app:  # it may decide a pending release
                        keys[Key(APP, app_key(change.desired_lrp.domain, app))] = None
                    self._set_desired(change.desired_lrp, removed)
                    self.volume_users.update(change.desired_lrp, removed=removed)
                    keys.update(self.network_guests_of(key.guid))
                    keys.update(self._replicated_in(change.desired_lrp.needs))
                case "cell":
                    keys[Key(CELL, change.cell.cell_id)] = None
                    self._set_cell(change.cell, removed)
                    capacity_grew = True
                case "domain":
                    keys[Key(DOMAIN, change.domain.domain)] = None
                    for job in change.domain.jobs:
                        keys.update(self._dependents.get(Key(TASK, job.task), ()))
                    capacity_grew |= self._quota_changed(change.domain, removed)
                    self._set_domain(change.domain, removed)
                case "lock" if change.lock.name == BRAIN_LOCK:
                    self.alerts = tuple(change.lock.alerts)
                    self.default_quota.CopyFrom(change.lock.brain.quota)
                case "volume":  # a workload that waits for it may be placeable now
                    self._set_volume(change.volume, removed)
                    if change.volume.name in self.replicated:
                        keys[Key(VOLUME, change.volume.name)] = None
                    capacity_grew = True
                case "setting":  # a grant changes which workloads its cell may run
                    keys[Key(CELL, change.setting.cell_id)] = None
                    self.settings.update(change.setting, removed=removed)
                    capacity_grew = True
                case "app":
                    keys[self._set_app(change.app, removed)] = None
                case "task_schedule":
                    keys[Key(SCHEDULE, change.task_schedule.name)] = None
                    self._set_schedule(change.task_schedule, removed)
        if self.refilling and capacity_grew:
            keys[REFILLS] = None
        return Touched(tuple(sorted(keys)), capacity_grew)

    def instances_of(self, process_guid: str) -> list[ActualLrp]:
        """Return the LRP's instances sorted by index, with each index's ORDINARY one first."""
        rows = self.rows_of(process_guid)
        return sorted(rows, key=lambda row: (row.index, row.presence, row.instance_guid))

    def rows_of(self, process_guid: str) -> Collection[ActualLrp]:
        """Return the LRP's instances, in the order in which they last changed."""
        return self._instances_of.get(process_guid, _NONE).values()

    def unclaimed_of(self, process_guid: str) -> list[ActualLrp]:
        """Return the LRP's instances that wait for placement."""
        return [self.unclaimed[guid] for guid in self._unclaimed_of.get(process_guid, ())]

    def with_unclaimed(self) -> Collection[str]:
        """Return the guids of the LRPs that have instances waiting for placement."""
        return self._unclaimed_of.keys()

    def is_waiting(self, guid: str) -> bool:
        """Return whether this task or instance waits for placement."""
        return guid in self.pending or guid in self.unclaimed

    def has_suspect(self, process_guid: str, index: int) -> bool:
        """Return whether an instance of this index is on a missing cell and may still run."""
        return (process_guid, index) in self._suspects

    def dependents_of(self, key: Key) -> Collection[Key]:
        """Return the workloads whose dependencies refer to this task or LRP, by guid or by name."""
        row = self.tasks.get(key.guid) if key.kind == TASK else self.desired.get(key.guid)
        dependents = self._dependents.get(key, {})
        if row is not None and row.name:
            dependents = dependents | self._dependents.get(Key(key.kind, row.name), {})
        return dependents.keys()

    def network_guests_of(self, process_guid: str) -> Mapping[Key, None]:
        """Return the workloads that join the network namespace of this LRP."""
        owner = self.desired.get(process_guid) if self._network_guests else None
        return self._network_guests.get((owner.domain, name_of(owner)), {}) if owner else {}

    def guid_of(self, dependency: Dependency, domain: str) -> str:
        """Return the guid that a dependency refers to, trying it as a name in `domain` first."""
        key = dependency_key(dependency)
        return self._named.get((domain, key), key.guid)

    def last_claim_at(self, cell_id: str) -> float:
        """Return when the cell was last seen to claim a workload, or 0 if it never was."""
        return self._last_claim_at.get(cell_id, 0.0)

    def instance_count(self, process_guid: str) -> int:
        return len(self._instances_of.get(process_guid, _NONE))

    def started(self) -> list[str]:
        """Return the guids of the LRPs that have instances, in the order they got the first one."""
        return list(self._instances_of)

    def awaiting_freshness(self, domain: str) -> list[Key]:
        """Return the keys of the LRPs whose instances may have to stop once the domain is fresh."""
        return [
            Key(PROCESS, guid)
            for guid in self._in_domain.get(domain, {})
            if guid not in self.desired or guid in self._adopted
        ]

    def unfinished_of(self, schedule_name: str) -> list[str]:
        """Return the guids of the schedule's unfinished tasks, except manually dispatched ones."""
        return sorted(self._unfinished.get(schedule_name, {}))

    def processes(self) -> list[str]:
        """Return the guids of the LRPs that are desired or still have instances."""
        return sorted({*self.desired, *self._instances_of})

    def keys_on(self, cell_id: str) -> list[Key]:
        """Return the keys of the tasks and LRPs that are placed or running on this cell."""
        return sorted(self._occupants.get(cell_id, {}))

    def load(self, cell_id: str) -> CellLoad:
        return self._loads.get(cell_id) or CellLoad()

    def load_at(self, cell_id: str, now: float) -> CellLoad:
        """Return the cell's load, including stopping containers and recently failed placements."""
        memory_mb, disk_mb, containers = self.withheld.on(cell_id, now)
        load, cell = self.load(cell_id), self.cells.get(cell_id)
        leaving = cell.leaving if cell is not None else Resources()
        return replace(
            load,
            memory_mb=load.memory_mb + memory_mb + leaving.memory_mb,
            disk_mb=load.disk_mb + disk_mb + leaving.disk_mb,
            containers=load.containers + containers + leaving.containers,
        )

    def is_present(self, cell_id: str) -> bool:
        cell = self.cells.get(cell_id)
        return cell is not None and cell.state == Cell.PRESENT

    def present_cells(self) -> list[Cell]:
        """Return the present cells, sorted by id."""
        return [c for _, c in sorted(self.cells.items()) if c.state == Cell.PRESENT]

    def is_given_up(self, cell_id: str) -> bool:
        """Return whether the cell was removed or an operator has accepted its loss.

        Repairs do not wait for such a cell to return.
        """
        if not cell_id:
            return False
        cell = self.cells.get(cell_id)
        return cell is None or (cell.state != Cell.PRESENT and cell.loss_accepted)

    @property
    def present_count(self) -> int:
        return self._present_count

    @property
    def missing_count(self) -> int:
        return len(self.cells) - self._present_count

    def instances_by_cell(self, process_guid: str) -> InstancesByCell:
        """Count the LRP's instances that are placed or running on each cell.

        Stopping and evacuating instances are not counted, so that the auction does not avoid their
        cells.
        """
        desired = self.desired.get(process_guid)
        staying: dict[str, int] = {}
        outdated: dict[str, int] = {}
        failing: dict[str, int] = {}
        for row in self.rows_of(process_guid):
            cell_id = _occupied_cell(row)
            if cell_id and row.presence == ActualLrp.ORDINARY and not row.stopping:
                counts = staying if is_wanted(desired, row) else outdated
                counts[cell_id] = counts.get(cell_id, 0) + 1
            elif not cell_id and row.crash_count >= FAILING_FROM:
                for failed_on in filter(None, (*row.crashed_on_cell_ids, row.last_cell_id)):
                    failing[failed_on] = failing.get(failed_on, 0) + 1
        return InstancesByCell(staying, outdated, failing)

    def _note_name(self, key: Key, row: Task | DesiredLrp, removed: bool) -> Mapping[Key, None]:
        """Index the task or LRP by its name, and return the workloads that depend on that name."""
        if not row.name:
            return {}
        name = Key(key.kind, row.name)
        if removed:
            self._named.pop((row.domain, name), None)
        else:
            self._named[row.domain, name] = key.guid
        return self._dependents.get(name, {})

    def _note_guest(
        self, key: Key, before: Task | DesiredLrp | None, after: Task | DesiredLrp | None
    ) -> None:
        if before is not None and before.needs.network_of:
            _drop(self._network_guests, (before.domain, before.needs.network_of), key)
        if after is not None and after.needs.network_of:
            self._network_guests.setdefault((after.domain, after.needs.network_of), {})[key] = None

    def _set_task(self, task: Task, removed: bool) -> bool:
        before = self.tasks.pop(task.task_guid, None)
        capacity_grew = self._leave(before)
        if before is not None and task.state == Task.PENDING and not task.placed_cell_id:
            self._hold(before)
        self.pending.pop(task.task_guid, None)
        self._index(before, task, removed)
        self.array_index.update(before, None if removed else task)
        if task.needs.network_of:
            is_over = removed or task.state not in (Task.PENDING, Task.RUNNING)
            self._note_guest(Key(TASK, task.task_guid), before, None if is_over else task)
        if removed:
            return capacity_grew
        self.tasks[task.task_guid] = task
        if task.HasField("array"):  # only its elements are placed
            return False
        if task.state == Task.PENDING and not task.placed_cell_id:
            self.pending[task.task_guid] = task
        if task.state == Task.RUNNING:
            self._note_claim(task.cell_id, seconds(task.started_at))
        self._enter(task)
        return capacity_grew and not _occupied_cell(task)

    def _set_instance(self, row: ActualLrp, removed: bool) -> bool:
        guid = row.instance_guid
        old = self.instances.pop(guid, None)
        self.preempted.pop(guid, None)
        self.with_crashes.pop(guid, None)
        self.not_serving.pop(guid, None)
        capacity_grew = self._leave(old)
        if self.unclaimed.pop(guid, None) is not None:
            _drop(self._unclaimed_of, row.process_guid, guid)
        siblings = self._instances_of.setdefault(row.process_guid, {})
        siblings.pop(guid, None)
        if old is not None:
            self._count_in_domain(old, -1)
            if old.presence == ActualLrp.SUSPECT:
                _add(self._suspects, (old.process_guid, old.index), -1)
        if removed:
            if old is not None and old.state == ActualLrp.UNCLAIMED:
                self._hold(old)
            if not siblings:
                del self._instances_of[row.process_guid]
            return capacity_grew
        self.instances[guid] = siblings[guid] = row
        if row.crash_count:
            self.with_crashes[guid] = row
        if row.state != ActualLrp.RUNNING or not row.routable:
            self.not_serving[guid] = row
        if row.makes_way_for and row.presence == ActualLrp.EVACUATING:
            self.preempted[guid] = row
        self._count_in_domain(row, 1)
        if row.presence == ActualLrp.SUSPECT:
            _add(self._suspects, (row.process_guid, row.index), 1)
        if row.state == ActualLrp.UNCLAIMED and not row.placed_cell_id:
            self.unclaimed[guid] = row
            self._unclaimed_of.setdefault(row.process_guid, {})[guid] = None
        elif row.state == ActualLrp.CLAIMED:
            self._note_claim(row.cell_id, seconds(row.since))
        self._enter(row)
        return capacity_grew and not _occupied_cell(row)

    def _count_in_domain(self, row: ActualLrp, sign: int) -> None:
        processes = self._in_domain.setdefault(row.domain, {})
        _add(processes, row.process_guid, sign)
        if not processes:
            del self._in_domain[row.domain]
        if row.adopted_revision:
            _add(self._adopted, row.process_guid, sign)

    def _set_desired(self, desired: DesiredLrp, removed: bool) -> None:
        guid = desired.process_guid
        self.everywhere.pop(guid, None)
        self.autoscaled.pop(guid, None)
        before, key = self.desired.pop(guid, None), Key(PROCESS, guid)
        self._note_guest(key, before, None if removed else desired)
        for dependency in (*before.depends_on, *before.waiting.depends_on) if before else ():
            _drop(self._dependents, dependency_key(dependency), key)
        if before is not None:
            self._count_desired(before, -1)
        if removed:
            return
        self.desired[guid] = desired
        self._count_desired(desired, 1)
        for dependency in (*desired.depends_on, *desired.waiting.depends_on):
            self._dependents.setdefault(dependency_key(dependency), {})[key] = None
        if desired.mode == LrpDefinition.GLOBAL:
            self.everywhere[guid] = None
        elif desired.HasField("autoscale"):
            self.autoscaled[guid] = None

    def _count_desired(self, desired: DesiredLrp, sign: int) -> None:
        use = self.desired_in.get(desired.domain, NO_USE).plus(use_of(desired), sign)
        if use == NO_USE:
            self.desired_in.pop(desired.domain, None)
        else:
            self.desired_in[desired.domain] = use

    def _quota_changed(self, domain: Domain, removed: bool) -> bool:
        before = self.domains.get(domain.domain)
        quota = before.quota if before is not None else DomainQuota()
        return quota != (DomainQuota() if removed else domain.quota)

    def _set_domain(self, domain: Domain, removed: bool) -> None:
        if removed:
            self.domains.pop(domain.domain, None)
        else:
            self.domains[domain.domain] = domain

    def _replicated_in(self, needs: PlacementNeeds) -> dict[Key, None]:
        names = (use.volume for use in needs.volumes if use.volume in self.replicated)
        return {Key(VOLUME, name): None for name in names}

    def _set_volume(self, volume: Volume, removed: bool) -> None:
        self.replicated.pop(volume.name, None)
        is_quiescing = any(each.replication.quiescing for each in volume.folders)
        if not removed and (is_replicated(volume) or is_quiescing):
            self.replicated[volume.name] = None
        self.refilling.discard(volume.name)
        if not removed and any(each.HasField("refill") for each in volume.folders):
            self.refilling.add(volume.name)
        if removed:
            self.volumes.pop(volume.name, None)
        else:
            self.volumes[volume.name] = volume

    def _set_cell(self, cell: Cell, removed: bool) -> None:
        cell_id, old = cell.cell_id, self.cells.pop(cell.cell_id, None)
        self.cell_cache.clear()
        self.steady.pop(cell_id, None)
        if old is not None and old.state == Cell.PRESENT:
            self._present_count -= 1
        elif old is not None and not old.loss_accepted:
            self.missing.remove((seconds(old.since), cell_id))
        if removed or old is None or old.incarnation != cell.incarnation:
            self.withheld.forget(cell_id)
        if removed:
            self._last_claim_at.pop(cell_id, None)
            return
        self.cells[cell_id] = cell
        if cell.state == Cell.PRESENT:
            self._present_count += 1
            if not cell.HasField("drain"):
                self.steady[cell_id] = None
        elif not cell.loss_accepted:
            insort(self.missing, (seconds(cell.since), cell_id))

    def _may_trigger_retry(self, task: Task) -> bool:
        """Return whether the task is a completed run of a schedule that has retries left."""
        if task.state != Task.COMPLETED or not task.HasField("slot"):
            return False
        schedule = self.schedules.get(task.schedule_name)
        return schedule is not None and bool(schedule.retries_left)

    def _set_app(self, app: App, removed: bool) -> Key:
        key = app_key(app.domain, app.name)
        if removed:
            self.apps.pop(key, None)
        else:
            self.apps[key] = app
        return Key(APP, key)

    def _set_schedule(self, schedule: TaskSchedule, removed: bool) -> None:
        if removed:
            self.schedules.pop(schedule.name, None)
        else:
            self.schedules[schedule.name] = schedule

    def _index(self, before: Task | None, after: Task, removed: bool) -> None:
        """Index the task by its dependencies, and by the schedule that started it."""
        key = Key(TASK, after.task_guid)
        for dependency in before.depends_on if before else ():
            _drop(self._dependents, dependency_key(dependency), key)
        if before is not None and before.schedule_name:
            _drop(self._unfinished, before.schedule_name, before.task_guid)
        if removed:
            return
        for dependency in after.depends_on if after.state == Task.PENDING else ():
            self._dependents.setdefault(dependency_key(dependency), {})[key] = None
        if after.HasField("slot") and after.state in (Task.PENDING, Task.RUNNING):
            self._unfinished.setdefault(after.schedule_name, {})[after.task_guid] = None

    def _hold(self, row: Occupant) -> None:
        """Keep a placement's capacity reserved briefly after its cell rejected or ignored it."""
        if cell_id := _occupied_cell(row):
            self.withheld.hold(cell_id, row.needs, self.at)

    def _note_claim(self, cell_id: str, at: float) -> None:
        self._last_claim_at[cell_id] = max(at, self._last_claim_at.get(cell_id, 0.0))

    def _enter(self, row: Occupant) -> None:
        if cell_id := _occupied_cell(row):
            self._count(cell_id, row, 1)

    def _leave(self, row: Occupant | None) -> bool:
        if row is None or not (cell_id := _occupied_cell(row)):
            return False
        self._count(cell_id, row, -1)
        return True

    def _count(self, cell_id: str, row: Occupant, sign: int) -> None:
        key, needs, starts = key_of(row), row.needs, is_starting(row)
        resources, is_task = needs.resources, key.kind == TASK
        memory_mb, occupants = resources.memory_mb, self._occupants.setdefault(cell_id, {})
        _add(occupants, key, sign)
        load = self._loads.get(cell_id) or self._loads.setdefault(cell_id, CellLoad())
        load.memory_mb += sign * memory_mb
        load.disk_mb += sign * resources.disk_mb
        load.containers += sign * (resources.containers or 1)
        load.cpu_percent += sign * resources.cpu_percent
        load.pids += sign * pids_of(resources)
        if ports := needs.host_ports:
            held = load.host_ports
            load.host_ports = (*held, *ports) if sign > 0 else without_ports(held, ports)
        if needs.published_ports:
            taken, claims = load.published_ports, claims_of(needs.published_ports)
            load.published_ports = (*taken, *claims) if sign > 0 else without_ports(taken, claims)
        load.starting += sign * starts
        self.starting_left += sign < 0 and starts
        load.tasks += sign * is_task
        _add(self.used_mb, (TASK if is_task else "lrp", row.domain), sign * memory_mb)
        if not occupants:  # do not keep entries for cells that may be gone
            del self._occupants[cell_id], self._loads[cell_id]


def _add(counts: dict[_K, int], key: _K, sign: int) -> None:
    """Add `sign` to a count, and remove the entry if it reaches zero."""
    counts[key] = counts.get(key, 0) + sign
    if not counts[key]:
        del counts[key]


def _drop(index: dict[_K, dict[_V, None]], key: _K, value: _V) -> None:
    """Remove `value` from `index[key]`, and delete an emptied key so that it does not leak."""
    if (values := index.get(key)) is not None:
        values.pop(value, None)
        if not values:
            del index[key]


def _occupied_cell(row: Occupant) -> str:
    """Return the cell whose capacity the task or instance uses, or "" if there is none."""
    if isinstance(row, Task):
        if row.state == Task.RUNNING:
            return row.cell_id
        return row.placed_cell_id if row.state == Task.PENDING else ""
    if row.state == ActualLrp.UNCLAIMED:
        return row.placed_cell_id
    return row.cell_id if row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING) else ""


def is_wanted(desired: DesiredLrp | None, row: ActualLrp) -> bool:
    """Return whether the instance has the LRP's current definition and a desired index."""
    if desired is None or desired.stopped or desired.removing:
        return False
    if row.definition_revision != desired.definition_revision:
        return False
    return desired.mode == LrpDefinition.GLOBAL or row.index < desired.instances


def is_starting(row: Occupant) -> bool:
    return row.state != (Task.RUNNING if isinstance(row, Task) else ActualLrp.RUNNING)
