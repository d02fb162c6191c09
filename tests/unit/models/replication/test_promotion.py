"""The choice of the replica that replaces a lost primary."""

import pytest

from diegod.models.replication.promotion import has_survived, judge_promotion
from diegod.models.replication.timing import OFFERS_WAIT_S
from diegod.v1.record_pb2 import Volume, VolumeFolder, VolumeReplica

SILENT = VolumeReplica(cell_id="silent", state="CURRENT")
EMPTY = VolumeReplica(cell_id="empty", state="CURRENT", offer={})


def offering(cell_id: str, generation=1, sequence=1, loss_ms=0, state="LAGGING") -> VolumeReplica:
    offer = {"snapshot": {"generation": generation, "sequence": sequence}, "loss_ms": loss_ms}
    return VolumeReplica(cell_id=cell_id, state=state, offer=offer)


def verdict(*replicas: VolumeReplica, waited_s=0.0, accepted_ms=0) -> tuple[str, str | None]:
    failover = {"since": {"seconds": 100}, "accepted_loss_ms": accepted_ms}
    folder = VolumeFolder(replication={"replicas": replicas, "failover": failover})
    stage, replica = judge_promotion(
        Volume(max_loss_ms=30_000), folder, lambda cell_id: cell_id != "missing", 100 + waited_s
    )
    return stage.name, replica and replica.cell_id


def test_replica_with_the_newest_snapshot_is_promoted():
    assert verdict(offering("a", 1, 5), offering("b", 1, 6, loss_ms=9)) == ("READY", "b")
    assert verdict(offering("a", 1, 5), offering("b", 2, 1)) == ("READY", "b")
    assert verdict(offering("a", loss_ms=40_000), offering("b")) == ("READY", "b")


def test_replica_is_promoted_only_if_the_data_loss_is_within_the_limit():
    assert verdict(offering("a", loss_ms=30_000)) == ("READY", "a")
    assert verdict(offering("a", loss_ms=30_001)) == ("LOSS_TOO_HIGH", "a")
    assert verdict(offering("a", loss_ms=30_001), accepted_ms=30_001) == ("READY", "a")


def test_promotion_waits_a_limited_time_for_a_replica_that_has_not_responded():
    assert verdict(offering("a"), SILENT, waited_s=OFFERS_WAIT_S - 1) == ("FENCING", None)
    assert verdict(offering("a"), SILENT, waited_s=OFFERS_WAIT_S) == ("READY", "a")
    assert verdict(SILENT, waited_s=3600) == ("FENCING", None)


@pytest.mark.parametrize(
    "unusable", [EMPTY, offering("missing", 2), offering("new", 2, state="COPYING")]
)
def test_an_unusable_replica_is_ignored(unusable):
    assert verdict(unusable) == ("NO_REPLICA", None)
    assert verdict(unusable, offering("a")) == ("READY", "a")


@pytest.mark.parametrize(
    ("snapshot", "survived"),
    [((1, 7), True), ((1, 8), False), ((2, 1), False), ((3, 99), True), ((4, 1), False)],
)
def test_snapshot_survives_a_failover_only_if_it_is_in_the_new_primarys_history(snapshot, survived):
    ancestors = [{"generation": 1, "sequence": 7}]
    folder = VolumeFolder(replication={"active": True, "generation": 3, "ancestors": ancestors})
    assert has_survived(folder, *snapshot) == survived
    assert not has_survived(VolumeFolder(), *snapshot)
