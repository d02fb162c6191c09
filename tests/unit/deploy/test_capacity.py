"""A build is fitted to the capacity that LRPs leave on a cell."""

import asyncio

import pytest

from diegod.builders.staging import build_task
from diegod.client import Client
from diegod.client.connect import Connection
from diegod.deploy.apps.sizing import build_with_limit
from diegod.deploy.checks.capacity import fit_task
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.v1.app_pb2 import BuildConfig
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.domain_pb2 import ListDomainsReply
from diegod.v1.lrp_pb2 import ListInstancesReply, ListLrpsReply
from diegod.v1.record_pb2 import ActualLrp
from diegod.v1.task_pb2 import ListTasksReply
from tests.unit.client.fake_cluster import FakeCluster


async def fitted(cell_mb, lrp_mb=0, *, disk_mb=9000, task_mb=0, quota_mb=0, guid="job", **build):
    """Return the build's reservation, separate limit and disk space."""
    capacity = {"memory_mb": cell_mb, "disk_mb": disk_mb}
    cell = {"cell_id": "c", "state": "PRESENT", "capacity": capacity}
    cells = [CellStatus(cell=cell, used={"memory_mb": lrp_mb + task_mb})]
    row = ActualLrp(cell_id="c", state="RUNNING", needs={"resources": {"memory_mb": lrp_mb}})
    cluster = FakeCluster()
    cluster.streams["LrpService/ListInstances"] = [ListInstancesReply(actual_lrps=[row])]
    cluster.calls["DomainService/List"] = ListDomainsReply(default_quota={"memory_mb": quota_mb})
    lrp = {"instances": 1, "needs": row.needs}
    cluster.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=[lrp])]
    other = {"task_guid": guid, "cell_id": "c", "needs": {"resources": {"memory_mb": task_mb}}}
    cluster.streams["TaskService/List"] = [ListTasksReply(tasks=[other])]
    task = build_task("a", "d", "layer", build_with_limit(BuildConfig(**build), cells), "")
    client = Client.over(Connection(cluster, lambda: asyncio.sleep(0)))
    await fit_task(client, cells, "the build", task)
    return task.memory_mb, task.container.memory_limit_mb, task.disk_mb


async def test_a_build_reserves_its_limit_if_that_is_free():
    assert await fitted(8000, 2000) == (1024, 0, 4096)
    assert await fitted(880) == (586, 0, 4096)
    assert await fitted(880, memory_mb=800) == (800, 0, 4096)


async def test_a_build_next_to_a_database_reserves_less_than_its_limit():
    assert await fitted(1780, 1024) == (379, 1024, 4096)
    assert await fitted(640, 560) == (41, 426, 4096)


async def test_a_build_waits_for_other_tasks():
    assert await fitted(1780, task_mb=1780) == (1024, 0, 4096)


async def test_a_build_does_not_wait_for_a_deployment_from_git():
    assert await fitted(1780, 740, task_mb=32, guid="git-5d1c") == (505, 1024, 4096)
    assert await fitted(8000, task_mb=256, guid="git-5d1c", quota_mb=1024) == (768, 0, 4096)


async def test_a_quota_allows_no_separate_limit():
    assert await fitted(1780, 1024, quota_mb=4000) == (756, 0, 4096)


async def test_a_build_uses_the_quota_that_lrps_leave_free():
    assert await fitted(8000, 512, quota_mb=1024) == (512, 0, 4096)
    with pytest.raises(DeployError, match="leaves 24 MB"):
        await fitted(8000, 1000, quota_mb=1024)


async def test_a_build_fits_a_small_disk():
    assert await fitted(8000, disk_mb=2320) == (1024, 0, 1740)


async def test_a_build_fails_if_lrps_fill_the_cell():
    with pytest.raises(DeployError) as failure:
        await fitted(640, 640)
    assert failure.value.reason is Reason.NOT_PLACED
