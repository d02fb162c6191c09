"""Detecting a row that was replaced by an older version of itself."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import (
    Batch,
    CancelTask,
    Command,
    DeleteTask,
    DesireTask,
    UpsertDomain,
)
from diegod.raftbbs.raft.api import Proposal
from diegod.raftbbs.replica import AppliedEntry
from diegod.raftbbs.store.freshness import outdated_row
from diegod.v1.record_pb2 import Domain, Task
from tests.unit.raftbbs.bbs import ANN, Parts, parts
from tests.unit.raftbbs.store.keyrings import ring


@pytest.fixture
def member(tmp_path: Path) -> Iterator[Parts]:
    member = parts(tmp_path / "m1", now=0.0, keyring=ring("A"))
    yield member
    member.environment.close()


class Writer:
    def __init__(self, member: Parts) -> None:
        self.member, self.now = member, 1.0
        while not member.log.leadership().noop_applied:
            member.log.step([], [], [], self.now)

    def apply(self, **command: object) -> None:
        self.now += 1.0
        entry = Batch(at_ns=int(self.now * 1e9), commands=[Command(by=str(ANN), **command)])  # type: ignore[arg-type]
        proposals = [Proposal(1, entry.SerializeToString())]
        while not (applied := self.member.log.step([], proposals, [], self.now).applied):
            proposals = []
        assert isinstance(applied[0].result, AppliedEntry)
        (outcome,) = applied[0].result.outcomes
        assert not outcome.reason, outcome.message


def stale(member: Parts, newest: int | None = 1000) -> str:
    with member.environment.begin_read() as transaction:
        return outdated_row(member.tables, transaction, newest)


def domain_as_stored(member: Parts) -> bytes:
    with member.environment.begin_read() as transaction:
        stored = transaction.stored(member.tables.of(Domain).rows, b"d")
    assert stored is not None
    return stored


def put_back(member: Parts, stored: bytes) -> None:
    with member.environment.begin_write() as transaction:
        transaction.put_stored(member.tables.of(Domain).rows, b"d", stored)


def test_normally_written_rows_are_not_outdated(member: Parts) -> None:
    writer = Writer(member)
    for ttl_s in (1, 2):
        writer.apply(upsert_domain=UpsertDomain(domain="d", ttl_s=ttl_s))
        writer.apply(upsert_domain=UpsertDomain(domain="e", ttl_s=ttl_s))
    task = Task(task_guid="t1", domain="d")
    writer.apply(desire_task=DesireTask(task=task, definition=b"x"))
    writer.apply(cancel_task=CancelTask(task_guid="t1"))
    writer.apply(delete_task=DeleteTask(task_guid="t1"))
    assert stale(member) == stale(member, None) == ""


def test_older_version_of_a_row_is_detected(member: Parts) -> None:
    writer = Writer(member)
    writer.apply(upsert_domain=UpsertDomain(domain="d", ttl_s=1))
    older = domain_as_stored(member)
    writer.apply(upsert_domain=UpsertDomain(domain="d", ttl_s=2))
    put_back(member, older)
    assert stale(member) == (
        "the domain 'd' is outdated: it is at revision 1, but the change history expects revision 2"
    )


def test_missing_row_is_detected(member: Parts) -> None:
    Writer(member).apply(upsert_domain=UpsertDomain(domain="d", ttl_s=1))
    with member.environment.begin_write() as transaction:
        transaction.delete(member.tables.of(Domain).rows, b"d")
    assert "is outdated: it is at revision 0" in stale(member)


def test_limit_restricts_the_check_to_the_newest_changes(member: Parts) -> None:
    writer = Writer(member)
    writer.apply(upsert_domain=UpsertDomain(domain="d", ttl_s=1))
    older = domain_as_stored(member)
    writer.apply(upsert_domain=UpsertDomain(domain="d", ttl_s=2))
    writer.apply(upsert_domain=UpsertDomain(domain="e", ttl_s=2))
    put_back(member, older)
    assert stale(member, 1) == ""
    assert "'d'" in stale(member, 2)
