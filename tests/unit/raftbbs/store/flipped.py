"""Starts a member on damaged copies of its store, and prints the result of each start.

This is a separate process, because a damaged store may crash the process that opens it. The first
line on stdin is the directory of the intact store. Each further line is a flip, `OFFSET MASK`. For
each flip it prints one line of JSON: the error, or a digest of everything that the member serves.
The store is opened as in a real role, but without the network.
"""

import hashlib
import json
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from google.protobuf.message import Message

from diegod.raftbbs.raft.api import Fatal
from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.replica import Replica
from diegod.raftbbs.store.environment import DATA_FILE, Environment, StoreFailed
from diegod.raftbbs.store.identity import StoreIdentity, StoreRefused
from diegod.raftbbs.store.opening import open_verified
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.specs.json_form import json_form
from diegod.v1.record_pb2 import Cell, Domain, Lock
from diegod.world.ids import SeededIds

STEPS_MAX = 12


def main() -> None:
    pristine = Path(sys.stdin.readline().strip())
    with TemporaryDirectory(dir=pristine.parent) as scratch:
        for line in sys.stdin:
            offset, mask = map(int, line.split())
            print(json.dumps(_start(pristine, Path(scratch) / "store", offset, mask)), flush=True)


def _start(pristine: Path, directory: Path, offset: int, mask: int) -> dict[str, str]:
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(pristine, directory)
    with (directory / DATA_FILE).open("r+b") as file:
        file.seek(offset)
        [byte] = file.read(1)
        file.seek(offset)
        file.write(bytes([byte ^ mask]))
    try:
        environment, store_identity = open_verified(directory, member_id="m1")
    except (StoreRefused, StoreFailed) as error:
        return {"refused": str(error)}
    try:
        return {"answers": _digest_answers(environment, store_identity)}
    except Fatal as error:
        return {"refused": str(error)}
    finally:
        environment.close()


def _digest_answers(environment: Environment, store_identity: StoreIdentity) -> str:
    """Return a digest of everything that the member serves once it is the leader."""
    tables = Tables.open(environment)
    replica = Replica(tables)
    engine = Engine(
        environment, store_identity, replica.apply_entry, SeededIds(1), 0.0, state=replica
    )
    for step in range(STEPS_MAX):
        engine.step([], [], [], step / 10)
    digest = hashlib.blake2b(repr(engine.leadership()).encode())
    with environment.begin_read() as transaction:
        for answer in _read_everything(StateView(tables, transaction)):
            digest.update(json.dumps(answer, sort_keys=True).encode())
    engine.close()
    return digest.hexdigest()


def _read_everything(state: StateView) -> Iterator[object]:
    """Yield each row (by scan and by name) with its related data, the counters and the history."""
    tables, transaction = state.tables, state.transaction
    yield repr(state.counters())
    for _, task in tables.tasks.scan(transaction):
        definition = state.task_definition(task.task_guid) or b""
        yield [json_form(task), _form(state.task(task.task_guid)), definition.hex()]
    for _, lrp in tables.desired_lrps.scan(transaction):
        guid = lrp.process_guid
        definition = state.lrp_definition(guid, lrp.definition_revision) or b""
        yield [json_form(lrp), _form(state.desired_lrp(guid)), definition.hex()]
        yield [json_form(instance) for instance in state.instances(guid)]
    for _, instance in tables.actual_lrps.scan(transaction):
        yield [json_form(instance), _form(state.actual_lrp(instance.instance_guid))]
    for rows in (tables.of(Cell), tables.of(Domain), tables.of(Lock)):
        yield [json_form(row) for row in rows.scan(transaction)]
    yield [json_form(change) for change in state.changes_after(0)]


def _form(row: Message | None) -> object:
    return None if row is None else json_form(row)


if __name__ == "__main__":
    main()
