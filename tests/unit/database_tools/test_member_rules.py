"""When a member creates the store, and when the primary reports that a failover would work."""

from itertools import product

import pytest
from google.protobuf.json_format import ParseDict

from diegod.database_tools.members.rules import (
    MemberState,
    StreamingStandby,
    has_caught_up,
    may_create_store,
    may_join_store,
    replication_report,
)
from diegod.v1.database_pb2 import ReplicationReport

STRICT = {"synchronous_mode": True, "synchronous_mode_strict": True}
HEALTHY = {
    "others": {0: MemberState.CURRENT, 2: MemberState.CURRENT},
    "streaming": {"member0": StreamingStandby(True, 0), "member2": StreamingStandby(True, 9)},
    "candidates": ["member0", "member2"],
    "config": STRICT,
}


def test_only_member_0_creates_a_store_and_only_if_both_others_are_empty():
    cases = product(range(3), product(MemberState, repeat=2))
    allowed = [each for each in cases if may_create_store(*each)]
    assert allowed == [(0, (MemberState.EMPTY, MemberState.EMPTY))]


@pytest.mark.parametrize("first", [MemberState.ALONE, MemberState.UNREACHABLE])
def test_no_member_joins_a_store_that_a_converted_server_could_still_discard(first):
    assert may_join_store([MemberState.CURRENT, MemberState.BEHIND])
    assert not may_join_store([first, MemberState.BEHIND])


@pytest.mark.parametrize(
    ("change", "obstacle"),
    [
        ({}, ""),
        ({"others": {0: MemberState.CURRENT, 2: MemberState.BEHIND}}, "member 2 has not caught up"),
        ({"streaming": {"member0": StreamingStandby(True, 0)}}, "member 2 has not caught up"),
        (
            {"others": {0: MemberState.UNREACHABLE, 2: MemberState.CURRENT}},
            "member 0 is unreachable",
        ),
        ({"candidates": []}, "a standby is not synchronous"),
        ({"candidates": ["member2"]}, "a standby is not synchronous"),
        ({"config": {"synchronous_mode": True}}, "strict synchronous mode is off"),
        ({"config": STRICT | {"pause": True}}, "Patroni is paused"),
    ],
)
def test_a_failover_needs_all_members_and_standbys_that_patroni_may_promote(change, obstacle):
    report = ParseDict(replication_report(1, **HEALTHY | change), ReplicationReport())
    assert report.failover_obstacle == obstacle
    assert sorted(each.index for each in report.members) == [0, 1, 2]


@pytest.mark.parametrize(
    ("state", "lag"), [("running", 0), ("streaming", "unknown"), ("streaming", 1 << 30)]
)
def test_a_disconnected_or_lagging_standby_has_not_caught_up(state, lag):
    assert has_caught_up({"role": "replica", "state": "streaming", "lag": 0})
    assert not has_caught_up({"role": "replica", "state": state, "lag": lag})
