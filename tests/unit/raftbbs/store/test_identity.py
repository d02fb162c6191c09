"""A store's identity record, which is written once and checked at each start."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from diegod.raftbbs.store.environment import Environment
from diegod.raftbbs.store.identity import StoreIdentity, StoreRefused, Voter, create, load

VOTERS = (Voter("b2", "b2:8889", "b2:8892"), Voter("b1", "b1:8889", "b1:8892"))
IDENTITY = StoreIdentity("c-1", "test", "b1", "s-1", VOTERS)


def test_load_returns_the_identity_that_was_created(tmp_path: Path) -> None:
    create(tmp_path / "store", IDENTITY)
    environment, loaded = load(tmp_path / "store", member_id="b1", cluster_id="c-1")
    environment.close()
    assert loaded == IDENTITY
    assert loaded.peers == ("b2",)
    assert (loaded.epoch, loaded.store_format) == (1, 2)


def test_store_is_created_only_in_an_empty_directory(tmp_path: Path) -> None:
    create(tmp_path, IDENTITY)
    with pytest.raises(StoreRefused, match="is not empty: to prevent data loss"):
        create(tmp_path, replace(IDENTITY, store_id="s-2"))
    environment, loaded = load(tmp_path)
    environment.close()
    assert loaded.store_id == "s-1"


def test_loading_a_directory_without_a_store_fails(tmp_path: Path) -> None:
    with pytest.raises(
        StoreRefused, match=r"is empty\. If this member had a store, check that its disk is mounted"
    ):
        load(tmp_path)
    with pytest.raises(StoreRefused, match=r"does not exist\. If this member had a store"):
        load(tmp_path / "missing")
    (tmp_path / "notes").write_text("mine")
    with pytest.raises(StoreRefused, match="does not contain a BBS store"):
        load(tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == ["notes"]


@pytest.mark.parametrize(
    ("expected", "pattern"),
    [
        ({"member_id": "b2"}, "belongs to the member 'b1', not to 'b2'"),
        ({"cluster_id": "c-2"}, "belongs to the cluster c-1, not to c-2"),
    ],
)
def test_foreign_store_is_rejected_and_closed(
    tmp_path: Path, expected: dict[str, Any], pattern: str
) -> None:
    create(tmp_path, IDENTITY)
    for _ in range(2):
        with pytest.raises(StoreRefused, match=pattern):
            load(tmp_path, **expected)
    load(tmp_path)[0].close()


def test_store_without_an_identity_record_is_rejected(tmp_path: Path) -> None:
    Environment.open(tmp_path, create=True).close()
    with pytest.raises(StoreRefused, match="its creation was interrupted"):
        load(tmp_path)


def test_store_of_a_later_format_is_rejected(tmp_path: Path) -> None:
    create(tmp_path, IDENTITY)
    environment = Environment.open(tmp_path)
    meta = environment.table("meta")
    record = json.dumps({"store_format": 3, "shape": "unknown"}).encode()
    with environment.begin_write() as transaction:
        transaction.put(meta, b"birth", record)
    environment.close()
    with pytest.raises(StoreRefused, match="has format 3, but this version reads format 2"):
        load(tmp_path)


@pytest.mark.parametrize(
    ("fields", "pattern"),
    [
        ({"member_id": "b3"}, "include 'b3'"),
        ({"voters": (*VOTERS, VOTERS[0])}, "must be unique"),
        ({"cluster_id": ""}, "needs a cluster ID"),
        ({"store_id": ""}, "needs a cluster ID and a store ID"),
    ],
)
def test_invalid_identity_is_rejected(fields: dict[str, Any], pattern: str) -> None:
    with pytest.raises(ValueError, match=pattern):
        replace(IDENTITY, **fields)


def test_identity_of_a_joining_member_keeps_its_learners_and_member_list_revision(
    tmp_path: Path,
) -> None:
    learner = Voter("b3", "b3:8889", "b3:8892", "s-3")
    voters = (Voter("b1", "b1:8889", "b1:8892", "s-1"),)
    joiner = StoreIdentity(
        "c-1", "test", "b3", "s-3", voters, learners=(learner,), members_revision=7
    )
    create(tmp_path / "store", joiner)
    environment, loaded = load(tmp_path / "store")
    environment.close()
    assert loaded == joiner
