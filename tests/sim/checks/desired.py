"""Checks that the containers on the machines match the desired state.

Each index of an LRP must run exactly once. A container may be missing only if no schedulable cell
has capacity for it, or if it depends on an LRP that is itself incomplete.
"""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from diegod.contracts.backend import ContainerSpec
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, PlacementNeeds, Rollout, Task
from tests.sim.checks import network_mode_check
from tests.sim.rows import Rows, rows_of
from tests.sim.users.schedules import SLOW, SLOW_S

if TYPE_CHECKING:
    from tests.sim.ring import Ring
    from tests.sim.roles import SimCell

#: The time that a task created by a schedule has to finish.
JUST_S = 20.0
#: The index and the cell of each running instance of an LRP.
Running = list[tuple[int, str]]


def shortcomings(ring: "Ring") -> Iterator[str]:
    """List the differences between the actual and the desired state."""
    rows = ring.history.rows
    for task in rows.tasks.values():
        if _waits(ring, task):
            continue
        if task.state in (Task.PENDING, Task.RUNNING) and not _is_just_made(rows, task):
            name = Task.State.Name(task.state)
            yield f"task {task.task_guid} is {name} ({task.placement_error or task.cell_id})"
    running = _running(ring)
    for cell in ring.living_cells():
        yield from _of_cell(ring, cell)
        yield from network_mode_check.shortcomings(cell)
    for lrp in rows.lrps.values():
        if lrp.removing:
            yield f"{lrp.process_guid} is still being removed"
        yield from _of_lrp(ring, lrp, running.pop(lrp.process_guid, []))
    for process_guid, places in running.items():
        yield f"{process_guid} is not desired, and runs {sorted(places)}"
    yield from ring.slots.overdue()
    yield from ring.retries.overdue()
    yield from ring.standings.overdue()


def _waits(ring: "Ring", task: Task) -> bool:
    """Return whether a task waits for capacity, for an incomplete LRP, or for such a task."""
    if task.state == Task.RUNNING and task.HasField("array"):
        return _waits_for_elements(ring, task)
    if task.state != Task.PENDING:
        return False
    if _has_no_cell(ring, task) and not _is_past_start_deadline(ring.history.rows, task):
        return True
    others = (ring.history.rows.tasks.get(each.task) for each in task.depends_on)
    if any(other is not None and _waits(ring, other) for other in others):
        return True
    return any(each.lrp and not _is_whole(ring, each.lrp) for each in task.depends_on)


def _waits_for_elements(ring: "Ring", array: Task) -> bool:
    """Return whether an array can create no further element, and all unfinished ones wait."""
    tasks = ring.history.rows.tasks.values()
    elements = (each for each in tasks if each.element.array_guid == array.task_guid)
    active = [each for each in elements if each.state in (Task.PENDING, Task.RUNNING)]
    is_full = not array.array.waiting or len(active) == array.array.max_running
    return bool(active) and is_full and all(_waits(ring, each) for each in active)


def _has_no_cell(ring: "Ring", task: Task) -> bool:
    cells = open_cells(ring)
    allowed = (cell for cell in cells if task.needs.cell_id in ("", cell.name))
    return bool(cells) and not any(has_room(cell, task.needs) for cell in allowed)


def _is_past_start_deadline(rows: Rows, task: Task) -> bool:
    """Whether the start deadline has passed, measured from when the dependencies were met."""
    times = [task.created_at]
    for each in task.depends_on:
        times += [row.since for row in rows.instances_of(each.lrp)]
        times += [rows.tasks[each.task].since] if each.task in rows.tasks else []
    waited_s = rows.at_s - max(each.ToNanoseconds() for each in times) / 1e9
    return 0 < task.start_deadline_ms / 1000 < waited_s


def _is_just_made(rows: Rows, task: Task) -> bool:
    """Whether a schedule created the task too recently for it to have finished.

    Schedules continue to fire at the end of a scenario. A slow task needs its full time from its
    start, which a fault can delay.
    """
    is_slow = task.schedule_name == SLOW
    since = task.started_at if is_slow and task.state == Task.RUNNING else task.created_at
    made_s, runs_s = since.ToNanoseconds() / 1e9, SLOW_S if is_slow else 0.0
    return bool(task.schedule_name) and made_s > rows.at_s - JUST_S - runs_s


def _running(ring: "Ring") -> dict[str, Running]:
    """Return the running instances of each LRP. A finished instance also occupies its index."""
    found: dict[str, Running] = {}
    for row in ring.history.rows.instances.values():
        if row.finished:
            found.setdefault(row.process_guid, []).append((row.index, row.last_cell_id))
    for cell in ring.living_cells():
        for spec in cell.host.live():
            if is_instance(spec):
                process_guid, index = ring.history.instances[spec.handle.removeprefix("l-")]
                found.setdefault(process_guid, []).append((index, cell.name))
    return found


def is_instance(spec: ContainerSpec) -> bool:
    return spec.handle.startswith("l-")


def _of_cell(ring: "Ring", cell: "SimCell") -> Iterator[str]:
    """Report the cell's leftover containers.

    Only running instances may remain, and none on a drained cell.
    """
    rows = ring.history.rows
    row = rows.cells.get(cell.name)
    if row is None or row.state != Cell.PRESENT:
        yield f"{cell.name} is not registered"
    live = {spec.handle: None for spec in cell.host.live() if is_instance(spec)}
    due = [task.task_guid for task in rows.tasks.values() if _is_just_made(rows, task)]
    for spec in cell.host.specs():
        if any(spec.handle.startswith(f"t-{guid}-") for guid in due):
            continue
        if spec.handle not in live and not _crashes_until_next_version(rows, spec):
            yield f"{cell.name} still has {spec.handle}"
        elif row is not None and row.HasField("drain"):
            yield f"{cell.name} is drained, and has {spec.handle}"


def _crashes_until_next_version(rows: Rows, spec: ContainerSpec) -> bool:
    """Whether a broken version keeps restarting while the next one waits for its dependencies."""
    row = rows.instances.get(spec.handle.removeprefix("l-"))
    lrp = rows.lrps.get(row.process_guid) if row is not None and row.crash_count else None
    return lrp is not None and lrp.HasField("waiting") and lrp.rollout.state == Rollout.PAUSED


def _of_lrp(ring: "Ring", lrp: DesiredLrp, running: Running) -> Iterator[str]:
    guid, indexes = lrp.process_guid, sorted(index for index, _ in running)
    is_short = len(indexes) < lrp.instances
    is_rolling = lrp.rollout.state == Rollout.ROLLING and not lrp.stopped
    if lrp.mode == LrpDefinition.GLOBAL:
        waits = _waits_for_room(ring, lrp, running)
    else:
        waits = (is_short or _starts_first(lrp)) and _excused(ring, lrp, indexes)
    if is_rolling and not waits:
        yield f"{guid} still rolls out version {lrp.version}"
    if lrp.HasField("waiting") and _is_rolled_out(ring, lrp.waiting.depends_on[0].lrp):
        yield f"the new version of {guid} still waits"
    if lrp.stopped or lrp.removing:
        if running:
            yield f"{guid} is stopped, and runs {indexes}"
    elif lrp.mode == LrpDefinition.GLOBAL:
        yield from _of_global(ring, lrp, running)
    elif indexes != list(range(lrp.instances)) and not _excused(ring, lrp, indexes):
        told = rows_of(ring.history.rows, lrp)
        yield f"{guid} runs {indexes}, {lrp.instances} are desired: {told}"


def _starts_first(lrp: DesiredLrp) -> bool:
    """Whether an update of the LRP needs capacity for one additional instance."""
    is_rolling = lrp.update.strategy == UpdatePolicy.ROLLING
    return is_rolling and lrp.update.order == UpdatePolicy.START_FIRST


def _of_global(ring: "Ring", lrp: DesiredLrp, running: Running) -> Iterator[str]:
    """Check that a GLOBAL LRP runs on each schedulable cell with capacity, and never twice."""
    cells = sorted(name for _, name in running)
    indexes = {index: None for index, _ in running}
    if len(set(cells)) < len(cells) or len(indexes) < len(running):
        yield f"{lrp.process_guid} runs on {cells} as {sorted(indexes)}"
    for cell in open_cells(ring):
        if cell.name not in cells and _fits_soon(cell, lrp):
            yield f"{lrp.process_guid} does not run on {cell.name}"


def _waits_for_room(ring: "Ring", lrp: DesiredLrp, running: Running) -> bool:
    """Whether a cell lacks the capacity for its instance of a GLOBAL LRP."""
    cells = dict.fromkeys(name for _, name in running)
    short = [c for c in open_cells(ring) if c.name not in cells and not _fits_soon(c, lrp)]
    ring.counts["short of room"] += len(short)
    return bool(short)


def _excused(ring: "Ring", lrp: DesiredLrp, indexes: list[int]) -> bool:
    """Whether a dependency or a lack of capacity explains the LRP's missing instances.

    Duplicate and surplus instances are never acceptable.
    """
    if len(set(indexes)) < len(indexes) or indexes[-1:] > [lrp.instances - 1]:
        return False
    is_up = _is_whole if indexes else _is_rolled_out
    if lrp.depends_on and not is_up(ring, lrp.depends_on[0].lrp):
        return True
    cells = open_cells(ring)
    if lrp.needs.network_of or lrp.needs.published_ports:
        missing = (index for index in range(lrp.instances) if index not in indexes)
        cells = [c for i in missing for c in network_mode_check.possible_cells(ring, lrp, i, cells)]
    if any(_fits_soon(cell, lrp) for cell in cells):
        return False
    ring.counts["short of room"] += 1
    return True


def _is_rolled_out(ring: "Ring", process_guid: str) -> bool:
    if not _is_whole(ring, process_guid):
        return False
    return ring.history.rows.lrps[process_guid].rollout.state == Rollout.DONE


def _is_whole(ring: "Ring", process_guid: str) -> bool:
    rows = ring.history.rows
    lrp = rows.lrps.get(process_guid)
    if lrp is None or lrp.stopped or lrp.removing:
        return False
    running = [row for row in rows.instances_of(process_guid) if row.state == ActualLrp.RUNNING]
    # An instance that is being replaced does not satisfy a dependency.
    staying = {row.index for row in running if row.presence != ActualLrp.EVACUATING}
    return len(staying) >= lrp.instances


def open_cells(ring: "Ring") -> list["SimCell"]:
    """Return the cells that accept new workloads."""
    rows = ring.history.rows.cells
    return [
        cell
        for cell in ring.living_cells()
        if (row := rows.get(cell.name)) is not None
        and row.state == Cell.PRESENT
        and not (row.cordoned or row.HasField("drain") or row.unhealthy_reason)
    ]


def has_room(cell: "SimCell", needs: PlacementNeeds) -> bool:
    """Whether the cell has enough free capacity, given the containers on its machine."""
    return _fits(cell, needs, cell.host.specs())


def _fits_soon(cell: "SimCell", lrp: DesiredLrp) -> bool:
    """A short task does not excuse a missing instance, which must start when it has finished.

    The slow task does, because it runs for longer than the cluster has to converge.
    """
    lasting = [s for s in cell.host.specs() if is_instance(s) or s.handle.startswith(f"t-{SLOW}-")]
    return _fits(cell, lrp.needs, lasting)


def _fits(cell: "SimCell", needs: PlacementNeeds, specs: Sequence[ContainerSpec]) -> bool:
    used_mb = sum(spec.limits.memory_mb for spec in specs)
    fits = used_mb + needs.resources.memory_mb <= cell.plan.memory_mb
    return fits and len(specs) < cell.plan.containers
