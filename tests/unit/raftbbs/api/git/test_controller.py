"""The leader's controller on a real member. The test replies for the poller."""

import asyncio
import json
from types import SimpleNamespace

import pytest

from diegod.internal.v1.command_pb2 import StoredBackups
from diegod.models import limits
from diegod.models.definitions.features import GIT_VERSION_TAG
from diegod.models.errors import Reason
from diegod.models.git import branches
from diegod.raftbbs.controllers.git import follower
from diegod.raftbbs.controllers.git.alarms import git_alarms
from diegod.raftbbs.controllers.git.posting import StatusPosting
from diegod.v1.git_pb2 import GitPoll, GitPolls, GitPost
from tests.unit.raftbbs.api.git.connected import REMOTE, SHOP_APP, web
from tests.unit.raftbbs.api.teams import ADMIN
from tests.unit.raftbbs.api.test_domain_isolation import join
from tests.unit.raftbbs.bbs import refused

TOKEN = "glpat-for-statuses"


def reply_with(shop, **results):
    """Return the list to which the poller's inputs are added."""
    received = []

    async def exchange(_domain, given):
        received.append(given)
        return GitPolls(**results)

    shop.follower.polling.exchange = exchange
    return received


def alarms_later(shop):
    status = shop.follower.polling.status(shop.connection)
    with shop.bbs.handle.state() as state:
        found = git_alarms(state, shop.connection, status, shop.clock.wall() + 600)
        return {each.about.partition(" ")[2]: each.what for each in found}


async def test_an_old_runner_gets_no_job_until_it_is_rebuilt(shop):
    async def build_runner(version):
        await shop.lrp(ADMIN, web(branches.POLLER, app="", metric_tags={GIT_VERSION_TAG: version}))

    await build_runner("0.5.0.dev0")
    await shop.commit()
    assert not branches.running_deployment(shop.connection.branch)
    advice = "with a client of 0.6 first: diegod app connect shop -d shop"
    assert advice in (await shop.call(ADMIN, "GitService/Get", **SHOP_APP)).obstacle
    assert advice in alarms_later(shop)["access"]
    await build_runner("0.6.0.dev0")
    await shop.advance()
    assert branches.running_deployment(shop.connection.branch)


@pytest.mark.parametrize("is_drill", [False, True])
async def test_a_drill_does_not_poll(shop, monkeypatch, is_drill):
    monkeypatch.setattr(follower, "stored_backups", lambda state: StoredBackups(is_drill=is_drill))
    received = reply_with(shop)
    following = asyncio.create_task(shop.follower.keep_following(shop.api))
    await asyncio.sleep(0.2)
    following.cancel()
    assert bool(received) != is_drill


async def test_only_previews_wait_if_too_many_branches_match(shop):
    await join(shop.bbs, "c1")
    await shop.call(ADMIN, "DomainService/SetAccess", domain="previews", change={"confined": True})
    previews = {"domain": "previews", "patterns": ["*"], "expires_in_ms": 10**9}
    await shop.call(ADMIN, "GitService/SetPreviews", **SHOP_APP, previews=previews)
    await shop.commit()
    await shop.commit("fix")
    heads = {f"b{n}": "1" * 40 for n in range(limits.GIT_BRANCHES_MAX + 1)} | {"main": "2" * 40}
    reply_with(shop, polls=[GitPoll(branch="main", heads=heads)])
    reply = await shop.call(ADMIN, "GitService/Deploy", **SHOP_APP)
    assert (reply.poll_error, reply.connection.branch.head) == ("", "2" * 40)
    [preview] = reply.connection.preview_branches
    assert (preview.name, preview.HasField("removing_since")) == ("fix", False)
    assert reply.preview_obstacle in alarms_later(shop)["previews"]
    assert "more than 500 branches" in reply.preview_obstacle


async def test_a_name_that_is_no_branch_is_rejected_if_the_repository_is_readable(shop):
    reply_with(shop, polls=[GitPoll(branch="v1.0.0")])
    error = await refused(shop.call(ADMIN, "GitService/Deploy", **SHOP_APP, check_branch="v1.0.0"))
    assert (error.reason, "still follows main" in error.message) == (Reason.RESOURCE_CONFLICT, True)
    reply_with(shop, polls=[GitPoll(error="the token has expired")])
    await shop.call(ADMIN, "GitService/Deploy", **SHOP_APP, check_branch="other")


async def test_a_repeated_connect_that_has_not_seen_the_default_branch_deploys_nothing(shop):
    await shop.commit()
    await shop.connect(source={"branch": ""})
    branch = shop.connection.branch
    assert (branch.HasField("request"), branch.head) == (False, branch.tried)


async def test_no_task_and_no_reply_has_the_token_and_no_status_has_the_failure(shop):
    await shop.connect(statuses={"token": TOKEN})
    await shop.commit()
    task = await shop.start()
    replies = [
        await shop.call(task, "GitService/GetJob"),
        await shop.call(ADMIN, "GitService/Get", **SHOP_APP),
        await shop.call(ADMIN, "TaskService/Get", task_guid=f"git-{task.credential_id}"),
    ]
    assert TOKEN not in str(replies)
    await shop.call(task, "GitService/Report", result={"state": "FAILED", "failure_reason": "hush"})
    received = reply_with(shop, posts=[GitPost(status=201)])
    await shop.follower.posting.post(shop.connection)
    [post] = received[0].posts
    assert (json.loads(post.body)["state"], "hush" in str(post)) == ("failed", False)
    assert not shop.connection.unposted_statuses


@pytest.mark.parametrize(
    ("posts", "expected"),
    [
        ([GitPost(status=401)], "401. The token is wrong"),
        ([GitPost(status=404)], "404. The token has no access"),
        ([GitPost(status=307)], "Redirects are not followed"),
        ([GitPost(error="timed out")], "timed out"),
        ([], "its output is incomplete"),
    ],
)
async def test_a_status_that_is_not_posted_waits_and_blocks_no_deployment(shop, posts, expected):
    await shop.connect(statuses={"token": TOKEN})
    await shop.commit()
    reply_with(shop, posts=posts)
    await shop.follower.posting.post(shop.connection)
    assert branches.running_deployment(shop.connection.branch)
    assert expected in alarms_later(shop)["statuses"]
    assert not shop.follower.posting.is_due(shop.connection)
    await shop.connect(statuses={"token": "glpat-new"})
    assert shop.follower.posting.is_due(shop.connection)
    reply_with(shop, posts=[GitPost(status=201)])
    await shop.follower.posting.post(shop.connection)
    assert "statuses" not in alarms_later(shop)


@pytest.mark.parametrize(
    ("result", "expected_s"),
    [
        (GitPost(status=401), [60, 120, 240, 480, 960, 1920, 3600, 3600]),
        (GitPost(status=403, retry_after_s=1000), [1000, 1060, 2120]),
        (GitPost(status=502), [60, 60, 60]),
    ],
)
async def test_a_server_that_rejects_the_client_gets_fewer_posts(shop, result, expected_s):
    await shop.connect(statuses={"token": TOKEN})
    await shop.commit()
    reply_with(shop, posts=[result])
    now = 1e9
    clock = SimpleNamespace(wall=lambda: now, monotonic=lambda: now)
    posting = StatusPosting(shop.connections, shop.follower.polling, clock)
    for pause_s in expected_s:
        await posting.post(shop.connection)
        now += pause_s
        assert shop.follower.polling.status(shop.connection).next_post == now


@pytest.mark.parametrize(
    ("status", "expected"), [(201, ["skipped"]), (400, ["skipped", "canceled"])]
)
async def test_a_skipped_commit_does_not_fail_a_gitlab_pipeline(shop, status, expected):
    await shop.connect(statuses={"token": TOKEN})
    await shop.commit()
    await shop.call(await shop.start(), "GitService/Report", result={"state": "SUPERSEDED"})
    received = reply_with(shop, posts=[GitPost(status=status)])
    await shop.follower.posting.post(shop.connection)
    assert [json.loads(each.posts[0].body)["state"] for each in received] == expected
    assert not shop.connection.unposted_statuses


@pytest.mark.parametrize(
    ("fields", "remains"),
    [
        ({}, True),
        ({"disable_statuses": True}, False),
        ({"remote": {"url": f"{REMOTE.url}2"}}, False),
    ],
)
async def test_the_token_remains_only_for_its_repository(shop, fields, remains):
    await shop.connect(statuses={"token": TOKEN})
    await shop.commit()
    await shop.connect(**fields)
    assert (TOKEN in str(shop.connection), bool(shop.connection.unposted_statuses)) == (
        remains,
        remains,
    )


async def test_only_a_task_that_has_hashed_its_source_makes_a_later_commit_unchanged(shop):
    await shop.connect(source={"branch": "main", "path": "apps/web"})
    unchanged = []
    for tree in ("", "workspace", ""):
        task, token = await shop.deployment()
        unchanged.append((await shop.call(task, "GitService/GetJob")).unchanged_tree)
        await shop.call(
            task, "GitService/Report", commit={"tree": "directory"}, result={"tree": tree}
        )
        await shop.end(task, token)
    assert unchanged == ["", "", "workspace"]
