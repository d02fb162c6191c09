"""Branches of a real Gitea get previews, which share nothing with production and leave nothing."""

import json
import re
import subprocess

import pytest

from diegod.models.git.branches import preview_name
from tests.cluster.waiting import until
from tests.push.git_app import SLOW_BUILD
from tests.push.image_parts import INDEX_URL
from tests.push.test_git import manifest

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

DOMAIN = "store-previews"
STAFF = {"Authorization": "Basic YW5uOnB3"}  # ann:pw
TABLES = ("--", "-Atc", "select count(*) from pg_tables where tablename = 'orders'")
CONFIGURATION = """
    select array_agg(extname order by extname), current_setting('work_mem') from pg_extension
"""


def records(cluster, preview):
    kinds = ("app", "lrp", "secret", "db", "task")
    lists = [cluster.run(kind, "ls", "-d", DOMAIN, "-o", "name").out for kind in kinds]
    names = " ".join([*lists, cluster.run("volume", "ls", "-o", "name").out]).split()
    return [each for each in names if preview in each]


def connects(cluster, app, domain, host, port):
    program = f"import socket; socket.create_connection(({host!r}, {port}), 5)"
    return cluster.dev.run("exec", "-d", domain, app, "--", "python", "-c", program).status == 0


def check_egress(cluster, preview):
    """Inspect the cell's filter, so that no packet leaves the machine."""
    address = cluster.run("exec", "-d", DOMAIN, preview, "--", "hostname", "-i").out.split()[0]
    rules = subprocess.check_output(["nft", "-n", "list", "ruleset"], text=True)
    allowed = re.findall(rf"\b{re.escape(address)} \. 0-255 \. (\S+)", rules)
    assert {"1.0.0.0-9.255.255.255", "11.0.0.0-100.63.255.255"} <= {*allowed}, allowed


def check_protection(cluster, store, preview):
    def expect(status, **headers):
        def has_status():
            hosts = (preview, f"{preview}.{DOMAIN}")
            return all(cluster.request(each, **headers).status == status for each in hosts)

        until(f"the preview responds with {status}", has_status, 30)

    store.run("connect", "--no-route").succeeded()
    expect(403)
    opening = manifest("store", **{"route-options": {"allow-from": ["0.0.0.0/0"]}})
    store.commit("closed", opening, branch="feature/a")
    store.preview("feature/a")
    expect(403)
    assert "reject all clients" in store.run("previews").err
    store.run("connect", "--route", "store.localhost").succeeded()
    expect(200)

    cluster.run("secret", "set", "staff", "ann=-", given=b"pw")
    cluster.run("route", "set", "store.localhost", "--basic-auth", "staff")
    expect(503, **STAFF)  # its domain lacks the secret
    cluster.run("secret", "set", "staff", "-d", DOMAIN, "ann=-", given=b"pw")
    store.commit("protected", branch="feature/a")
    store.preview("feature/a")
    expect(200, **STAFF)
    expect(401)


@pytest.fixture
def store(cluster, git_app):
    app = git_app("store")
    cluster.run("db", "create", "store-db", "--extension", "cube", "--set", "work_mem=9MB")
    cluster.run("db", "shell", "store-db", "--", "-c", "create table orders ()")
    cluster.run("secret", "set", "payments", "key=-", given=b"live key")
    settings = manifest(
        "store",
        instances=2,
        services=["store-db"],
        secrets=["payments/key=PAYMENTS"],
        volumes=["store-files:/data"],
        routes=[{"route": "store.localhost"}],
        schedules=[{"name": "bill", "cron": "0 3 1 1 *", "command": "true"}],
    )
    app.commit("production", settings)
    flags = ("--secret", "payments/key=PAYMENTS", "-v", "store-files:/data", "-e", "MODE=live")
    assert "--db store-db" in app.connect(*flags).err
    app.run("connect", "--db", "store-db").succeeded()
    yield app
    app.run("rm", "--yes", "--force")
    cluster.run("db", "rm", "store-db", "--delete-data")


def test_the_checkout_of_a_preview_reaches_only_the_git_server(cluster, forge, git_app):
    app, lfs = git_app("page"), "git lfs install --local; git lfs track '*.bin'"
    cluster.add_images("nginx:stable")
    forge.commit("page", {"index.html": "production"})
    app.connect("--ca-file", "forge.pem").succeeded()
    app.run("previews", "--branch", "*").succeeded()
    forge.commit("page", {"logo.bin": "a logo"}, branch="fix", before=lfs)
    preview = app.preview("fix")["app"]
    cluster.await_text(f"{preview}.page-previews", "a logo", "/logo.bin")
    shown = cluster.run("lrp", "show", preview, "-d", "page-previews", "-o", "json").record
    assert '"memory_mb": 32' in json.dumps(shown)

    def failure(files, before):
        commit = forge.commit("page", files, branch="fix", before=before)
        app.poll()

        def finished():
            last = app.previews()["fix"]["deployments"][0]
            return last["commit"]["id"] == commit and last["state"] != "RUNNING" and last["result"]

        return until("the deployment finishes", finished, 240)["failure_reason"]

    requests, index = cluster.count_index_requests(), INDEX_URL.removeprefix("http://")
    own_url = f"git config lfs.url {forge.https_url('page')}/info/lfs"
    assert "cannot check out" in failure(
        {".lfsconfig": f"[lfs]\nurl = http://{index}/lfs\n"}, own_url
    )
    assert "reaches no internal service" in failure(
        {".lfsconfig": f"[lfs]\nurl = https://{index}/lfs\n"}, ":"
    )
    link = f"git rm -q .lfsconfig; git submodule add {forge.https_url('page')} sub"
    for url, before, expected in (
        (f"https://{index}/sub", link, "reaches no internal service"),
        (f"ssh://git@{index}/sub", ":", "SSH is used only for the connected server"),
    ):
        assert expected in failure(
            {}, f"{before}; git config -f .gitmodules submodule.sub.url {url}"
        )
    assert cluster.count_index_requests() == requests


def test_branch_previews_are_created_isolated_updated_and_removed(cluster, forge, store):
    store.run("previews", "--branch", "feature*", "-e", "MAIL=off", "--build-db").succeeded()
    cluster.run("domain", "allow", DOMAIN, "packages")  # the replacement for Debian's mirror
    in_build = {"bin/post_compile": "#!/bin/sh\necho ${DATABASE_URL#*@} >database"}
    store.commit("slash", in_build, branch="feature/a")
    store.commit("dash", in_build, branch="feature-a")
    store.commit("unmatched", branch="notes")
    forge.api("orgs", username="stranger")
    forge.api("repos/team/store/forks", organization="stranger")
    fork = forge.https_url("store").replace("team", "stranger")
    forge.git("store", f"git push -q {fork} notes:feature/fork")
    forge.api("repos/team/store/pulls", base="main", head="stranger:feature/fork", title="Fork")
    slash, dash = store.preview("feature/a")["app"], store.preview("feature-a")["app"]
    assert sorted(store.previews()) == ["feature-a", "feature/a"]
    cluster.await_text(f"{slash}.{DOMAIN}", "slash")
    cluster.await_text(f"{dash}.{DOMAIN}", "dash")
    assert store.text() == "production"
    for each in (slash, dash):
        cluster.await_text(f"{each}.{DOMAIN}", f"postgres-{each}", "/database")

    inside = cluster.run("exec", "-d", DOMAIN, slash, "--", "sh", "-c", "env; cat /data/*").out
    assert all(x in inside for x in ("MAIL=off", f"PREVIEW_HOST={slash}.", f"@postgres-{slash}"))
    assert not any(each in inside for each in ("MODE=", "PAYMENTS", "production"))
    shown = cluster.run("app", "show", slash, "-d", DOMAIN, "-o", "json").record
    assert (shown["schedules"], len(shown["instances"])) == ([], 1)
    assert cluster.run("db", "shell", f"postgres-{slash}", "-d", DOMAIN, *TABLES).out == "0\n"
    assert connects(cluster, slash, DOMAIN, f"postgres-{slash}", 5432)
    cluster.run("domain", "isolate", "default", "--off")
    assert connects(cluster, "index", "packages", "store.default.internal", 8080)
    assert not connects(cluster, slash, DOMAIN, "store.default.internal", 8080)
    check_egress(cluster, slash)

    configuration = ("db", "shell", f"postgres-{slash}", "-d", DOMAIN, "--", "-Atc", CONFIGURATION)
    assert cluster.run(*configuration).out == "{cube,plpgsql}|1MB\n"
    cluster.run("db", "update", "store-db", "--extension", "earthdistance")
    store.run("previews", "--unset", "MAIL").succeeded()
    store.commit("second", branch="feature/a")
    store.preview("feature/a")
    assert cluster.run(*configuration).out == "{cube,earthdistance,plpgsql}|1MB\n"
    inside = cluster.run("exec", "-d", DOMAIN, slash, "--", "sh", "-c", "env; cat /data/*").out
    assert "MAIL" not in inside
    assert inside.endswith("slash\nsecond\n")

    check_protection(cluster, store, slash)

    cluster.run("volume", "create", f"{slash}-mine", "-d", DOMAIN, "--size", "10")
    cluster.run("domain", "isolate", "forge")
    until("the server is unreachable", lambda: store.poll().poll_error, 30)
    forge.git("store", "git push -q origin :feature/a")
    assert not any(x.HasField("removing_since") for x in store.poll().connection.preview_branches)
    cluster.run("domain", "isolate", "forge", "--off")
    until("the server is reachable", lambda: not store.poll().poll_error, 30)
    until("the preview is removed", lambda: "feature/a" not in store.previews(), 120)
    assert records(cluster, slash) == [f"{slash}-mine"]
    assert b"dash" in cluster.request(f"{dash}.{DOMAIN}", **STAFF).body

    store.commit("slow", SLOW_BUILD, branch="feature/slow")
    slow = preview_name(DOMAIN, "feature/slow")
    store.waiting_build(slow, DOMAIN)
    forge.git("store", "git push -q origin :feature/slow")
    store.run("previews", "--expires", "1s").succeeded()
    until("both previews are removed", lambda: not store.previews(), 120)
    assert records(cluster, slow) + records(cluster, dash) == []
    store.poll()
    assert not store.previews()
    assert store.migrations() == ["production"] * 3


def test_a_preview_gets_a_database_of_a_plugins_engine(cluster, git_app):
    app = git_app("blog")
    cluster.run("db", "create", "blog-db", "--engine", "mariadb")
    app.commit("production")
    app.connect("--db", "blog-db").succeeded()
    assert ("Backing up blog-db" in app.log(), "has failed" in app.log()) == (True, False)
    app.run("previews", "--branch", "*").succeeded()
    cluster.run("domain", "allow", "blog-previews", "packages")
    app.commit("draft", branch="draft")
    preview = app.preview("draft")["app"]
    for name, domain, host in (
        ("blog", "default", "blog-db"),
        (preview, "blog-previews", f"mariadb-{preview}"),
    ):
        assert (
            cluster.run("exec", "-d", domain, name, "--", "printenv", "DB_HOST").out == f"{host}\n"
        )
    app.run("rm", "--yes", "--force").succeeded()
    cluster.run("db", "rm", "blog-db", "--delete-data")
