"""Snapshot downloads: chunk requests, rejections, lost connections and crashes. Covers flaw F16."""

import os

import pytest

from diegod.internal.v1.raft_pb2 import RaftFrame, SnapshotChunk
from diegod.raftbbs.raft import snapshot, snapshot_download
from diegod.raftbbs.raft.snapshot import (
    StoreSnapshot,
)
from diegod.raftbbs.raft.snapshot_upload import SnapshotUpload
from diegod.raftbbs.store.environment import DATA_FILE
from tests.unit.raftbbs.raft.behind import SMALL, WRITTEN, DeferredBackground
from tests.unit.raftbbs.raft.lab import Lab, lab


def test_chunk_requests_stay_within_the_in_flight_limit(lagging: Lab) -> None:
    lagging.join("C")
    most = 0
    for _ in range(60):
        lagging.step("A", seconds=0.1)
        lagging.pump("A", "C")
        if "C" in lagging.replaced:
            break
        lagging._step_or_restart("C")
        most = max(most, lagging.kinds("C", "A").count("snapshot_request"))
        lagging.pump("C", "A")
    assert most == 2
    assert lagging.replaced == ["C"]


def _fetched(cluster: Lab) -> int:
    transfer = cluster["C"]._download._transfer
    return 0 if transfer is None else transfer.received


def _fetch_some(cluster: Lab) -> int:
    for _ in range(40):
        cluster.settle(rounds=1)
        if fetched := _fetched(cluster):
            return fetched
    raise AssertionError("nothing was fetched")


@pytest.mark.parametrize("restart", [False, True], ids=["a lost connection", "a restart"])
def test_interrupted_download_resumes_at_its_offset(lagging: Lab, restart: bool) -> None:
    lagging.join("C")
    fetched = _fetch_some(lagging)
    if restart:
        lagging.crash("C")
        lagging.start("C")
    else:
        lagging.isolate("C")
        lagging.join("C")
    lagging.settle(rounds=60)
    assert any(f"from byte {fetched}" in notice for notice in lagging.notices)
    assert lagging.replaced == ["C"]
    assert lagging.applied("C") == WRITTEN


def test_lost_chunks_are_requested_again(lagging: Lab) -> None:
    lagging.join("C")
    _fetch_some(lagging)
    for _ in range(2):
        lagging.step("A", seconds=0.1)
        while lagging.queues["A", "C"]:
            frame = lagging.queues["A", "C"].popleft()
            if frame.WhichOneof("frame") != "snapshot_chunk":
                lagging.members["C"].inbox.append(("A", frame))
        lagging.step("C")
        lagging.pump("C", "A")
    lagging.queues["A", "C"].clear()
    stuck = _fetched(lagging)
    lagging.settle(rounds=10)
    assert _fetched(lagging) == stuck
    lagging.settle(rounds=100)
    assert lagging.replaced == ["C"]


def test_download_restarts_from_a_new_leader(lagging: Lab) -> None:
    lagging.join("C")
    _fetch_some(lagging)
    lagging.crash("A")
    lagging.elect("B", "C")
    lagging.settle(rounds=60)
    assert lagging.replaced == ["C"]
    assert lagging.applied("C") == WRITTEN


def test_full_disk_aborts_the_download_but_not_the_member(
    lagging: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*args: object) -> int:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(snapshot_download.os, "pwrite", fail)
        lagging.join("C")
        lagging.settle()
    assert any("No space left" in notice for notice in lagging.notices)
    assert not list(lagging["C"]._download.directory.iterdir())
    lagging.settle(rounds=120)
    assert lagging.replaced == ["C"]


def test_snapshot_with_a_wrong_digest_is_rejected(lagging: Lab) -> None:
    """F16, F6: the snapshot is neither installed nor acknowledged."""
    lagging.join("C")
    spoiled = False
    for _ in range(30):
        lagging.step("A", seconds=0.1)
        for frame in lagging.queues["A", "C"]:
            if frame.WhichOneof("frame") == "snapshot_chunk" and not spoiled:
                frame.snapshot_chunk.data = bytes(len(frame.snapshot_chunk.data))
                spoiled = True
        lagging.pump("A", "C")
        lagging.step("C")
        lagging.pump("C", "A")
    assert any("does not match the offered digest" in notice for notice in lagging.notices)
    assert lagging.replaced == lagging.applied("C") == []
    assert lagging["A"]._library.match_index("C") <= 2
    lagging.settle(rounds=120)
    assert lagging.applied("C") == WRITTEN


def test_chunk_past_the_end_of_the_snapshot_is_rejected(lagging: Lab) -> None:
    lagging.join("C")
    _fetch_some(lagging)
    transfer = lagging["C"]._download._transfer
    assert transfer is not None
    transfer.snapshot = StoreSnapshot(99, 1, transfer.received + 1, transfer.snapshot.digest)
    chunk = SnapshotChunk(
        digest=transfer.snapshot.digest, offset=transfer.received, data=b"more than that"
    )
    lagging.members["C"].inbox.append(("A", RaftFrame(snapshot_chunk=chunk)))
    assert "past the end of the snapshot" in lagging.step("C").refused[0].reason


def test_snapshot_at_or_below_the_commit_index_is_not_needed(lagging: Lab) -> None:
    fetch = lagging["B"]._download
    view = lagging.leadership("B")
    assert not fetch.is_needed(StoreSnapshot(view.commit_index, 1, 1, b""))
    assert view.log_first > 2
    assert not fetch.is_needed(
        StoreSnapshot(view.log_first - 1, 1, 1, b"")
    )  # compacted, so its term cannot be compared
    assert fetch.is_needed(StoreSnapshot(view.commit_index + 1, 1, 1, b""))


def test_snapshot_is_not_needed_if_its_last_entry_is_already_in_the_log() -> None:
    """B has acknowledged entries past its commit index, and the leader may have committed them.

    A snapshot that ends within those entries must not be installed, although it is past B's commit
    index. One that ends with an entry that B lacks contains every entry committed with B's help.
    """
    with lab(limits=SMALL) as cluster:
        cluster.elect("A", "BC")
        cluster.settle()
        for payload in WRITTEN[:4]:
            cluster.step("A", payload)
        cluster.pump("A", "B")
        cluster.step("B")
        fetch, view = cluster["B"]._download, cluster.leadership("B")
        assert view.commit_index < view.log_last - 1
        within = StoreSnapshot(view.log_last - 1, view.term, 1, b"")
        assert not fetch.is_needed(within)
        assert fetch.is_needed(StoreSnapshot(view.log_last - 1, view.term + 1, 1, b""))
        assert fetch.is_needed(StoreSnapshot(view.log_last + 1, view.term, 1, b""))


def test_snapshot_outdated_during_preparation_is_not_installed(lagging: Lab) -> None:
    later = DeferredBackground()
    lagging["C"]._download._background = later
    lagging.join("C")
    lagging.settle(rounds=60)
    assert len(later.waiting) == 1
    journal = lagging["C"]._journal
    for index in range(journal.last_index + 1, lagging.leadership("A").log_last + 1):
        journal.add(b"\0", index, 1)
    journal.save()
    later.finish()
    lagging.step("C")
    assert "it is not newer" in lagging.notices[-1]
    assert lagging.replaced == []


def test_snapshot_offer_is_accepted_only_from_the_current_leader(lagging: Lab) -> None:
    lagging.join("C")
    lagging.settle(rounds=3)
    offer = next(
        frame
        for frame in [lagging["A"]._upload.offer(1, lagging.now)]
        if frame is not None and frame.WhichOneof("frame") == "snapshot_offer"
    )
    lagging["C"]._download.close()
    lagging.members["C"].inbox.append(("B", offer))
    stale = RaftFrame.FromString(offer.SerializeToString())
    stale.snapshot_offer.term = 0
    stale.snapshot_offer.index_term = 0
    lagging.members["C"].inbox.append(("A", stale))
    lagging.step("C")
    assert lagging["C"]._download._transfer is None


class Dead(Exception):  # noqa: N818 - named for the event
    """A simulated process crash."""


def _die(*args: object) -> None:
    raise Dead


def _run_until_crash(cluster: Lab) -> None:
    """Run the cluster until C crashes, in a step or in a background job."""
    for _ in range(60):
        cluster.settle(rounds=1)
        waiting = cluster["C"]._download._preparing
        if waiting is not None:
            waiting[1].result()


@pytest.mark.parametrize("point", ["digest_of", "keep_only", "write_hard_state", "replace"])
def test_member_that_crashes_during_install_recovers_after_restart(
    lagging: Lab, monkeypatch: pytest.MonkeyPatch, point: str
) -> None:
    lagging.join("C")
    lagging.settle(rounds=2)
    with monkeypatch.context() as patch:
        if point == "replace":
            patch.setattr(snapshot.os, "replace", _die)
        else:
            patch.setattr(snapshot, point, _die)
        patch.setattr(SnapshotUpload, "poll", lambda self, now: None)
        with pytest.raises(Dead):
            _run_until_crash(lagging)
    lagging.crash("C")
    lagging.start("C")
    lagging.settle(rounds=90)
    assert lagging.applied("C") == WRITTEN


def test_restart_removes_leftover_snapshots_but_keeps_partial_downloads(lagging: Lab) -> None:
    directory = lagging["C"]._download.directory
    directory.mkdir(exist_ok=True)
    for name in (DATA_FILE, "lock.mdb"):
        (directory / name).write_bytes(b"half")
    (directory / "00.part").write_bytes(b"begun")
    outgoing = lagging["C"]._upload._directory
    outgoing.mkdir()
    (outgoing / DATA_FILE).write_bytes(b"old")
    lagging.crash("C")
    lagging.start("C")
    assert os.listdir(directory) == ["00.part"]
    assert not outgoing.exists()
