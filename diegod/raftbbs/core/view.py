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
    """A consistent read view of the state.

    Returned rows are copies, which the caller may change.
    """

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
        """Return the replicated time until which a deleted task's guid is reserved, or None."""

    def task_schedule(self, name: str) -> TaskSchedule | None: ...

    def task_schedules(self, prefix: str) -> Iterator[TaskSchedule]:
        """Yield the schedules whose names start with `prefix`."""

    def schedule_definition(self, name: str) -> bytes | None:
        """Return a schedule's encoded definition, without its task."""

    def schedule_task_definition(self, name: str) -> bytes | None:
        """Return the encoded template of a schedule's tasks. It has no guid."""

    def desired_lrp(self, process_guid: str) -> DesiredLrp | None: ...

    def has_lrps(self) -> bool: ...

    def workload_domains(self) -> set[str]:
        """Return the domains that have an LRP, a task or a schedule. This reads all of those."""

    def lrp_definition(self, process_guid: str, definition_revision: int) -> bytes | None: ...

    def is_address_taken(self, virtual_address: str) -> bool:
        """Whether a desired LRP has this virtual IP."""

    def address_count(self) -> int:
        """Return the number of virtual IPs that are taken."""

    def route_owner(self, claim: str) -> str:
        """Return the guid of the desired LRP that has this route, or ""."""

    def claimants(self, claim: str) -> Sequence[Claimant]:
        """Return one holder of the claim per domain."""

    def holders(self, claim: str) -> Sequence[Claimant]:
        """Return all holders of the claim."""

    def routers(self) -> Sequence[StoredRouter]:
        """Return all routers. The list is short."""

    def lrp_versions(self, process_guid: str) -> Sequence[LrpVersion]:
        """Return an LRP's retained versions, oldest first."""

    def actual_lrp(self, instance_guid: str) -> ActualLrp | None: ...

    def instances(self, process_guid: str) -> Sequence[ActualLrp]:
        """Return an LRP's instances, ordered by index and then by age."""

    def instances_at(self, process_guid: str, index: int) -> Sequence[ActualLrp]:
        """Return the instances of one index, by age. The cost is independent of the LRP's size."""

    def has_instances(self, process_guid: str) -> bool:
        """Whether the LRP has any instances. The cost is independent of their number."""

    def cell(self, cell_id: str) -> Cell | None: ...

    def removed_incarnation(self) -> int:
        """Return the highest incarnation of any removed cell."""

    def domain(self, domain: str) -> Domain | None: ...

    def lock(self, name: str) -> Lock | None: ...

    def volume(self, name: str) -> Volume | None: ...

    def members(self) -> Members:
        """Return the member list. It is empty, with revision 0, until its first change."""

    def login(self, host: str) -> StoredLogin | None:
        """Return the cluster's login for this registry, including the password."""

    def secret(self, domain: str, name: str) -> StoredSecret | None:
        """Return a secret with all retained versions and their values."""

    def token(self, token_id: str) -> StoredToken | None: ...

    def tokens(self) -> Sequence[StoredToken]:
        """Return all join tokens. The list is short."""

    def authority(self) -> StoredAuthority | None:
        """Return the CA, if the cluster stores its key."""

    def user(self, name: str) -> User | None: ...

    def users(self) -> Sequence[User]:
        """Return all users. The list is short."""

    def imported_image(self, digest: str) -> ImportedImage | None: ...

    def imported_images(self) -> Sequence[ImportedImage]:
        """Return all imported images. The list is short."""

    def cluster_format(self) -> int:
        """Return the cluster format, which every member supported when it was last raised."""


class CommandContext(NamedTuple):
    """A command's caller and time, and the revision that its change will have."""

    revision: int
    at_ns: int  # replicated time, never a local clock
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
