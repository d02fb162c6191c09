"""The results that a rule can return: a rejection, no change, or the records to write."""

from typing import NamedTuple, TypeAlias

from diegod.internal.v1.command_pb2 import (
    Members,
    StoredAuthority,
    StoredBackups,
    StoredDatabaseOperation,
    StoredDeletedData,
    StoredIsolationDefault,
    StoredLogin,
    StoredRouter,
    StoredSecret,
    StoredToken,
)
from diegod.models.errors import Reason
from diegod.v1.app_pb2 import Release
from diegod.v1.database_pb2 import Database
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
    """The row already has the requested state, as after a retry."""

    row: Row


class RowChange(NamedTuple):
    verb: Change.Verb.ValueType
    row: Row
    definition: bytes | None = None  # a new definition to store with the row
    left_cell_id: str = ""  # the cell that the row has left, which must be notified
    versions: tuple[LrpVersion, ...] = ()  # new or changed entries of a desired LRP's history
    task_definition: bytes | None = None  # the template for a schedule's tasks
    guid_free_at_ns: int = 0  # until when the guid of a removed task stays reserved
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
    | Database
    | StoredDatabaseOperation
    | StoredDeletedData
)


class Changed(NamedTuple):
    """The rows to write. The last one is returned to the caller."""

    changes: tuple[RowChange, ...]
    records: tuple[Record, ...] = ()  # additional records to write
    forgotten: tuple[Record, ...] = ()  # records to delete

    @property
    def row(self) -> Row:
        return self.changes[-1].row


class NewMembers(NamedTuple):
    """The new member list. It is not a row, so watchers are not notified."""

    members: Members


class RecordsKept(NamedTuple):
    """The records to write. All others are unchanged."""

    records: tuple[Record, ...]
    revision: int
    forgotten: tuple[Record, ...] = ()  # records to delete
    is_repeat: bool = False  # nothing differs, so the audit log gets no second entry


class RecordRemoved(NamedTuple):
    record: Record
    revision: int
    dependents: tuple[Record, ...] = ()  # records that are deleted with it


class FormatRaised(NamedTuple):
    """The cluster's format from this log entry on."""

    cluster_format: int
    changes: tuple[RowChange, ...] = ()  # changes that preserve the previous format's behaviour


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
    """Give an instance a new identity. Watchers see a removal and a creation."""
    return Changed((RowChange(Change.REMOVED, old), RowChange(Change.CREATED, new)))
