"""The cell machine's state for one container, and how a BBS row applies to it.

Data and queries only. `starting.py`, `tasks.py`, `lrps.py` and `ending.py` change it.
"""

from dataclasses import dataclass, field
from enum import StrEnum

from diegod.cellruntime.core.container_record import (
    ContainerOutcome,
    ContainerRecord,
    Phase,
    StopRule,
)
from diegod.cellruntime.core.draining import ConnectionDrain
from diegod.cellruntime.core.health import Monitor
from diegod.cellruntime.core.image_config import NO_IMAGE, ImageConfig
from diegod.cellruntime.core.keys import InstanceKey, Key, StrayKey, TaskKey
from diegod.cellruntime.core.lifecycle import State
from diegod.cellruntime.core.work import ContainerWork, Definition
from diegod.contracts.backend import Exit, PortSpec
from diegod.internal.v1.command_pb2 import Command
from diegod.models.definitions.features import API_SOCKET
from diegod.models.definitions.host_access import access_of
from diegod.models.settings.grants import Grant, stored_grants
from diegod.v1.definition_pb2 import Check, EgressRule, StatusCheck
from diegod.v1.record_pb2 import ActualLrp, Task

Row = Task | ActualLrp


class RowView(StrEnum):
    """A container's status according to the newest known row."""

    UNSEEN = "unseen"  # no row has been seen
    OFFERED = "offered"  # placed here: PENDING, UNCLAIMED
    HELD = "held"  # started or claimed here: RUNNING, CLAIMED
    FORGOTTEN = "forgotten"  # missing from a BBS of a later epoch, which must adopt it
    AWAY = "away"  # finished, deleted or assigned elsewhere; the container must be removed


@dataclass(slots=True)
class PendingCommand:
    """A command that awaits its reply. It is resubmitted until it gets one."""

    command: Command
    tries: int = 1
    resubmit_at: float | None = None  # None while the command is in flight


@dataclass(slots=True)
class Container:
    handle: str
    key: Key
    state: State
    #: The newest row, and the revision up to which it is known to be current.
    row: Row | None = None
    row_revision: int = 0
    view: RowView = RowView.UNSEEN
    #: From the newest row that included a definition.
    definition: Definition | None = None
    #: From the same row as the definition. The reply to a command includes neither.
    domain_egress: tuple[EgressRule, ...] = ()
    domain_memory_mb: int = 0
    memory_mb: int = 0  # its reservation
    memory_limit_mb: int = 0
    grants: tuple[Grant, ...] = ()
    disk_mb: int = 0
    ports: tuple[PortSpec, ...] = ()
    address: str = ""
    backend: str = ""
    network_owner: str = ""  # the handle of the container whose network it shares
    fencing_token: int = 0
    #: The incarnation under which this agent process first requested the start. It is 0 if the
    #: record shows that an earlier agent requested it.
    requested_incarnation: int = 0
    #: The latest phase that is known to be on disk, or None if there is no record.
    recorded: Phase | None = None
    #: The epoch of the row that the newest record was written under.
    recorded_epoch: int = 0
    #: There is a record, or one is being written.
    record_issued: bool = False
    stop: StopRule = field(default_factory=StopRule)
    result_file: str = ""
    builds_image: bool = False
    #: The content of the result file, while the image is being stored.
    result: str = ""
    #: The image's process settings and health check. They are restored after a restart.
    image: ImageConfig = NO_IMAGE
    image_check: Check | None = None
    status_check: StatusCheck | None = None  # completed from its image
    #: The process's exit status, if it is known and not yet reported.
    exit: Exit | None = None
    pending: PendingCommand | None = None
    #: The backend's start has been called. This happens at most once, and the flag is never reset.
    start_issued: bool = False
    started_at: float | None = None
    started_boottime_s: float = 0.0
    boot_id: str = ""  # the host's boot id when the start was requested
    #: The process is known to have exited.
    ended: bool = False
    #: The container does not exist in the backend: it is not created yet, or already destroyed.
    destroyed: bool = True
    reported: bool = False
    verdict: ContainerOutcome | None = None
    #: After ENDING, stop the process gracefully (True) or destroy the container immediately.
    stop_first: bool = False
    killed: bool = False
    #: In STOPPING: connections are draining before the stop signal is sent.
    is_let_go: bool = False
    #: With `is_let_go`: the drain continues while the instance is busy.
    drain: ConnectionDrain | None = None
    monitor: Monitor | None = None
    #: The BBS has answered the report of the address, so it is not repeated.
    is_address_answered: bool = False
    #: The last reason that was reported for not being healthy yet.
    reported_why_starting: str = ""
    #: It has exited or is about to be destroyed, so its health is no longer reported.
    is_out_of_routing: bool = False
    readiness_changes: int = 0
    #: When the reason for being unroutable was last reported to the BBS.
    unready_reported_at: float | None = None
    #: The timer of the current state: for a kill, a time limit or the retry of a failed step.
    wake_at: float | None = None
    tries: int = 0
    #: When to retry a failed wait for the process's exit.
    await_again_at: float | None = None

    @property
    def is_task(self) -> bool:
        return isinstance(self.key, TaskKey)

    @property
    def is_away(self) -> bool:
        return self.view is RowView.AWAY

    @property
    def unassigned_reason(self) -> str:
        """The reason to show for stopping an unassigned container, such as a cancellation."""
        row = self.row
        if isinstance(row, Task) and row.state == Task.COMPLETED and row.failure_reason:
            return row.failure_reason
        return "no longer assigned to this cell"

    @property
    def is_stopping(self) -> bool:
        """Whether the BBS has requested that this instance stop."""
        return isinstance(self.row, ActualLrp) and self.row.stopping and not self.is_away

    def work(self) -> ContainerWork:
        assert self.definition is not None
        assert not isinstance(self.key, StrayKey)
        return ContainerWork(
            self.key,
            self.definition,
            self.ports,
            self.address,
            self.fencing_token,
            self.image,
            self.domain_egress,
            access_of(self.row.needs) if self.row is not None else None,
            network_owner=self.network_owner,
            memory_limit_mb=self.memory_limit_mb,
            grants=self.grants,
            calls_api=self.row is not None and API_SOCKET in self.row.needs.features,
        )

    def record(self, phase: Phase) -> ContainerRecord:
        return ContainerRecord(
            handle=self.handle,
            key=self.key,
            phase=phase,
            row_revision=self.row_revision,
            fencing_token=self.fencing_token,
            memory_mb=self.memory_mb,
            disk_mb=self.disk_mb,
            ports=self.ports,
            address=self.address,
            backend=self.backend,
            network_owner=self.network_owner,
            stop=self.stop,
            image_check=self.image_check,
            status_check=self.status_check,
            memory_limit_mb=self.memory_limit_mb,
            started_boottime_s=self.started_boottime_s,
            boot_id=self.boot_id,
            result_file=self.result_file,
            builds_image=self.builds_image,
            verdict=self.verdict if phase is Phase.ENDING else None,
        )

    def next_deadline(self) -> float | None:
        """Return the container's earliest deadline.

        This runs after each event, so it uses a plain loop for speed.
        """
        first = self.wake_at
        for time in (
            self.await_again_at,
            self.pending.resubmit_at if self.pending else None,
            self.monitor.next_deadline() if self.monitor else None,
        ):
            if time is not None and (first is None or time < first):
                first = time
        return first


def view_of(row: Row, key: Key, cell_id: str) -> RowView:
    """Return the status that a row implies for the container with this key on this cell."""
    if isinstance(row, Task) and isinstance(key, TaskKey):
        return _view_of_task(row, key, cell_id)
    if isinstance(row, ActualLrp) and isinstance(key, InstanceKey):
        return _view_of_instance(row, key, cell_id)
    return RowView.AWAY


def _view_of_task(task: Task, key: TaskKey, cell_id: str) -> RowView:
    if task.attempt != key.attempt:
        return RowView.AWAY
    if task.state == Task.PENDING and task.placed_cell_id == cell_id:
        return RowView.OFFERED
    if task.state == Task.RUNNING and task.cell_id == cell_id:
        return RowView.HELD
    return RowView.AWAY


def _view_of_instance(row: ActualLrp, key: InstanceKey, cell_id: str) -> RowView:
    """Return the status that an instance's row implies.

    A SUSPECT row still belongs to this cell, because its instance serves until a replacement runs.
    """
    if row.instance_guid != key.instance_guid:
        return RowView.AWAY
    if row.state == ActualLrp.UNCLAIMED and row.placed_cell_id == cell_id:
        return RowView.OFFERED
    if row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING) and row.cell_id == cell_id:
        return RowView.HELD
    return RowView.AWAY


def note_row(container: Container, row: Row, revision: int, cell_id: str) -> bool:
    """Apply a row to the container. Return False if it is older than the known row."""
    if revision < container.row_revision:
        return False
    container.row, container.row_revision = row, revision
    container.view = view_of(row, container.key, cell_id)
    if row.HasField("definition"):
        container.definition = row.definition
        container.domain_egress = tuple(row.domain_egress_rules)
        container.domain_memory_mb = row.domain_memory_mb
        container.grants = stored_grants(row.grants) if row.grants else ()
    return True


def mark_unassigned(container: Container, revision: int) -> None:
    """Record that the row was deleted or no longer refers to this container."""
    container.view = RowView.AWAY
    container.row_revision = max(container.row_revision, revision)
