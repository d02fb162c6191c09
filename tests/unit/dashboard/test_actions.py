"""The actions of the local dashboard: who can request one, and which ones a page offers."""

import json
import re
import shlex
from itertools import groupby

import pytest
from aiohttp import WSServerHandshakeError

from diegod.dashboard.actions.catalog import ACTIONS
from diegod.dashboard.actions.requests import ActionRequest
from diegod.models.errors import DomainError, Reason
from diegod.v1.backup_pb2 import BackupProgress
from diegod.v1.record_pb2 import Rollout, Task
from diegod.v1.secret_pb2 import SetSecretReply
from diegod.v1.task_pb2 import CancelTaskReply
from diegod.v1.user_pb2 import User
from tests.unit.cli import records
from tests.unit.dashboard.site import a_site, add_app, add_database
from tests.unit.dashboard.test_commands import parse_command

CANCEL = {"action": "task/cancel", "name": "nightly-report", "domain": "default"}
RESTORE = {"database": "db-2", "moment": "", "use": ""}


@pytest.fixture
async def site():
    async with a_site() as site:
        cancelled = records.a_task(failure=Task.CANCELLED)

        def cancel(_):
            site.cluster.calls["TaskService/Get"].task.CopyFrom(cancelled)
            return CancelTaskReply(task=cancelled)

        site.cluster.calls["TaskService/Cancel"] = cancel
        yield await site.admitted()


async def rejection(site, path, **headers):
    with pytest.raises(WSServerHandshakeError) as rejected:
        await site.socket(path, **headers)
    return rejected.value.status


async def titles(site, path):
    return [each["title"] for each in json.loads((await site.get(path))[1])["actions"]]


async def test_an_action_reports_its_command_its_progress_and_its_result(site):
    assert await site.act(CANCEL) == [
        {"command": "diegod --context prod task cancel nightly-report"},
        {"text": "task nightly-report is cancelled"},
        {"result": "done"},
    ]
    assert (await site.act(CANCEL))[-1] == {"result": "unchanged"}


async def test_a_failed_step_fails_a_backup(site):
    failed = BackupProgress(text="the disk is full", severity=BackupProgress.FAILED)
    site.cluster.streams["BackupService/Run"] = [failed, BackupProgress(text="volume data: done")]
    *_, step, result = await site.act({"action": "cluster/backup"})
    assert (step["text"], result["error"]) == ("volume data: done", "the disk is full")


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": ""},
        {"Origin": "null"},
        {"Origin": "http://127.0.0.1:1"},
        {"Sec-Fetch-Site": "same-site"},
    ],
)
async def test_another_site_cannot_open_a_socket(site, headers):
    for path in (f"/action?token={site.token}", "/board", "/logs/lrp/web"):
        assert await rejection(site, path, **headers) == 403


@pytest.mark.parametrize("path", ["/action", "/action?token=", f"/action?token={'0' * 32}"])
async def test_the_cookie_alone_does_not_authorize_an_action(site, path):
    assert await rejection(site, path) == 403


async def test_the_token_alone_does_not_authorize_an_action(site):
    site.browser.cookie_jar.clear()
    assert await rejection(site, f"/action?token={site.token}") == 403


async def test_a_plain_request_does_not_run_an_action(site):
    for method, status in (("GET", 400), ("POST", 405)):
        url = f"{site.url}/action?token={site.token}"
        async with site.browser.request(method, url, json=CANCEL) as response:
            assert response.status == status
    assert not site.cluster.asked("TaskService/Cancel")


@pytest.mark.parametrize(
    "form",
    [
        [],
        {},
        {"action": "lrp/rm", "name": "web"},
        {"action": ["lrp/stop"]},
        CANCEL | {"name": "\ud800"},
        CANCEL | {"values": []},
        CANCEL | {"values": {"name": "other"}},
        {"action": "lrp/scale", "name": "web"},
        {
            "action": "secret/set",
            "name": "mail",
            "values": {"variable": "A", "key": "key", "value": ""},
        },
        *(
            {"action": "db/restore", "name": "db", "values": RESTORE | each}
            for each in (
                {"moment": "2026-12-24T08:00"},
                {"moment": "0001-01-01T00:00+01:00"},
                {"moment": "yesterday"},
                {"use": "--repository"},
                {"repository": "/etc"},
            )
        ),
        *(
            {"action": "lrp/scale", "name": "web", "values": {"instances": each}}
            for each in ("", "-1", "1.5", "²", "9" * 5000, 2)
        ),
    ],
)
async def test_a_malformed_action_is_rejected_with_its_cause(site, form):
    [event] = await site.act(form)
    assert (event["result"], bool(event["error"])) == ("failed", True)


@pytest.mark.parametrize("key", ACTIONS)
def test_the_equivalent_command_exists_and_quotes_its_values(key):
    typed = "it's {name}; $(reboot)"
    values = {"instances": "2", "release": "3", "version": "4", "target": "2", "process": "web"}
    names = dict.fromkeys(("variable", "key", "database", "app", "old", "host", "engine"), "A")
    flags = {"memory": "", "replace": "--replace", "use": "", "moment": "2026-12-24T08:00:00Z"}
    flags |= {"size": "9", "replicas": "3", "settings": "a=1\nb=", "extensions": "", "workload": ""}
    flags |= {"parameters": "A=1\nB=2"}
    request = ActionRequest(key, "web", "shop", values | names | flags | {"value": typed})
    words = shlex.split(request.command("default", None))
    for is_joint, group in groupby(words, "&&".__eq__):
        if not is_joint:
            parse_command([*group][1:])
    assert any(typed in each for each in words) == key.endswith(("/env", "/change"))
    assert ("shop" in words) == key.startswith(("app/", "lrp/", "task/", "db/", "secret/"))


async def test_no_event_has_the_value_of_a_secret(site):
    outdated = [{"name": "shop", "app": "shop", "instances": 1}]
    site.cluster.calls["SecretService/Set"] = SetSecretReply(outdated=outdated)
    values = {"variable": "A", "key": "key", "value": " s3cr3t\n"}
    text = json.dumps(await site.act({"action": "secret/set", "name": "mail", "values": values}))
    assert ("s3cr3t" in text, "diegod app restart shop" in text) == (False, True)
    assert site.cluster.asked("SecretService/Set")[0].values == {"key": b" s3cr3t\n"}


async def test_a_time_in_a_message_has_its_offset_for_the_page(site):
    add_app(site)
    add_database(site, "")
    site.cluster.calls["DatabaseService/Get"] = DomainError(Reason.RESOURCE_NOT_FOUND, "no db-2")
    values = RESTORE | {"moment": "2999-01-01T05:45:00+05:45"}
    *_, result = await site.act({"action": "db/restore", "name": "shop-db", "values": values})
    assert "2999-01-01 00:00:00+00:00 is in the future" in result["error"]


@pytest.mark.parametrize("action", ["app/env", "app/change", "app/secret"])
async def test_the_variable_of_a_binding_is_not_replaced_without_a_question(site, action):
    add_app(site)
    add_database(site, "")
    values = {"variable": "DATABASE_URL", "value": "x"}
    *_, result = await site.act({"action": action, "name": "shop", "values": values})
    assert (result["result"], "the database shop-db" in result["question"]) == ("unconfirmed", True)
    assert not site.cluster.asked("SecretService/Set")


async def test_a_variable_does_not_replace_the_secret_of_a_service(site):
    definition = site.cluster.calls["LrpService/Get"].desired_lrp.definition
    definition.secrets.add(name="mail", key="key", environment_variable="MAIL")
    values = {"variable": "MAIL", "value": "x"}
    form = {"action": "lrp/env", "name": "web", "domain": "default", "values": values}
    assert "secret set -d default mail key=-" in (await site.act(form))[-1]["error"]


def test_an_action_that_can_interrupt_a_service_needs_confirmation():
    immediate = {key.partition("/")[2] for key, each in ACTIONS.items() if not each.warning}
    assert immediate == {"start", "run", "backup", "uncordon"}


def set_versions(site, *memory_mb):
    """Give the LRP one stable version for each value, and return it."""
    versions = site.cluster.calls["LrpService/History"].versions
    del versions[:]
    for number, each in reversed([*enumerate(memory_mb, start=1)]):
        fields = {"outcome": "STABLE", "definition": {"memory_mb": each}}
        versions.add(version=number, definition_revision=number, **fields)
    lrp = site.cluster.calls["LrpService/Get"].desired_lrp
    lrp.version = lrp.definition_revision = len(memory_mb)
    return lrp


async def test_the_rollback_of_a_service_names_its_target_and_skips_restarts(site):
    set_versions(site, 64, 64)
    assert (await titles(site, "/sheet/lrp/web"))[0] == "Restart"
    lrp = set_versions(site, 32, 64, 64)
    offer = json.loads((await site.get("/sheet/lrp/web"))[1])["actions"][0]
    assert offer["title"] == "Roll back to version 1"
    assert offer["warning"].endswith("Changes: memory_mb: 64 → 32.")
    lrp.waiting.SetInParent()
    assert (await titles(site, "/sheet/lrp/web"))[0] == "Discard the waiting version"


async def test_the_available_actions_depend_on_the_state_and_the_user(site):
    lrp = set_versions(site, 32, 64)
    lrp.rollout.state = Rollout.CANARIES
    offered = await titles(site, "/sheet/lrp/web")
    assert offered[:2] == ["Promote the canaries", "Abort the canaries"]
    lrp.stopped = True
    assert await titles(site, "/sheet/lrp/web") == ["Start"]
    user = site.cluster.calls["UserService/List"].users.add(name="alice", role=User.READER)
    assert await titles(site, "/sheet/lrp/web") == []
    user.role, user.domains[:] = User.OPERATOR, ["other"]
    assert await titles(site, "/sheet/lrp/web") == []


async def test_an_app_can_be_rolled_back_only_to_a_release_that_has_served(site):
    add_app(site)
    [app] = (await site.view("apps/default/shop"))["apps"]
    assert [len(each["actions"]) for each in app["deployments"]] == [0, 0, 1]
    assert app["actions"][0]["command"] == "diegod --context prod app rollback shop --to 1"
    assert app["note"] == "release 3 failed"
    assert "s3cr3t" not in json.dumps(app)


async def test_a_rollback_names_the_variables_that_it_removes_before_the_confirmation(site):
    add_app(site)
    releases = site.cluster.calls["AppService/ListReleases"].releases
    releases[1].config.secrets.add(name="app_shop", key="KEY", environment_variable="STRIPE_KEY")
    [app] = (await site.view("apps/default/shop"))["apps"]
    assert app["actions"][0]["values"] == {"release": "1", "current": "2"}
    assert re.search(r"This removes [A-Z_, ]*STRIPE_KEY", app["actions"][0]["warning"])


async def test_no_release_is_live_while_a_process_runs_another_one(site):
    add_app(site)
    assert (await site.view("apps/default/shop"))["apps"][0]["live"]["release"] == 2
    site.cluster.calls["AppService/List"].apps[0].other_releases["shop"] = 1
    [app] = (await site.view("apps/default/shop"))["apps"]
    assert (app["live"], "shop runs release 1" in app["not_live"]) == (None, True)
