"""The record that a cell stores for each container, so that it can recover after a crash.

Each phase is written to disk *before* the step that it announces, so an agent that finds a record
knows how far the previous agent can have got:

- `intent`: prepared; the start grant may have been requested. Nothing was created.
- `granted`: the BBS granted the start. The container may have been created, but not started.
- `starting`: the process may have been started.
- `started`: the process was started.
- `ending`: the outcome to report to the BBS is decided and recorded; the container may be gone.

`diegod.cellruntime.records.store` writes the records.
"""

from dataclasses import field
from enum import StrEnum

from diegod.cellruntime.core.keys import Key
from diegod.contracts.backend import PortSpec
from diegod.models.validation.defaults import DEFAULT_DRAIN_MS
from diegod.models.values import value
from diegod.v1.definition_pb2 import Check, StatusCheck
from diegod.v1.record_pb2 import Task


class Phase(StrEnum):
    INTENT = "intent"
    GRANTED = "granted"
    STARTING = "starting"
    STARTED = "started"
    ENDING = "ending"


class OutcomeKind(StrEnum):
    """The outcomes that a cell can report for a finished container."""

    COMPLETE = "complete"  # a task succeeded or failed
    REJECT = "reject"  # the container never started, and can be rescheduled
    CRASH = "crash"  # an instance exited unexpectedly
    REMOVE = "remove"  # an instance was stopped on request


@value
class StoredOutputImage:
    """The image that the cell has stored for a task's `output_image`."""

    rootfs: str
    size: int  # the total size of the blobs, in bytes


@value
class ContainerOutcome:
    """The outcome of a container, as reported to the BBS.

    `failed`, `outcome_unknown`, `failure` and `result` apply only to tasks.
    """

    kind: OutcomeKind
    reason: str = ""
    failed: bool = False
    outcome_unknown: bool = False
    exit_status: int | None = None
    failure: Task.Failure.ValueType = Task.NONE
    result: str = ""
    no_room: bool = False  # rejected because the cell was full; the workload is not at fault
    host_shut_down: bool = False  # a host shutdown caused the crash, not the workload
    built_image: StoredOutputImage | None = None  # not recorded: a new agent requests it again
    summary: str = ""  # not recorded: the reason without the output that it quotes, if any


@value
class StopRule:
    """A process's stop signal and stop timeout."""

    signal: str = "TERM"
    timeout_s: float = 10.0
    #: How long an instance drains if its row and definition are gone. 0 disables the drain.
    unassigned_drain_s: float = DEFAULT_DRAIN_MS / 1000


@value
class ContainerRecord:
    handle: str
    key: Key
    phase: Phase
    row_revision: int = 0  # the last known revision of the row; older lists are ignored
    fencing_token: int = 0
    memory_mb: int = 0
    disk_mb: int = 0
    ports: tuple[PortSpec, ...] = ()
    address: str = ""  # where its ports listen
    stop: StopRule = field(default_factory=StopRule)
    started_boottime_s: float = 0.0  # 0: not known to have been started
    result_file: str = ""  # stored because a task can exit before a new agent has its row
    verdict: ContainerOutcome | None = None  # set if and only if the phase is `ending`
    backend: str = ""  # the container's backend; empty if the cell had only one
    image_check: Check | None = None  # the image's health check, if it applies
    boot_id: str = ""  # the host's boot id when the process started; empty if unknown
    network_owner: str = ""  # the handle of the container whose network it shares
    status_check: StatusCheck | None = None  # completed from its image
    memory_limit_mb: int = 0  # 0: the same as `memory_mb`
    builds_image: bool = False  # it is a task with `output_image`
