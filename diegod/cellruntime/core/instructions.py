"""The instructions that the cell machine returns.

The result of an instruction is the next event (`events.py`). A Signal produces an event only if it
fails.
"""

from diegod.cellruntime.core.container_record import ContainerRecord
from diegod.cellruntime.core.work import ContainerWork
from diegod.contracts.backend import PortSpec
from diegod.internal.v1.command_pb2 import Command
from diegod.models.values import value
from diegod.v1.definition_pb2 import Check


@value
class Submit:
    """Tell or ask the BBS. Answered by Answered or Unanswered."""

    handle: str
    command: Command


@value
class Prepare:
    work: ContainerWork

    @property
    def handle(self) -> str:
        return self.work.handle


@value
class AbandonImage:
    """What is being prepared is not wanted any more: don't go on fetching its image for it."""

    handle: str


@value
class AbandonCommand:
    """What is being created is not wanted any more: end the command that runs before it."""

    handle: str


@value
class WriteRecord:
    """Put it on disk, durably, before anything else is done for this container."""

    record: ContainerRecord

    @property
    def handle(self) -> str:
        return self.record.handle


@value
class Create:
    work: ContainerWork

    @property
    def handle(self) -> str:
        return self.work.handle


@value
class Start:
    """`under_lease`: only if the cell's lease is held at the very moment of the start."""

    handle: str
    under_lease: bool


@value
class AwaitEnd:
    handle: str


@value
class Inspect:
    handle: str


@value
class Signal:
    handle: str
    signal: str


@value
class ReadResult:
    """The beginning of a file of the container, whose program has ended."""

    handle: str
    path: str
    bytes_max: int


@value
class StoreImage:
    """Store the output of a task that has succeeded as an image. `Destroy` cancels this."""

    handle: str


@value
class Destroy:
    """End whatever runs, keep the log, remove everything else."""

    handle: str


@value
class Forget:
    """Remove the record."""

    handle: str


@value
class Probe:
    handle: str
    index: int  # of the check
    check: Check
    address: str
    ports: tuple[PortSpec, ...]
    timeout_s: float
    hostnames: tuple[str, ...] = ()  # of the LRP's routes


@value
class ReadSockets:
    """List the container's listening TCP sockets, and optionally its connections."""

    handle: str
    with_connections: bool = False


Instruction = (
    Submit
    | Prepare
    | AbandonImage
    | AbandonCommand
    | WriteRecord
    | Create
    | Start
    | AwaitEnd
    | Inspect
    | Signal
    | ReadResult
    | StoreImage
    | Destroy
    | Forget
    | Probe
    | ReadSockets
)
