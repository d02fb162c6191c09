"""The alarms of replicated volumes, and the notifications and metrics that follow from them."""

import pytest

from diegod.node.metrics.cluster_metrics import ClusterFigures
from diegod.node.metrics.volume_metrics import primary_metrics
from diegod.scheduler.core.convergence.replica_cells import replica_obstacles
from diegod.status.quorum import cells_needed_for_quorum
from diegod.status.volume_alarms import alarms_of, can_fail_over, directory_alarms, set_aside_alarms
from diegod.v1.cluster_pb2 import BbsMember
from diegod.v1.record_pb2 import Cell, Change, Volume, VolumeReplica
from diegod.v1.volume_pb2 import ReplicationStatus
from tests.unit.replicated_volumes import (
    COMPLETE_UNTIL,
    failed_over,
    failing_over,
    plain,
    replicated,
)
from tests.unit.scheduler.core.rows import NOW, a_snapshot, at
from tests.unit.status.problems.clusters import alerts_of

COPYING, LAGGING = VolumeReplica.COPYING, VolumeReplica.LAGGING


def cluster(volume: Volume, missing: str = "", for_s: float = 90):
    states = {each: Cell.MISSING if each in missing else Cell.PRESENT for each in ("c1", "c2")}
    cells = (
        Cell(cell_id=name, state=state, since=at(NOW - for_s)) for name, state in states.items()
    )
    snapshot = a_snapshot(*cells)
    snapshot.apply_changes([Change(verb=Change.CREATED, volume=volume)])
    return snapshot


def notified(snapshot):
    [volume] = snapshot.volumes.values()
    obstacles = replica_obstacles(snapshot, volume, NOW)
    return alerts_of(alarms_of(volume, snapshot.cells.get, NOW, obstacles=obstacles), NOW)


def alerts(snapshot) -> dict[str, str]:
    return {name.removeprefix("DiegodVolume"): x for (name, _), x in notified(snapshot).items()}


@pytest.mark.parametrize(
    ("volume", "missing", "kind", "is_warning", "alert"),
    [
        (replicated(), "", "", False, ""),
        (replicated(used_mb=54), "", "", False, ""),
        (replicated(used_mb=55), "", "nearly_full", True, "NearlyFull"),
        (plain(2), "", "", False, ""),
        (plain(2, "disk full"), "", "conversion", False, "TooFewCopies"),
        (replicated(COPYING), "", "copying", True, ""),
        (replicated(COPYING, "disk full"), "", "copies", False, "TooFewCopies"),
        (replicated(LAGGING), "", "lag", False, "ReplicaLag"),
        (replicated(), "c2", "copies", False, "TooFewCopies"),
        (replicated(), "c1", "failing_over", False, "FailoverWaiting"),
        (replicated(COPYING), "c1", "failover_waiting", False, "FailoverWaiting"),
        (failing_over(NOW - 5), "c1", "failing_over", False, ""),
        (failing_over(NOW - 5, 90_000), "c1", "failover_waiting", False, "FailoverWaiting"),
        (failing_over(NOW - 5, 9_000), "c1 c2", "failover_waiting", False, "FailoverWaiting"),
        (failed_over(NOW - 5), "", "failed_over", True, "FailedOver"),
        (failed_over(NOW - 7200), "", "failed_over", True, ""),
        (failed_over(NOW - 90_000), "", "", False, ""),
    ],
)
def test_each_state_has_its_alarm_and_its_alert(
    volume: Volume, missing: str, kind: str, is_warning: bool, alert: str
) -> None:
    snapshot = cluster(volume, missing)
    alarms = directory_alarms(volume, volume.folders[0], snapshot.is_present, NOW)
    expected = [(f"volume_{kind}", is_warning)] if kind else []
    assert [(each.kind, each.is_warning) for each in alarms] == expected
    assert list(alerts(snapshot)) == ([alert] if alert else [])


@pytest.mark.parametrize("missing", ["c1", "c2"])
def test_a_restart_of_a_cell_sends_no_notification(missing: str) -> None:
    assert alerts(cluster(replicated(), missing, for_s=10)) == {}


def test_notifications_state_the_loss() -> None:
    waiting = alerts(cluster(failing_over(NOW, 90_000), "c1"))["FailoverWaiting"]
    assert "up to 90 s" in waiting
    assert waiting.endswith("diegod volume failover data --accept-loss")
    assert COMPLETE_UNTIL in alerts(cluster(failed_over(NOW)))["FailedOver"]


def test_a_second_failover_is_a_new_alert() -> None:
    first, second = (notified(cluster(failed_over(NOW - age))) for age in (100, 5))
    assert first.keys().isdisjoint(second)


def test_set_aside_data_is_a_warning_until_it_is_discarded() -> None:
    volume = failed_over(NOW)
    [alarm] = set_aside_alarms(volume)
    assert (alarm.is_warning, alarm.command) == (True, "diegod volume discard data 6-ab")
    volume.set_aside[0].discarding = True
    assert not list(set_aside_alarms(volume))


async def test_the_brain_exports_copies_and_failovers() -> None:
    metrics = await ClusterFigures(lambda: (cluster(failed_over(NOW), "c1"), NOW)).measure()
    assert {each.name: each.value for each in metrics if "volume" in each.labels} == {
        "volume_size_bytes": 64 * 2**20,
        "volume_set_aside_copies": 1,
        "volume_missing_copies": 1,
        "volume_primary_missing": 0,
        "volume_failover_timestamp_seconds": int(NOW),
        "volume_failover_complete_until_timestamp_seconds": 10**9,
    }


def test_an_unknown_lag_is_not_exported_as_zero() -> None:
    status = ReplicationStatus(replicas=[{"cell_id": "c2", "lag_ms": 1500}, {"cell_id": "c3"}])
    metrics = primary_metrics([("data", 30_000, status)])
    assert {m.labels["replica"]: m.value for m in metrics if "replica" in m.labels} == {"c2": 1.5}


@pytest.mark.parametrize(
    ("problem", "obstacles", "text"),
    [
        ("", {("f1", "c2"): "is cordoned"}, "could not fail over now: cell c2 is cordoned"),
        ("its pool is full", {}, "the replica on c2 fails: its pool is full"),
    ],
)
def test_a_current_replica_that_could_not_take_over_is_a_problem(problem, obstacles, text):
    volume = replicated(problem=problem)
    snapshot = cluster(volume)
    folder = volume.folders[0]
    [alarm] = alarms_of(volume, snapshot.cells.get, NOW, obstacles=obstacles)
    assert (text in alarm.what, alarm.is_warning) == (True, False)
    assert not can_fail_over(folder, snapshot.is_present, (), obstacles)
    snapshot.cells["c2"].cordoned = True
    assert list(alerts(snapshot)) == ["AtRisk"]


def test_a_rollback_and_a_lost_plain_volume_send_notifications():
    volume = replicated()
    volume.set_aside.add(id="7-rollback-a", cell_id="c2", is_rollback=True)
    assert "rolled back" in alerts(cluster(volume))["AtRisk"]
    assert "which is missing" in alerts(cluster(plain(), "c1"))["AtRisk"]
    assert alerts(cluster(plain(), "c1", for_s=5)) == {}


@pytest.mark.parametrize(
    ("members", "needed"),
    [
        ("c1", {"c1"}),
        ("c1 c2", {"c1", "c2"}),
        ("c1 c2 m3", set()),
        ("c1 c2 -m3", {"c1", "c2"}),
        ("m3", set()),
        ("beside-c2", {"c2"}),
    ],
)
def test_a_volume_gets_a_warning_if_its_machine_is_needed_for_quorum(members, needed):
    hosts = {"c1": "10.0.0.1", "c2": "10.0.0.2", "beside-c2": "10.0.0.2", "m3": "10.0.0.3"}
    cells = [Cell(cell_id=name, address=f"{hosts[name]}:1801") for name in ("c1", "c2")]
    voters = [
        BbsMember(member_id=name, address=f"{hosts[name]}:8889", connected=each == name)
        for each in members.split()
        if (name := each.removeprefix("-"))
    ]
    assert cells_needed_for_quorum(voters, cells) == needed
    found = alarms_of(replicated(), cluster(replicated()).cells.get, NOW, needed)
    assert [(a.kind, a.is_warning) for a in found] == [("volume_needs_member", True)][: len(needed)]
