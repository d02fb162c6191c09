"""The weights that give canaries their share of the requests."""

import pytest

from diegod.internal.v1.ring_pb2 import TrafficSplit
from diegod.models.network.traffic_split import WEIGHT_MAX, weights

OLD, NEW, ABANDONED = 1, 2, 3


def instances(old: int, new: int = 0, abandoned: int = 0) -> dict[str, int]:
    revisions = [OLD] * old + [NEW] * new + [ABANDONED] * abandoned
    return {f"i{number}": revision for number, revision in enumerate(revisions)}


def share(split: TrafficSplit, ready: dict[str, int], revision: int) -> float:
    found = weights(split, ready)
    assert all(0 <= each <= WEIGHT_MAX for each in found.values())
    return 100 * sum(found[guid] for guid in ready if ready[guid] == revision) / sum(found.values())


@pytest.mark.parametrize(("old", "new"), [(1, 1), (2, 1), (1, 2), (7, 3), (50, 1), (100, 10)])
def test_canary_share_does_not_depend_on_the_number_of_instances(old, new):
    for percent in range(96):
        split = TrafficSplit(canary_revision=NEW, canary_percent=percent)
        found = share(split, instances(old, new), NEW)
        # One instance receives at most 256 times as much as another.
        highest = 100 * new * WEIGHT_MAX / (new * WEIGHT_MAX + old)
        assert found == pytest.approx(min(percent, highest), rel=0.01)


@pytest.mark.parametrize("percent", [0, 5, 100])
def test_version_receives_all_requests_if_only_its_instances_are_ready(percent):
    split = TrafficSplit(canary_revision=NEW, canary_percent=percent)
    assert share(split, instances(2), OLD) == share(split, instances(0, 2), NEW) == 100
    assert weights(split, {}) == {}


def test_canaries_receive_all_requests_at_100_percent():
    assert share(TrafficSplit(canary_revision=NEW, canary_percent=100), instances(3, 1), NEW) == 100


def test_abandoned_canaries_receive_requests_only_if_no_other_instance_can():
    split = TrafficSplit(canary_revision=NEW, canary_percent=5, abandoned_revision=ABANDONED)
    assert share(split, instances(2, 1, 1), ABANDONED) == 0
    assert share(split, instances(2, 1, 1), NEW) == 5
    assert share(split, instances(0, 0, 1), ABANDONED) == 100


def test_without_a_split_all_weights_are_equal():
    """A BBS of an earlier release sends neither a split nor revisions."""
    assert weights(TrafficSplit(), {"a": 0, "b": OLD, "c": NEW}) == {"a": 1, "b": 1, "c": 1}
