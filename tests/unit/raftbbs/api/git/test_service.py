"""Connections on a real member: their credentials, their secrets and their webhooks."""

import hmac
from dataclasses import replace

import pytest

from diegod.internal.v1.command_pb2 import SaveGitConnection
from diegod.models.errors import Reason
from diegod.security.identity import Principal, Role
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.api.git.connected import SHOP_APP
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP
from tests.unit.raftbbs.bbs import CLUSTER, refused
from tests.unit.status.problems.clusters import alerts_of


@pytest.mark.parametrize(
    "name", ["TaskService/Cancel", "GitService/Disconnect", "AppService/Remove"]
)
async def test_the_credential_is_valid_only_as_long_as_its_task_and_connection(shop, name):
    await shop.commit()
    task = await shop.start()
    guid = {"task_guid": f"git-{task.credential_id}"}
    await shop.call(task, "AppService/Get", **SHOP_APP)
    await shop.call(ADMIN, name, **guid if "Task" in name else SHOP_APP)
    assert (await refused(shop.call(task, "LrpService/List"))).reason is Reason.UNAUTHENTICATED
    await shop.advance()
    assert (await shop.call(ADMIN, "TaskService/Get", **guid)).task.failed
    assert (shop.connection is None) == ("Task" not in name)
    await shop.call(ADMIN, "TaskService/Delete", **guid)
    assert (await refused(shop.call(task, "LrpService/List"))).reason is Reason.UNAUTHENTICATED


@pytest.mark.parametrize(
    ("verb", "fields"),
    [
        ("Remove", {"name": SHOP.id}),
        ("Set", {"name": SHOP.id, "role": User.READER, "domains": ["shop"]}),
        ("Set", {"name": SHOP.id, "role": User.OPERATOR, "domains": ["blog"]}),
        ("RevokeAll", {"user": SHOP.id}),
    ],
)
async def test_no_credential_is_issued_after_the_user_has_lost_access(shop, verb, fields):
    await shop.add_users()
    await shop.connect(replace(SHOP, certificate_id="a" * 20, issued_s=1, expires_s=2**32))
    await shop.commit()
    await shop.call(ADMIN, f"UserService/{verb}", **fields)
    assert (await refused(shop.start())).reason is Reason.PERMISSION_DENIED
    assert [each.about for each in shop.alarms()] == ["shop/shop access"]
    guid = shop.connection.branch.deployments[0].task_guid
    await shop.call(ADMIN, "TaskService/Cancel", task_guid=guid)
    await shop.commit()
    assert shop.connection.last_deployment == 1

    await shop.connect(ADMIN)
    await shop.advance()
    assert (await shop.start()).id == ADMIN.id


async def test_only_the_task_gets_the_token_and_only_for_its_url(shop):
    await shop.add_users()
    task, _ = await shop.deployment()
    assert "the-token" not in str(await shop.call(SHOP, "GitService/Get", **SHOP_APP))
    assert (
        await refused(shop.call(ADMIN, "GitService/GetJob"))
    ).reason is Reason.RESOURCE_NOT_FOUND
    error = await refused(shop.call(BLOG, "GitService/Get", **SHOP_APP))
    assert error.reason is Reason.PERMISSION_DENIED
    assert (await shop.call(task, "GitService/GetJob")).remote.token == "the-token"
    await shop.call(task, "GitService/Report", commit={"tree": "1", "subject": "\x1b[2J"})
    assert not (await shop.call(task, "GitService/GetJob")).remote.token
    assert shop.connection.branch.deployments[0].commit.subject.isprintable()

    await shop.connect(remote={"url": "https://elsewhere.example.com/shop.git"})
    assert not shop.connection.remote.token
    await shop.call(ADMIN, "UserService/Set", name=BLOG.id, role=User.READER)
    shown = await shop.call(BLOG, "GitService/Get", **SHOP_APP)
    assert shop.connection.webhook_secret not in str(shown)


async def test_webhook_signatures_of_github_gitea_and_gitlab_are_verified(shop):
    dashboard, secret = Principal(CLUSTER, Role.DASHBOARD, "m1"), shop.connection.webhook_secret

    def notify(**fields):
        return shop.call(dashboard, "GitService/Notify", **SHOP_APP | {"body": b"{}"} | fields)

    signature = hmac.digest(secret.encode(), b"{}", "sha256").hex()
    await notify(signature=f"sha256={signature}")
    await notify(signature=signature)
    await notify(token=secret)
    for fields in ({}, {"token": "é"}, {"signature": signature, "body": b"[]"}, {"name": "other"}):
        assert (await refused(notify(**fields))).reason is Reason.PERMISSION_DENIED


async def test_an_idle_connection_writes_nothing(shop):
    await shop.end(*await shop.deployment())
    revision = shop.bbs.member.counters().revision
    await shop.advance()
    reply = await shop.call(ADMIN, "GitService/Deploy", **SHOP_APP)
    assert "git_poller" in reply.poll_error
    assert shop.bbs.member.counters().revision == revision


async def test_an_outdated_change_is_rejected(shop):
    outdated = SaveGitConnection(connection=shop.connection)
    await shop.commit()
    outcome = await shop.bbs.say(ADMIN, save_git_connection=outdated)
    assert outcome.reason == Reason.RESOURCE_CONFLICT


async def test_each_failed_commit_produces_a_notification_with_its_log(shop):
    for _ in range(2):
        await shop.end(*await shop.deployment())
        alerts = alerts_of(shop.alarms())
        [(key, text)] = alerts.items()
        assert key == ("DiegodCommitNotDeployed", f"shop/shop {shop.heads['main'][:7]}")
        assert "diegod app logs shop -d shop --deployment" in text
