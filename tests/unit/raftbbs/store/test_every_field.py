"""Checks that encryption covers every stored field, by searching the file for canary values.

Reflection finds each string and bytes field of the stored messages, at any depth. Each field gets
its own message, which contains only a canary and a key. The engine writes the log, and the state
writer writes rows, definitions and changes. Without encryption, every canary appears in the file.
With encryption, only those in the few key fields do.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, get_args

import pytest
from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

from diegod.internal.v1 import command_pb2
from diegod.internal.v1.command_pb2 import (
    Batch,
    RecentRequest,
    StoredAuthority,
    StoredBackups,
    StoredDeletedData,
    StoredIsolationDefault,
    StoredLogin,
    StoredRouter,
    StoredSecret,
    StoredToken,
)
from diegod.raftbbs.core.cluster.backups import stored_backups
from diegod.raftbbs.core.decision import Row, RowChange
from diegod.raftbbs.raft.api import Proposal
from diegod.raftbbs.store.environment import DATA_FILE
from diegod.raftbbs.store.state import StateWriter
from diegod.raftbbs.store.tables import number_key
from diegod.security.at_rest import NO_KEYS, Keyring
from diegod.v1 import definition_pb2, options_pb2, record_pb2
from diegod.v1.app_pb2 import Release
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.machine_pb2 import RemovedMachine
from diegod.v1.record_pb2 import (
    Change,
    DesiredLrp,
    LrpVersion,
    Provenance,
    Task,
    TaskSchedule,
    Transition,
)
from diegod.v1.user_pb2 import Credential, User
from tests.unit.raftbbs.bbs import Parts, parts
from tests.unit.raftbbs.store.keyrings import ring

Path_ = tuple[FieldDescriptor, ...]

ROWS: tuple[type[Message], ...] = get_args(Row)
DEFINITIONS = {
    TaskDefinition: Task,
    LrpDefinition: DesiredLrp,
    TaskScheduleDefinition: TaskSchedule,
}
ROOTS: tuple[type[Message], ...] = (
    *(Batch, *ROWS, *DEFINITIONS),
    *(Change, LrpVersion, Transition, StoredLogin, StoredSecret, StoredToken, StoredAuthority),
    User,
    Release,
    Credential,
    GitConnection,
    Database,
    RemovedMachine,
    RecentRequest,
    StoredBackups,
    StoredDeletedData,
    StoredIsolationDefault,
    StoredRouter,
)

#: The fields that are used as keys. Keys cannot be encrypted, because the store sorts by them.
KEYS = {
    "diegod.internal.v1.StoredRouter.node_id",
    "diegod.v1.Task.task_guid",
    "diegod.v1.DesiredLrp.process_guid",
    "diegod.v1.DesiredLrp.domain",
    "diegod.v1.DesiredLrp.virtual_address",
    "diegod.v1.ActualLrp.process_guid",
    "diegod.v1.ActualLrp.instance_guid",
    "diegod.v1.Cell.cell_id",
    "diegod.v1.NetworkNode.cell_id",
    "diegod.v1.Domain.domain",
    "diegod.v1.Lock.name",
    "diegod.v1.App.domain",
    "diegod.v1.App.name",
    "diegod.v1.GitConnection.domain",
    "diegod.v1.GitConnection.app",
    "diegod.v1.Database.domain",
    "diegod.v1.Database.name",
    "diegod.v1.Release.domain",
    "diegod.v1.Release.app",
    "diegod.v1.Setting.key",
    "diegod.v1.Setting.domain",
    "diegod.v1.Setting.cell_id",
    "diegod.v1.TaskSchedule.name",
    "diegod.v1.Volume.name",
    "diegod.v1.RegistryLogin.host",
    "diegod.v1.Secret.domain",
    "diegod.v1.Secret.name",
    "diegod.v1.MachineToken.token_id",
    "diegod.v1.User.name",
    "diegod.v1.Credential.credential_id",
    "diegod.v1.RemovedMachine.node_id",
}
#: Messages in these files that are never stored directly. Either no command carries them yet, or
#: they are encoded in a bytes field that has its own canary.
NEVER_STORED = {
    "diegod.internal.v1.EncodedSteps",  # in DesireSchedule.task_definition
    "diegod.internal.v1.Member",
    "diegod.v1.DomainDefinition",  # a document: its row is a Domain
    "diegod.v1.AllowedAccess",  # a part of that document
    "diegod.v1.VolumeDefinition",  # a document: its row is a Volume
    "diegod.v1.PeerProblem",  # only in the memory of the leader
    "diegod.v1.CellPort",  # only in the service feed
    "diegod.v1.CellPublishedPort",  # only in the service feed
}

_TEXT = (FieldDescriptor.TYPE_STRING, FieldDescriptor.TYPE_BYTES)
_CANARY = re.compile(rb"canary-[0-9]{5}")


def leaves(message: Descriptor, above: tuple[Descriptor, ...] = ()) -> Iterator[Path_]:
    """Yield the path to each string or bytes field. Recursive messages are visited once."""
    for field in message.fields:
        if field.message_type in (message, *above):
            continue
        if field.message_type is not None:
            for path in leaves(field.message_type, (*above, message)):
                yield (field, *path)
        elif field.type in _TEXT:
            yield (field,)


def plant(message: Any, path: Path_, canary: str) -> None:
    """Set the field at the end of a path to a canary, and set nothing else."""
    field, *rest = path
    if field.message_type is None:
        value = canary.encode() if field.type == FieldDescriptor.TYPE_BYTES else canary
        if field.is_repeated:
            getattr(message, field.name).append(value)
        else:
            setattr(message, field.name, value)
    elif field.message_type.GetOptions().map_entry:
        plant_in_map(getattr(message, field.name), tuple(rest), canary)
    elif field.is_repeated:
        plant(getattr(message, field.name).add(), tuple(rest), canary)
    else:
        plant(getattr(message, field.name), tuple(rest), canary)


def plant_in_map(entries: Any, path: Path_, canary: str) -> None:
    field, *rest = path
    key = "key" if field.containing_type.fields_by_name["key"].type in _TEXT else 1
    if field.name == "key":
        value = field.containing_type.fields_by_name["value"]
        if value.message_type is not None:
            entries[canary].SetInParent()
        else:
            entries[canary] = value.default_value
    elif rest:
        plant(entries[key], tuple(rest), canary)
    else:
        entries[key] = canary.encode() if field.type == FieldDescriptor.TYPE_BYTES else canary


@dataclass(frozen=True)
class Planted:
    canary: str
    root: type[Message]
    path: Path_

    @property
    def message(self) -> Any:
        message = self.root()
        plant(message, self.path, self.canary)
        return message


def all_planted() -> list[Planted]:
    paths = [(root, path) for root in ROOTS for path in leaves(root.DESCRIPTOR)]
    return [Planted(f"canary-{n:05d}", *each) for n, each in enumerate(paths)]


PLANTED = all_planted()


def write_log(member: Parts) -> None:
    now = 1000.0
    for number, planted in enumerate(each for each in PLANTED if each.root is Batch):
        proposal = Proposal(number, planted.message.SerializeToString())
        now += 1.0
        member.log.step([], [proposal], [], now)
    member.log.step([], [], [], now + 1.0)


def write_state(member: Parts) -> None:
    with member.environment.begin_write() as transaction:
        writer = StateWriter(member.tables, transaction, history_changes=10**6)
        revision = 10**6
        for planted in PLANTED:
            revision += 1
            if planted.root in ROWS:
                row = planted.message
                write(writer, row, row.provenance, revision)
            elif planted.root in DEFINITIONS:
                row = DEFINITIONS[planted.root]()  # type: ignore[index]
                definition = planted.message.SerializeToString()
                write(writer, row, Provenance(), revision, definition)
            elif planted.root is LrpVersion:
                origin = Provenance(revision=revision)
                lrp = DesiredLrp(process_guid=f"key-{revision}")
                change = RowChange(Change.CREATED, lrp, b"", versions=(planted.message,))
                writer.record([change], origin)
            elif planted.root is StoredLogin:
                stored = planted.message
                stored.login.host = stored.login.host or f"key-{revision}"
                writer.write_records([stored], revision)
            elif planted.root is StoredToken:
                stored = planted.message
                stored.token.token_id = stored.token.token_id or f"key-{revision}"
                writer.write_records([stored], revision)
            elif planted.root is StoredAuthority:
                # all canaries share the single record
                only = writer.authority() or StoredAuthority()
                only.MergeFrom(planted.message)
                writer.write_records([only], revision)
            elif planted.root is StoredBackups:
                merged = stored_backups(writer)
                merged.MergeFrom(planted.message)
                writer.write_records([merged], revision)
            elif planted.root is StoredIsolationDefault:
                writer.write_records([planted.message], revision)
            elif planted.root is StoredSecret:
                stored = planted.message
                secret = stored.versions[0].secret
                secret.name = secret.name or f"key-{revision}"
                writer.write_records([stored], revision)
            elif planted.root is StoredDeletedData:
                stored = planted.message
                stored.data.id = revision
                writer.write_records([stored], revision)
            elif planted.root is Release:
                release = planted.message
                release.number = revision
                writer.write_records([release], revision)
            elif planted.root is Credential:
                credential = planted.message
                credential.credential_id = credential.credential_id or f"key-{revision}"
                writer.write_records([credential], revision)
            elif planted.root is GitConnection:
                connection = planted.message
                connection.app = connection.app or f"key-{revision}"
                writer.write_records([connection], revision)
            elif planted.root in (User, Database):
                user = planted.message
                user.name = user.name or f"key-{revision}"
                writer.write_records([user], revision)
            elif planted.root in (RemovedMachine, StoredRouter):
                removed = planted.message
                removed.node_id = removed.node_id or f"key-{revision}"
                writer.write_records([removed], revision)
            elif planted.root is RecentRequest:
                stored = planted.message.SerializeToString()
                transaction.put(member.tables.requests, number_key(revision), stored)
            elif planted.root is Change:
                key = number_key(revision) + b"\0"
                stored = planted.message.SerializeToString()
                transaction.put(member.tables.changes, key, stored)
            elif planted.root is Transition:
                key = b"t" + number_key(revision)
                stored = planted.message.SerializeToString()
                transaction.put(member.tables.stories, key, stored)
        writer.close(10**6)


def write(
    writer: StateWriter,
    row: Any,
    provenance: Provenance,
    revision: int,
    definition: bytes | None = None,
) -> None:
    """Write a row as a command would. Give it a unique key, unless its key is the canary."""
    for name in ("task_guid", "process_guid", "instance_guid", "cell_id", "domain", "name"):
        is_key = f"{row.DESCRIPTOR.full_name}.{name}" in KEYS
        if is_key and not getattr(row, name):
            setattr(row, name, f"key-{revision}")
    copied = Provenance()
    copied.CopyFrom(provenance)
    copied.revision = revision
    writer.record([RowChange(Change.CREATED, row, definition)], copied)


def found_in(file: Path) -> set[str]:
    return {canary.decode() for canary in _CANARY.findall(file.read_bytes())}


def planted_store(directory: Path, keyring: Keyring) -> tuple[set[str], set[str]]:
    """Write a store, and return the canaries found in its file and in a copy of it."""
    member = parts(directory / "store", now=0.0, keyring=keyring)
    try:
        write_log(member)
        write_state(member)
        (directory / "copy").mkdir()
        member.environment.copy(directory / "copy")
    finally:
        member.environment.close()
    return found_in(directory / "store" / DATA_FILE), found_in(directory / "copy" / DATA_FILE)


@pytest.mark.integration
def test_all_field_values_are_readable_in_an_unencrypted_store_file(tmp_path: Path) -> None:
    everything = {planted.canary for planted in PLANTED}
    assert planted_store(tmp_path, NO_KEYS) == (everything, everything)


@pytest.mark.integration
def test_with_encryption_only_fields_used_as_table_keys_are_readable_in_the_file(
    tmp_path: Path,
) -> None:
    store, copy = planted_store(tmp_path, ring("A"))
    fields = {planted.canary: planted.path[-1].full_name for planted in PLANTED}
    assert {fields[canary] for canary in store} == KEYS
    assert copy == store


@pytest.mark.parametrize("file", [command_pb2, definition_pb2, record_pb2])
def test_plaintext_search_covers_every_stored_message(file: Any) -> None:
    """A new message must be reachable from one of the roots, or be listed in `NEVER_STORED`."""
    reached = {field.containing_type.full_name for each in PLANTED for field in each.path}
    with_text = {
        message.full_name
        for message in file.DESCRIPTOR.message_types_by_name.values()
        if any(field.type in _TEXT for field in message.fields)
    }
    assert with_text - reached <= NEVER_STORED


def test_plaintext_search_covers_every_secret_field() -> None:
    secret = {
        field.full_name
        for file in (command_pb2, definition_pb2, record_pb2)
        for message in file.DESCRIPTOR.message_types_by_name.values()
        if message is not definition_pb2.VolumeDefinition.DESCRIPTOR  # never leaves the client
        for field in message.fields
        if field.GetOptions().Extensions[options_pb2.secret]
    }
    planted = {field.full_name for each in PLANTED for field in each.path}
    assert len(secret) >= 3
    assert secret <= planted
