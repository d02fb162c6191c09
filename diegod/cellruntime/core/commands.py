"""Builds the commands with which a cell reports a container's state to the BBS.

The request id is derived from the handle and the kind of command, so the BBS recognises a command
that is sent again after the agent restarts. The agent adds the incarnation when it sends.
"""

from diegod.cellruntime.core.container import Container
from diegod.cellruntime.core.container_record import ContainerOutcome, OutcomeKind
from diegod.cellruntime.core.health import Monitor
from diegod.cellruntime.core.keys import InstanceKey, TaskKey
from diegod.cellruntime.core.states import CellFacts
from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.definition_digest import digest_of
from diegod.models.errors import Reason
from diegod.models.lifecycle.listening import listening_problem
from diegod.models.network.network_modes import uses_host_network
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, MappedPort, NetInfo

#: Permanent rejections: the row is not in the state that the cell expects, so a retry cannot
#: succeed. Other errors (no leader, an expired certificate, a stale registration) are unrelated to
#: the row, and the command is retried.
DEFINITE_REFUSALS = frozenset(
    {
        Reason.INVALID_REQUEST,
        Reason.RESOURCE_NOT_FOUND,
        Reason.RESOURCE_CONFLICT,
        Reason.INVALID_STATE_TRANSITION,
        Reason.RUNNING_ON_DIFFERENT_CELL,
        Reason.WRONG_ATTEMPT,
        Reason.ACTUAL_LRP_CANNOT_BE_CLAIMED,
        Reason.ACTUAL_LRP_CANNOT_BE_STARTED,
        Reason.ACTUAL_LRP_CANNOT_BE_CRASHED,
        Reason.ACTUAL_LRP_CANNOT_BE_REMOVED,
    }
)


_CAUSE_CHARS_MAX = 200


def is_permanent_rejection(outcome: c.Outcome) -> bool:
    return outcome.reason in DEFINITE_REFUSALS


def start_task(container: Container, facts: CellFacts) -> c.Command:
    key = container.key
    assert isinstance(key, TaskKey)
    has_own_address = _has_own_network(container, facts)
    return c.Command(
        request_id=f"{container.handle}.start",
        cause="placed on the cell and prepared",
        start_task=c.StartTask(
            task_guid=key.task_guid,
            attempt=key.attempt,
            container_address=container.address if has_own_address else "",
        ),
    )


def claim_instance(container: Container) -> c.Command:
    key = container.key
    assert isinstance(key, InstanceKey)
    return c.Command(
        request_id=f"{container.handle}.claim",
        cause="placed on the cell",
        claim_instance=c.ClaimInstance(instance_guid=key.instance_guid),
    )


def report_address(container: Container, facts: CellFacts, why: str = "") -> c.Command:
    """Build the command that reports an instance's address.

    `why` is the reason why its checks fail. The row's revision makes such a report unique.
    """
    key = container.key
    assert isinstance(key, InstanceKey)
    suffix = f"-{container.row_revision}" if why else ""
    return c.Command(
        request_id=f"{container.handle}.address{suffix}",
        cause="started, not healthy yet",
        report_address=c.ReportAddress(
            instance_guid=key.instance_guid, net_info=net_info(container, facts), unready_reason=why
        ),
    )


def start_instance(container: Container, facts: CellFacts, monitor: Monitor) -> c.Command:
    return c.Command(
        request_id=f"{container.handle}.start",
        cause="running" if monitor.status else "running and healthy",
        start_instance=_start_instance(container, facts, monitor),
    )


def report_health(container: Container, facts: CellFacts, monitor: Monitor) -> c.Command:
    """Reports a RUNNING instance's health. The row's revision makes the request id unique."""
    if why := monitor.why_unhealthy():
        cause = f"unhealthy: {why}"
    elif why := monitor.why_not_routable():
        cause = f"not ready: {why}"
    elif monitor.status is not None and monitor.status.reason:
        cause = f"unhealthy: {monitor.status.reason}"
    elif monitor.ports is not None and monitor.ports.listening.closed_ports:
        cause = listening_problem(monitor.ports.listening)
    else:
        cause = "health checks pass"
    return c.Command(
        request_id=f"{container.handle}.health-{container.row_revision}",
        cause=cause[:_CAUSE_CHARS_MAX],
        start_instance=_start_instance(container, facts, monitor),
    )


def report_unroutable(container: Container, facts: CellFacts, why: str) -> c.Command:
    key, row = container.key, container.row
    assert isinstance(key, InstanceKey)
    assert isinstance(row, ActualLrp)
    return c.Command(
        request_id=f"{container.handle}.unroutable",
        cause=f"not ready: {why}"[:_CAUSE_CHARS_MAX],
        start_instance=c.StartInstance(
            instance_guid=key.instance_guid,
            net_info=net_info(container, facts),
            unhealthy_reason=row.unhealthy_reason,
            unready_reason=why,
            health=row.health,
            health_reason=row.health_reason,
            listening=row.listening if row.HasField("listening") else None,
        ),
    )


def _start_instance(container: Container, facts: CellFacts, monitor: Monitor) -> c.StartInstance:
    key = container.key
    assert isinstance(key, InstanceKey)
    listening = monitor.ports.listening if monitor.ports else None
    return c.StartInstance(
        instance_guid=key.instance_guid,
        net_info=net_info(container, facts),
        routable=monitor.routable,
        unhealthy_reason=monitor.why_unhealthy(),
        unready_reason=monitor.unready_reason(),
        health=monitor.status.health if monitor.status else ActualLrp.UNCHECKED,
        health_reason=monitor.status.reason if monitor.status else "",
        listening=listening if listening and listening.ByteSize() else None,
    )


def adopt_instance(container: Container, facts: CellFacts) -> c.Command:
    """Reports a running instance that a restored BBS lacks. Unknown fields stay empty."""
    key = container.key
    assert isinstance(key, InstanceKey)
    row = container.row if isinstance(container.row, ActualLrp) else ActualLrp()
    routable = container.monitor is None or container.monitor.routable
    instance = ActualLrp(
        process_guid=key.process_guid,
        index=key.index,
        domain=row.domain,
        instance_guid=key.instance_guid,
        definition_revision=row.definition_revision,
        net_info=net_info(container, facts),
        routable=routable,
    )
    definition = container.definition
    digest = digest_of(definition) if isinstance(definition, LrpDefinition) else b""
    return c.Command(
        request_id=f"{container.handle}.adopt",
        cause="running on the cell, but missing from the restored BBS",
        adopt_instance=c.AdoptInstance(instance=instance, definition_digest=digest),
    )


def _has_own_network(container: Container, facts: CellFacts) -> bool:
    if container.definition is not None and uses_host_network(container.definition):
        return False
    return facts.of_backend(container.backend).network_namespace


def net_info(container: Container, facts: CellFacts) -> NetInfo:
    """Return the instance's addresses and ports. Its own address defaults to the cell's."""
    own = container.address if _has_own_network(container, facts) else facts.address
    ports = [
        MappedPort(name=p.name, container_port=p.container_port, host_port=p.host_port)
        for p in container.ports
    ]
    return NetInfo(address=facts.address, instance_address=own, ports=ports)


def report(container: Container, verdict: ContainerOutcome) -> c.Command:
    """Returns the command that reports the container's outcome."""
    command = c.Command(
        request_id=f"{container.handle}.{verdict.kind}",
        cause=verdict.reason
        or ("stopped as requested" if verdict.kind is OutcomeKind.REMOVE else "exited"),
    )
    if isinstance(container.key, TaskKey):
        _report_task(command, container.key, verdict)
    elif isinstance(container.key, InstanceKey):
        _report_instance(command, container.key, verdict)
    return command


def _report_task(command: c.Command, key: TaskKey, verdict: ContainerOutcome) -> None:
    if verdict.kind is OutcomeKind.REJECT:
        command.reject_task.CopyFrom(
            c.RejectTask(
                task_guid=key.task_guid,
                attempt=key.attempt,
                rejection_reason=verdict.reason,
                no_room=verdict.no_room,
            )
        )
        return
    command.complete_task.CopyFrom(
        c.CompleteTask(
            task_guid=key.task_guid,
            attempt=key.attempt,
            failed=verdict.failed,
            failure_reason=verdict.reason,
            outcome_unknown=verdict.outcome_unknown,
            exit_status_known=verdict.exit_status is not None,
            exit_status=verdict.exit_status or 0,
            failure=verdict.failure,
            result=verdict.result,
            built_image=verdict.built_image.rootfs if verdict.built_image else "",
            built_image_size=verdict.built_image.size if verdict.built_image else 0,
        )
    )


def _report_instance(command: c.Command, key: InstanceKey, verdict: ContainerOutcome) -> None:
    guid = key.instance_guid
    if verdict.kind is OutcomeKind.REJECT:
        command.reject_instance.CopyFrom(
            c.RejectInstance(
                instance_guid=guid, rejection_reason=verdict.reason, no_room=verdict.no_room
            )
        )
    elif verdict.kind is OutcomeKind.REMOVE:
        command.remove_instance.CopyFrom(c.RemoveInstance(instance_guid=guid))
    else:
        command.crash_instance.CopyFrom(
            c.CrashInstance(
                instance_guid=guid,
                crash_reason=verdict.reason,
                crash_summary=verdict.summary,
                host_shut_down=verdict.host_shut_down,
                succeeded=verdict.exit_status == 0,
            )
        )
