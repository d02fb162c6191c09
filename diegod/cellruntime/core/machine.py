"""The cell's state machine: takes one event and returns instructions.

This module only dispatches each event to its handler and runs the steps that follow every event.
The rules are in `rows.py`, `starting.py`, `ending.py`, `tasks.py`, `lrps.py` and `recovery.py`.
"""

from collections.abc import Callable, Mapping
from itertools import islice
from typing import Any

from diegod.cellruntime.core import (
    commands,
    ending,
    lrps,
    recovery,
    rows,
    shared_networks,
    shutdown,
    starting,
    steps,
    tasks,
)
from diegod.cellruntime.core import events as e
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.allocations import Allocations, Reservation
from diegod.cellruntime.core.container import Container
from diegod.cellruntime.core.container_index import ContainerIndex
from diegod.cellruntime.core.container_record import Phase
from diegod.cellruntime.core.instructions import Instruction
from diegod.cellruntime.core.lifecycle import MAY_RUN, State
from diegod.cellruntime.core.states import CellFacts, CellState, StateChange
from diegod.cellruntime.core.story import Note
from diegod.v1.record_pb2 import Resources, Task


class CellMachine:
    """Makes all decisions of a cell. The same events and times produce the same instructions."""

    def __init__(self, facts: CellFacts, capacity: Resources, host_ports: range) -> None:
        self.state = CellState(facts, Allocations(capacity, host_ports))
        self._index = ContainerIndex()

    @property
    def containers(self) -> Mapping[str, Container]:
        return self.state.containers

    @property
    def used(self) -> Resources:
        return self.state.allocations.used()

    def leaving(self) -> dict[str, Reservation]:
        """Return the capacity held by containers that are no longer assigned to this cell."""
        holdings = self.state.allocations.holdings
        return {handle: holdings[handle] for handle in self._index.unassigned if handle in holdings}

    def handle(self, event: e.Event, now: float) -> list[Instruction]:
        """Process one event, and return the resulting instructions."""
        watched_before, gone_before = self.state.watched_revision, len(self.state.gone)
        _HANDLERS[type(event)](self.state, event, now)
        if self.state.network_guests:
            shared_networks.stop_orphans(self.state)
        starting.admit_waiting(self.state)
        if self.state.gone:
            _drop_gone(self.state, watched_before, gone_before)
        self._index.update(self.state, event)
        out, self.state.out = self.state.out, []
        return out

    def next_deadline(self) -> float | None:
        """Return when the machine needs a `TimerDue` event, if no other event arrives first."""
        return min(self._index.deadlines.values(), default=None)

    def take_moves(self) -> list[StateChange]:
        """Return the state transitions since the last call, for the log."""
        moves, self.state.moves = self.state.moves, []
        return moves

    def take_notes(self) -> list[Note]:
        """Return the user-facing messages about containers since the last call."""
        notes, self.state.notes = self.state.notes, []
        return notes


def _on_registered(s: CellState, event: e.Registered, now: float) -> None:
    """Resubmits pending commands immediately, because the BBS is reachable again."""
    s.incarnation = event.incarnation
    for container in s.at_work.values():
        if container.pending and container.pending.resubmit_at is not None:
            steps.resubmit(s, container)


def _on_watch_progress(s: CellState, event: e.WatchedTo, now: float) -> None:
    s.watched_revision = max(s.watched_revision, event.revision)


def _drop_gone(s: CellState, watched_before: int, gone_before: int) -> None:
    """Drop removed containers once the watch can no longer deliver a stale row for them."""
    unjudged = len(s.gone) - (gone_before if s.watched_revision == watched_before else 0)
    for container in list(islice(reversed(s.gone.values()), unjudged)):
        if container.row_revision <= s.watched_revision:
            s.drop(container)


def _on_answered(s: CellState, event: e.Answered, now: float) -> None:
    container = _awaiting_reply(s, event.handle, event.request_id)
    if container is None or container.pending is None:
        return
    if event.outcome.reason and not commands.is_permanent_rejection(event.outcome):
        steps.schedule_resubmit(container.pending, now)
    elif container.state is State.REPORTING:
        ending.on_report_answered(s, container, event.outcome)
    elif container.is_task:
        tasks.on_grant_answered(s, container, event.outcome)
    else:
        lrps.on_answered(s, container, event.outcome, now)


def _on_unanswered(s: CellState, event: e.Unanswered, now: float) -> None:
    container = _awaiting_reply(s, event.handle, event.request_id)
    if container is not None and container.pending is not None:
        steps.schedule_resubmit(container.pending, now)


def _awaiting_reply(s: CellState, handle: str, request_id: str) -> Container | None:
    """Returns the container if it still awaits the reply to this request."""
    container = s.containers.get(handle)
    if container is None or container.pending is None:
        return None
    return container if container.pending.command.request_id == request_id else None


def _on_exited(s: CellState, event: e.Exited, now: float) -> None:
    if container := s.in_state(event.handle, State.RUNNING):
        ending.remove_from_routing(s, container, "its process has exited")


def _on_ended(s: CellState, event: e.Ended, now: float) -> None:
    container = s.in_state(event.handle, *MAY_RUN)
    if container is None:
        return
    container.ended = True
    if container.state is State.STOPPING:
        steps.destroy(s, container, "stopped")
    elif container.state is State.RUNNING and event.exit is None:
        (tasks.on_lost if container.is_task else lrps.on_lost)(s, container, recovery.EXIT_LOST)
    elif container.state is State.RUNNING and event.exit is not None:
        if container.is_task:
            tasks.on_exited(s, container, event.exit)
        else:
            lrps.on_exited(s, container, event.exit, event.last_output)


def _on_result_read(s: CellState, event: e.ResultRead, now: float) -> None:
    if container := s.in_state(event.handle, State.READING):
        tasks.on_result_read(s, container, event.content)


def _on_image_stored(s: CellState, event: e.ImageStored, now: float) -> None:
    if container := s.in_state(event.handle, State.STORING):
        tasks.on_image_stored(s, container, event.image)


def _on_destroyed(s: CellState, event: e.Destroyed, now: float) -> None:
    if container := s.in_state(event.handle, State.DESTROYING):
        ending.on_destroyed(s, container)


def _on_forgotten(s: CellState, event: e.Forgotten, now: float) -> None:
    if container := s.in_state(event.handle, State.FORGETTING):
        ending.mark_gone(s, container)


def _on_probed(s: CellState, event: e.Probed, now: float) -> None:
    if container := s.in_state(event.handle, State.RUNNING):
        lrps.on_probed(s, container, event, now)


def _on_sockets_read(s: CellState, event: e.SocketsRead, now: float) -> None:
    if event.with_connections:
        if container := s.in_state(event.handle, State.STOPPING):
            ending.on_connections_read(s, container, event.table, now)
    elif container := s.in_state(event.handle, State.RUNNING):
        lrps.on_listeners_read(s, container, event.table, now)


def _on_disk_overrun(s: CellState, event: e.DiskOverrun, now: float) -> None:
    container = s.in_state(event.handle, State.RUNNING)
    if container is None or container.is_away or container.is_stopping:
        return
    written, allowed = event.written_mb, container.disk_mb
    reason = f"out of disk: the container wrote {written} MB, but disk_mb allows {allowed}"
    verdict = (
        tasks.failed_outcome(reason, Task.OUT_OF_DISK)
        if container.is_task
        else lrps.crash_outcome(reason)
    )
    ending.close(s, container, verdict, reason, stop_first=True)


def _on_disk_reserve_reached(s: CellState, event: e.DiskReserveReached, now: float) -> None:
    if container := s.in_state(event.handle, State.RUNNING):
        verdict = tasks.failed_outcome(event.reason, Task.OUT_OF_DISK)
        ending.close(s, container, verdict, event.reason)


def _on_cut_off(s: CellState, event: e.CutOff, now: float) -> None:
    container = s.in_state(event.handle, State.RUNNING)
    if container is None or container.is_away or container.is_stopping or container.is_task:
        return
    ending.close(s, container, lrps.crash_outcome(event.reason), event.reason, stop_first=True)


#: Maps each startup step to the only state in which its failure is handled.
_ON_THE_WAY_UP: dict[tuple[e.ContainerStep, Phase | None], State] = {
    (e.ContainerStep.PREPARE, None): State.PREPARING,
    (e.ContainerStep.RECORD, Phase.INTENT): State.ASKING,
    (e.ContainerStep.RECORD, Phase.GRANTED): State.GRANTED,
    (e.ContainerStep.CREATE, None): State.CREATING,
    (e.ContainerStep.RECORD, Phase.STARTING): State.CREATED,
    (e.ContainerStep.START, None): State.STARTING,
}
#: Steps that are retried until they succeed.
_TRIED_AGAIN: dict[e.ContainerStep, State] = {
    e.ContainerStep.INSPECT: State.ADOPTING,
    e.ContainerStep.DESTROY: State.DESTROYING,
    e.ContainerStep.FORGET: State.FORGETTING,
}


def _on_step_failed(s: CellState, event: e.StepFailed, now: float) -> None:
    container = s.containers.get(event.handle)
    if container is None:
        return
    if _ON_THE_WAY_UP.get((event.step, event.phase)) is container.state:
        starting.on_step_failed(s, container, event)
    elif event.step is e.ContainerStep.READ and container.state is State.READING:
        tasks.on_result_unreadable(s, container, event.reason)
    elif event.step is e.ContainerStep.STORE and container.state is State.STORING:
        tasks.on_image_not_stored(s, container, event.reason)
    elif _TRIED_AGAIN.get(event.step) is container.state:
        steps.try_again_later(container, now)
    elif event.step is e.ContainerStep.WAIT and container.state in MAY_RUN:
        container.await_again_at = now + steps.RETRY_MAX_S
    elif event.phase is Phase.ENDING and container.state is State.ENDING:
        # The missing record matters only if the agent restarts right now.
        ending.on_outcome_recorded(s, container, now)


def _on_timer(s: CellState, event: e.TimerDue, now: float) -> None:
    for container in list(s.at_work.values()):
        if container.pending and _is_due(container.pending.resubmit_at, now):
            steps.resubmit(s, container)
        if _is_due(container.await_again_at, now):
            container.await_again_at = None
            s.emit(i.AwaitEnd(container.handle))
        if _is_due(container.wake_at, now):
            container.wake_at = None
            _wake(s, container, now)
        if container.monitor and _is_due(container.monitor.next_deadline(), now):
            lrps.probe_due(s, container, now)


def _is_due(deadline: float | None, now: float) -> bool:
    return deadline is not None and deadline <= now


def _wake(s: CellState, container: Container, now: float) -> None:
    match container.state:
        case State.RUNNING:
            tasks.on_time_limit(s, container)
        case State.STOPPING:
            ending.on_stop_timeout(s, container, now)
        case State.ADOPTING:
            s.emit(i.Inspect(container.handle))
        case State.DESTROYING:
            s.emit(i.Destroy(container.handle))
        case State.FORGETTING:
            s.emit(i.Forget(container.handle))
        case _:
            pass


def _on_host_ports_busy(s: CellState, event: e.HostPortsBusy, now: float) -> None:
    s.allocations.note_busy_ports(event.ports)


_Handler = Callable[[CellState, Any, float], None]

_HANDLERS: dict[type[Any], _Handler] = {
    e.Recovered: recovery.on_recovered,
    e.HostShutsDown: shutdown.on_host_shutdown,
    e.HandlesFound: recovery.on_handles_found,
    e.HostPortsBusy: _on_host_ports_busy,
    e.Registered: _on_registered,
    e.RowsListed: rows.on_rows_listed,
    e.TaskChanged: rows.on_task_changed,
    e.InstanceChanged: rows.on_instance_changed,
    e.WatchedTo: _on_watch_progress,
    e.Answered: _on_answered,
    e.Unanswered: _on_unanswered,
    e.TimerDue: _on_timer,
    e.Prepared: starting.on_prepared,
    e.Recorded: starting.on_recorded,
    e.Created: starting.on_created,
    e.Started: starting.on_started,
    e.GrantExpired: starting.on_grant_expired,
    e.Inspected: recovery.on_inspected,
    e.Exited: _on_exited,
    e.Ended: _on_ended,
    e.ResultRead: _on_result_read,
    e.ImageStored: _on_image_stored,
    e.Destroyed: _on_destroyed,
    e.Forgotten: _on_forgotten,
    e.Probed: _on_probed,
    e.SocketsRead: _on_sockets_read,
    e.DiskOverrun: _on_disk_overrun,
    e.DiskReserveReached: _on_disk_reserve_reached,
    e.CutOff: _on_cut_off,
    e.StepFailed: _on_step_failed,
}
