"""Replicated volumes on Debian's kernel, with power cuts that lose the page cache."""

from collections.abc import Iterator
from datetime import datetime

import pytest

from tests.vm.replicated_volume import ReplicatedVolume, poll
from tests.vm.site import CELL_UNITS, Site
from tests.vm.sql_clients import SqlClient

_LARGE_FILE_BYTES = 24 << 20


@pytest.fixture(scope="module")
def volume(vm: Site) -> Iterator[ReplicatedVolume]:
    created = ReplicatedVolume(vm)
    created.create()
    yield created
    created.remove()


def test_a_primary_resumes_with_every_acknowledged_row(volume: ReplicatedVolume) -> None:
    primary, replica = volume.await_replica()
    volume.disable_at_boot(replica)
    with volume.writing_until_fault() as writers:
        volume.await_transfer(replica)
        volume.cut_power_and_boot(writers)
    _assert_complete(writers, [client.verified_rows() for client in volume.clients()])
    assert volume.directory()["cell_id"] == primary
    volume.start_cell(replica)


def test_a_replica_is_promoted_after_a_power_cut_just_after_a_transfer(
    volume: ReplicatedVolume,
) -> None:
    primary, replica = volume.await_replica()
    volume.disable_at_boot(primary)
    with volume.writing_until_fault() as writers:
        replicated_until = volume.await_transfer(replica)
        volume.cut_power_and_boot(writers)
    _assert_promoted(volume, replica, writers, replicated_until)
    volume.start_cell(primary)
    _assert_complete(writers, volume.rows_set_aside())


def test_a_replica_is_promoted_after_a_power_cut_during_a_transfer(
    volume: ReplicatedVolume,
) -> None:
    primary, replica = volume.await_replica()
    volume.disable_at_boot(primary)
    with volume.writing_until_fault() as writers:
        replicated_until = volume.await_transfer(replica)
        partial_file = _pause_during_transfer(volume, primary, replica)
        volume.cut_power_and_boot(writers)
    _assert_promoted(volume, replica, writers, replicated_until)
    volume.shell(f"test ! -e {volume.copy_on(replica)}/live/data/large")
    volume.start_cell(primary)
    _assert_complete(writers, volume.rows_set_aside())
    volume.shell(f"test ! -e {partial_file}")


def test_the_fence_stops_the_writers_while_the_unit_of_the_agent_is_frozen(
    volume: ReplicatedVolume,
) -> None:
    """`systemctl freeze` needs cgroup v2, and stops every process in the unit."""
    primary, replica = volume.await_replica()
    with volume.writing_until_fault() as writers:
        replicated_until = volume.await_transfer(replica)
        list_writers = f"grep -ls ' /{primary}/.*/live/data /data ' /proc/*/mountinfo"
        assert volume.vm.machine.run(list_writers).out
        volume.shell(f"systemctl freeze {CELL_UNITS[primary]}")
        try:
            poll("a promotion", lambda: volume.directory()["cell_id"] == replica)
            assert (
                volume.shell(f"btrfs property get {volume.copy_on(primary)}/live ro") == "ro=true"
            )
            assert not volume.vm.machine.run(list_writers).out
        finally:
            volume.shell(f"systemctl thaw {CELL_UNITS[primary]}")
    _assert_promoted(volume, replica, writers, replicated_until)
    promoted_at = _seconds(volume.directory()["replication"]["last_failover"]["at"])
    assert all(max(each.acknowledged.values()) < promoted_at for each in writers)
    _assert_complete(writers, volume.rows_set_aside())


def test_the_qgroups_of_deleted_snapshots_are_removed(volume: ReplicatedVolume) -> None:
    """Linux 6.1 retains them, and each transfer adds one to both pools."""
    primary, replica = volume.await_replica()

    def qgroups(cell_id: str) -> set[str]:
        return set(
            volume.shell(f"btrfs qgroup show {volume.pool(cell_id)} | grep -o '^0/[0-9]*'").split()
        )

    def of_subvolumes(cell_id: str) -> set[str]:
        lines = volume.shell(f"btrfs subvolume list {volume.pool(cell_id)}").splitlines()
        return {"0/5", *(f"0/{line.split()[1]}" for line in lines)}

    with volume.clients()[-1].writing():
        volume.await_transfer(replica)
        stale = {each: qgroups(each) - of_subvolumes(each) for each in (primary, replica)}
        print("stale qgroups:", {cell_id: len(ids) for cell_id, ids in stale.items()})

        def are_removed() -> bool:
            volume.await_transfer(replica)
            return not any(ids & qgroups(cell_id) for cell_id, ids in stale.items())

        poll("the stale qgroups are removed", are_removed)


def test_the_size_limit_of_a_replicated_volume_is_enforced(volume: ReplicatedVolume) -> None:
    """After the tests above, the accounting has been through power cuts and promotions."""
    file = f"{volume.copy_on(volume.await_replica()[0])}/live/data/allocated"
    volume.shell(f"fallocate -l 8M {file} && rm {file}")
    # This file is smaller than the volume, but does not fit together with the databases.
    done = volume.vm.machine.run(f"fallocate -l 120M {file}; rm {file}")
    assert "Disk quota exceeded" in done.err, done.shown


def _pause_during_transfer(volume: ReplicatedVolume, primary: str, replica: str) -> str:
    """Stop `btrfs receive` within a large file, and return that file.

    The link is slowed, because the transfer could otherwise finish before `pgrep` does. The pool is
    then flushed, so that the incomplete snapshot exists after the power cut.
    """
    source, target = volume.copy_on(primary), volume.copy_on(replica)
    script = f"""set -e
        tc qdisc add dev lo root tbf rate 40mbit burst 256kb latency 100ms
        trap 'tc qdisc del dev lo root' EXIT
        yes | head -c {_LARGE_FILE_BYTES} >{source}/large
        sync {source}/large
        cp --reflink=always {source}/large {source}/live/data/large
        rm {source}/large
        until set -- {target}/snapshots/*/data/large; [ -s "$1" ]; do sleep 0.02; done
        kill -STOP $(pgrep -f '^[^ ]*btrfs receive .*{target}')
        sync -f {target}
        stat -c '%n %s' "$1"
    """
    file, size = volume.shell(script).split()
    print(f"the replica has {size} of {_LARGE_FILE_BYTES} bytes")
    assert 0 < int(size) < _LARGE_FILE_BYTES
    return file


def _assert_promoted(
    volume: ReplicatedVolume, replica: str, writers: list[SqlClient], replicated_until: float
) -> None:
    """Assert that the databases have a prefix of the rows, at least as long as diegod reports."""
    rows = [client.verified_rows() for client in volume.clients()]
    directory = volume.directory()
    assert directory["cell_id"] == replica
    offer = directory["replication"]["last_failover"]["offer"]
    complete_until = max(replicated_until, _seconds(offer["complete_until"]))
    for writer, count in zip(writers, rows, strict=True):
        last = max(writer.acknowledged)
        print(f"{writer.engine.name}: {last} rows were acknowledged, and the replica has {count}")
        assert 0 < writer.last_row_before(complete_until) <= count <= last + 1, offer
        lost = [at for number, at in writer.acknowledged.items() if number > count]
        assert not lost or (lost[-1] - lost[0]) * 1000 <= int(offer["loss_ms"]), offer


def _assert_complete(writers: list[SqlClient], rows: list[int]) -> None:
    """Assert that all acknowledged rows exist. One more may have been committed unacknowledged."""
    for writer, count in zip(writers, rows, strict=True):
        last = max(writer.acknowledged)
        print(f"{writer.engine.name}: {last} rows were acknowledged, and the primary has {count}")
        assert count in (last, last + 1)


def _seconds(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp).timestamp()
