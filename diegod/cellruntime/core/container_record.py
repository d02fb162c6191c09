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
    """What can be said of a container that has come to its end."""

    COMPLETE = "complete"  # a task ended, well or badly
    REJECT = "reject"  # it never started, and may be placed anew
    CRASH = "crash"  # an instance ended, and nobody had asked it to
    REMOVE = "remove"  # an instance was stopped, as was asked


@value
class StoredOutputImage:
    """The image that the cell has stored for a task's `output_image`."""

    rootfs: str
    size: int  # of its blobs, in bytes


@value
class ContainerOutcome:
    """What the BBS is told of the end of a container. `failed`, `outcome_unknown`, `failure`
    and `result` apply only to tasks."""

    kind: OutcomeKind
    reason: str = ""
    failed: bool = False
    outcome_unknown: bool = False
    exit_status: int | None = None
    failure: Task.Failure.ValueType = Task.NONE
    result: str = ""
    no_room: bool = False  # of a rejection: the cell was full, which is no fault of the work
    host_shut_down: bool = False  # of a crash: nor is that
    built_image: StoredOutputImage | None = None  # not recorded: a new agent requests it again


@value
class StopRule:
    """How a program is asked to end, and how long it may take."""

    signal: str = "TERM"
    timeout_s: float = 10.0
    #: How long an instance drains if its row is gone, and with it the definition. 0: not at all.
    unassigned_drain_s: float = DEFAULT_DRAIN_MS / 1000


@value
class ContainerRecord:
    handle: str
    key: Key
    phase: Phase
    row_revision: int = 0  # of the row as it was known: a list older than this says nothing
    fencing_token: int = 0
    memory_mb: int = 0
    disk_mb: int = 0
    ports: tuple[PortSpec, ...] = ()
    address: str = ""  # where its ports listen
    stop: StopRule = field(default_factory=StopRule)
    started_boottime_s: float = 0.0  # 0: not known to have been started
    result_file: str = ""  # of a task: its row may not be known again when its program ends
    verdict: ContainerOutcome | None = None  # all and only in phase `ending`
    backend: str = ""  # that holds it; empty: the one that the cell had
    image_check: Check | None = None  # the health check of its image, if that counts
    boot_id: str = ""  # of the host, when the program was started; empty: not known
    network_owner: str = ""  # the handle of the container whose network it shares
    status_check: StatusCheck | None = None  # completed from its image
    memory_limit_mb: int = 0  # 0: the same as `memory_mb`
    builds_image: bool = False  # it is a task with `output_image`
