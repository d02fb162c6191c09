"""Dumps a store's contents as JSON, to check that later releases read the same data.

Each release in `tests/releases` ran this on its own store, to write its `told.jsonl.gz`.
"""

from collections.abc import Iterator
from typing import Any

from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message

from diegod.internal.v1.command_pb2 import StoredLogin, StoredRouter, StoredSecret
from diegod.raftbbs.store.environment import ReadTransaction
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.v1.app_pb2 import Release
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import App, Cell, Domain, Lock, NetworkNode, Setting, Volume
from diegod.v1.user_pb2 import Credential, User

Line = dict[str, Any]


def dump_store(tables: Tables, transaction: ReadTransaction) -> Iterator[Line]:
    """Yield one line for each record: its kind, its row, and its related data."""
    state = StateView(tables, transaction)
    counters = state.counters()
    yield {"kind": "counters", "revision": counters.revision, "at_ns": counters.at_ns}
    for _, task in tables.tasks.scan(transaction):
        definition = TaskDefinition.FromString(state.task_definition(task.task_guid) or b"")
        yield _line("task", task, definition=_form(definition), story=_story(state, task))
    for schedule in tables.task_schedules.scan(transaction):
        name = schedule.name
        own = TaskScheduleDefinition.FromString(state.schedule_definition(name) or b"")
        of_tasks = TaskDefinition.FromString(state.schedule_task_definition(name) or b"")
        yield _line("schedule", schedule, definition=_form(own), task_definition=_form(of_tasks))
    for _, desired in tables.desired_lrps.scan(transaction):
        guid = desired.process_guid
        versions = state.lrp_versions(guid)
        revisions = {desired.definition_revision, *(each.definition_revision for each in versions)}
        kept = {str(each): state.lrp_definition(guid, each) for each in sorted(revisions)}
        yield _line(
            "lrp",
            desired,
            definitions={
                each: _form(LrpDefinition.FromString(encoded))
                for each, encoded in kept.items()
                if encoded is not None
            },
            versions=[_form(version) for version in versions],
            story=_story(state, desired),
        )
    for _, instance in tables.actual_lrps.scan(transaction):
        yield _line("instance", instance, story=_story(state, instance))
    for kind, rows in (
        ("cell", tables.of(Cell)),
        ("domain", tables.of(Domain)),
        ("lock", tables.of(Lock)),
    ):
        for row in rows.scan(transaction):
            yield _line(kind, row)
    for kind, records in (
        ("volume", tables.of(Volume)),
        ("secret", tables.of(StoredSecret)),
        ("login", tables.of(StoredLogin)),
        ("user", tables.of(User)),
        ("imported_image", tables.of(ImportedImage)),
        ("app", tables.of(App)),
        ("release", tables.of(Release)),
        ("setting", tables.of(Setting)),
        ("router", tables.of(StoredRouter)),
        ("network_node", tables.of(NetworkNode)),
        ("credential", tables.of(Credential)),
        ("database", tables.of(Database)),
    ):
        for record in records.scan(transaction):
            yield _line(kind, record)
    yield _line("members", state.members())
    for guid, _ in transaction.scan(tables.tombstones):
        yield {"kind": "tombstone", "guid": guid.decode(), "end_ns": state.tombstone(guid.decode())}


def _line(kind: str, row: Message, **more: Any) -> Line:
    return {"kind": kind, "row": _form(row), **more}


def _form(message: Message) -> Line:
    return MessageToDict(message, preserving_proto_field_name=True)


def _story(state: StateView, row: Any) -> list[Line]:
    return [_form(each) for each in state.story(row)]
