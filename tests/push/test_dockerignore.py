"""A build gets the tracked files that .dockerignore lists, and no site serves them."""

import json

import pytest

from tests.push.workspaces import manifest
from tests.unit.client.sources.trees import git

pytestmark = [pytest.mark.root, pytest.mark.cluster]


def statuses(cluster, app, *paths):
    return [cluster.request(app, path).status for path in paths]


def test_a_plain_site_omits_them_and_secrets(cluster):
    files = {"index.html": "page", "notes/a b.txt": "private", "a.md": "page", "b.txt": "page"}
    directory = cluster.write("hiding", {**files, ".dockerignore": "notes\n*.md"})
    (directory / "link").symlink_to("notes")
    cluster.write("hiding", {"live.env": "A=1", "flag": "B=2", "old.txt": "PGDMP"})
    cluster.run("bbs", "snapshot", "save", str(directory / "state.txt"))
    ca = str(cluster.dev.directory / "ca")
    cluster.run("ca", "issue", "user", "ann", "--dir", ca, "--out", str(directory))
    cluster.push("hiding", "--env-file", str(directory / "flag"))
    secrets = ("/live.env", "/flag", "/old.txt", "/state.txt", "/user.key")
    assert {*statuses(cluster, "hiding", *secrets)} == {404}
    paths = ("/b.txt", "/a.md", "/notes/a%20b.txt", "/link/a%20b.txt")
    assert statuses(cluster, "hiding", *paths) == [200, 404, 404, 404]


def test_a_site_is_built_from_them_and_omits_their_copies(cluster):
    build = "mkdir -p dist; tr a-z A-Z <src/page >dist/index.html; cp -r public/. dist"
    files = {
        "package.json": json.dumps({"scripts": {"build": build}}),
        "Staticfile": "pushstate: disabled",
        ".dockerignore": "src\ndist\ndocs\npublic/admin",
        "src/page": "built",
        "public/logo": "logo",
        "public/admin/index.html": "private",
        # Both directories have an earlier output.
        "dist/index.html": "BUILT",
        "dist/removed": "old",
        "docs/index.html": "BUILT",
        "docs/logo": "logo",
    }
    directory = cluster.write("built", files)
    git(directory, "init")
    git(directory, "add", ".")
    assert "or in .dockerignore: admin/index.html" in cluster.push("built")
    assert cluster.request("built").body == b"BUILT"
    assert statuses(cluster, "built", "/logo", "/admin/", "/removed") == [200, 404, 404]


@pytest.mark.parametrize("member", ["", "web/"])
def test_apache_applies_and_php_includes_them(cluster, member):
    cluster.add_images("php:8.2-apache")
    files = {
        ".php-version": "8.2",
        ".dockerignore": "**/.htaccess\ntools\n*.txt",
        "index.php": "<?php require 'tools/text.php';",
        "tools/text.php": "included",
        "a b.txt": "private",
        "latest": "PGDMP",
        "closed/.htaccess": "Require all denied",
        "closed/index.html": "private",
        "manifest.yml": manifest("apache", build={"context": ".." if member else "."}),
    }
    directory = cluster.write("apache", {member + name: text for name, text in files.items()})
    git(directory, "init")
    git(directory, "add", ".")
    cluster.run("push", str(directory / member))
    assert cluster.request("apache").body == b"included"
    paths = ("/closed/", "/a%20b.txt", "/tools/text.php", "/tools/text.php/a", "//tools/./text.php")
    assert {*statuses(cluster, "apache", "/latest", *paths)} == {403}


def test_the_image_of_a_server_omits_those_of_its_public_directory(cluster):
    files = {"Procfile": "web: sh -c 'cp page static/; exec python -m http.server -d static $PORT'"}
    files |= {"requirements.txt": "", "page": "", "static/a": "", "static/b": ""}
    directory = cluster.write("serving", {**files, ".dockerignore": "page\nstatic/b"})
    git(directory, "init")
    git(directory, "add", ".")
    cluster.push("serving")
    assert statuses(cluster, "serving", "/page", "/a", "/b") == [200, 200, 404]


def test_without_a_repository_the_image_has_only_what_the_build_has_written(cluster):
    files = {"Procfile": "web: python -m http.server $PORT", "requirements.txt": ""}
    files |= {"notes/todo": "", "src/page": "", "static/a.env": "A=1"}
    files["manifest.yml"] = manifest("unpacked", build={"command": "cp src/page ."})
    cluster.write("unpacked", {**files, ".dockerignore": "notes\nsrc\npage"})
    cluster.push("unpacked")
    paths = ("/page", "/notes/todo", "/src/page", "/static/a.env", "/.diegod-build-only")
    assert statuses(cluster, "unpacked", *paths) == [200, 404, 404, 404, 404]
