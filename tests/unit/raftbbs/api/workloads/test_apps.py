"""AppService through the real client and the permission checks, on a real BBS member."""

import asyncio

import pytest

from diegod.client import app_locks
from diegod.client.apps import Apps
from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.errors import Reason
from diegod.security.identity import Principal, Role
from diegod.v1.app_pb2 import Release
from diegod.v1.user_pb2 import User
from diegod.world.ids import SeededIds
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, BOTH, SHOP, two_teams
from tests.unit.raftbbs.bbs import CLUSTER, a_task, an_lrp, refused

READER = Principal(CLUSTER, Role.USER, "reader")
IDS = SeededIds(1)


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as made:
        yield made


def apps(teams, caller=SHOP) -> Apps:
    class Connection:
        async def call(self, name, request, timeout_s):
            return await teams.handlers[name](request, caller)

    return Apps(Connection(), IDS, 5.0)


def locked(teams, caller=SHOP, **options):
    return apps(teams, caller).locked("web", domain="shop", create=True, **options)


def a_release(**config) -> Release:
    return Release(image="preloaded:busybox", config=config)


async def push(teams, **config):
    async with locked(teams) as lock:

        async def desire(service, definition):
            definition.domain, definition.app = "shop", "web"
            fields = {"definition": definition, "app_lock_token": lock.token}
            await teams.call(SHOP, f"{service}/Desire", **fields)

        await desire("TaskService", a_task(f"build-{lock.app.last_release + 1}"))
        await lock.update(staging_cell_id="c1", expires_in_ms=60_000)
        release = await lock.add_release(a_release(**config))
        await desire("TaskService", a_task(f"release-{release.number}"))
        await desire("LrpService", an_lrp())
        await lock.finish_release(release.number)


async def test_an_operator_of_one_domain_deploys_and_removes_an_app(teams):
    await push(teams)
    await push(teams)
    found = await apps(teams).get("web", domain="shop")
    assert (found.app.staging_task_guid, found.app.release_task_guid) == ("build-2", "release-2")
    assert (found.current_release.number, found.current_release.by) == (2, str(SHOP))
    assert not found.app.HasField("lock")
    assert [each.process_guid for each in found.lrps] == ["web"]
    assert [each.task_guid for each in found.tasks][:3] == ["release-2", "build-2", "release-1"]
    releases = await apps(teams).releases("web", domain="shop")
    assert [each.state for each in releases] == [Release.CURRENT, Release.SUPERSEDED]
    await teams.call(SHOP, "TaskService/Desire", definition=a_task(domain="shop", app="web"))

    await apps(teams).remove("web", domain="shop")

    assert await apps(teams).list() == []
    assert not (await teams.call(SHOP, "TaskService/List"))[0].tasks
    assert not (await teams.call(SHOP, "LrpService/List"))[0].desired_lrps


async def test_the_audit_log_has_releases_but_no_renewals(teams):
    async with locked(teams) as lock:
        await teams.call(SHOP, "AppService/Lock", domain="shop", name="web", token=lock.token)
        await lock.add_release(a_release())
    entries = (await teams.call(ADMIN, "AuditService/List")).entries
    assert {(each.command, *each.names) for each in entries if each.by == str(SHOP)} == {
        ("lock_app", "shop/web"),
        ("add_release", "shop/web/v1"),
        ("unlock_app", "shop/web"),
    }


async def test_readers_see_no_values_and_other_domains_see_only_the_name(teams):
    await teams.call(ADMIN, "UserService/Set", name=READER.id, role=User.READER, domains=["shop"])
    values = {"KEY": "hush"}
    build = {"environment_variables": values}
    await push(teams, environment_variables=values, manifest_variables=values, build=build)
    for read in (Apps.get, Apps.releases):
        assert "hush" in str(await read(apps(teams), "web", domain="shop"))
        shown = str(await read(apps(teams, READER), "web", domain="shop"))
        assert "KEY" in shown
        assert "hush" not in shown
        denied = await refused(read(apps(teams, BLOG), "web", domain="shop"))
        assert denied.reason is Reason.PERMISSION_DENIED
    (listed,) = await apps(teams, BLOG).list()
    assert (listed.name, listed.staging_task_guid) == ("web", "")
    named = {"domain": "shop", "name": "web"}
    writes = dict.fromkeys(("Lock", "Unlock", "Update", "FinishRelease", "Remove"), named)
    writes["AddRelease"] = {"release": Release(domain="shop", app="web")}
    for verb, fields in writes.items():
        for caller in (READER, BLOG):
            denied = await refused(teams.call(caller, f"AppService/{verb}", **fields))
            assert denied.reason is Reason.PERMISSION_DENIED


async def test_a_second_client_waits_for_the_first(teams, monkeypatch):
    monkeypatch.setattr(app_locks, "RETRY_EVERY_S", 0.01)
    waits = asyncio.Queue()

    async def second():
        async with locked(teams, BOTH, on_wait=waits.put_nowait) as lock:
            return lock.abandoned_release.number

    async with locked(teams, purpose="push") as lock:
        waiting = asyncio.create_task(second())
        assert await waits.get() == "app web is locked by user/shop-op for push"
        await lock.add_release(a_release())
    assert await waiting == 1


async def test_a_forced_removal_interrupts_the_holder(teams, monkeypatch):
    monkeypatch.setattr(app_locks, "RENEW_EVERY_S", 0.01)

    async def hold():
        async with locked(teams):
            await apps(teams).remove("web", domain="shop", force=True)
            await asyncio.Event().wait()

    assert isinstance(await refused(hold()), app_locks.AppLockLostError)


@pytest.mark.parametrize("verb", ["Desire", "Scale", "Control", "Remove"])
async def test_each_lrp_request_is_fenced(teams, verb):
    await push(teams)
    fields = {
        "Desire": {"definition": an_lrp(domain="shop", app="web")},
        "Control": {"process_guid": "web", "verb": "RESTART"},
    }.get(verb, {"process_guid": "web"})
    async with locked(teams) as lock:
        late = teams.call(SHOP, f"LrpService/{verb}", app_lock_token=lock.token - 1, **fields)
        assert (await refused(late)).reason is Reason.LOCK_COLLISION
        await teams.call(SHOP, f"LrpService/{verb}", app_lock_token=lock.token, **fields)


@pytest.mark.parametrize(("old", "new"), [("a", "b"), ("", "b"), ("a", "")])
async def test_an_lrp_does_not_change_its_app(teams, old, new):
    stored = await teams.lrp(SHOP, an_lrp(domain="shop", app=old))
    error = await refused(teams.lrp(SHOP, an_lrp(domain="shop", app=new)))
    assert error.reason is Reason.RESOURCE_EXISTS
    assert (await teams.call(SHOP, "LrpService/Desire", definition=stored.definition)).already_there


@pytest.mark.parametrize("name", ["", "a/b", "-a", "a b", "a\0", "a" * 64, "é" * 600])
async def test_invalid_names_are_rejected(teams, name):
    for verb in ("Lock", "Get", "ListReleases", "Remove"):
        error = await refused(teams.call(ADMIN, f"AppService/{verb}", name=name))
        assert {each.path for each in error.problems} == {"name"}
    if name:
        assert (await refused(teams.lrp(ADMIN, an_lrp(app=name)))).problems[0].path == "app"


async def test_invalid_releases_and_updates_are_rejected(teams):
    bad = a_release(
        environment_variables={"A B": ""},
        processes=[{"type": "web", "memory_mb": 1}, {"type": "web"}],
    )
    async with locked(teams) as lock:
        assert [each.path for each in (await refused(lock.add_release(bad))).problems] == [
            "config.environment_variables.A B",
            "config.processes[0].memory_mb",
            "config.processes[1].type",
        ]
        for write in (
            lock.add_release(a_release(manifest_variables={"A": "x" * limits.RELEASE_BYTES_MAX})),
            lock.update(expires_in_ms=2**64 - 1),
            lock.update(source_layer="sha256:" + "0" * 64),
        ):
            assert (await refused(write)).reason is Reason.INVALID_REQUEST


async def test_long_lists_are_paginated(teams):
    async with locked(teams) as lock:
        for _ in range(20):
            await lock.add_release(a_release(manifest_variables={"A": "x" * 250_000}))
    first = await teams.call(SHOP, "AppService/ListReleases", domain="shop", name="web")
    assert first.ByteSize() < 3 << 20
    releases = await apps(teams).releases("web", domain="shop")
    assert [each.number for each in releases] == list(range(20, 0, -1))
    locks = [c.LockApp(domain=f"d{n % 20}", name=f"a{n}", create=True) for n in range(600)]
    await teams.bbs.member.submit([c.Command(by=str(ADMIN), lock_app=each) for each in locks])
    names = sorted(each.name for each in await apps(teams).list())
    assert names == sorted(["web", *(each.name for each in locks)])
    assert len(await apps(teams).list(domain="d1")) == 30


TICK = {"name": "tick", "cron": "@hourly", "command": "report"}
WEB = [{"type": "web", "command": "serve"}]


async def release(teams, caller=SHOP, *, replace_settings=True, **config):
    async with locked(teams, caller) as lock:
        added = await lock.add_release(a_release(**config), replace_settings=replace_settings)
        await lock.finish_release(added.number)
    return added.config


async def test_a_release_retains_the_settings_by_default(teams):
    first = await release(
        teams,
        processes=[{"type": "web", "stop_timeout_ms": 5000}],
        volumes=[{"volume": "data", "path": "/data"}],
        route_options=[{"allow_from": ["192.0.2.1"]}],
        schedules=[TICK],
    )
    assert await release(teams, replace_settings=False, processes=[{"type": "web"}]) == first
    assert len((await apps(teams).get("web", domain="shop")).schedules) == 1


@pytest.mark.parametrize(
    ("scheduler", "pusher", "restriction"),
    [(ADMIN, ADMIN, ""), (SHOP, ADMIN, "shop"), (ADMIN, SHOP, "shop")],
)
async def test_a_scheduled_task_has_the_current_release_and_its_authors_restriction(
    teams, scheduler, pusher, restriction
):
    await release(teams, scheduler, processes=WEB, schedules=[TICK])
    await release(teams, pusher, processes=WEB, schedules=[TICK], environment_variables={"A": "2"})
    reply = await teams.call(SHOP, "TaskScheduleService/Dispatch", name="web-tick", request_id="r")
    task = (await teams.call(SHOP, "TaskService/Get", task_guid=reply.task.task_guid)).task
    assert (task.app, task.needs.restricted_domain) == ("web", restriction)
    assert task.definition.environment_variables == {"A": "2"}


async def test_a_release_cannot_omit_a_volume_or_the_backend_silently(teams):
    volumes = [{"volume": "data", "path": "/data"}]
    await release(teams, processes=[{"type": "web"}], volumes=volumes, backend="gvisor")
    more = [{"type": "web"}, {"type": "worker"}]
    without_volume = release(teams, replace_settings=False, processes=more, backend="gvisor")
    assert "without its volumes" in (await refused(without_volume)).message
    assert "without its backend" in (await refused(release(teams, processes=more))).message

    job = a_task(domain="shop", app="web")
    task = (await teams.call(SHOP, "TaskService/Desire", definition=job)).task
    stored = (await teams.call(SHOP, "TaskService/Get", task_guid=task.task_guid)).task
    assert stored.definition.container.backend == "gvisor"
