"""The log of a replaced instance belongs to the domain of the LRP whose story lists it."""

import pytest

from diegod.internal.v1.command_pb2 import RemoveInstance
from diegod.models.errors import DomainError
from diegod.raftbbs.api.auth.request_domains import domains_of
from diegod.rpc.methods import method
from diegod.v1.stream_pb2 import ReadLogsRequest
from tests.unit.raftbbs.api.service_feed.test_network_stream import cluster_in
from tests.unit.raftbbs.bbs import C1


async def test_only_its_own_lrp_gives_access_to_a_removed_instance(tmp_path):
    async with cluster_in(tmp_path) as cluster:
        await cluster.desire("web", "shop")
        await cluster.desire("posts", "blog")
        await cluster.claim("posts", C1)
        guid = await cluster.claim("web", C1)

        def domains(lrp):
            request = ReadLogsRequest(instance_guid=guid, former_process_guid=lrp)
            with cluster.bbs.handle.state() as state:
                return [*domains_of(state, method("diegod.v1.LogService/Read"), request)]

        assert domains("posts") == ["shop"]
        await cluster.bbs.done(C1, remove_instance=RemoveInstance(instance_guid=guid))
        assert domains("web") == ["shop"]
        for other in ("posts", "unknown", ""):
            with pytest.raises(DomainError):
                domains(other)
