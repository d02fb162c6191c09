"""This version opens the store of each release, and reads all its data."""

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
from tests.unit.raftbbs.store.released_store import dump_store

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


def _read_dump(release: str) -> list[dict[str, Any]]:
    """Return the dump that the release wrote of its own store."""
    text = gzip.decompress((RELEASES / release / "told.jsonl.gz").read_bytes()).decode()
    return [json.loads(line) for line in text.splitlines()]


def _known_fields(now: Any, dumped: Any) -> Any:
    """Return `now` without the fields that the release's dump does not have."""
    if isinstance(dumped, dict) and isinstance(now, dict):
        return {name: _known_fields(now.get(name), value) for name, value in dumped.items()}
    if isinstance(dumped, list) and isinstance(now, list) and len(now) == len(dumped):
        return [_known_fields(one, other) for one, other in zip(now, dumped, strict=True)]
    return now


def test_store_of_an_earlier_release_has_the_same_contents_as_its_dump(
    environment: Environment, release: str
) -> None:
    dumped, tables = _read_dump(release), Tables.open(environment)
    with environment.begin_read() as transaction:
        now = list(dump_store(tables, transaction))
    assert {line["kind"] for line in dumped} == KINDS[release]
    states = {line["row"].get("state", "PENDING") for line in dumped if line["kind"] == "task"}
    assert states >= STATES[release]
    assert len(now) == len(dumped)
    for one, other in zip(now, dumped, strict=True):
        assert _known_fields(one, other) == other


def test_member_resumes_with_the_log_and_term_of_an_earlier_releases_store(
    environment: Environment,
) -> None:
    tables = Tables.open(environment)
    replica = Replica(tables)
    engine = Engine(environment, read(environment), replica.apply_entry, SeededIds(1), 0.0)
    known = engine.leadership()
    assert known.term > 0
    assert known.applied_index == known.log_last > 0
    engine.close()
