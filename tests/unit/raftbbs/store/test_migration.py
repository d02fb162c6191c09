"""The stores of formats 2 to 6 go through one offline migration, and lose nothing."""

import shutil
from contextlib import closing
from dataclasses import replace

import pytest

from diegod.internal.v1.command_pb2 import Batch, Command
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.models.settings.keys import PUBLISH_ALL
from diegod.raftbbs.backup.checking import check
from diegod.raftbbs.backup.new_epoch import begin_epoch, sole_voter
from diegod.raftbbs.core.stored_text import RECOVERED
from diegod.raftbbs.offline.dev_members import migrate_together
from diegod.raftbbs.raft.api import LogLimits
from diegod.raftbbs.raft.journal import REGULAR, Journal
from diegod.raftbbs.raft.step_transaction import StepTransaction
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.counters import read_counters, write_counters
from diegod.raftbbs.store.environment import STORE_DIRECTORY
from diegod.raftbbs.store.identity import META_TABLE, StoreRefused, Voter, load
from diegod.raftbbs.store.migration import migrate
from diegod.raftbbs.store.opening import open_verified
from diegod.raftbbs.store.tables import Tables
from diegod.v1.database_pb2 import Database
from diegod.world import SystemClock
from tests.unit.raftbbs import bbs as member
from tests.unit.raftbbs.core.replica_board import a_task
from tests.unit.raftbbs.store.released_store import dump_store
from tests.unit.raftbbs.store.test_released_store import unpack

#: The store of format 2 has two members, and the others have one.
SOLE = [3, 4, 5, 6]


def opened(directory, cluster_format=0):
    """Open a store without migrating it. With a format, unpack that release's store first."""
    if cluster_format:
        directory.mkdir(parents=True, exist_ok=True)
        unpack(f"format-{cluster_format}", directory)
    return closing(load(directory, durable=False)[0])


def lines_of(environment, *kinds):
    tables = Tables.open(environment)
    with environment.begin_read() as transaction:
        lines = list(dump_store(tables, transaction))
    return [line for line in lines if not kinds or line["kind"] in kinds]


def counters_of(environment):
    tables = Tables.open(environment)
    with environment.begin_read() as transaction:
        return read_counters(tables, transaction)


def append_unapplied(environment, *commands):
    transaction = StepTransaction(environment)
    journal = Journal(environment, transaction, LogLimits())
    entry = REGULAR + Batch(at_ns=1, commands=commands).SerializeToString()
    journal.add(entry, journal.last_index + 1, journal.last_term)
    transaction.commit()


def old_tail(cluster_format):
    return (
        Command(by="bbs/bbs-1", raise_format={"cluster_format": cluster_format + 1}),
        Command(by="user/ann", desire_task={"task": a_task("late"), "definition": b""}),
    )


def without_additions(line):
    """Remove what the migration may give an LRP: an address, and the ports of its definition."""
    if line["kind"] != "lrp":
        return line
    added = ("virtual_address", "ports", "provenance")
    return line | {"row": {name: v for name, v in line["row"].items() if name not in added}}


def assert_migrated(environment, cluster_format):
    assert check(environment).problems == []  # this includes the index of claimed names
    assert counters_of(environment).cluster_format == OLDEST_FORMAT
    addresses = [line["row"]["virtual_address"] for line in lines_of(environment, "lrp")]
    assert len(set(addresses)) == len(addresses) > 0
    settings = {line["row"]["key"]: line["row"] for line in lines_of(environment, "setting")}
    assert (PUBLISH_ALL in settings) == (cluster_format < 5)


@pytest.mark.parametrize("cluster_format", SOLE)
def test_a_sole_member_migrates_its_store_and_retains_its_rows(tmp_path, cluster_format):
    with opened(tmp_path, cluster_format) as environment:
        before, epoch = lines_of(environment), identity.read(environment).epoch
    with closing(open_verified(tmp_path)[0]) as environment:
        assert_migrated(environment, cluster_format)
        assert identity.read(environment).epoch == epoch
        after = lines_of(environment)
    kept = [line for line in after if line.get("row", {}).get("key") != PUBLISH_ALL]
    assert [*map(without_additions, kept[1:])] == [*map(without_additions, before[1:])]
    with closing(open_verified(tmp_path)[0]) as environment:
        assert lines_of(environment) == after


def test_a_store_of_the_previous_release_opens_unchanged(tmp_path):
    with opened(tmp_path, OLDEST_FORMAT) as environment:
        before = lines_of(environment), counters_of(environment)
    with closing(open_verified(tmp_path)[0]) as environment:
        assert (lines_of(environment), counters_of(environment)) == before


def test_one_of_several_members_does_not_migrate_alone(tmp_path):
    with opened(tmp_path, 2) as environment:
        before = lines_of(environment)
    with pytest.raises(StoreRefused, match=r"format 2.* install diegod 0\.6 .* bbs recover"):
        open_verified(tmp_path)
    with opened(tmp_path) as environment:
        assert lines_of(environment) == before


@pytest.mark.parametrize("cluster_format", [2, *SOLE])
def test_a_new_epoch_migrates_the_store_before_it_applies_the_log(tmp_path, cluster_format):
    with opened(tmp_path, cluster_format) as environment:
        append_unapplied(environment, *old_tail(cluster_format))
        old = identity.read(environment)
        new = sole_voter(old, Voter("bbs-1", "", ""), "new", old.epoch + 1)
        assert begin_epoch(environment, new, RECOVERED, 0, finish_log=True).entries_applied == 1
        assert_migrated(environment, cluster_format)
        assert "late" in {line["row"]["task_guid"] for line in lines_of(environment, "task")}


async def test_a_sole_member_applies_the_rest_of_its_old_log(tmp_path, monkeypatch):
    monkeypatch.setattr(member, "MEMBER", "bbs-1")
    with opened(tmp_path, 3) as environment:
        append_unapplied(environment, *old_tail(3))
    open_verified(tmp_path)[0].close()
    async with member.running(tmp_path) as bbs:
        with bbs.handle.state() as state:
            assert state.task("late") is not None
        assert check(bbs.member.environment).problems == []


def test_each_database_gets_a_record(tmp_path):
    with opened(tmp_path, OLDEST_FORMAT) as environment:
        tables, recorded = Tables.open(environment), lines_of(environment, "database")
        counters = replace(counters_of(environment), cluster_format=6)
        with environment.begin_write() as transaction:
            transaction.clear(tables.of(Database).rows)
            write_counters(tables, transaction, counters)
    with closing(open_verified(tmp_path)[0]) as environment:
        created = lines_of(environment, "database")
        assert check(environment).problems == []
    assert len(recorded) > 2
    for name in ("domain", "name", "engine"):
        assert [each["row"][name] for each in created] == [each["row"][name] for each in recorded]


def test_an_interrupted_migration_leaves_the_store_unchanged(tmp_path):
    def crash():
        raise KeyboardInterrupt

    with opened(tmp_path, 3) as environment:
        tables, before = Tables.open(environment), lines_of(environment)
        environment.before_commit = crash
        with pytest.raises(KeyboardInterrupt), environment.begin_write() as transaction:
            migrate(tables, transaction)
        assert (lines_of(environment), counters_of(environment).cluster_format) == (before, 3)


@pytest.mark.integration
def test_the_members_of_a_dev_cluster_get_the_store_with_the_longest_log(tmp_path):
    names = ("bbs-1", "bbs-2", "bbs-3")
    voters = tuple(Voter(name, "", "") for name in names)
    for name in names:
        with opened(tmp_path / name / STORE_DIRECTORY, 3) as environment:
            own = replace(identity.read(environment), member_id=name, store_id=name, voters=voters)
            meta = environment.table(META_TABLE)
            with environment.begin_write() as transaction:
                identity.write(transaction, meta, own)
            if name == "bbs-2":
                append_unapplied(environment, *old_tail(3))
                log_length = check(environment).counts["log"]
    shutil.copytree(tmp_path / "bbs-3", tmp_path / "interrupted")
    migrate_together([tmp_path / name for name in names], SystemClock())
    shutil.rmtree(tmp_path / "bbs-3")
    (tmp_path / "interrupted").rename(tmp_path / "bbs-3")
    migrate_together([tmp_path / name for name in names], SystemClock())
    assert [*tmp_path.glob("bbs-2/store.backups/before-upgrade-from-format-3/*.backup")]
    states = []
    for name in names:
        environment, own = open_verified(tmp_path / name / STORE_DIRECTORY, member_id=name)
        with closing(environment):
            assert_migrated(environment, 3)
            assert (own.store_id, check(environment).counts["log"]) == (name, log_length)
            states.append((lines_of(environment), counters_of(environment)))
    assert states[0] == states[1] == states[2]
