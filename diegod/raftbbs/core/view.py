"""The inputs of a rule: the state at this point of the log, and the command's context."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple, Protocol, TypeVar

from google.protobuf.message import Message

from diegod.internal.v1.command_pb2 import (
    Members,
    StoredAuthority,
    StoredLogin,
    StoredRouter,
    StoredSecret,
    StoredToken,
)
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    DesiredLrp,
    Domain,
    Lock,
    LrpVersion,
    Task,
    TaskSchedule,
    Volume,
)
from diegod.v1.user_pb2 import User

_M = TypeVar("_M", bound=Message)


class Claimant(NamedTuple):
    """One holder of a claim (`models.network.claims`)."""

    domain: str
    process_guid: str  # or a task's guid. Empty: the domain itself, by an admin's grant


class View(Protocol):
    """Reads of one moment. Rows are the caller's own copies and may be changed freely."""

    def get(self, message: type[_M], key: str) -> _M | None:
        """Return the record of any kind that has this key (`RecordKind.key`)."""

    def scan(self, message: type[_M], prefix: str = "") -> Iterator[_M]:
        """Yield the records of a kind that is not `indexed`, whose keys start with `prefix`."""

    def task(self, task_guid: str) -> Task | None: ...

    def task_definition(self, task_guid: str) -> bytes | None: ...

    def array_outcomes(self, array: Task) -> bytes:
        """Return one `ElementOutcome` for each element that the array has created, by position."""

    def guids_like_elements(self, array_guid: str) -> Iterator[str]:
        """Yield the guids of tasks and tombstones that have the form ARRAY_INDEX."""

    def tombstone(self, task_guid: str) -> int | None:
        """Until when, in replicated time, the guid of a deleted task is kept; None: it is free."""

    def task_schedule(self, name: str) -> TaskSchedule | None: ...

    def task_schedules(self, prefix: str) -> Iterator[TaskSchedule]:
        """Yield the schedules whose names start with `prefix`."""

    def schedule_definition(self, name: str) -> bytes | None:
        """Closed, and without its task."""

    def schedule_task_definition(self, name: str) -> bytes | None:
        """What its tasks are made from: encoded, and without a guid."""

    def desired_lrp(self, process_guid: str) -> DesiredLrp | None: ...

    def has_lrps(self) -> bool: ...

    def lrp_definition(self, process_guid: str, definition_revision: int) -> bytes | None: ...

    def is_address_taken(self, virtual_address: str) -> bool:
        """Whether a desired LRP has this one."""

    def address_count(self) -> int:
        """Return the number of virtual IPs that are taken."""

    def route_owner(self, claim: str) -> str:
        """The guid of the desired LRP that has this route; "": none."""

    def claimants(self, claim: str) -> Sequence[Claimant]:
        """One from each domain that holds it; none before cluster format 4."""

    def holders(self, claim: str) -> Sequence[Claimant]:
        """All that hold it; none before cluster format 4."""

    def routers(self) -> Sequence[StoredRouter]:
        """All of them: they are few."""

    def lrp_versions(self, process_guid: str) -> Sequence[LrpVersion]:
        """The history that is kept, the oldest first."""

    def actual_lrp(self, instance_guid: str) -> ActualLrp | None: ...

    def instances(self, process_guid: str) -> Sequence[ActualLrp]:
        """By index, then by age."""

    def instances_at(self, process_guid: str, index: int) -> Sequence[ActualLrp]:
        """Those of one index, by age; it costs the same however many others there are."""

    def has_instances(self, process_guid: str) -> bool:
        """Whether there is any; it costs the same however many there are."""

    def cell(self, cell_id: str) -> Cell | None: ...

    def removed_incarnation(self) -> int:
        """The highest incarnation of all cells that were ever removed."""

    def domain(self, domain: str) -> Domain | None: ...

    def lock(self, name: str) -> Lock | None: ...

    def volume(self, name: str) -> Volume | None: ...

    def members(self) -> Members:
        """The record of members; with revision 0, and empty, as long as nothing was changed."""

    def login(self, host: str) -> StoredLogin | None:
        """Who the cluster is to this registry, with the password."""

    def secret(self, domain: str, name: str) -> StoredSecret | None:
        """All of its versions that are kept, with their values."""

    def token(self, token_id: str) -> StoredToken | None: ...

    def tokens(self) -> Sequence[StoredToken]:
        """All of them: they are few."""

    def authority(self) -> StoredAuthority | None:
        """The CA, where the cluster has its key."""

    def user(self, name: str) -> User | None: ...

    def users(self) -> Sequence[User]:
        """All of them: they are few."""

    def imported_image(self, digest: str) -> ImportedImage | None: ...

    def imported_images(self) -> Sequence[ImportedImage]:
        """All of them: they are few."""

    def cluster_format(self) -> int:
        """What every member could read when it was last raised."""


class CommandContext(NamedTuple):
    """Who asks, when, and which revision the change will have if there is one."""

    revision: int
    at_ns: int  # replicated time, never a clock
    by: str  # role/ID
    cell_incarnation: int
    cause: str = ""  # as the caller gave it

    @property
    def role(self) -> str:
        return self.by.partition("/")[0]

    @property
    def caller_id(self) -> str:
        return self.by.partition("/")[2]


class Opening(NamedTuple):
    """The start of a new epoch: which member started it, why, and when in replicated time."""

    epoch: int
    by: str  # bbs/ID
    cause: str  # `stored_text.RESTORED` or `stored_text.RECOVERED`
    at_ns: int
    machines_lost: bool = False  # the cluster is being rebuilt on new machines
