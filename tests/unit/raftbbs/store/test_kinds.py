"""A record kind needs only one declaration, and every kind in the protos has one."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, get_args

import pytest
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.wrappers_pb2 import StringValue

from diegod.internal.v1 import command_pb2 as c
from diegod.models.cluster.epochs import epoch_of
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core import kinds
from diegod.raftbbs.core.decision import Decision, Record, RecordsKept, Row, RowChange
from diegod.raftbbs.core.kinds import KINDS, WATCHED_KINDS
from diegod.raftbbs.core.record_kind import USER, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.core.view import CommandContext, View
from diegod.raftbbs.store import tables
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.raftbbs.store.state import StateWriter
from diegod.raftbbs.store.verification import RowsDamaged, verify
from diegod.v1.record_pb2 import Change, Provenance
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

PLAIN_KINDS = [kind for kind in KINDS if not kind.indexed]


def _name(kind: RecordKind[Any]) -> str:
    return kind.name


@pytest.fixture
def board(tmp_path: Path) -> Iterator[ReplicaBoard]:
    opened = ReplicaBoard.open(tmp_path)
    yield opened
    opened.environment.close()


def _restore(board: ReplicaBoard) -> None:
    identity = StoreIdentity("cluster", "prod", "m1", "s2", (Voter("m1", "", ""),), epoch=2)
    begin_epoch(board.environment, identity, RESTORED, 0, finish_log=False)


def _copy_under_another_key(board: ReplicaBoard, message: type[Any]) -> None:
    table = board.tables.of(message).rows
    with board.environment.begin_write() as transaction:
        [(_, stored)] = transaction.scan(table)
        transaction.put(table, b"another", stored)


# The declarations match the protos.


@pytest.mark.parametrize("carrier", [Change, c.Outcome])
def test_change_and_outcome_messages_have_one_field_per_watched_record_kind(carrier: Any) -> None:
    fields = carrier.DESCRIPTOR.oneofs_by_name["row"].fields
    declared = {kind.name: kind.message.DESCRIPTOR for kind in WATCHED_KINDS}
    assert {field.name: field.message_type for field in fields} == declared


def test_each_stored_message_is_a_declared_record_kind_or_a_field_of_one() -> None:
    declared = [kind.message.DESCRIPTOR for kind in KINDS]
    parts = [field.message_type for each in declared for field in each.fields]
    messages = c.DESCRIPTOR.message_types_by_name.values()
    stored = {each for each in messages if each.name.startswith("Stored")}
    assert stored <= {*declared, *parts}


def test_row_and_record_type_aliases_list_every_record_kind() -> None:
    assert set(get_args(Row)) == {kind.message for kind in WATCHED_KINDS}
    assert set(get_args(Record)) == {kind.message for kind in KINDS if not kind.watched}


def test_record_kinds_have_unique_names_messages_and_commands() -> None:
    declared = Counter(
        each for kind in KINDS for each in (("table", kind.name), kind.message, *kind.commands)
    )
    assert [each for each, count in declared.items() if count > 1] == []


def test_no_two_record_kinds_share_a_table(board: ReplicaBoard) -> None:
    others = [each for name, each in vars(board.tables).items() if name != "plain"]
    parts = [
        part
        for each in others
        for part in (each, getattr(each, "rows", None), getattr(each, "numbers", None))
    ]
    assert [kind.name for kind in PLAIN_KINDS if board.tables.of(kind.message).rows in parts] == []


@pytest.mark.parametrize("kind", KINDS, ids=_name)
def test_each_declared_key_field_exists_as_a_string_field_of_a_command(
    kind: RecordKind[Any],
) -> None:
    """A misspelled field would otherwise never be checked."""
    bodies = [c.Command.DESCRIPTOR.fields_by_name[name].message_type for name in kind.commands]
    found = set()
    for field in (field for body in bodies for field in body.fields):
        inner = field.message_type.fields if field.message_type else ()
        paths = {field.name: field, **{f"{field.name}.{each.name}": each for each in inner}}
        found |= {path for path, each in paths.items() if each.type == FieldDescriptor.TYPE_STRING}
    assert set(kind.key_fields) <= found


def test_on_new_epoch_hook_is_rejected_for_an_unwatched_record_kind() -> None:
    with pytest.raises(ValueError, match="watched=True"):
        replace(NOTES, on_new_epoch=lambda *_: Carried.DROPPED)


# Every declared kind is stored, verified and restored.


def _fill(message: Any, depth: int = 3) -> Any:
    """Set every string to "x", so that the record has a key whichever fields it comes from."""
    for field in message.DESCRIPTOR.fields:
        if field.type == FieldDescriptor.TYPE_STRING and not field.is_repeated:
            setattr(message, field.name, "x")
        elif field.message_type and not field.message_type.GetOptions().map_entry and depth:
            inner = getattr(message, field.name)
            _fill(inner.add() if field.is_repeated else inner, depth - 1)
    return message


def _store_one(board: ReplicaBoard, kind: RecordKind[Any]) -> Any:
    record = _fill(kind.message())
    with board.environment.begin_write() as transaction:
        writer = StateWriter(board.tables, transaction, history_changes=10)
        if kind.watched:
            writer.record([RowChange(Change.CREATED, record)], Provenance(revision=1))
        else:
            writer.write_records([record], 1)
        writer.close(10)
    return record


@pytest.mark.parametrize("kind", PLAIN_KINDS, ids=_name)
def test_verification_detects_a_record_of_any_kind_under_the_wrong_key(
    board: ReplicaBoard, kind: RecordKind[Any]
) -> None:
    _store_one(board, kind)
    verify(board.environment)
    _copy_under_another_key(board, kind.message)
    with pytest.raises(RowsDamaged, match=f"table {kind.name} "):
        verify(board.environment)


@pytest.mark.parametrize("kind", PLAIN_KINDS, ids=_name)
def test_records_of_every_kind_survive_into_a_new_epoch(
    board: ReplicaBoard, kind: RecordKind[Any]
) -> None:
    record = _store_one(board, kind)
    _restore(board)
    carried = board.state().get(kind.message, kind.key(record))
    assert carried is not None
    if kind.watched:
        assert epoch_of(carried.provenance.revision) == 2
    else:
        assert carried == record


# A new kind needs only its declaration. It borrows a command, because the protos are generated.


def _save_note(view: View, command: c.SaveUser, context: CommandContext) -> Decision:
    note: Any = StringValue(value=command.name)
    return RecordsKept((note,), context.revision)


NOTES = RecordKind(
    name="note",
    message=StringValue,
    key=lambda note: note.value,
    key_fields=("name",),
    commands={"save_user": CommandRule(USER, _save_note)},
)


def test_a_new_kind_is_stored_verified_and_restored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tables, "KINDS", (*KINDS, NOTES))
    monkeypatch.setitem(kinds.KIND_OF, StringValue, NOTES)  # type: ignore[arg-type]
    monkeypatch.setitem(kinds.RULES, "save_user", NOTES.commands["save_user"])
    board = ReplicaBoard.open(tmp_path)

    assert not board.say("user/ann", save_user=c.SaveUser(name="hello")).reason
    assert board.state().get(StringValue, "hello") == StringValue(value="hello")
    verify(board.environment)

    _restore(board)
    assert list(board.state().scan(StringValue)) == [StringValue(value="hello")]

    _copy_under_another_key(board, StringValue)
    with pytest.raises(RowsDamaged, match="table note "):
        verify(board.environment)
