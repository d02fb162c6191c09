"""The results that a rule can return: a rejection, no change, or the records to write."""

from typing import NamedTuple, TypeAlias

from diegod.internal.v1.command_pb2 import (
    Members,
    StoredAuthority,
    StoredBackups,
    StoredIsolationDefault,
    StoredLogin,
    StoredRouter,
    StoredSecret,
    StoredToken,
)
from diegod.models.errors import Reason
from diegod.v1.app_pb2 import Release
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.machine_pb2 import RemovedMachine
from diegod.v1.record_pb2 import (
    ActualLrp,
    App,
    Cell,
    Change,
    DesiredLrp,
    Domain,
    Lock,
    LrpVersion,
    NetworkNode,
    Setting,
    Task,
    TaskSchedule,
    Volume,
)
from diegod.v1.user_pb2 import Credential, User

#: The records of watched kinds.
Row: TypeAlias = (
    Task
    | DesiredLrp
    | ActualLrp
    | Cell
    | Domain
    | Lock
    | TaskSchedule
    | Volume
    | NetworkNode
    | Setting
    | App
)


class Refused(NamedTuple):
    reason: Reason
    message: str


class Unchanged(NamedTuple):
    """The row is already what the command wants; a retry ends here."""

    row: Row


class RowChange(NamedTuple):
    verb: Change.Verb.ValueType
    row: Row
    definition: bytes | None = None  # to be stored beside the row, where there is a new one
    left_cell_id: str = ""  # the cell that the row was on and is no more: it must hear of it
    versions: tuple[LrpVersion, ...] = ()  # of a desired LRP: new or changed entries of its history
    task_definition: bytes | None = None  # of a schedule: what its tasks are made from
    guid_free_at_ns: int = 0  # of a task that is removed: until then its guid names no other one
    is_waiting_definition: bool = False  # `definition` is that of the LRP's waiting version


#: The records of kinds that are not watched. Watchers do not receive them, nor do outcomes.
Record: TypeAlias = (
    StoredLogin
    | StoredBackups
    | StoredSecret
    | ImportedImage
    | StoredToken
    | StoredAuthority
    | User
    | Credential
    | RemovedMachine
    | StoredRouter
    | Release
    | GitConnection
    | StoredIsolationDefault
)


class Changed(NamedTuple):
    """The rows to write, the one to answer with last."""

    changes: tuple[RowChange, ...]
    records: tuple[Record, ...] = ()  # that are so from now on, besides
    forgotten: tuple[Record, ...] = ()  # records to delete

    @property
    def row(self) -> Row:
        return self.changes[-1].row


class NewMembers(NamedTuple):
    """The record of members to go by. It is no row: watchers are not told."""

    members: Members


class RecordsKept(NamedTuple):
    """These records are so from now on; the others stay as they are."""

    records: tuple[Record, ...]
    revision: int
    forgotten: tuple[Record, ...] = ()  # that go at this occasion
    is_repeat: bool = False  # nothing differs, so the audit log gets no second entry


class RecordRemoved(NamedTuple):
    record: Record
    revision: int


class FormatRaised(NamedTuple):
    """From this point of the log on, the cluster has this format."""

    cluster_format: int
    changes: tuple[RowChange, ...] = ()  # those that preserve the behaviour of the previous format


Decision: TypeAlias = (
    Refused | Unchanged | Changed | NewMembers | FormatRaised | RecordsKept | RecordRemoved
)


def created(
    row: Row, definition: bytes | None = None, versions: tuple[LrpVersion, ...] = ()
) -> Changed:
    return Changed((RowChange(Change.CREATED, row, definition, versions=versions),))


def changed(
    row: Row,
    definition: bytes | None = None,
    left_cell_id: str = "",
    versions: tuple[LrpVersion, ...] = (),
) -> Changed:
    return Changed((RowChange(Change.CHANGED, row, definition, left_cell_id, versions),))


def removed(row: Row, guid_free_at_ns: int = 0) -> Changed:
    return Changed((RowChange(Change.REMOVED, row, guid_free_at_ns=guid_free_at_ns),))


def renewed(old: ActualLrp, new: ActualLrp) -> Changed:
    """An instance gets a new identity: watchers see the old one go and the new one come."""
    return Changed((RowChange(Change.REMOVED, old), RowChange(Change.CREATED, new)))
