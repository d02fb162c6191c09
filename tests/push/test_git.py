"""The cluster follows the repositories of a real Gitea, over SSH and HTTPS."""

import json
from importlib import metadata

import pytest

from diegod.cli.terminal.errors import REFUSED
from tests.cluster.pushed_app import install_plugin
from tests.cluster.terminal import ended
from tests.cluster.waiting import until
from tests.push import workspaces
from tests.push.forge import HOST
from tests.push.git_app import FILES, SLOW_BUILD
from tests.push.packages import add_pypi

pytestmark = [pytest.mark.root, pytest.mark.timeout(1200)]


def manifest(name, **keys):
    return {"manifest.yml": json.dumps({"applications": [{"name": name, **keys}]})}


@pytest.mark.ci
def test_a_git_push_deploys_and_a_branch_gets_a_preview(cluster, forge, git_app):
    app = git_app("news")
    first = app.commit("one")
    with cluster.dev.terminal.start("app", "connect", "news", forge.ssh_url("news")) as connecting:
        try:
            forge.add_key("news", connecting.stdout.readline().decode().strip())
            assert "news.localhost" in ended(connecting, 600).succeeded().out
        finally:
            connecting.kill()
    cluster.await_text("news", "one")
    commit = app.run("releases", "-o", "json").record["commit"]
    assert (commit["id"], commit["subject"], commit["author"]) == (first, "Show one", "Ann Example")
    app.enable_statuses().succeeded()
    assert app.await_status(first, "success")[1].startswith("http://news.localhost")

    assert "no such table" in app.failure({"release.sh": "echo no such table; exit 3"})
    until("status reports the commit", lambda: "no such table" in cluster.dev.run("status").out, 30)
    assert "no such table" in app.log()
    assert app.text() == "one"
    assert app.await_status(app.deployments()[0]["commit"]["id"], "failure") == (
        "The deployment failed",
        "",
    )
    app.deploy("two")
    assert [each["is_live"] for each in app.deployments()] == [True, False, False]
    until("the alarm ends", lambda: "not deployed" not in cluster.dev.run("status").out, 30)

    app.run("previews", "--branch", "feature/*").succeeded()
    draft = app.commit("draft", branch="feature/a")
    preview = f"{app.preview('feature/a')['app']}.news-previews"
    cluster.await_text(preview, "draft")
    assert app.await_status(draft, "success", "/preview")[1] == app.previews()["feature/a"]["url"]
    cluster.run("app", "promote", "/".join(preview.split(".")[::-1]), "news")
    assert app.text() == "draft"
    cluster.run("route", "set", "news.localhost", "--allow-from", "192.0.2.0/24")
    until("the preview is protected", lambda: cluster.request(preview).status == 403, 30)
    app.run("rm", "--yes").succeeded()
    until(
        "the preview is removed",
        lambda: "feature" not in cluster.run("app", "ls", "-d", "news-previews").out,
        60,
    )


def test_each_commit_is_tried_once_and_the_newest_wins(cluster, forge, git_app):
    app = git_app("order")
    first = app.commit("first")
    app.connect("-v", "order-data:/data").succeeded()
    assert "403. The token may not" in app.enable_statuses("read:repository").succeeded().err
    assert "warning" not in app.enable_statuses().succeeded().err

    slow = app.commit("a", SLOW_BUILD)
    build = app.waiting_build()
    assert app.await_status(slow, "pending")[0] == "Deploying"
    assert cluster.run("exec", build, "--", "printenv", "SOURCE_VERSION").out.strip() == slow
    skipped = app.commit("b")
    app.poll()
    newest = app.commit("c")  # the cluster does not know it when it starts to deploy b
    cluster.run("exec", build, "--", "touch", "/tmp/go")
    assert app.outcome(newest, poll=False)["state"] == "DEPLOYED"
    assert app.migrations() == ["first", "a", "c"]
    assert app.await_status(skipped, "warning")[0].startswith("Skipped")

    app.deploy("rewritten", before=f"git reset -q --hard {first}")
    app.run("rollback").succeeded()
    assert app.poll().connection.branch.deployments[0].commit.subject == "Show rewritten"
    assert app.run("connect").status == 0
    assert app.text() == "c"
    assert app.run("releases", "-o", "json").records[0]["commit"]["id"] == newest
    assert cluster.run("exec", "order", "--", "printenv", "SOURCE_VERSION").out.strip() == newest

    killed = app.commit("killed", SLOW_BUILD)
    app.waiting_build()
    cluster.run("task", "cancel", app.deployments()[0]["task_guid"])
    app.await_status(killed, "failure")

    failing = {"release.sh": f"{FILES['release.sh']}test -e /data/fixed"}
    assert app.outcome(app.commit("flaky", failing), poll=False)["state"] == "FAILED"
    cluster.run("exec", "order", "--", "touch", "/data/fixed")
    assert app.run("connect").status == 1
    assert app.migrations().count("flaky") == 1
    app.run("deploy").succeeded()
    assert app.migrations().count("flaky") == 2

    app.run("disconnect").succeeded()
    assert app.run("deploy").status == 3
    until("the poller is removed", lambda: "git_poller" not in cluster.run("lrp", "ls").out, 60)
    assert app.text() == "flaky"


@pytest.mark.parametrize("scheme", ["https", "ssh"])
def test_a_monorepo_directory_deploys_with_a_submodule_and_lfs(cluster, forge, git_app, scheme):
    app, theme = git_app(f"mono-{scheme}"), f"theme-{scheme}"
    for name in (app.name, theme):  # a push with LFS files cannot create a repository
        forge.commit(name, {})
    lfs = "git lfs install --local; git lfs track '*.bin'"
    forge.commit(theme, {"font.bin": "a font"}, before=lfs)
    files = {f"apps/web/{k}": v for k, v in {**FILES, "logo.bin": "a logo"}.items()}
    forge.commit(app.name, files, before=f"{lfs}; git submodule add ../{theme}.git apps/web/theme")
    forge.commit(theme, {"font.bin": "a later font"})
    flags = ("--path", "./apps/web/", "--ca-file", "forge.pem")
    if scheme == "https":
        assert "certificate" in app.run("connect", forge.https_url(app.name)).err
        assert app.run("connect", *flags, "--token-stdin", given=b"wrong").status == 1
        token = forge.token(app.name)
        app.run("connect", "--token-stdin", given=f"\ufeff{token}\r\n".encode()).succeeded()
        assert token not in app.run("show", "-o", "json").out + app.log()
    else:
        assert theme in app.connect(*flags).err
        shown = app.run("show", "-o", "json").record
        forge.add_key(theme, shown["git"]["connection"]["public_key"])
        app.run("deploy").succeeded()
    cluster.await_text(app.name, "a logo", "/logo.bin")
    assert app.text("/theme/font.bin") == "a font"

    assert app.outcome(forge.commit(app.name, {"apps/api/x": "x"}))["state"] == "UNCHANGED"

    other = forge.ssh_url(theme) if scheme == "https" else forge.https_url(theme)
    move = f"git config -f .gitmodules submodule.apps/web/theme.url {other}"
    commit = forge.commit(app.name, {"apps/web/x": "0"}, before=move)
    assert app.outcome(commit)["state"] == "DEPLOYED", app.log()
    assert app.text("/theme/font.bin") == "a font"

    # The same server under another name would accept the credentials, if it received them.
    url = getattr(forge, f"{scheme}_url")(theme).replace(HOST, "gitea.internal")
    move = f"git config -f .gitmodules submodule.apps/web/theme.url {url}"
    assert "cannot check out" in app.failure({"apps/web/x": "1"}, before=move)
    lfs_url = f"https://gitea.internal:3000/team/{app.name}.git/info/lfs"
    own_url = f"git config lfs.url {forge.https_url(app.name)}/info/lfs"
    files = {".lfsconfig": f"[lfs]\nurl = {lfs_url}\n", "apps/web/x": "2"}
    assert "credentials" in app.failure(files, before=f"git checkout HEAD~ .gitmodules; {own_url}")


def test_a_change_to_a_shared_package_deploys_the_app_and_one_to_another_app_does_not(
    cluster, forge, git_app
):
    app = git_app("member")
    forge.commit("member", workspaces.node_files("npm", app="member"))
    app.connect("--path", "apps/web").succeeded()
    cluster.await_text("member", "first 60000")
    changed = {"packages/ui/index.ts": workspaces.SHARED.replace("first", "later")}
    assert app.outcome(forge.commit("member", changed))["state"] == "DEPLOYED"
    cluster.await_text("member", "later 60000")
    assert app.outcome(forge.commit("member", {"apps/api/x": "x"}))["state"] == "UNCHANGED"
    assert app.outcome(forge.commit("member", {"tsconfig.base.json": "{}"}))["state"] == "DEPLOYED"


def test_a_commit_can_use_only_the_resources_attached_to_its_app(cluster, forge, git_app):
    app = git_app("guarded")
    cluster.run("secret", "set", "billing", "key=-", given=b"for another app")
    cluster.run("volume", "create", "ledger", "--size", "10")
    app.commit("one")
    assert app.run("connect", forge.ssh_url("guarded"), "--host-key", "SHA256:other").status == 1
    app.connect().succeeded()
    forge.git("guarded", "git tag v1.0.0; git push -q origin v1.0.0")
    tag = app.run("connect", "--branch", "v1.0.0")
    assert (tag.status, "no branch v1.0.0, so guarded still follows main" in tag.err) == (1, True)

    wanted = manifest(
        "guarded",
        secrets=["billing/key=KEY"],
        volumes=["ledger:/ledger"],
        routes=[{"route": "guarded.localhost"}, {"route": "bank.localhost"}],
    )
    reason = app.failure(wanted)
    assert all(x in reason for x in ("--secret billing/key", "-v ledger", "--route bank.localhost"))
    assert "Building" not in app.log()
    assert "outside the repository" in app.failure(manifest("guarded", path="../../opt/diegod"))

    cluster.run("route", "set", "guarded.localhost", "--allow-from", "127.0.0.0/8")
    wider = manifest("guarded", **{"route-options": {"allow-from": ["0.0.0.0/0"]}})
    assert "weaken the protection" in app.failure(wider)

    search = "env; ls /diegod/api /dev/shm; cat environ\n"
    two = {"applications": [{"name": "guarded"}, {"name": "other"}]}
    files = {
        "manifest.yml": json.dumps(two),
        "bin/post_compile": f"#!/bin/sh\n{search}exit 0",
        "release.sh": f"{search}exit 0",
    }
    links = "ln -s /proc/1/environ environ; ln -s environ app.json; ln -s /proc/self/cwd/x cwd"
    app.deploy("two", files, before=links)
    assert "the link app.json is omitted" in (log := app.log())
    assert "the link cwd is omitted" in log
    assert "HOME=" in log
    assert not any(each in log for each in ("DGC1-", "bbs.sock", "PRIVATE KEY"))
    assert cluster.dev.run("app", "show", "other").status == 3

    crashing = {"Procfile": "web: python -c 'import missing_module'\nworker: sleep 999\n"}
    assert "missing_module" in app.failure(crashing)
    assert "warning" not in app.log()
    assert app.text() == "two"

    app.commit("three", wanted)
    routes = ("--route", "guarded.localhost", "--route", "bank.localhost")
    app.run("connect", "--secret", "billing/key=KEY", "-v", "ledger:/ledger", *routes).succeeded()
    cluster.await_text("bank", "three")

    # With the manifest of another app, it is a staging copy.
    app.deploy("four", manifest("live", env={"API": "sandbox"}))
    app.run("env", "API=sandbox").succeeded()
    shared = manifest("live", env={"API": "live"}, secrets=["live/key=TOKEN"])
    assert "--secret OWN/KEY=VARIABLE" in app.failure(shared)
    app.run("connect", "--secret", "billing/key=TOKEN").succeeded()
    assert "API was set on this copy" in app.log()
    inside = cluster.run("exec", "guarded", "--", "printenv", "API", "TOKEN").out
    assert inside == "sandbox\nfor another app\n"


def test_the_image_gets_the_builder_plugins_of_a_client(cluster, git_app, tmp_path):
    app = git_app("plugged")
    app.commit("source", {"build.sh": "printf built >index.html"})
    assert "shell" in app.connect("--builder", "shell", "--base-image", "python:3.13").err
    add_pypi(f"numpy=={metadata.version('numpy')}")
    install_plugin(tmp_path)
    terminal = cluster.dev.terminal.with_environ(PYTHONPATH=str(tmp_path))
    terminal.run("app", "connect", "plugged", "--no-cache", timeout_s=600).succeeded()
    cluster.await_text("plugged", "built")
    assert "Building the image" not in app.run("connect").succeeded().err


def test_an_app_connects_while_the_leader_removes_the_last_ones_poller(cluster, forge, git_app):
    app = git_app("again")
    app.commit("one")
    for _ in range(25):  # longer than the leader's interval
        app.run("connect", forge.ssh_url("again"), "--detach").succeeded()
        assert "git_poller" in cluster.run("lrp", "ls").out
        app.run("rm", "--yes").succeeded()


def test_a_commit_goes_to_staging_and_by_promotion_to_production(cluster, forge, git_app):
    def builds():
        tasks = cluster.run("task", "ls", "-o", "json").records
        return {x["task_guid"] for x in tasks if x["app"] == "store" and x["built_image"]}

    def run_as(user, *arguments):
        terminal = cluster.dev.terminal.with_environ(DIEGOD_CREDENTIALS=credentials[user])
        return terminal.run(*arguments, timeout_s=600)

    def production(verb, *flags):
        return cluster.run("app", verb, "store", "-d", "live", *flags)

    credentials, staging = {}, git_app("store")
    for user, domains in (("both", ("-d", "default", "-d", "live")), ("one", ("-d", "live"))):
        cluster.run("user", "add", user, "--role", "operator", *domains)
        credentials[user] = cluster.run("user", "credentials", user, "-o", "json").record["value"]
    first = staging.commit("one", manifest("store", memory="64M"))
    staging.connect("-e", "STAGE=test", "-e", "DEBUG=1").succeeded()
    try:
        flags = ("--detach", "-e", "STAGE=live", "-v", "live-data:/data")
        first_key = production("connect", forge.ssh_url("store"), *flags).out.strip()
        forge.add_key("store", first_key)
        production("connect")
        production("disconnect")

        before = builds()
        staging.deploy("two", manifest("store", memory="64M", env={"NEW": "1"}))
        promote = ("app", "promote", "default/store", "live/store")
        assert run_as("one", *promote).status == REFUSED
        assert "Only default/store has DEBUG" in run_as("both", *promote).succeeded().err
        assert len(builds() - before) == 1
        commit = staging.deployments()[0]["commit"]
        assert production("releases", "-o", "json").records[0]["commit"] == commit

        staging.run("rm", "--yes").succeeded()
        cluster.run("image", "prune")
        production("restart")
        assert cluster.request("store.live").body == b"two"
        script = "echo $STAGE $NEW $DEBUG $SOURCE_VERSION $(cat /data/migrations)"
        shown = cluster.run("exec", "-d", "live", "store", "--", "sh", "-c", script).out
        assert shown.split() == ["live", "1", commit["id"], "one", "two"]

        staging.commit("three")
        key = production("connect", forge.ssh_url("store"), "--detach").out.strip()
        if key != first_key:
            forge.add_key("store", key)
        production("connect")
        assert cluster.request("store.live").body == b"three"
        production("rollback", "--to", "1")
        assert cluster.request("store.live").body == b"one"
        assert production("releases", "-o", "json").records[0]["commit"]["id"] == first
    finally:
        cluster.dev.run("app", "rm", "store", "-d", "live", "--yes", "--force")
