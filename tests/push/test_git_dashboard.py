"""Webhooks and the page of a connected app, with a real router, Gitea and Chromium."""

import asyncio
import json
import time
from functools import partial

import pytest

from diegod.models import limits
from tests.cluster.browser import chromium
from tests.cluster.waiting import until
from tests.push.webhooks import TINY_APP, webhook_site

WAIT_S = 120
SUBJECT = "Show <b>prices</b>"
DEPLOYMENTS = "[aria-label=Deployments]"
SLOW_RELEASE = "release: echo step $((1)); sleep 8; echo step $((2))\n"


@pytest.mark.timeout(900)
def test_a_webhook_and_the_page_deploy_a_commit(tmp_path, tmp_path_factory):
    with webhook_site(tmp_path_factory.mktemp("hooks")) as site:  # socket paths must be short
        site.forge.commit("shop", {"notes": "no app yet"}, "Add notes")
        secret = site.connect("shop", "shop")
        assert site.cluster.dev.run("app", "deploy", "shop", timeout_s=WAIT_S).status != 0
        asyncio.run(use_page(site, secret, tmp_path))


def push_between_polls(site, secret):
    before = site.get("shop").polled_at
    until("the next regular poll", lambda: site.get("shop").polled_at != before, WAIT_S)
    before = site.get("shop").polled_at
    files = TINY_APP | {"index.html": "prices", "Procfile": TINY_APP["Procfile"] + SLOW_RELEASE}
    push = partial(site.forge.commit, "shop", files, SUBJECT)
    headers, body = site.forge.record_webhook("shop", secret, push)
    commit = json.loads(body)["after"]

    largest = bytes(limits.GIT_WEBHOOK_BYTES_MAX)
    for app, key in (("shop", "wrong"), ("unknown", secret), ("sign-in", ""), ("%ff", secret)):
        assert site.send_webhook(app, key) == 403, app
    assert site.send_webhook("shop", secret, largest + b"x") == 413
    assert site.post("shop", headers, body.replace(b"main", b"mian")) == 403
    time.sleep(3)
    assert site.get("shop").polled_at == before

    def newest():
        return site.get("shop").connection.branch.deployments[0]

    assert site.post("shop", headers, body) == 202
    until("the deployment has started", lambda: newest().commit.id == commit, 30)
    assert newest().started_at.seconds < before.seconds + 40
    assert site.send_webhook("shop", secret, largest) == 202


async def use_page(site, secret, directory):
    async with chromium(directory / "profile") as tab:
        await site.team.sign_in_with_link(tab, "ann")
        await tab.click("default/shop", "#alarms", within_s=WAIT_S)
        await tab.shows("main", "not deployed", "Deploy now", "Deployment failed")
        await tab.click("Settings")
        await tab.shows("main", site.forge.ssh_url("shop"))
        await tab.click("Deployments")
        await tab.shows(DEPLOYMENTS, "Add notes", "failed")

        await asyncio.to_thread(push_between_polls, site, secret)
        await tab.shows(DEPLOYMENTS, SUBJECT, "deploying", within_s=WAIT_S)
        await tab.click("Logs")
        await tab.click("Deployment", within_s=WAIT_S)
        assert "step 2" not in await tab.shows(".logs", "step 1", within_s=WAIT_S)
        await tab.shows(".logs", "step 2", within_s=WAIT_S)
        await tab.click("Deployments")
        await tab.shows(f"{DEPLOYMENTS} tbody tr", "live", SUBJECT, "Ann Example", within_s=WAIT_S)
        site.cluster.await_text("shop", "prices")

        await tab.click("Deploy now", "main")
        await tab.click("Deploy now", "dialog")
        await tab.shows("dialog", "diegod app deploy", "step 2", "Done.", within_s=WAIT_S)
        await tab.click("Close")
        reply = await asyncio.to_thread(site.get, "shop")
        assert reply.connection.branch.deployments[0].request.by == "user/ann"

        # A preview cannot connect to the package index, which is in another domain.
        site.forge.commit("shop", TINY_APP | {"requirements.txt": ""}, branch="feature/cart")
        site.cluster.run("app", "previews", "shop", "--branch", "feature/*", "--yes")
        await tab.shows("[aria-label=Previews]", "feature/cart", "deployed", within_s=WAIT_S)
        await tab.click("Log", "[aria-label=Previews]")
        await tab.shows(".logs", "feature-cart")
        await tab.click("Apps")
        await tab.shows("[aria-label=Apps] .nested", "feature/cart", "deployed")
        await tab.click("Services")
        await tab.shows('[aria-label="diegod\'s helpers"]', "git_poller")
        assert [each for each in tab.complaints if "status of 401" not in each] == []
