"""Admission of task arrays, and access to them, on a real member."""

import pytest

from diegod.models.arrays.elements import TASK_ARRAYS
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.admission import problems
from diegod.v1.definition_pb2 import TaskScheduleDefinition
from tests.unit.raftbbs.api.teams import BLOG, SHOP, two_teams
from tests.unit.raftbbs.bbs import BRAIN, a_task

ARRAY = {"indexes": "1-5"}
_LOCK = {"name": "brain", "brain": {"features": [TASK_ARRAYS]}}


async def _started(teams, caller, domain, **fields):
    definition = a_task("a", domain=domain, array=ARRAY, **fields)
    row = (await teams.call(caller, "TaskService/Desire", definition=definition, by_name=True)).task
    extend = {"task_guid": row.task_guid, "row_revision": row.provenance.revision, "count": 1}
    return (await teams.bbs.done(BRAIN, extend_array=extend)).task


async def _reason(calling):
    with pytest.raises(DomainError) as raised:
        await calling
    return raised.value.reason


async def test_arrays_and_elements_belong_to_their_domain(tmp_path):
    async with two_teams(tmp_path / "m") as teams:
        await teams.bbs.done(BRAIN, acquire_lock=_LOCK)
        await _started(teams, SHOP, "shop")
        for verb, guid in (("Get", "a"), ("Get", "a_1"), ("Cancel", "a"), ("Cancel", "a_1")):
            calling = teams.call(BLOG, f"TaskService/{verb}", task_guid=guid)
            assert await _reason(calling) is Reason.PERMISSION_DENIED
        single = a_task("a_4", domain="blog")
        await teams.call(BLOG, "TaskService/Desire", definition=single, by_name=True)
        own = await _started(teams, BLOG, "blog")
        found = await teams.call(BLOG, "TaskService/Get", task_guid="a_1", in_domain="blog")
        assert found.task.element.array_guid == own.task_guid != "a"


async def test_a_secret_is_in_use_while_elements_wait(tmp_path):
    async with two_teams(tmp_path / "m") as teams:
        await teams.bbs.done(BRAIN, acquire_lock=_LOCK)
        secret = {"domain": "shop", "name": "db"}
        await teams.call(SHOP, "SecretService/Set", **secret, values={"url": b"x"})
        await _started(
            teams,
            SHOP,
            "shop",
            secrets=[{"name": "db", "key": "url", "environment_variable": "URL"}],
        )
        await teams.call(SHOP, "TaskService/Cancel", task_guid="a_1")
        removing = teams.call(SHOP, "SecretService/Remove", **secret)
        assert await _reason(removing) is Reason.RESOURCE_CONFLICT
        await teams.call(SHOP, "TaskService/Cancel", task_guid="a")
        await teams.call(SHOP, "SecretService/Remove", **secret)


@pytest.mark.parametrize(
    ("definition", "path"),
    [
        (a_task(array={"max_running": 2}), "array.indexes"),
        (a_task("a" * 119, array=ARRAY), "task_guid"),
        (a_task(array=ARRAY, standard_input=True), "standard_input"),
        (a_task(array=ARRAY, app="web"), "app"),
        (a_task(array=ARRAY, output_image={"directory": "/out"}), "output_image"),
        (TaskScheduleDefinition(name="s", task=a_task("", array=ARRAY)), "task.array"),
    ],
)
def test_unsupported_definitions_are_rejected(definition, path):
    assert path in [each.path for each in problems(definition)]
