"""This version opens the store of each release, and reads all its data.

The stores of formats 4 and 5 have the app `store` in the domain `shop`, with two successful
releases and a failed one. Only its LRPs have its volume, its allow-list and its update order.
The store of format 7 has a database of each engine, a removed one, and an app with bindings.
"""

import gzip
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.replica import Replica
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.environment import DATA_FILE, Environment
from diegod.raftbbs.store.identity import load, read
from diegod.raftbbs.store.opening import open_verified
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.raftbbs.store.verification import verify
from diegod.world.ids import SeededIds
from tests.unit.raftbbs import bbs as member
from tests.unit.raftbbs.store.released_store import dump_store

RELEASES = Path(__file__).parents[3] / "releases"
_FIRST_KINDS = {
    *("counters", "task", "schedule", "lrp", "instance", "cell", "domain", "lock", "members"),
    "tombstone",
}
_FORMAT_4_KINDS = _FIRST_KINDS | {
    *("volume", "secret", "user", "imported_image", "app", "release", "setting", "router"),
    *("network_node", "credential"),
}
KINDS = {
    "format-2": _FIRST_KINDS,
    "format-3": _FIRST_KINDS | {"volume", "secret", "login", "user", "imported_image"},
    "format-4": _FORMAT_4_KINDS,
    "format-5": _FORMAT_4_KINDS,
    "format-6": _FORMAT_4_KINDS,
    "format-7": _FORMAT_4_KINDS | {"database"},
}
STATES = {
    "format-2": {"PENDING", "RUNNING", "COMPLETED", "RESOLVING"},
    "format-3": {"PENDING", "RUNNING", "COMPLETED"},
    "format-4": {"PENDING", "RUNNING", "COMPLETED"},
    "format-5": {"PENDING", "RUNNING", "COMPLETED"},
    "format-6": {"PENDING", "COMPLETED"},
    "format-7": {"PENDING", "COMPLETED"},
}


@pytest.fixture(params=sorted(KINDS))
def release(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def environment(tmp_path: Path, release: str) -> Iterator[Environment]:
    unpack(release, tmp_path)
    environment, _ = load(tmp_path, member_id="bbs-1")
    verify(environment)
    yield environment
    environment.close()


def unpack(release: str, directory: Path) -> None:
    packed = (RELEASES / release / "data.mdb.gz").read_bytes()
    (directory / DATA_FILE).write_bytes(gzip.decompress(packed))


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


@pytest.mark.parametrize("release", sorted(KINDS)[1:])  # the store of format 2 has two members
async def test_member_upgrades_the_store_and_retains_its_records(tmp_path, monkeypatch, release):
    monkeypatch.setattr(member, "MEMBER", "bbs-1")
    unpack(release, tmp_path)
    open_verified(tmp_path)[0].close()
    async with member.running(tmp_path) as bbs:
        environment = bbs.member.environment
        verify(environment)
        tables = Tables.open(environment)
        with environment.begin_read() as transaction:
            assert StateView(tables, transaction).cluster_format() == CLUSTER_FORMAT
            now = list(dump_store(tables, transaction))
    for kind in ("app", "release", "schedule", "database"):
        dumped = [line for line in _read_dump(release) if line["kind"] == kind]
        assert _known_fields([line for line in now if line["kind"] == kind], dumped) == dumped


def test_every_earlier_format_has_a_store() -> None:
    assert set(KINDS) >= {f"format-{each}" for each in range(2, CLUSTER_FORMAT)}
