"""The events that the cell machine receives.

Nearly every event is the result of an instruction (`instructions.py`). The machine ignores an event
about a container that has since changed state.
"""

from enum import StrEnum

from diegod.cellruntime.core.container_record import ContainerRecord, Phase, StoredOutputImage
from diegod.cellruntime.core.image_config import NO_IMAGE, ImageConfig
from diegod.cellruntime.core.sockets import SocketTable
from diegod.contracts.backend import ContainerStatus, Exit
from diegod.internal.v1.command_pb2 import Outcome
from diegod.models.values import value
from diegod.v1.record_pb2 import ActualLrp, Task

# Events from the agent and the BBS.


@value
class Recovered:
    """The agent has started: the records on disk, and every handle that the backend has."""

    records: tuple[ContainerRecord, ...]
    handles: tuple[str, ...]
    boottime: float


@value
class HostPortsBusy:
    """The complete set of ports in the cell's range on which host processes are listening."""

    ports: frozenset[int]


@value
class HostShutsDown:
    """The host is shutting down, so all processes will be stopped and no new ones start."""


@value
class HandlesFound:
    """The result of periodically listing the backend's handles.

    A backend call by a crashed agent can complete after the next agent has first listed them.
    """

    handles: tuple[str, ...]


@value
class Registered:
    """The cell has registered with the BBS under a new incarnation."""

    incarnation: int


@value
class RowsListed:
    """Every row of this cell, as of one revision."""

    tasks: tuple[Task, ...]
    instances: tuple[ActualLrp, ...]
    revision: int


@value
class TaskChanged:
    task: Task
    revision: int
    removed: bool = False


@value
class InstanceChanged:
    instance: ActualLrp
    revision: int
    removed: bool = False


@value
class WatchedTo:
    """Every change up to this revision has been seen."""

    revision: int


@value
class Answered:
    handle: str
    request_id: str
    outcome: Outcome


@value
class Unanswered:
    """The command failed or its outcome is unknown, so it must be retried."""

    handle: str
    request_id: str
    reason: str


@value
class TimerDue:
    """One of the machine's deadlines has been reached."""


# Events from the backend, the checks and the records. Each is the result of one instruction.


@value
class Prepared:
    handle: str
    address: str = ""  # the container's address, if it is already known
    backend: str = ""  # the container's backend; empty if the cell has only one
    image: ImageConfig = NO_IMAGE  # NO_IMAGE if the container has no image


@value
class Recorded:
    """The record has been synced to disk."""

    handle: str
    phase: Phase


@value
class Created:
    handle: str


@value
class Started:
    handle: str
    address: str
    boottime: float
    pid: int = 0


@value
class GrantExpired:
    """The container was not started, because the cell's lease expired first."""

    handle: str


@value
class Inspected:
    handle: str
    status: ContainerStatus | None  # None if the backend has no such container


@value
class Exited:
    """The process has exited. `Ended` follows, after its last output has been read."""

    handle: str


@value
class Ended:
    """The process has exited, and its output is complete."""

    handle: str
    exit: Exit | None  # None if the exit status is unknown
    last_output: str = ""  # set if the process failed


@value
class ResultRead:
    handle: str
    content: bytes | None  # None: there is no such regular file


@value
class ImageStored:
    handle: str
    image: StoredOutputImage


@value
class Destroyed:
    handle: str


@value
class Forgotten:
    handle: str


@value
class Probed:
    handle: str
    index: int
    problem: str  # empty: healthy
    lasts: bool = False  # later probes on this cell will have the same result


@value
class SocketsRead:
    handle: str
    table: SocketTable | None  # None if the sockets cannot be read
    with_connections: bool = False


@value
class DiskOverrun:
    """The container has exceeded its disk limit."""

    handle: str
    written_mb: int


@value
class DiskReserveReached:
    """The container is a build, and is being killed because the disk is almost full."""

    handle: str
    reason: str


@value
class CutOff:
    """The cell cannot reach the cluster, so another container may be using this one's data."""

    handle: str
    reason: str = "its cell lost contact with the cluster, and another cell may be using its volume"


class ContainerStep(StrEnum):
    PREPARE = "prepare"
    RECORD = "record"
    CREATE = "create"
    START = "start"
    INSPECT = "inspect"
    WAIT = "wait"
    SIGNAL = "signal"
    READ = "read"
    STORE = "store"
    DESTROY = "destroy"
    FORGET = "forget"


@value
class StepFailed:
    """An instruction failed.

    If `definite` is set, the step is known to have had no effect. Otherwise it may have taken
    effect despite the error.
    """

    handle: str
    step: ContainerStep
    reason: str
    definite: bool = True
    phase: Phase | None = None  # the record's phase, if `step` is RECORD
    #: PROGRAM_NOT_FOUND or PROGRAM_NOT_EXECUTABLE if that is the cause. Such a start fails on every
    #: cell.
    program_fault: Task.Failure.ValueType = Task.NONE


Event = (
    Recovered
    | HostShutsDown
    | HandlesFound
    | HostPortsBusy
    | Registered
    | RowsListed
    | TaskChanged
    | InstanceChanged
    | WatchedTo
    | Answered
    | Unanswered
    | TimerDue
    | Prepared
    | Recorded
    | Created
    | Started
    | GrantExpired
    | Inspected
    | Exited
    | Ended
    | ResultRead
    | ImageStored
    | Destroyed
    | Forgotten
    | Probed
    | SocketsRead
    | DiskOverrun
    | DiskReserveReached
    | CutOff
    | StepFailed
)
