"""A plan shows what the push then does, and no secret's value."""

from copy import deepcopy
from unittest.mock import patch

import pytest

from diegod.client.images import ClusterImages
from diegod.deploy.apps import changes, pushing
from diegod.deploy.apps.running_app import read_running_app
from diegod.deploy.documents.plan_texts import plan_lines
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.settings_diff import app_changes
from diegod.specs.plan import Action
from tests.unit.deploy.apps.declaring_project import declaring_project
from tests.unit.deploy.apps.test_promotion import long_leases

pytestmark = pytest.mark.integration
__all__ = ["long_leases"]

MAIL = {"name": "mail", "cron": "0 0 * * *", "command": "mail --key ((key))"}
FIRST = {
    "databases": ["data"],
    "generated_secrets": ["KEY"],
    "references": {"PGHOST": "DATABASE_URL.host", "SITE": "app.url"},
    "env": {"A": "hush-a", "B": "hush-b", "GONE": "hush"},
    "schedules": [MAIL],
    "volumes": ["files:/files"],
    "route_options": {"request-header": {"X-Key": "hush-1"}},
}
SECOND = FIRST | {
    "databases": ["data", {"name": "jobs", "engine": "valkey"}],
    "env": {"A": "hush-c", "B": "hush-b"},
    "routes": [{"route": "shop.test"}],
    "schedules": [MAIL | {"cron": "0 1 * * *"}],
    "memory": "96M",
    "build": {"command": "make KEY=((key))"},
    "health_check_type": "http",
    "health_check_http_endpoint": "/((key))?token=hush",
    "processes": [{"type": "worker", "command": "work", "memory": "64M"}],
    "route_options": {"request-header": {"X-Key": "hush-2"}, "response-header": {"A": "((key))"}},
}
VAR = ["key=hush-key"]


@pytest.fixture
async def project(tmp_path):
    async with declaring_project(tmp_path) as project:
        yield project


def texts(changed):
    return {each.path: (each.old, each.new) for each in changed}


def printed(plans):
    return "\n".join(line for each in plans for line in plan_lines(each))


async def update_web(project, change):
    definition = deepcopy((await project.api.lrps.get("live")).desired_lrp.definition)
    change(definition)
    await project.api.lrps.desire(definition)


async def test_a_plan_predicts_the_push(project):
    project.declare(**FIRST)
    revision = (await project.api.apps.get("shop")).revision
    plans = await project.plans(var=VAR)
    assert [(x.kind, x.action) for x in plans] == [(x, Action.CREATE) for x in ("database", "app")]
    assert (await project.api.apps.get("shop")).revision == revision
    await project.push(var=VAR)
    [plan] = await project.plans(var=VAR)
    assert (plan.action, plan.changes, plan.retained) == (Action.NONE, (), ())

    project.declare(**SECOND)
    before = await read_running_app(project.api, "live")
    database, plan = await project.plans(var=VAR)
    assert "hush" not in printed([*plans, plan])
    assert (database.name, database.action) == ("jobs", Action.CREATE)
    assert {
        "env.A": ("(hidden)", "(hidden)"),
        "env.GONE": ("(hidden)", None),
        "env.REDIS_URL": (None, "database jobs"),
        "env.SITE": ("app.url", "app.url"),
        "processes.web.memory": ("64M", "96M"),
        "processes.worker.command": (None, "work"),
        "routes.shop.test": (None, "(set)"),
        "routes.live.apps.test.request-header": ("(hidden)", "(hidden)"),
        "schedules.mail.cron": ("0 0 * * *", "0 1 * * *"),
        "build.command": (None, "make KEY=(hidden)"),
    }.items() <= texts(plan.changes).items()
    await project.push(var=VAR)
    done = app_changes(before, await read_running_app(project.api, "live"))
    planned = texts(each for each in plan.changes if each.path != "image")
    assert texts(each for each in done if not each.path.endswith("rootfs")) == planned
    assert (await project.plans(var=VAR))[0].action is Action.NONE


async def test_manual_changes_are_listed_apart_and_do_not_count(project):
    project.declare(**FIRST)
    await project.push(var=VAR)
    await project.project.env("live", B="hush-mine", OWN="hush-mine")
    await changes.scale_app(project.ann, project.api, "live", {"web": None}, memory_mb=128)
    await project.ann.move("data", "three")
    await update_web(project, lambda web: web.placement_tags.append("hush-tag"))
    [plan] = await project.plans(var=VAR)
    assert (plan.action, plan.changes) == (Action.NONE, ())
    assert texts(plan.retained) == {
        "env.B": ("(hidden)", "(hidden)"),
        "env.OWN": (None, "(hidden)"),
        "env.DATABASE_URL": ("database data", "database three"),
        "processes.web.memory": ("64M", "128M"),
        "processes.web.placement_tags": (None, "(set)"),
    }
    assert "hush" not in printed([plan])


async def test_what_a_push_undoes_is_a_change(project):
    await project.push()

    def change(web):
        web.environment_variables["DEBUG"] = "hush"
        web.action.run.args[-1] = "serve --key hush"

    await update_web(project, change)
    project.write({"Procfile": "web: serve\nrelease: migrate\n", "app.py": ""})
    [plan] = await project.plans()
    assert texts(plan.changes).keys() == {"source", "env.DEBUG", "processes.web.action.run.args"}
    assert "hush" not in printed([plan])


async def test_an_automatic_volume_is_no_manual_change(project):
    project.write({"Dockerfile": "FROM scratch\nVOLUME /data\n"})
    with (
        patch.object(pushing, "_provide_builder"),
        patch.object(ClusterImages, "volumes", return_value=[]),
    ):
        assert "/data gets a volume" in await project.push()
    [plan] = await project.plans()
    assert (plan.changes, plan.retained) == ((), ())


async def test_a_source_that_cannot_be_compared_is_a_change(project):
    with patch.object(pushing, "files_mark", return_value=""):
        await project.push()
    assert texts((await project.plans())[0].changes) == {"source": ("not recorded", "these files")}


async def test_a_variable_of_the_build_needs_a_push(project):
    await project.push()
    await project.project.env("live", VITE_API="/api")
    assert texts((await project.plans())[0].changes).keys() == {"image"}


@pytest.mark.parametrize(
    ("keys", "reason"),
    [
        ({"secrets": ["missing/key=KEY"]}, Reason.INVALID_REQUEST),
        ({"routes": [{"route": "shop.apps.test"}]}, Reason.RESOURCE_CONFLICT),
        ({"databases": ["one"]}, Reason.RESOURCE_EXISTS),
    ],
)
async def test_a_plan_fails_as_the_push_would(project, keys, reason):
    project.declare(**keys)
    with pytest.raises(DeployError) as caught:
        await project.plans()
    error = await project.failure()
    assert (caught.value.reason, caught.value.message) == (reason, error.message)
