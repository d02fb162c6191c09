"""The brain's view of the cluster: the records (rows) of the BBS at one revision, with indexes.

Convergence and the auction read the snapshot. Only `apply_changes` modifies it, so it reflects
exactly the changes that the BBS has streamed. Decisions that were sent but have not appeared in
that stream are tracked in `in_flight`.
"""

from bisect import insort
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import NamedTuple

from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.cluster.outages import Standstill
from diegod.models.cluster.quotas import NO_USE, LrpUse, use_of
from diegod.models.lifecycle.apps import app_key
from diegod.models.replication.directories import is_replicated
from diegod.models.settings.table import SettingsTable
from diegod.models.timestamps import seconds
from diegod.scheduler.core.indexes.arrays import ArrayIndex
from diegod.scheduler.core.indexes.counting import discard_value
from diegod.scheduler.core.indexes.dependencies import DependencyIndex
from diegod.scheduler.core.indexes.instances import LrpInstanceIndex
from diegod.scheduler.core.indexes.keys import (
    APP,
    CELL,
    DOMAIN,
    PROCESS,
    REFILLS,
    SCHEDULE,
    TASK,
    VOLUME,
    Key,
)
from diegod.scheduler.core.indexes.occupancy import CellLoad, Occupancy, occupied_cell
from diegod.scheduler.core.indexes.volume_users import VolumeUsers
from diegod.scheduler.core.measurements import Measurement
from diegod.v1.definition_pb2 import DomainQuota, LrpDefinition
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

#: After this many consecutive crashes, an instance prefers another cell.
FAILING_FROM = 2


@dataclass(frozen=True)
class Touched:
    """The keys of the tasks, LRPs and other objects that a batch of changes affects."""

    keys: tuple[Key, ...]
    capacity_grew: bool  # a cell may have more free capacity, so rejected workloads can be retried


class InstancesByCell(NamedTuple):
    staying: Mapping[str, int]
    outdated: Mapping[str, int]  # they keep serving until they are replaced
    #: By cell, how often the instances that now wait for placement have crashed there.
    failing: Mapping[str, int] = MappingProxyType({})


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
        self.instance_index = LrpInstanceIndex()
        self.dependencies = DependencyIndex()
        self.occupancy = Occupancy()
        self.default_quota = DomainQuota()  # as stored with the brain lock
        self.settings = SettingsTable()
        #: By cell id. They are not records: the active brain sets them for placement plugins.
        self.measurements: Mapping[str, Measurement] = {}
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
        #: Exactly the tasks that wait for placement.
        self.pending: dict[str, Task] = {}
        #: By domain, how much of its quota its LRPs use.
        self.desired_in: dict[str, LrpUse] = {}
        self._present_count = 0
        #: By schedule, the unfinished tasks of its slots.
        self._unfinished: dict[str, dict[str, None]] = {}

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
                    keys.update(self.dependencies.dependents(key))
                    keys.update(self.dependencies.note_name(key, task, removed))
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
                    keys.update(self.dependencies.note_name(key, change.desired_lrp, removed))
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
                        keys.update(self.dependencies.dependents(Key(TASK, job.task)))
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

    def is_waiting(self, guid: str) -> bool:
        """Return whether this task or instance waits for placement."""
        return guid in self.pending or guid in self.instance_index.unclaimed

    def dependents_of(self, key: Key) -> Collection[Key]:
        """Return the workloads whose dependencies refer to this task or LRP, by guid or by name."""
        row = self.tasks.get(key.guid) if key.kind == TASK else self.desired.get(key.guid)
        dependents = self.dependencies.dependents(key)
        if row is not None and row.name:
            dependents = {**dependents, **self.dependencies.dependents(Key(key.kind, row.name))}
        return dependents.keys()

    def network_guests_of(self, process_guid: str) -> Mapping[Key, None]:
        """Return the workloads that join the network namespace of this LRP."""
        return self.dependencies.guests_of(self.desired.get(process_guid))

    def unfinished_of(self, schedule_name: str) -> list[str]:
        """Return the guids of the schedule's unfinished tasks, except manually dispatched ones."""
        return sorted(self._unfinished.get(schedule_name, {}))

    def processes(self) -> list[str]:
        """Return the guids of the LRPs that are desired or still have instances."""
        return sorted({*self.desired, *self.instance_index.started()})

    def load_at(self, cell_id: str, now: float) -> CellLoad:
        """Return the cell's load, including stopping containers and recently failed placements."""
        memory_mb, disk_mb, containers = self.occupancy.withheld.on(cell_id, now)
        load, cell = self.occupancy.load(cell_id), self.cells.get(cell_id)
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
        for row in self.instance_index.rows_of(process_guid):
            cell_id = occupied_cell(row)
            if cell_id and row.presence == ActualLrp.ORDINARY and not row.stopping:
                counts = staying if is_wanted(desired, row) else outdated
                counts[cell_id] = counts.get(cell_id, 0) + 1
            elif not cell_id and row.crash_count >= FAILING_FROM:
                for failed_on in filter(None, (*row.crashed_on_cell_ids, row.last_cell_id)):
                    failing[failed_on] = failing.get(failed_on, 0) + 1
        return InstancesByCell(staying, outdated, failing)

    def _set_task(self, task: Task, removed: bool) -> bool:
        before = self.tasks.pop(task.task_guid, None)
        capacity_grew = self.occupancy.leave(before)
        if before is not None and task.state == Task.PENDING and not task.placed_cell_id:
            self.occupancy.hold(before, self.at)
        self.pending.pop(task.task_guid, None)
        self._index(before, task, removed)
        self.array_index.update(before, None if removed else task)
        if task.needs.network_of:
            is_over = removed or task.state not in (Task.PENDING, Task.RUNNING)
            self.dependencies.note_guest(
                Key(TASK, task.task_guid), before, None if is_over else task
            )
        if removed:
            return capacity_grew
        self.tasks[task.task_guid] = task
        if task.HasField("array"):  # only its elements are placed
            return False
        if task.state == Task.PENDING and not task.placed_cell_id:
            self.pending[task.task_guid] = task
        if task.state == Task.RUNNING:
            self.occupancy.note_claim(task.cell_id, seconds(task.started_at))
        self.occupancy.enter(task)
        return capacity_grew and not occupied_cell(task)

    def _set_instance(self, row: ActualLrp, removed: bool) -> bool:
        old = self.instances.pop(row.instance_guid, None)
        capacity_grew = self.occupancy.leave(old)
        self.instance_index.update(old, row, removed)
        if removed:
            if old is not None and old.state == ActualLrp.UNCLAIMED:
                self.occupancy.hold(old, self.at)
            return capacity_grew
        self.instances[row.instance_guid] = row
        if row.state == ActualLrp.CLAIMED:
            self.occupancy.note_claim(row.cell_id, seconds(row.since))
        self.occupancy.enter(row)
        return capacity_grew and not occupied_cell(row)

    def _set_desired(self, desired: DesiredLrp, removed: bool) -> None:
        guid = desired.process_guid
        self.everywhere.pop(guid, None)
        self.autoscaled.pop(guid, None)
        before, key = self.desired.pop(guid, None), Key(PROCESS, guid)
        self.dependencies.note_guest(key, before, None if removed else desired)
        self.dependencies.remove(
            key, (*before.depends_on, *before.waiting.depends_on) if before else ()
        )
        if before is not None:
            self._count_desired(before, -1)
        if removed:
            return
        self.desired[guid] = desired
        self._count_desired(desired, 1)
        self.dependencies.add(key, (*desired.depends_on, *desired.waiting.depends_on))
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
            self.occupancy.withheld.forget(cell_id)
        if removed:
            self.occupancy.forget_claims(cell_id)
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
        self.dependencies.remove(key, before.depends_on if before else ())
        if before is not None and before.schedule_name:
            discard_value(self._unfinished, before.schedule_name, before.task_guid)
        if removed:
            return
        self.dependencies.add(key, after.depends_on if after.state == Task.PENDING else ())
        if after.HasField("slot") and after.state in (Task.PENDING, Task.RUNNING):
            self._unfinished.setdefault(after.schedule_name, {})[after.task_guid] = None


def is_wanted(desired: DesiredLrp | None, row: ActualLrp) -> bool:
    """Return whether the instance has the LRP's current definition and a desired index."""
    if desired is None or desired.stopped or desired.removing:
        return False
    if row.definition_revision != desired.definition_revision:
        return False
    return desired.mode == LrpDefinition.GLOBAL or row.index < desired.instances
