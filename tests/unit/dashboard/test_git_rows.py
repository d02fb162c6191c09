"""The data and the action on the page of an app that is connected to a Git repository."""

import json

import pytest

from diegod.dashboard.deployment_rows import deployment_rows
from diegod.models.errors import DomainError, Reason
from diegod.models.git.status_api import commit_url
from diegod.v1.app_pb2 import Release
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.user_pb2 import User
from diegod.views.git import deployment_view, live_deployment
from tests.unit.dashboard.site import a_site, add_app, connect_app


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
    deployment, [preview] = app["deployments"][0], app["git"]["previews"]
    assert app["git"]["fields"]["problem"] == deployment["failure"] == preview["note"] == "text"
    assert (deployment["release"], deployment["task"]) == (3, "git-1")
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
    events = await site.act({"action": "app/deploy", "name": "shop", "domain": "team"})
    assert events[-1]["error"] == "commit aaaaaaa is not deployed: text"
    assert site.cluster.asked("GitService/Deploy")[0].domain == "team"


async def test_the_list_reports_a_commit_that_has_failed_before_its_release(site):
    del site.cluster.calls["AppService/ListReleases"].releases[0]
    [app] = (await site.view("apps"))["apps"]
    assert app["git"]["failure"] == "commit aaaaaaa: text"
    assert (app["last"]["state"], app["live"]["release"]) == ("failed", 2)


def test_after_a_rollback_the_earlier_commit_is_live():
    connection = GitConnection(remote={"url": "git@git.example:team/shop.git"})
    releases = [Release(number=3, state="CURRENT", commit={"id": "b" * 40})]
    releases[0].created_at.seconds = 30
    for number, letter in ((2, "c"), (1, "b")):
        commit, at = {"id": letter * 40}, {"seconds": 10 * number}
        releases.append(Release(number=number, state="SUPERSEDED", commit=commit, created_at=at))
        connection.branch.deployments.add(
            number=number, commit=commit, state="DEPLOYED", result={"release": number}
        )
    rows = deployment_rows(releases, connection)
    assert [(x["release"], x["state"], x.get("has_live_commit")) for x in rows] == [
        (3, "live", None),
        (2, "deployed", False),
        (1, "deployed", True),
    ]
    assert rows[0]["commit"]["url"] == f"https://git.example/team/shop/commit/{'b' * 40}"
    view = deployment_view(0, live_deployment(connection.branch, releases[0]))
    assert [view.form(x)["is_live"] for x in connection.branch.deployments] == [False, True]


@pytest.mark.parametrize(
    ("remote", "page"),
    [
        ("https://ann@git.example:3000/a/b.git", "https://git.example:3000/a/b/commit/"),
        ("ssh://git@git.example:2222/a/b.git", "https://git.example/a/b/commit/"),
        ("git@bitbucket.org:a/b.git", "a/b/commits/"),
    ],
)
def test_a_commit_links_to_its_page(remote, page):
    connection = GitConnection(remote={"url": remote})
    assert commit_url(connection, "a" * 40).endswith(page + "a" * 40)
    assert commit_url(connection, "../../x") == commit_url(GitConnection(), "a" * 40) == ""
