"""`diegod push` reports its plan, or why there is none, before it uses the cluster."""

import json
from pathlib import Path

from diegod.models.errors import DomainError, Reason
from diegod.v1.cell_pb2 import ListCellsReply


def test_a_dry_run_needs_no_cluster(run):
    Path("index.php").write_text("")
    Path("package.json").write_text('{"scripts": {"build": "vite build"}}')
    Path("Procfile").write_text("release: php migrate.php")
    Path("heroku.yml").write_text("")
    result = run("push", "--dry-run", "--name", "shop", "-o", "json")
    plan = json.loads(result.text)
    assert (result.status, result.err, plan["app"], plan["builder"]) == (0, "", "shop", "php")
    assert plan["reason"] == "index.php, and `release: php migrate.php`"
    php = "php:8.4-apache"
    assert plan["versions"] == {"build": php, "node": "node:24-slim", "run": php}
    assert plan["processes"] == {"web": "serve-php .", "release": "php migrate.php"}
    (note,) = plan["notes"]
    text = run("push", "--dry-run").text
    for part in (plan["reason"], php, "web: serve-php .", note):
        assert part in text


def test_a_dry_run_fails_like_the_push(run):
    Path("mix.exs").write_text("")
    result = run("push", "--dry-run")
    assert (result.status, result.text) == (2, "")
    assert "Elixir" in result.err


def test_cells_that_run_no_images_are_reported_before_the_upload(run, cluster):
    Path("index.html").write_text("")
    cell = {"cell_id": "cell-1", "backend": "exec", "rootfs_providers": ["host"]}
    cluster.calls = {"AppService/Get": DomainError(Reason.RESOURCE_NOT_FOUND, "no such app")}
    cluster.streams = {"CellService/List": [ListCellsReply(cells=[{"cell": cell}])]}
    result = run("push")
    assert result.status != 0
    assert "the backend of the cells (exec) runs no images" in result.err
    assert "Uploading" not in result.err


def test_the_manifest_and_its_variables_are_not_uploaded(run):
    Path("index.html").write_text("")
    Path("shop.yml").write_text("applications: [{name: shop, env: {KEY: ((key))}}]")
    Path("values.yml").write_text("key: secret")
    result = run("push", "--dry-run", "-f", "shop.yml", "--vars-file", "values.yml", "-o", "json")
    assert json.loads(result.text)["files"] == 1
