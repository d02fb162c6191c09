"""Manifests set up their apps on an empty cluster, with real databases and drivers."""

import json

import pytest

from tests.databases.databases import Databases
from tests.push.git_app import FILES as GIT_FILES
from tests.push.packages import add_pypi
from tests.push.test_git import manifest

pytestmark = [pytest.mark.root, pytest.mark.timeout(1200)]

#: Each request writes to the app's databases, with only the parts of their addresses.
APP = """
import os, flask, psycopg, pymysql, redis
app = flask.Flask(__name__)
env = os.environ

@app.get("/")
def count():
    login = {key: env[f"SQL_{key.upper()}"] for key in ("host", "user", "password")}
    if env["DATABASE_URL"].startswith("mysql"):
        db = pymysql.connect(**login, database=env["SQL_NAME"], autocommit=True).cursor()
    else:
        db = psycopg.connect(**login, dbname=env["SQL_NAME"], autocommit=True).cursor()
    db.execute("create table if not exists visits (n int)")
    if flask.request.args:
        db.execute("insert into visits values (1)")
    db.execute("select count(*) from visits")
    cache = "CACHE" in env and redis.Redis.from_url(env["CACHE"]).ping()
    return {"visits": db.fetchone()[0], "cache": cache, "key": env["KEY"], "url": env["SITE"]}
"""
FILES = {"app.py": APP, "requirements.txt": "flask\ngunicorn\npsycopg[binary]\npymysql\nredis"}
PARTS = {"HOST": "host", "USER": "username", "PASSWORD": "password", "NAME": "database"}
REFERENCES = {f"SQL_{k}": f"DATABASE_URL.{v}" for k, v in PARTS.items()} | {"SITE": "app.url"}
SHOP = {
    "databases": ["shop-db", {"name": "shop-jobs", "engine": "valkey"}],
    "generated-secrets": ["KEY"],
    "references": REFERENCES | {"CACHE": "REDIS_URL.url"},
}
APP_JSON = {"app.json": json.dumps({"env": {"KEY": {"generator": "secret"}}})}


@pytest.fixture
def databases(cluster):
    add_pypi("redis")
    yield Databases(cluster)
    Databases(cluster).remove_all()


def plan(cluster, app, *flags):
    done = cluster.dev.run("plan", str(cluster.sources / app), "--exit-code", *flags)
    print(done.out)
    return done.status, done.out


def test_two_apps_with_three_databases_need_one_push_each(cluster, databases):
    cluster.write("shop", FILES | manifest("shop", **SHOP))
    blog = {"databases": [{"name": "blog-db", "engine": "mariadb"}], "references": REFERENCES}
    cluster.write("blog", FILES | APP_JSON | manifest("blog", **blog))
    status, out = plan(cluster, "shop")
    assert (status, "shop-jobs: database, create" in out) == (10, True)
    assert databases.run("ls", "-o", "name").out == ""
    cluster.push("shop")
    with cluster.dev.terminal.start("push", str(cluster.sources / "blog")) as killed:
        try:
            assert any(
                b"Building an image" in each or b"Starting" in each for each in killed.stderr
            )
        finally:
            killed.kill()
    assert "WORDPRESS" not in cluster.push("blog")
    shop, blog = (cluster.request(each, "/?visit=1").json for each in ("shop", "blog"))
    url = f"http://shop.localhost:{cluster.http_port}"
    assert shop == {"visits": 1, "cache": True, "key": shop["key"], "url": url}
    assert (blog["visits"], len(blog["key"]), blog["key"] == shop["key"]) == (1, 64, False)
    assert plan(cluster, "shop") == (0, "shop: no change\n")

    databases.run("rotate", "shop-db")
    assert cluster.request("shop").json == shop
    databases.run("restore", "shop-db", "--as", "shop-db-2")
    databases.run("bind", "shop-db-2", "--from", "shop-db")
    databases.run("rm", "shop-db")
    cluster.run("app", "scale", "shop", "web=2")
    status, out = plan(cluster, "shop")
    assert (status, "database shop-db-2, instead of database shop-db" in out) == (0, True)
    assert "processes.web.instances: 2, instead of 1" in out
    cluster.write("shop", {"version": "2"})
    assert plan(cluster, "shop")[0] == 10
    cluster.push("shop")
    assert cluster.request("shop").json == shop
    assert "shop-db\n" not in cluster.run("ps", "-o", "name").out

    cluster.push("shop", "--name", "pr-1", "--expires", "1h")
    copy = cluster.request("pr-1").json
    assert (copy["visits"], copy["cache"], copy["key"] == shop["key"]) == (0, True, False)
    cluster.run("app", "rm", "pr-1")
    cluster.run("app", "rm", "blog")
    cluster.write(
        "wiki", FILES | manifest("wiki", databases=[{"name": "blog-db", "engine": "mariadb"}])
    )
    refused = cluster.try_push("wiki")
    assert (refused.status, "blog-db belongs to blog" in refused.err) == (4, True)
    cluster.push("blog")
    assert cluster.request("blog").json == blog
    assert "pr-1" not in databases.run("ls", "-o", "name").out + cluster.run("secret", "ls").out


def test_only_app_connect_and_previews_create_what_a_commit_declares(cluster, databases, git_app):
    app, domain = git_app("market"), "market-previews"
    files = FILES | APP_JSON | {"Procfile": "web: gunicorn app:app"}
    committed = files | manifest("market", databases=["shop-db"], references=REFERENCES)
    app.commit("one", committed)
    print(app.connect().succeeded().err)
    first = cluster.request("market", "/?visit=1").json
    cluster.write("market", {**GIT_FILES, "index.html": "one", **committed})
    assert plan(cluster, "market", "--name", "market") == (0, "market: no change\n")

    app.run("previews", "--branch", "*").succeeded()
    cluster.run("domain", "allow", domain, "packages")
    app.commit("two", files | manifest("market", **SHOP), branch="cache")
    preview = cluster.request(f"{app.preview('cache')['app']}.{domain}").json
    assert (preview["visits"], preview["cache"], preview["key"] == first["key"]) == (0, True, False)

    assert "diegod app connect market" in app.failure(files | manifest("market", **SHOP))
    assert databases.run("ls", "-d", "default", "-o", "name").out == "shop-db\n"
    app.run("connect").succeeded()
    assert cluster.request("market").json == first | {"cache": True}

    databases.run("create", "payroll", "--engine", "valkey")
    payroll = {"name": "payroll", "engine": "valkey", "as": "LOOT_URL"}
    app.failure(files | manifest("market", **SHOP | {"databases": [*SHOP["databases"], payroll]}))
    refused = app.run("connect")
    assert (refused.status, "--db payroll=LOOT_URL" in refused.err) == (4, True)
