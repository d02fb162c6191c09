"""Container teardown: stop it, destroy it, report to the BBS, and remove its record.

There are two orders. A process that is known to have exited is reported first and destroyed
afterwards, because the backend retains its exit status until then. Every other container is
*destroyed first*: no outcome is reported while any part of it may still be running. That
takes time, so an instance is removed from routing before it is destroyed.
"""

from diegod.cellruntime.core import commands, steps, story
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.commands import is_permanent_rejection
from diegod.cellruntime.core.container import Container, RowView, mark_unassigned, note_row
from diegod.cellruntime.core.container_record import ContainerOutcome, OutcomeKind, Phase
from diegod.cellruntime.core.draining import POLL_S, ConnectionDrain, drain_timeout_s, is_pause
from diegod.cellruntime.core.lifecycle import State
from diegod.cellruntime.core.sockets import SocketTable
from diegod.cellruntime.core.states import CellState
from diegod.internal.v1.command_pb2 import Outcome
from diegod.models.validation.defaults import DEFAULT_DRAIN_MS, DEFAULT_DRAIN_TIMEOUT_MS, value_of
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp

#: How long to wait for the exit after KILL, before the container is destroyed anyway.
KILL_GRACE_S = 1.0


def close(
    s: CellState,
    container: Container,
    verdict: ContainerOutcome | None,
    why: str,
    *,
    stop_first: bool = False,
) -> None:
    """Destroy the container, and then report `verdict` unless it is None.

    If a process may have run, the verdict is recorded before the container is destroyed.
    """
    remove_from_routing(s, container, why)
    container.verdict = None if container.is_away else verdict
    container.stop_first = stop_first
    container.pending = None
    container.monitor = None
    if container.verdict and container.start_issued:
        s.move(container, State.ENDING, why)
        steps.record(s, container, Phase.ENDING)
    else:
        steps.destroy(s, container, why)


def remove_from_routing(s: CellState, container: Container, why: str) -> None:
    """Report at once that an instance accepts no more connections: the kernel does not retry them.

    The command is sent once, and its reply is ignored, because the report of the outcome follows.
    """
    row, pending = container.row, container.pending
    if container.is_out_of_routing or not isinstance(row, ActualLrp):
        return
    container.is_out_of_routing = True
    may_become_routable = pending is not None and pending.command.start_instance.routable
    if container.view is RowView.HELD and (row.routable or may_become_routable):
        container.pending = None
        s.emit(i.Submit(container.handle, commands.report_unroutable(container, s.facts, why)))


def on_outcome_recorded(s: CellState, container: Container, now: float) -> None:
    verdict = container.verdict
    if container.stop_first and not container.ended:
        stop(s, container, verdict.reason if verdict else "", now, verdict=verdict)
    else:
        steps.destroy(s, container, "its outcome is recorded")


def stop(
    s: CellState,
    container: Container,
    why: str,
    now: float,
    *,
    verdict: ContainerOutcome | None = None,
    let_go: bool = False,
) -> None:
    """Sends the stop signal. The container is destroyed when the process exits or times out.

    `let_go`: the row has just become unroutable, so connections drain first.
    """
    container.verdict = verdict
    container.pending = None
    takes_traffic = let_go and _takes_traffic(container)
    drain_s = _drain_s(container) if takes_traffic else 0.0
    timeout_s = _drain_timeout_s(s, container) if let_go else 0.0
    if _may_still_be_routed(s, container):
        takes_traffic, drain_s = True, container.stop.unassigned_drain_s
        timeout_s = DEFAULT_DRAIN_TIMEOUT_MS / 1000 if s.facts.reads_sockets else 0.0
    drain = ConnectionDrain(now, now + timeout_s, is_pause(container.definition, container.row))
    container.drain = drain if timeout_s > drain_s else None
    container.is_let_go = takes_traffic or container.drain is not None
    container.monitor = None
    s.move(container, State.STOPPING, why)
    if container.is_let_go:
        s.note(container, f"removed from routing, stopping in {drain_s:g} s: {why}")
        container.wake_at = now + drain_s
    else:
        _send_stop_signal(s, container, why, now)


def _may_still_be_routed(s: CellState, container: Container) -> bool:
    """Whether an instance that was replaced while its cell was missing may still get traffic.

    The cell's own routing rules are then outdated. A new agent has no monitor for the instance, and
    assumes that it is routable.
    """
    if not container.is_away or container.is_task or s.host_shuts_down:
        return False
    is_routable = container.monitor is None or container.monitor.routable
    return is_routable and bool(container.ports) and container.stop.unassigned_drain_s > 0


def _drain_timeout_s(s: CellState, container: Container) -> float:
    """Return how long a busy instance may drain.

    An instance that has just become unready, or that a new agent finds, may be busy too.
    """
    definition, row = container.definition, container.row
    if s.facts.reads_sockets and isinstance(definition, LrpDefinition):
        return drain_timeout_s(definition, row) if isinstance(row, ActualLrp) else 0.0
    return 0.0


def on_connections_read(
    s: CellState, container: Container, table: SocketTable | None, now: float
) -> None:
    """Continues the drain if the instance is busy, and otherwise sends the stop signal."""
    drain = container.drain
    if drain is None:
        return
    facts = s.facts.of_backend(container.backend)
    ports = [facts.bound_port(port) for port in container.ports]
    busy = drain.count_busy(table, ports, now) if table is not None and not s.host_shuts_down else 0
    if not busy:
        _finish_drain(s, container, "the connection drain period is over", now)
        return
    if not drain.is_reported:
        drain.is_reported = True
        s.note(container, story.draining_line(busy, drain.deadline - now))
    container.wake_at = min(drain.deadline, now + POLL_S)


def _finish_drain(s: CellState, container: Container, why: str, now: float) -> None:
    container.is_let_go, container.drain = False, None
    _send_stop_signal(s, container, why, now)


def _takes_traffic(container: Container) -> bool:
    """Whether the instance needs a drain.

    An LRP without ports is usually a worker, so it drains only if it sets a drain time.

    Admission stores the default in every definition, so only another value shows that it was set.
    """
    sets_drain = _drain_s(container) != DEFAULT_DRAIN_MS / 1000
    if isinstance(container.definition, LrpDefinition) and container.definition.drain_timeout_ms:
        sets_drain = True
    is_routable = container.monitor is not None and container.monitor.routable
    return is_routable and (bool(container.ports) or sets_drain)


def _drain_s(container: Container) -> float:
    """Return the delay between an instance becoming unroutable and its stop signal.

    During this time proxies send it no new connections, and open ones can finish.
    """
    definition = container.definition
    known = definition if isinstance(definition, LrpDefinition) else LrpDefinition()
    return value_of(known, "drain_ms") / 1000


def _send_stop_signal(s: CellState, container: Container, why: str, now: float) -> None:
    rule = container.stop
    s.note(container, story.signal_line(rule.signal, rule.timeout_s, why))
    container.wake_at = now + rule.timeout_s
    s.emit(i.Signal(container.handle, rule.signal))


def on_stop_timeout(s: CellState, container: Container, now: float) -> None:
    """Escalates after each timeout: from draining to the stop signal, to KILL, to destroying."""
    if container.drain is not None and now < container.drain.deadline:
        container.wake_at = container.drain.deadline
        s.emit(i.ReadSockets(container.handle, with_connections=True))
        return
    if container.is_let_go:
        why = story.DRAIN_TIMED_OUT if container.drain else "the connection drain period is over"
        _finish_drain(s, container, why, now)
        return
    if container.killed:
        steps.destroy(s, container, "killed, but its exit was not observed")
        return
    container.killed = True
    s.note(container, story.killed_line(container.stop.timeout_s))
    container.wake_at = now + KILL_GRACE_S
    s.emit(i.Signal(container.handle, "KILL"))


def report_first(s: CellState, container: Container, verdict: ContainerOutcome, why: str) -> None:
    """Report the outcome, and destroy the container after the BBS has replied."""
    container.verdict = verdict
    container.pending = None
    if container.is_away:
        steps.destroy(s, container, why)
    else:
        _report(s, container, verdict, why)


def on_destroyed(s: CellState, container: Container) -> None:
    container.destroyed = True
    container.ended = True
    verdict = _final_verdict(container)
    if verdict is None or container.reported:
        forget(s, container, "destroyed")
    else:
        container.verdict = verdict
        _report(s, container, verdict, "destroyed")


def reject(s: CellState, container: Container, reason: str, *, no_room: bool = False) -> None:
    """Reject a container that cannot be created on this cell.

    Anything that an earlier agent created for it is destroyed first.
    """
    verdict = ContainerOutcome(OutcomeKind.REJECT, reason, no_room=no_room)
    if container.destroyed:
        _report(s, container, verdict, reason)
    else:
        close(s, container, verdict, reason)


def on_report_answered(s: CellState, container: Container, outcome: Outcome) -> None:
    """Finishes the report, whether it was accepted or permanently rejected."""
    row = outcome.task if outcome.HasField("task") else outcome.actual_lrp
    is_row = outcome.HasField("task") or outcome.HasField("actual_lrp")
    if not is_permanent_rejection(outcome) and is_row:
        note_row(container, row, row.provenance.revision, s.facts.cell_id)
    mark_unassigned(container, outcome.revision)
    on_reported(
        s, container, outcome.message if is_permanent_rejection(outcome) else "reported to the BBS"
    )


def on_reported(s: CellState, container: Container, why: str) -> None:
    container.reported = True
    container.pending = None
    if container.destroyed:
        forget(s, container, why)
    else:
        steps.destroy(s, container, why)


def forget(s: CellState, container: Container, why: str) -> None:
    if not container.record_issued:
        mark_gone(s, container, why)
        return
    s.move(container, State.FORGETTING, why)
    s.emit(i.Forget(container.handle))


def mark_gone(s: CellState, container: Container, why: str = "") -> None:
    s.move(container, State.GONE, why)
    mark_unassigned(container, container.row_revision)
    container.recorded = None
    s.allocations.release(container.handle)


def on_unassigned(s: CellState, container: Container, now: float) -> None:
    """Removes a container that is not assigned to this cell. A step in progress finishes first."""
    why = container.unassigned_reason
    match container.state:
        case State.WAITING if container.destroyed:
            mark_gone(s, container, why)
        case State.WAITING:
            steps.destroy(s, container, why)
        case State.PREPARING:
            steps.abandon_image(s, container)
        case State.CREATING:
            steps.abandon_command(s, container)
        case State.ASKING:
            steps.destroy(s, container, why)
        case State.RUNNING:
            stop(s, container, why, now)
        case State.READING | State.STORING:
            steps.destroy(s, container, why)
        case State.ADOPTING if container.recorded is Phase.INTENT:
            steps.destroy(s, container, why)
        case State.STOPPING | State.DESTROYING:
            container.verdict = None
        case State.REPORTING:
            on_reported(s, container, why)
        case _:
            pass


def _report(s: CellState, container: Container, verdict: ContainerOutcome, why: str) -> None:
    s.move(container, State.REPORTING, why)
    steps.submit(s, container, commands.report(container, verdict))


def _final_verdict(container: Container) -> ContainerOutcome | None:
    """Return the outcome to report after the container is destroyed.

    The row may have changed in the meantime.
    """
    if container.view is RowView.AWAY:
        return None
    if container.is_stopping:
        return ContainerOutcome(OutcomeKind.REMOVE)
    return container.verdict
