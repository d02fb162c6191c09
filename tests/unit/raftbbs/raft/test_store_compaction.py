"""Store compaction, which replaces the store with a compacted copy within a step."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.raftbbs.raft import store_compaction
from diegod.raftbbs.raft.api import Replaced
from diegod.raftbbs.store.environment import Environment, StoreFailed
from tests.unit.raftbbs.raft.lab import Lab, lab


@pytest.fixture
def cluster() -> Iterator[Lab]:
    with lab() as cluster:
        cluster.elect("A", "BC")
        for number in range(20):
            cluster.step("A", b"%d" % number * 1000)
        cluster.settle()
        yield cluster


def _free_pages(cluster: Lab, who: str) -> Environment:
    """Fill the store and empty it again."""
    environment = cluster.members[who].environment
    other = environment.table("other")
    with environment.begin_write() as transaction:
        for number in range(2000):
            transaction.put(other, number.to_bytes(8, "big"), bytes(1000))
    with environment.begin_write() as transaction:
        transaction.clear(other)
    return environment


def test_compaction_removes_free_pages_and_preserves_the_data(cluster: Lab) -> None:
    environment = _free_pages(cluster, "B")
    before, needed = environment.used_bytes(), environment.needed_bytes()
    log, applied = cluster.log("B"), cluster.applied("B")
    cluster["B"].request_shrinking()
    with pytest.raises(Replaced, match="compacted copy"):
        cluster.step("B")
    cluster.crash("B")
    cluster.start("B")
    after = cluster.members["B"].environment.used_bytes()
    assert needed <= after <= needed + needed // 2 < before
    assert (cluster.log("B"), cluster.applied("B")) == (log, applied)


def test_member_retains_its_term_and_replicates_after_compaction(cluster: Lab) -> None:
    _free_pages(cluster, "B")
    term = cluster.leadership("B").term
    cluster["B"].request_shrinking()
    cluster._step_or_restart("B")
    assert cluster.replaced == ["B"]
    assert cluster.leadership("B").term == term
    cluster.step("A", b"after")
    cluster.settle()
    assert cluster.applied("B")[-1] == b"after"


def test_compacted_file_has_mode_0600_and_no_copy_remains(cluster: Lab) -> None:
    environment = _free_pages(cluster, "B")
    cluster["B"].request_shrinking()
    with pytest.raises(Replaced):
        cluster.step("B")
    assert (environment.path / "data.mdb").stat().st_mode & 0o777 == 0o600
    assert list((environment.path / store_compaction.COMPACTION_DIRECTORY).glob("data.mdb")) == []


def test_member_continues_when_compaction_runs_out_of_disk_space(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    environment = cluster.members["B"].environment

    def full(directory: Path) -> None:
        (directory / "data.mdb").write_bytes(b"half")
        raise StoreFailed("the store can't copy: no space left on device")

    monkeypatch.setattr(environment, "copy", full)
    cluster["B"].request_shrinking()
    result = cluster.step("B")
    assert result.notices == [
        "could not compact the store: the store can't copy: no space left on device"
    ]
    assert not (environment.path / store_compaction.COMPACTION_DIRECTORY).exists()
    cluster.step("A", b"after")
    cluster.settle()
    assert cluster.applied("B")[-1] == b"after"
