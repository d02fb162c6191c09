"""The client sends no field to a cluster that would ignore it."""

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.v1.cluster_pb2 import GetBbsStatusReply
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import DesireLrpReply
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.test_tasks import a_client


def cluster_with(*formats: int) -> FakeCluster:
    replies = iter(GetBbsStatusReply(cluster_format=each) for each in formats)
    status = {"ClusterService/GetBbsStatus": lambda _: next(replies)}
    return FakeCluster(calls={**status, "LrpService/Desire": DesireLrpReply()})


QUIET = LrpDefinition(container={"discard_output": True})


@pytest.mark.parametrize(
    ("known", "text"),
    [(7, "need cluster format 8"), (1, "need cluster format 8"), (6, "to 0.6 first")],
)
async def test_a_newer_field_is_not_stored(known, text) -> None:
    cluster = cluster_with(known)
    with pytest.raises(DomainError, match=text) as rejected:
        await a_client(cluster).lrps.desire(QUIET)
    assert rejected.value.reason is Reason.INVALID_REQUEST
    assert not cluster.asked("LrpService/Desire")


@pytest.mark.parametrize(("definition", "queries"), [(QUIET, 1), (LrpDefinition(autoscale={}), 0)])
async def test_a_connection_queries_the_format_once_and_only_if_needed(definition, queries) -> None:
    cluster = cluster_with(8)
    client = a_client(cluster)
    for _ in range(2):
        await client.lrps.desire(definition)
    assert len(cluster.asked("ClusterService/GetBbsStatus")) == queries
