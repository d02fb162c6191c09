"""In a domain with a memory quota, every container has a memory limit."""

import pytest

from diegod.models.errors import Reason
from diegod.v1.definition_pb2 import DomainQuota
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, two_teams
from tests.unit.raftbbs.api.workloads.test_restrictions import as_lrp, every_kind
from tests.unit.raftbbs.bbs import refused

UNLIMITED = {"memory_limit_mb": 0}


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        yield teams


async def set_quota(teams):
    await teams.call(ADMIN, "DomainService/Upsert", domain="blog", quota=DomainQuota(memory_mb=999))


@every_kind
async def test_a_limit_above_the_reservation_is_rejected(teams, submit):
    await set_quota(teams)
    for container in (UNLIMITED, {"memory_limit_mb": 500}):
        error = await refused(submit(teams, BLOG, "blog", container=container))
        assert error.reason is Reason.RESOURCE_EXHAUSTED
    assert (await submit(teams, SHOP, "shop", container=UNLIMITED)).may_exceed_memory


async def test_an_lrp_from_before_the_quota_can_only_shrink(teams):
    await as_lrp(teams, BLOG, "blog", container=UNLIMITED, instances=2)
    await set_quota(teams)
    grow = teams.call(BLOG, "LrpService/Scale", process_guid="web", instances=3)
    assert (await refused(grow)).reason is Reason.RESOURCE_EXHAUSTED
    await teams.call(BLOG, "LrpService/Scale", process_guid="web", instances=1)
