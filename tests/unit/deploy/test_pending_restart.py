"""Which variables of an app need a restart, after their secret has changed."""

import pytest

from diegod.deploy.apps.pending_restart import changed_keys, oldest_start
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp
from diegod.v1.secret_pb2 import Secret

VERSIONS = [
    Secret(keys=["a", "b", "c"], changed_keys=[key], since={"seconds": at})
    for key, at in (("b", 300), ("a", 200), ("c", 100))
]


@pytest.mark.parametrize(("since", "keys"), [(301, ""), (250, "b"), (150, "ab"), (50, "abc")])
def test_a_change_of_another_key_hides_no_earlier_change(since, keys):
    assert changed_keys(VERSIONS, since) == {*keys}


@pytest.mark.parametrize(
    ("instances", "start"),
    [
        ([], float("inf")),
        ([{"since": {"seconds": 1010}}], 1000),  # it may have read the secret before it was ready
        ([{"since": {"seconds": 9000}}], 8820),  # it has replaced a crashed one
        ([{"since": {"seconds": 500}}, {"since": {"seconds": 9000}}], 500),
        ([{"since": {"seconds": 500}, "stopping": True}], float("inf")),
    ],
)
def test_the_oldest_running_instance_decides(instances, start):
    lrp = DesiredLrp(process_guid="web", rollout={"began_at": {"seconds": 1000}})
    rows = [ActualLrp(process_guid="web", state="RUNNING", **each) for each in instances]
    assert oldest_start([lrp], [*rows, ActualLrp(process_guid="other", state="RUNNING")]) == start
