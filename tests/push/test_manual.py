"""Runs the manual's examples of `diegod push` word for word, with a mirror of the base images."""

import json
import re
from pathlib import Path

import pytest

from tests.repo.console import blocks, matches

pytestmark = pytest.mark.timeout(900)

ROOT = Path(__file__).parents[2]
SHOP = """
import os, socket, urllib.parse
import flask

app = flask.Flask(__name__)


@app.route("/")
def index():
    database = urllib.parse.urlparse(os.environ["DATABASE_URL"])
    socket.create_connection((database.hostname, 5432)).close()
    return os.environ["LOG_LEVEL"]


@app.route("/upload")
def upload():
    with open("/app/media/file", "a") as file:
        file.write("x")
        return str(file.tell())
"""
MOVED = """
import os
import flask

app = flask.Flask(__name__)
app.route("/")(lambda: dict(os.environ))
"""


def shell_example(page: str, heading: str) -> str:
    section = (ROOT / "docs/howto" / page).read_text().partition(f"## {heading}\n")[2]
    return re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1]


@pytest.mark.ci
def test_the_manuals_first_push_example_works(cluster, tmp_path, request):
    request.addfinalizer(lambda: cluster.dev.run("app", "rm", "hello"))
    cluster.add_images("nginx:stable")
    for block in blocks((ROOT / "docs/first-ten-minutes.md").read_text()):
        for command, expected in block.commands() if "test_manual.py" in block.order else ():
            done = cluster.dev.terminal.shell(f"cd {tmp_path}; exec 2>&1; {command}", 300)
            assert matches(expected, done.succeeded().out), done.out
    assert cluster.request("hello").body.strip() in (b"Hello", b"<h1>Hello</h1>")


def test_the_manuals_example_with_a_database_and_a_volume_works(cluster, request):
    request.addfinalizer(
        lambda: cluster.dev.run("db", "rm", "shop-db", "--delete-data", "-d", "shop")
    )
    request.addfinalizer(lambda: cluster.dev.run("app", "rm", "shop", "-d", "shop"))
    files = {"app.py": SHOP, "requirements.txt": "flask\ngunicorn\n", "production.env": "A=1\n"}
    directory = cluster.write("shop", files)

    def run(script: str, **environ: str) -> None:
        terminal = cluster.dev.terminal.with_environ(**environ)
        terminal.shell(f"set -e; cd {directory}\n{script}", 600).succeeded()

    run(shell_example("push.md", "A database, variables and secrets"))
    assert cluster.request("shop.shop").body == b"info"
    run(shell_example("apps.md", "Variables"), DIEGOD_DOMAIN="shop")
    assert cluster.request("shop.shop").body == b"debug"
    run(shell_example("apps.md", "Volumes"), DIEGOD_DOMAIN="shop")
    assert cluster.request("shop.shop", "/upload").body == b"1"
    cluster.write("shop", {"Procfile": "release: printf x >>media/file\n"})
    run("diegod push -d shop")
    assert cluster.request("shop.shop", "/upload").body == b"3"


def test_an_app_moves_from_heroku_after_a_trial(cluster):
    values = {"SECRET_KEY": "a!$B${C}#'`\\n\\", "KEY": '-----\n"é" \t\n', "EMPTY": ""}
    old = {"DATABASE_URL": "postgres://old.example/db", "PORT": "5000", "HEROKU_APP_ID": "1"}
    files = {"shop/app.py": MOVED, "shop/requirements.txt": "flask\ngunicorn\n"}
    directory = cluster.write("moved", {**files, "shop.json": json.dumps(values | old)})
    dump = (ROOT / "tests/databases/dumps/heroku.sql").read_bytes()
    # A policy for a role of the source would need a flag, which most dumps do not.
    (directory / "latest.dump").write_bytes(re.sub(rb"CREATE POLICY analysts .*", b"", dump))
    terminal = cluster.dev.terminal.with_environ(DIEGOD_DOMAIN="moved")
    script = f"set -e; cd {directory}\n{shell_example('from-heroku.md', 'Import and push')}"
    for _ in ("the trial", "the move"):
        try:
            terminal.shell(script, 600).succeeded()
            environ = cluster.request("shop.moved").json
            assert {name: environ[name] for name in values} == values
            assert "@shop-db:5432/app" in environ["DATABASE_URL"]
            assert "HEROKU_APP_ID" not in environ
        finally:
            terminal.shell("diegod app rm shop; diegod db rm shop-db --delete-data", 300)
