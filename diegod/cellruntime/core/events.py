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

# From the agent and the BBS.


@value
class Recovered:
    """The agent has started: the records on disk, and every handle that the backend has."""

    records: tuple[ContainerRecord, ...]
    handles: tuple[str, ...]
    boottime: float


@value
class HostPortsBusy:
    """On these ports of the cell's range programs of the host listen now, all of them."""

    ports: frozenset[int]


@value
class HostShutsDown:
    """Every program is about to be ended, with the host: nothing new begins here."""


@value
class HandlesFound:
    """Every handle that the backend has, looked up now and then.

    A call of an agent that died may have been finished only after the next one had looked.
    """

    handles: tuple[str, ...]


@value
class Registered:
    """The BBS knows this cell under a new incarnation."""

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
    """The command may or may not have been carried out; or certainly was not. Ask again."""

    handle: str
    request_id: str
    reason: str


@value
class TimerDue:
    """A deadline of the machine has come."""


# From the backend, the checks and the records: each answers one instruction.


@value
class Prepared:
    handle: str
    address: str = ""  # of the container, where it is known so early
    backend: str = ""  # that holds it; empty: the cell has only one
    image: ImageConfig = NO_IMAGE  # what its image says; nothing, where it has none


@value
class Recorded:
    """The record is on disk, durably."""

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
    """It was not started, because the lease ran out before it could be."""

    handle: str


@value
class Inspected:
    handle: str
    status: ContainerStatus | None  # None: the backend has nothing of it


@value
class Exited:
    """The process has exited. `Ended` follows, after its last output has been read."""

    handle: str


@value
class Ended:
    """The program has ended, and its output is complete."""

    handle: str
    exit: Exit | None  # None: nobody knows how
    last_output: str = ""  # of a program that failed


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
    lasts: bool = False  # no later probe on this cell will say otherwise


@value
class SocketsRead:
    handle: str
    table: SocketTable | None  # None: they cannot be read
    with_connections: bool = False


@value
class DiskOverrun:
    """It has written more than it may."""

    handle: str
    written_mb: int


@value
class CutOff:
    """Its cell does not reach the cluster, where another one may be using its data by now."""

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
    """An instruction could not be carried out.

    `definite`: whoever refused knows what it did, and did not do it. Otherwise it may have
    happened all the same.
    """

    handle: str
    step: ContainerStep
    reason: str
    definite: bool = True
    phase: Phase | None = None  # of the record, where `step` is RECORD
    #: PROGRAM_NOT_FOUND or PROGRAM_NOT_EXECUTABLE where that is why; it is so on any cell.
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
    | CutOff
    | StepFailed
)
