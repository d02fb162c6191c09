"""Creating, verifying and installing snapshots, with crashes at any point. Covers flaw F13."""

import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from pysyncobj import SyncObjConf

from diegod.raftbbs.raft import snapshot
from diegod.raftbbs.raft.journal import LOG_TABLE, HardState, read_hard_state
from diegod.raftbbs.raft.snapshot import (
    SnapshotRejected,
    StoreSnapshot,
    create,
    digest_of,
    install,
    prepare,
)
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.environment import DATA_FILE, Environment
from diegod.raftbbs.store.identity import META_TABLE, StoreIdentity, Voter
from tests.sim.raft.member import MAP_SIZE, disks
from tests.unit.raftbbs.raft.raw_library import SUCCESS, RawMember, raw_cluster


class Stores:
    """Two members' stores, one ahead of the other, and the directory for an incoming snapshot."""

    def __init__(self, directory: Path, cluster_id: str = "cluster") -> None:
        voters = tuple(Voter(each, "", "") for each in "AB")
        for who, cluster in (("A", cluster_id), ("B", "cluster")):
            store_identity = StoreIdentity(cluster, "lab", who, f"store-{who}", voters)
            identity.create(directory / who, store_identity, durable=False)
        self.directory = directory
        self.ahead, self.behind = self.open("A"), self.open("B")
        self.incoming = directory / "B" / "incoming"

    def open(self, who: str) -> Environment:
        return identity.load(self.directory / who, durable=False, map_size=MAP_SIZE)[0]

    def close(self) -> None:
        self.ahead.close()
        self.behind.close()


def _write(environment: Environment, state: HardState, marker: bytes) -> None:
    tables = [environment.table(name) for name in (META_TABLE, LOG_TABLE, "state")]
    with environment.begin_write() as transaction:
        snapshot.write_hard_state(transaction, tables[0], state)
        for index in range(1, state.applied_index + 3):
            transaction.put(tables[1], index.to_bytes(8, "big"), _entry(index))
        transaction.put(tables[2], b"state", marker)


def _entry(index: int) -> bytes:
    from diegod.raftbbs.raft.journal import _encode_entry

    return _encode_entry(b"\0%d" % index, index, 1)


@pytest.fixture
def stores() -> Iterator[Stores]:
    with disks() as directory:
        stores = Stores(directory)
        _write(stores.ahead, HardState(3, "A", 50, 50), b"new")
        _write(stores.behind, HardState(7, "B", 5, 5), b"old")
        yield stores
        stores.close()


def test_snapshot_of_another_cluster_is_rejected() -> None:
    with disks() as directory:
        stores = Stores(directory, cluster_id="another")
        _write(stores.ahead, HardState(3, "A", 50, 50), b"new")
        copy = create(stores.ahead, stores.incoming)
        with pytest.raises(SnapshotRejected, match="it belongs to the cluster 'another'"):
            prepare(stores.behind, copy, stores.incoming)
        stores.close()


@pytest.mark.parametrize(
    ("offered", "error"),
    [
        (lambda copy: StoreSnapshot(51, 1, copy.size, copy.digest), "ends with entry"),
        (lambda copy: StoreSnapshot(50, 2, copy.size, copy.digest), "ends with entry"),
        (lambda copy: StoreSnapshot(50, 1, copy.size + 1, copy.digest), "offered digest"),
        (lambda copy: StoreSnapshot(50, 1, copy.size, b"x" * 32), "offered digest"),
    ],
    ids=["another index", "another term", "another size", "offered digest"],
)
def test_snapshot_that_differs_from_its_offer_is_rejected(
    stores: Stores, offered: Callable[[StoreSnapshot], StoreSnapshot], error: str
) -> None:
    copy = create(stores.ahead, stores.incoming)
    with pytest.raises(SnapshotRejected, match=error):
        prepare(stores.behind, offered(copy), stores.incoming)


def test_snapshot_that_is_not_an_lmdb_file_is_rejected(stores: Stores) -> None:
    stores.incoming.mkdir()
    data = stores.incoming / DATA_FILE
    data.write_bytes(b"no store" * 4096)
    offered = StoreSnapshot(50, 1, data.stat().st_size, digest_of(data))
    with pytest.raises(SnapshotRejected, match="it cannot be read"):
        prepare(stores.behind, offered, stores.incoming)


def test_snapshot_is_consistent_during_concurrent_writes(stores: Stores) -> None:
    """The snapshot contains exactly the state at the last index that it reports."""
    stop = threading.Event()

    def keep_writing() -> None:
        index = 50
        while not stop.is_set():
            index += 1
            _write(stores.ahead, HardState(3, "A", index, index), b"%d" % index)

    stores.ahead.table("state")
    writer = threading.Thread(target=keep_writing)
    writer.start()
    try:
        copies = [create(stores.ahead, stores.incoming) for _ in range(20)]
    finally:
        stop.set()
        writer.join()
    prepare(stores.behind, copies[-1], stores.incoming)
    install(stores.behind, HardState(7, "B", 5, 5), copies[-1], stores.incoming)
    stores.behind.close()
    stores.behind = stores.open("B")
    state, marker, _, _ = _describe(stores.behind)
    assert copies[0].index < copies[-1].index
    assert state == HardState(7, "B", copies[-1].index, copies[-1].index)
    assert marker == b"%d" % copies[-1].index


# A crash at any moment.


class Dead(Exception):  # noqa: N818 - named for the event
    """A simulated process crash."""


def _die(*args: object, **more: object) -> None:
    raise Dead


def _describe(environment: Environment) -> tuple[HardState | None, bytes | None, str, int]:
    store_identity = identity.read(environment)
    meta, log, state = (environment.table(name) for name in (META_TABLE, LOG_TABLE, "state"))
    with environment.begin_read() as transaction:
        return (
            read_hard_state(transaction, meta),
            transaction.get(state, b"state"),
            store_identity.store_id,
            transaction.count(log),
        )


OLD = (HardState(7, "B", 5, 5), b"old", "store-B", 7)
NEW = (HardState(7, "B", 50, 50), b"new", "store-B", 1)


@pytest.mark.parametrize(
    ("point", "expected"),
    [
        ("digest_of", OLD),
        ("_read_last_applied", OLD),
        ("keep_only", OLD),
        ("write_hard_state", OLD),
        ("commit", OLD),
        ("replace", OLD),
        ("after the rename", NEW),
        ("nowhere", NEW),
    ],
)
def test_crash_during_snapshot_install_leaves_the_old_store_or_the_new_one(
    stores: Stores, monkeypatch: pytest.MonkeyPatch, point: str, expected: object
) -> None:
    """F13: a crash never leaves a mix of the old store and the new store."""
    copy = create(stores.ahead, stores.incoming)
    with monkeypatch.context() as patch:
        if point == "commit":
            stores.behind.before_commit = _die  # `install` copies this hook to the staged store
        elif point == "replace":
            patch.setattr(snapshot.os, "replace", _die)
        elif point == "after the rename":
            stores.behind.durable = True
            patch.setattr(snapshot, "sync_directory", _die)
        elif point != "nowhere":
            patch.setattr(snapshot, point, _die)
        try:
            prepare(stores.behind, copy, stores.incoming)
            install(stores.behind, HardState(7, "B", 5, 5), copy, stores.incoming)
            died = False
        except Dead:
            died = True
    assert died == (point != "nowhere")
    stores.behind.close()
    stores.behind = stores.open("B")
    assert _describe(stores.behind) == expected


def test_unpatched_pysyncobj_loses_its_log_in_a_crash_after_writing_a_snapshot(
    tmp_path: Path,
) -> None:
    """F13: the entries acknowledged since the dump started are lost."""

    class Durable(RawMember):
        def __init__(self, cluster: Any, me: str, others: list[str], conf: Any) -> None:
            own = SyncObjConf(
                autoTick=False,
                useFork=False,
                journalFile=str(tmp_path / f"{me}.journal"),
                fullDumpFile=str(tmp_path / f"{me}.dump"),
            )
            super().__init__(cluster, me, others, own)

    with raw_cluster(member=Durable) as raw:
        raw.elect("A", "BC")
        raw.settle("ABC")
        raw["A"].put(b"old")
        raw.settle("ABC")
        b = raw["B"]
        entries = [b.get("raftLog")[b.raftLastApplied - each] for each in (1, 2)]
        b.get("serializer").serialize(({}, *entries, set()), entries[1][1])  # B crashes after this
        acknowledged: list[int] = []
        raw["A"].put(b"new", lambda result, why: acknowledged.append(why))
        for _ in range(4):
            raw.tick("A")
            raw.pump("A", "B")
            raw.pump("B", "A")
        assert acknowledged == [SUCCESS]
        assert b.get("raftLog")[-1][0] == b"\0new"
        b.get("raftLog").flush()
        again = Durable(raw, "B", ["A", "C"], None)
        again.set("raftElectionDeadline", raw.now + 1e9)
        again.doTick(0)
        assert b"\0new" not in [entry[0] for entry in again.get("raftLog")[:]]
