"""The rules specific to LRP instances: claiming, health, and reports to the BBS.

An instance is claimed while it is being prepared, and is created only after it is claimed.
"""

from diegod.cellruntime.core import commands, ending, image_defaults, steps, story
from diegod.cellruntime.core import events as e
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.checks import Checks, timeout_s
from diegod.cellruntime.core.commands import is_permanent_rejection
from diegod.cellruntime.core.container import (
    Container,
    PendingCommand,
    RowView,
    mark_unassigned,
    note_row,
)
from diegod.cellruntime.core.container_record import ContainerOutcome, OutcomeKind, Phase
from diegod.cellruntime.core.health import HealthChange, Monitor
from diegod.cellruntime.core.keys import InstanceKey
from diegod.cellruntime.core.lifecycle import State
from diegod.cellruntime.core.port_watch import PortWatch
from diegod.cellruntime.core.sockets import SocketTable
from diegod.cellruntime.core.states import CellState
from diegod.cellruntime.core.status_check import StatusMonitor, probe_of
from diegod.cellruntime.core.tasks import exit_reason, oom_advice
from diegod.contracts.backend import Exit
from diegod.internal.v1.command_pb2 import Outcome
from diegod.models.cluster.epochs import epoch_of
from diegod.models.lifecycle.listening import listening_problem
from diegod.models.validation.defaults import value_of
from diegod.v1.definition_pb2 import Check, LrpDefinition
from diegod.v1.record_pb2 import ActualLrp

#: The minimum interval between reports of an unready reason, which can change with each probe.
_WORDS_EVERY_S = 5.0


def crash_outcome(reason: str) -> ContainerOutcome:
    return ContainerOutcome(OutcomeKind.CRASH, reason)


def claim(s: CellState, container: Container) -> None:
    steps.submit(s, container, commands.claim_instance(container))


def on_prepared(s: CellState, container: Container) -> None:
    if container.view is RowView.HELD:
        _on_claimed(s, container)
    else:
        s.move(container, State.ASKING, "prepared, not claimed yet")


def _on_claimed(s: CellState, container: Container) -> None:
    container.pending = None
    s.move(container, State.GRANTED, "claimed")
    steps.record(s, container, Phase.GRANTED)


def on_answered(s: CellState, container: Container, outcome: Outcome, now: float) -> None:
    """Handles the reply to a claim or to a report about a running instance."""
    pending, container.pending = container.pending, None
    if pending is not None and _is_address(pending):
        container.is_address_answered = True
        if is_permanent_rejection(outcome):  # the watch reports it if the row is gone
            on_row(s, container, now)
            return
    if is_permanent_rejection(outcome):
        mark_unassigned(container, container.row_revision)
        ending.on_unassigned(s, container, now)
        return
    row = outcome.actual_lrp
    note_row(container, row, row.provenance.revision, s.facts.cell_id)
    on_row(s, container, now)


def on_row(s: CellState, container: Container, now: float) -> None:
    """Handles a newer row, which may assign the instance elsewhere."""
    if container.is_away:
        ending.on_unassigned(s, container, now)
    elif container.state is State.ASKING and container.view is RowView.HELD:
        _on_claimed(s, container)
    elif container.state is State.PREPARING and container.is_stopping:
        steps.abandon_image(s, container)
    elif container.state is State.RUNNING:
        on_running(s, container, now)


def is_forgotten(container: Container, revision: int) -> bool:
    """Whether a running instance is missing from a list only because the BBS was restored.

    This never applies to a task, because a task that the restore has marked as failed must stop.
    """
    return (
        isinstance(container.key, InstanceKey)
        and container.key.process_guid != ""
        and container.start_issued
        and container.state in (State.RUNNING, State.ADOPTING)
        and not container.is_away
        and epoch_of(container.row_revision) < epoch_of(revision)
    )


def on_forgotten(s: CellState, container: Container) -> None:
    """Reports an instance that a restored BBS lacks, as soon as it is known to be running."""
    if container.view is RowView.FORGOTTEN:
        return
    container.view = RowView.FORGOTTEN
    container.pending = None  # the pending command refers to a row that no longer exists
    if container.state is State.RUNNING:
        _report(s, container)


def _report(s: CellState, container: Container) -> None:
    if container.pending is None:
        steps.submit(s, container, commands.adopt_instance(container, s.facts))


def on_running(s: CellState, container: Container, now: float) -> None:
    """Reconciles a running instance with its row."""
    if container.is_away:
        ending.stop(s, container, container.unassigned_reason, now)
    elif container.view is RowView.FORGOTTEN:
        _report(s, container)
    elif container.is_stopping:
        verdict = ContainerOutcome(OutcomeKind.REMOVE)
        ending.stop(s, container, "stop requested", now, verdict=verdict, let_go=True)
    else:
        _on_assigned(s, container, now)


def _on_assigned(s: CellState, container: Container, now: float) -> None:
    """Monitors an instance that is assigned to this cell, and reports changes to the BBS."""
    _record_epoch(s, container)
    if container.definition is not None and isinstance(container.row, ActualLrp):
        if container.monitor is None:
            container.monitor = _monitor(s, container, container.row, now)
            probe_due(s, container, now)
        _report_state(s, container, container.row, now)


def _record_epoch(s: CellState, container: Container) -> None:
    """Record the row's epoch, so that a restarted agent knows this epoch had the instance."""
    is_held = container.view is RowView.HELD and container.recorded is Phase.STARTED
    if is_held and container.recorded_epoch < epoch_of(container.row_revision):
        steps.record(s, container, Phase.STARTED)


def _report_state(s: CellState, container: Container, row: ActualLrp, now: float) -> None:
    """Reports what the row lacks. After a restore the row can be behind the instance."""
    monitor = container.monitor
    if monitor is None or container.is_out_of_routing:
        return
    # The report of the address must not delay the report of the start, which includes it.
    if container.pending is not None and not (monitor.healthy and _is_address(container.pending)):
        return
    if container.view is RowView.OFFERED:
        claim(s, container)
    elif row.state == ActualLrp.CLAIMED and monitor.healthy:
        steps.submit(s, container, commands.start_instance(container, s.facts, monitor))
    elif row.state == ActualLrp.CLAIMED and _should_report_address(s, container, row):
        steps.submit(s, container, commands.report_address(container, s.facts))
    elif row.state == ActualLrp.CLAIMED and (why := _take_why_starting(container, monitor, now)):
        steps.submit(s, container, commands.report_address(container, s.facts, why))
    elif row.state == ActualLrp.RUNNING and (
        _has_cell_moved(s, row) or _should_report(container, row, monitor, now)
    ):
        steps.submit(s, container, commands.report_health(container, s.facts, monitor))


def _has_cell_moved(s: CellState, row: ActualLrp) -> bool:
    """Whether the cell's address has changed.

    A container outlives such a change, and routers connect to that address.
    """
    return row.net_info.address not in ("", s.facts.address)


def _is_address(pending: PendingCommand) -> bool:
    return pending.command.HasField("report_address")


def _should_report_address(s: CellState, container: Container, row: ActualLrp) -> bool:
    """Peers may have to reach an instance before it can become healthy."""
    is_known = row.net_info == commands.net_info(container, s.facts)
    return not (is_known or container.is_address_answered)


def _take_why_starting(container: Container, monitor: Monitor, now: float) -> str:
    """Return a new reason for a slow start, at a limited rate. A quick start reports none."""
    why = monitor.why_starting()
    last = container.unready_reported_at or container.started_at or now
    if why == container.reported_why_starting or not why or now < last + _WORDS_EVERY_S:
        return ""
    container.reported_why_starting, container.unready_reported_at = why, now
    return why


def _should_report(container: Container, row: ActualLrp, monitor: Monitor, now: float) -> bool:
    """Reasons change often, so only a new unready reason is reported, at a limited rate."""
    if row.routable != monitor.routable:
        return True
    if bool(row.unhealthy_reason) != bool(monitor.why_unhealthy()):
        return True
    if monitor.ports is not None and monitor.ports.listening != row.listening:
        return True
    if monitor.status is not None and row.health != monitor.status.health:
        return True
    last = container.unready_reported_at
    if monitor.unready_reason() in ("", row.unready_reason):
        return False
    if last is not None and now < last + _WORDS_EVERY_S:
        return False
    container.unready_reported_at = now
    return True


def _checks(container: Container) -> Checks:
    definition = container.definition
    if not isinstance(definition, LrpDefinition):
        return Checks()
    if container.image_check is not None:
        return Checks(liveness=(container.image_check,))
    return Checks.of(definition.check_definition)


def _monitor(s: CellState, container: Container, row: ActualLrp, now: float) -> Monitor:
    """Create the health monitor.

    After an agent restart, the row's RUNNING and routable status is its initial state.
    """
    is_running = row.state == ActualLrp.RUNNING
    check = container.status_check
    started_at = now if container.started_at is None else container.started_at
    return Monitor(
        _checks(container),
        now,
        _start_timeout_s(container),
        started_at=container.started_at,
        healthy=is_running,
        ready=is_running and row.routable,
        min_healthy_s=_min_healthy_s(container),
        status=StatusMonitor(check, started_at, row, now) if check else None,
        ports=_port_watch(s, container, row, started_at),
    )


def _port_watch(
    s: CellState, container: Container, row: ActualLrp, started_at: float
) -> PortWatch | None:
    """Create the watch on the instance's TCP ports.

    A port that is also declared for UDP may have no TCP listener, so it is not watched.
    """
    facts = s.facts.of_backend(container.backend)
    ports = {e.container_port: facts.bound_port(e) for e in container.ports if not e.udp}
    if not ports or not facts.reads_sockets:
        return None
    watch = PortWatch(ports, _checks(container), row.listening, started_at)
    if row.state != ActualLrp.RUNNING:
        watch.assume_closed()
    return watch


def _port_watch_of(container: Container) -> PortWatch | None:
    return container.monitor.ports if container.monitor else None


def on_listeners_read(
    s: CellState, container: Container, table: SocketTable | None, now: float
) -> None:
    if (watch := _port_watch_of(container)) is None:
        return
    before = watch.listening
    watch.on_read(table, now)
    if watch.listening.loopback_ports and not before.loopback_ports:
        s.note(container, listening_problem(watch.listening))
    on_running(s, container, now)


def _start_timeout_s(container: Container) -> float:
    definition = container.definition
    known = definition if isinstance(definition, LrpDefinition) else LrpDefinition()
    defined_s = value_of(known, "start_timeout_ms") / 1000
    return image_defaults.start_timeout_s(defined_s, container.image)


def _min_healthy_s(container: Container) -> float:
    definition = container.definition
    known = definition if isinstance(definition, LrpDefinition) else LrpDefinition()
    return value_of(known.update, "min_healthy_ms") / 1000


def probe_due(s: CellState, container: Container, now: float) -> None:
    monitor = container.monitor
    if monitor is None or container.state is not State.RUNNING:
        return
    if finding := monitor.given_up(now):
        _give_up(s, container, finding)
        return
    checks = _checks(container).every
    if container.status_check is not None:
        checks = (*checks, probe_of(container.status_check))
    for index in monitor.on_timer(now):
        s.emit(_probe(container, index, checks[index]))
    if monitor.ports is not None and monitor.ports.take_read(now):
        s.emit(i.ReadSockets(container.handle))


def _probe(container: Container, index: int, check: Check) -> i.Probe:
    definition = container.definition
    routes = definition.routes.http if isinstance(definition, LrpDefinition) else ()
    names = tuple(route.hostname for route in routes)
    return i.Probe(
        container.handle, index, check, container.address, container.ports, timeout_s(check), names
    )


def on_probed(s: CellState, container: Container, event: e.Probed, now: float) -> None:
    if container.monitor is None:
        return
    if status := container.monitor.status_at(event.index):
        _on_status_probed(s, container, status, event.problem, now)
        return
    was_routable = container.monitor.routable
    finding = container.monitor.on_result(event.index, event.problem, now)
    if event.lasts and not container.monitor.healthy:
        finding = HealthChange(False, f"cannot become healthy: {event.problem}")
    if finding is None or container.monitor.healthy:
        s.note(container, (finding.reason or "healthy") if finding else "")
        _note_readiness(s, container, container.monitor, was_routable)
        on_running(s, container, now)
    else:
        _give_up(s, container, finding)


def _on_status_probed(
    s: CellState, container: Container, status: StatusMonitor, problem: str, now: float
) -> None:
    before = status.health
    status.on_result(problem, now)
    if status.health != before:
        s.note(container, f"unhealthy: {status.reason}" if status.reason else "healthy")
    on_running(s, container, now)


def _note_readiness(
    s: CellState, container: Container, monitor: Monitor, was_routable: bool
) -> None:
    if monitor.routable != was_routable and _checks(container).readiness:
        container.readiness_changes += 1
        why = monitor.why_not_routable()
        s.note(container, story.readiness(monitor.routable, why, container.readiness_changes))


def _give_up(s: CellState, container: Container, finding: HealthChange) -> None:
    ending.close(s, container, crash_outcome(finding.reason), finding.reason)


def on_exited(s: CellState, container: Container, how: Exit, last_output: str = "") -> None:
    reason, summary = exit_reason(how, oom_advice(s, container)), ""
    if last_output:
        reason, summary = f"{reason}; last output: {last_output}", reason
    outcome = ContainerOutcome(OutcomeKind.CRASH, reason, exit_status=how.status, summary=summary)
    ending.close(s, container, outcome, reason)


def on_lost(s: CellState, container: Container, reason: str) -> None:
    ending.close(s, container, crash_outcome(reason), reason)


def without_container(s: CellState, container: Container) -> None:
    """Handles a row that is RUNNING on this cell although the cell has no record of it."""
    reason = "the cell has lost the container and its record"
    container.verdict = crash_outcome(reason)
    steps.destroy(s, container, reason)
