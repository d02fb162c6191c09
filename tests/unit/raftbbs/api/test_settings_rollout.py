"""Who can read cluster-wide values, and how the leader coordinates their rollout."""

import asyncio
from contextlib import aclosing

import pytest

from diegod.raftbbs.api.cluster import settings_rollout
from diegod.security.identity import Principal, Role
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.setting_pb2 import RoleSettings
from tests.unit.raftbbs.api.teams import ADMIN, EVERY, ROUTER, SHOP, two_teams
from tests.unit.raftbbs.bbs import C1, CLUSTER

BRAIN = Principal(CLUSTER, Role.BRAIN, "b1")
SYNC = "SettingService/Sync"


@pytest.fixture
async def teams(tmp_path, monkeypatch):
    monkeypatch.setattr(settings_rollout, "_CHECK_EVERY_S", 0.001)
    async with two_teams(tmp_path / "store") as made:
        rollout = settings_rollout.SettingsRollout(made.bbs.handle, lambda: made.later_s)
        made.handlers |= made.permissions.guarded(rollout.handlers())
        yield made


async def test_only_admins_and_brains_get_alert_addresses(teams):
    await teams.call(ADMIN, "SettingService/Set", key="alerts.to", values=["a://hunter2"])
    assert "hunter2" in str(await teams.call(ADMIN, "SettingService/List", key="alerts.to"))
    assert "hunter2" in str(await teams.call(BRAIN, SYNC))
    assert not (await teams.call(C1, SYNC)).values
    assert not (await teams.call(ROUTER, SYNC)).values

    replies = [await teams.call(ADMIN, "AuditService/List")]
    replies += [await teams.call(u, "SettingService/List", key="alerts.to") for u in (SHOP, EVERY)]
    watch = teams.handlers["diegod.v1.EventService/Watch"]
    for caller, revision in ((ADMIN, 0), (EVERY, 1), (C1, 0)):
        request = WatchRequest(kinds=["setting"], from_revision=revision)
        async with aclosing(watch(request, caller)) as stream:
            replies.append(await anext(stream))
    for reply in map(str, replies):
        assert "alerts.to" in reply
        assert "hunter2" not in reply


async def test_a_poll_returns_a_change_and_the_role_is_pending_until_it_reports(teams):
    async def state():
        roles = (await teams.call(ADMIN, "SettingService/GetRollout")).roles
        return [each.state for each in roles if each.role == "router"]

    first = await teams.call(ROUTER, SYNC)
    poll = asyncio.create_task(teams.call(ROUTER, SYNC, version=first.version, wait_s=30))
    await teams.call(ADMIN, "SettingService/Set", key="network.mesh", values=["offered"])
    reply = await poll
    assert reply.values == {"network.mesh": '"offered"'}
    assert await state() == [RoleSettings.PENDING]
    await teams.call(ROUTER, SYNC, version=reply.version)
    assert await state() == [RoleSettings.APPLIED]
    teams.later_s += settings_rollout.REPORT_TTL_S
    assert await state() == []


@pytest.mark.parametrize("returns", [True, False])
async def test_roles_restart_one_at_a_time(teams, returns):
    version = (await teams.call(C1, SYNC)).version
    request = {"version": version, "wait_s": 30, "needs_restart": True, "is_ready": True}
    assert (await teams.call(C1, SYNC, **request)).may_restart
    second = asyncio.create_task(teams.call(ROUTER, SYNC, **request))
    await teams.call(C1, SYNC, version=version, is_ready=False)
    await asyncio.wait([second], timeout=0.05)
    assert not second.done()
    if returns:
        await teams.call(C1, SYNC, version=version, is_ready=True)
    else:
        teams.later_s += settings_rollout.RESTART_TIMEOUT_S
    assert (await second).may_restart


async def test_the_leader_renews_the_lease_of_a_restarting_cell(teams, monkeypatch):
    await teams.register()
    renew, results = teams.bbs.member.renew, asyncio.Queue()

    async def recorded(key, sequence):
        results.put_nowait((key, await renew(key, sequence)))

    monkeypatch.setattr(teams.bbs.member, "renew", recorded)
    version = (await teams.call(C1, SYNC)).version
    await teams.call(C1, SYNC, version=version, wait_s=30, needs_restart=True)
    assert await results.get() == (("cell", C1.id), True)
    teams.later_s += settings_rollout.RESTART_TIMEOUT_S
