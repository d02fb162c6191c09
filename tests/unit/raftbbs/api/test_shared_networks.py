"""Joining a network of another domain needs the operator role in both domains."""

import pytest

from diegod.models.errors import Reason
from diegod.v1.lrp_pb2 import ControlLrpRequest
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, BOTH, service, two_teams
from tests.unit.raftbbs.bbs import a_task, refused

EDGE = ["shop/edge"]


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        yield teams


async def test_a_user_of_one_domain_cannot_join(teams):
    task = a_task("probe", domain="blog", networks=EDGE)
    for error in (
        await refused(teams.lrp(BLOG, service("web", "blog", networks=EDGE))),
        await refused(teams.call(BLOG, "TaskService/Desire", definition=task)),
    ):
        assert error.reason is Reason.PERMISSION_DENIED
        assert "shop/edge" in error.message
    row = await teams.lrp(BLOG, service("web", "blog", networks=["blog/edge"]))
    assert row.needs.network_domains == []
    assert (await teams.lrp(BOTH, service("web", "blog", networks=EDGE))).networks == EDGE


async def test_a_domain_stays_in_a_network_that_an_admin_has_joined(teams):
    await teams.lrp(ADMIN, service("web", "blog", networks=EDGE))
    row = await teams.lrp(BLOG, service("web", "blog", networks=EDGE, memory_mb=99))
    assert (row.version, row.needs.network_domains) == (2, ["shop"])
    other = teams.lrp(BLOG, service("web", "blog", networks=["shop/default"]))
    assert (await refused(other)).reason is Reason.PERMISSION_DENIED


async def test_a_rollback_does_not_join_again(teams):
    await teams.lrp(ADMIN, service("web", "blog", networks=EDGE))
    await teams.lrp(ADMIN, service("web", "blog"))
    back = {"process_guid": "web", "verb": ControlLrpRequest.ROLLBACK, "to_version": 1}
    error = await refused(teams.call(BLOG, "LrpService/Control", **back))
    assert error.reason is Reason.PERMISSION_DENIED
    assert (await teams.call(ADMIN, "LrpService/Control", **back)).desired_lrp.networks == EDGE


@pytest.mark.parametrize("network", ["/edge", "shop/", "a/b/c", "a b/edge"])
async def test_an_invalid_name_is_rejected(teams, network):
    error = await refused(teams.lrp(ADMIN, service("web", "blog", networks=[network])))
    assert error.reason is Reason.INVALID_REQUEST
