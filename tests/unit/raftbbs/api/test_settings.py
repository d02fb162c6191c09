"""SettingService: who may change and see settings, and how changes become known."""

from contextlib import aclosing

import pytest

from diegod.models.errors import Reason
from diegod.v1.event_pb2 import WatchRequest
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, two_teams
from tests.unit.raftbbs.bbs import BRAIN, C1, refused


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await teams.register()
        yield teams


def grant(teams, caller, *values, verb="Set"):
    return teams.call(
        caller,
        f"SettingService/{verb}",
        key="grants",
        domain="shop",
        cell_ids=["c1"],
        values=values,
    )


async def test_only_an_admin_changes_settings_and_only_to_valid_values(teams):
    for verb in ("Set", "Unset"):
        error = await refused(grant(teams, SHOP, "privileged", verb=verb))
        assert error.reason is Reason.PERMISSION_DENIED
    error = await refused(grant(teams, ADMIN, "privileged", "path=srv"))
    assert [each.path for each in error.problems] == ["values[1]"]
    assert not (await teams.call(ADMIN, "SettingService/List")).settings


async def test_another_domain_does_not_see_the_values(teams):
    await grant(teams, ADMIN, "path=/srv//shop/")
    for caller, values in ((SHOP, ["path=/srv/shop"]), (BLOG, [])):
        (row,) = (await teams.call(caller, "SettingService/List")).settings
        assert list(row.values) == values


@pytest.mark.parametrize(
    ("caller", "kinds", "is_sent"), [(C1, ["setting"], True), (BRAIN, [], True), (ADMIN, [], False)]
)
async def test_nodes_can_watch_settings_and_earlier_clients_get_none(teams, caller, kinds, is_sent):
    await grant(teams, ADMIN, "privileged")
    watch = teams.handlers["diegod.v1.EventService/Watch"](WatchRequest(kinds=kinds), caller)
    async with aclosing(watch):
        reply = await anext(each async for each in watch if each.rows)
    assert any(row.HasField("setting") for row in reply.rows) == is_sent
