"""The BBS admits one writer for a volume if the backend's file locks do not reach the others."""

import asyncio

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.v1.definition_pb2 import TaskScheduleDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.task_pb2 import DesireTaskRequest
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, two_teams
from tests.unit.raftbbs.bbs import a_task, an_lrp, refused, stream_of

BUSYBOX = ["preloaded:busybox"]


async def register(teams, *, has_private_locks=True, is_default=False):
    runc = {"name": "runc", "default_rootfs_providers": [] if is_default else BUSYBOX}
    gvisor = {"name": "gvisor", "default_rootfs_providers": BUSYBOX if is_default else []}
    await teams.register(backends=[runc, gvisor | {"has_private_locks": has_private_locks}])


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await register(teams)
        yield teams


def mounting(backend="gvisor", **options):
    mount = {"volume": "data", "path": "/data", **options}
    return {"container": {"backend": backend}, "volume_mounts": [mount]}


def lrp(teams, name, instances=1, **options):
    return teams.lrp(ADMIN, an_lrp(name, instances, **mounting(**options)))


def task(teams, name, array=None, **options):
    definition = a_task(name, array=array, **mounting(**options))
    return teams.call(ADMIN, "TaskService/Desire", definition=definition)


def schedule(teams, **fields):
    definition = TaskScheduleDefinition(name="job", task=a_task("", **mounting()), **fields)
    return teams.call(ADMIN, "TaskScheduleService/Desire", definition=definition)


def control(teams, name, verb):
    return teams.call(ADMIN, "LrpService/Control", process_guid=name, verb=verb)


async def assert_rejected(call):
    error = await refused(call)
    assert (error.reason, "no-locks" in error.message) == (Reason.RESOURCE_CONFLICT, True)


async def alarms(teams, caller=ADMIN):
    reply = await teams.call(caller, "ClusterService/GetStatus")
    return [each.about for each in reply.bbs.known_alarms if each.kind == "volume_locks"]


async def test_each_kind_of_second_writer_is_rejected(teams):
    await lrp(teams, "web")
    await assert_rejected(lrp(teams, "worker"))
    await assert_rejected(lrp(teams, "worker", backend="runc"))
    await assert_rejected(lrp(teams, "web", 2))
    await assert_rejected(teams.call(ADMIN, "LrpService/Scale", process_guid="web", instances=2))
    await assert_rejected(task(teams, "migrate"))
    await assert_rejected(schedule(teams))
    await lrp(teams, "web", subpath="updated")
    await lrp(teams, "reader", 3, read_only=True)
    await task(teams, "upload", no_locks=True)
    assert await alarms(teams) == []


async def test_one_workload_can_be_two_writers(teams):
    await assert_rejected(task(teams, "array", {"indexes": "1-9"}))
    await assert_rejected(schedule(teams, allow_overlap=True))
    autoscaled = an_lrp(autoscale={"min": 1, "max": 2, "cpu_percent": 50}, **mounting())
    await assert_rejected(teams.lrp(ADMIN, autoscaled))
    await task(teams, "array", {"indexes": "1-9", "max_running": 1})


async def test_each_instance_can_have_its_own_directory(teams):
    await lrp(teams, "shards", 3, per_instance=True)
    await assert_rejected(task(teams, "repair", per_instance=True, index=2))
    await task(teams, "repair", per_instance=True, index=3)


async def test_a_task_can_write_while_the_lrp_is_stopped(teams):
    await lrp(teams, "web")
    await control(teams, "web", ControlLrpRequest.STOP)
    await assert_rejected(lrp(teams, "worker"))
    await task(teams, "migrate")
    await task(teams, "migrate")  # a retry
    await assert_rejected(control(teams, "web", ControlLrpRequest.START))
    await teams.call(ADMIN, "TaskService/Cancel", task_guid="migrate")
    await control(teams, "web", ControlLrpRequest.START)


async def test_the_backend_of_a_workload_without_a_choice_is_the_cells_default(teams):
    await lrp(teams, "web", 2, backend="")
    await register(teams, is_default=True)
    await assert_rejected(lrp(teams, "web", 3, backend=""))


async def test_only_one_of_several_concurrent_writers_is_admitted(teams):
    calls = [*(lrp(teams, f"lrp-{n}") for n in range(3)), task(teams, "task")]
    results = await asyncio.gather(*calls, return_exceptions=True)
    assert sum(not isinstance(each, DomainError) for each in results) == 1


async def test_only_the_first_writer_of_a_stream_is_admitted(teams):
    requests = [DesireTaskRequest(definition=a_task(f"t{n}", **mounting())) for n in range(3)]
    replies = teams.handlers["diegod.v1.TaskService/DesireMany"](stream_of(requests), ADMIN)
    assert [bool(each.error_reason) async for each in replies] == [False, True, True]


async def test_the_writers_of_an_earlier_release_remain_and_are_reported(teams):
    await register(teams, has_private_locks=False)
    await lrp(teams, "web")
    await lrp(teams, "worker")
    await register(teams)
    assert (await alarms(teams), await alarms(teams, BLOG)) == (["volume data"], [])
    await lrp(teams, "web", subpath="updated")
    for verb in (ControlLrpRequest.RESTART, ControlLrpRequest.STOP, ControlLrpRequest.START):
        await control(teams, "web", verb)
    await assert_rejected(lrp(teams, "third"))
    await lrp(teams, "web", no_locks=True)
    assert await alarms(teams) == []
