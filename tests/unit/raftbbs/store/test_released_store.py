"""The store that each release wrote is opened by this version, with everything in it."""

import gzip
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.replica import Replica
from diegod.raftbbs.store.environment import DATA_FILE, Environment
from diegod.raftbbs.store.identity import read
from diegod.raftbbs.store.opening import open_verified
from diegod.raftbbs.store.tables import Tables
from diegod.world.ids import SeededIds
from tests.unit.raftbbs.store.released_store import told

RELEASES = Path(__file__).parents[3] / "releases"
_FIRST_KINDS = {
    *("counters", "task", "schedule", "lrp", "instance", "cell", "domain", "lock", "members"),
    "tombstone",
}
KINDS = {
    "format-2": _FIRST_KINDS,
    "format-3": _FIRST_KINDS | {"volume", "secret", "login", "user", "imported_image"},
}
STATES = {
    "format-2": {"PENDING", "RUNNING", "COMPLETED", "RESOLVING"},
    "format-3": {"PENDING", "RUNNING", "COMPLETED"},
}


@pytest.fixture(params=sorted(KINDS))
def release(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def environment(tmp_path: Path, release: str) -> Iterator[Environment]:
    packed = (RELEASES / release / "data.mdb.gz").read_bytes()
    (tmp_path / DATA_FILE).write_bytes(gzip.decompress(packed))
    environment, _ = open_verified(tmp_path, member_id="bbs-1")
    yield environment
    environment.close()


def _kept(release: str) -> list[dict[str, Any]]:
    """What that release said of it."""
    text = gzip.decompress((RELEASES / release / "told.jsonl.gz").read_bytes()).decode()
    return [json.loads(line) for line in text.splitlines()]


def _known(now: Any, said: Any) -> Any:
    """As far as that release knew the fields; what came later is left out."""
    if isinstance(said, dict) and isinstance(now, dict):
        return {name: _known(now.get(name), value) for name, value in said.items()}
    if isinstance(said, list) and isinstance(now, list) and len(now) == len(said):
        return [_known(one, other) for one, other in zip(now, said, strict=True)]
    return now


def test_everything_is_what_the_release_said_it_is(environment: Environment, release: str) -> None:
    said, tables = _kept(release), Tables.open(environment)
    with environment.begin_read() as transaction:
        now = list(told(tables, transaction))
    assert {line["kind"] for line in said} == KINDS[release]
    states = {line["row"].get("state", "PENDING") for line in said if line["kind"] == "task"}
    assert states >= STATES[release]
    assert len(now) == len(said)
    for one, other in zip(now, said, strict=True):
        assert _known(one, other) == other


def test_the_member_goes_on_with_its_log_and_its_vote(environment: Environment) -> None:
    tables = Tables.open(environment)
    replica = Replica(tables)
    engine = Engine(environment, read(environment), replica.apply_entry, SeededIds(1), 0.0)
    known = engine.leadership()
    assert known.term > 0
    assert known.applied_index == known.log_last > 0
    engine.close()
