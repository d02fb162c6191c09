"""The data and the action on the page of an app that is connected to a Git repository."""

import json

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.v1.user_pb2 import User
from tests.unit.dashboard.site import a_site, add_app, connect_app
from tests.unit.dashboard.test_actions import events_of


@pytest.fixture
async def site():
    async with a_site() as site:
        add_app(site)
        connect_app(site, "text")
        yield await site.admitted()


async def shown(site):
    return (await site.view("apps/default/shop"))["apps"][0]


async def test_the_page_has_deployments_and_previews_but_no_secrets(site):
    app = await shown(site)
    [deployment], [preview] = app["git"]["deployments"], app["git"]["previews"]
    assert app["git"]["fields"]["problem"] == deployment["failure"] == preview["note"] == "text"
    assert deployment["commit"] == app["releases"][0]["commit"]
    assert preview.keys() >= {"branch", "state", "url", "expires", "task"}
    assert "s3cr3t" not in json.dumps(app)


async def test_only_an_operator_can_deploy_an_app_without_a_release(site):
    site.cluster.calls["AppService/List"].apps[0].current_release = 0
    site.cluster.calls["AppService/ListReleases"].Clear()
    assert [each["title"] for each in (await shown(site))["actions"]] == ["Deploy now"]
    site.cluster.calls["UserService/List"].users.add(name="alice", role=User.READER)
    assert (await shown(site))["actions"] == []


async def test_an_app_can_be_disconnected_while_its_page_loads(site):
    site.cluster.calls["GitService/Get"] = DomainError(Reason.RESOURCE_NOT_FOUND, "not connected")
    assert (await shown(site))["git"] is None


async def test_a_failed_deployment_fails_the_action(site):
    _, text = await site.post({"action": "app/deploy", "name": "shop", "domain": "team"})
    assert events_of(text)[-1]["error"] == "commit aaaaaaa is not deployed: text"
    assert site.cluster.asked("GitService/Deploy")[0].domain == "team"
