"""diegod's own secrets stay out of uploads and source directories, and no site serves secrets."""

import asyncio
import gzip
import io
import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from diegod.cli.debug.bundle import DebugBundle
from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.images import builders
from diegod.models.backups.recovery_file import encode_recovery
from diegod.security.authority import new_authority
from diegod.security.request import private_pem
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.backup_pb2 import RecoveryData
from tests.unit.client.sources.trees import git, uploaded, write_files

RECOVERY = encode_recovery(RecoveryData(cluster_name="prod"))
APP_KEY = private_pem(new_authority("other", 0).key).decode()
PRIVATE_DATA = {
    "production.env": "# comment\nmode=1",
    "env.live": "export A=1",
    "settings.txt": "# comment\nHOST=a\nAPI_TOKEN=b",
    "tls/key.txt": APP_KEY,
    "account.json": json.dumps({"private_key": APP_KEY}),
    "master.key": "0f" * 16,
    "latest": "PGDMP\1",
    "cache": "REDIS0011",
    "old.txt": "--\n-- PostgreSQL database dump\n--",
    "shop.txt": "/*M!999999\\- enable the sandbox mode */\n-- MariaDB dump 10.19",
    "users.SQL.xz": "",
    "app.db": "SQLite format 3\0",
}
PUBLIC_DATA = {
    "index.html": f"<pre>{APP_KEY}</pre>",
    "env.js": "API_KEY='public'",
    "scene.env": "\x16\0a=b",
    "version.txt": "VERSION=1",
    "prod.env.example": "API_TOKEN=",
    "repository.key": "-----BEGIN PGP PUBLIC KEY BLOCK-----",
}


def prepare(files):
    write_files(Path(), files)
    return prepare_push(PushTarget("shop", Path()), None, AppConfig(), ())


@pytest.mark.parametrize("for_dockerfile", [False, True])
def test_own_files_are_omitted_under_any_name(run, home, for_dockerfile):
    run("ca", "init", "--cluster", "prod")
    run("ca", "issue", "user", "ann")
    site, bundle = home / "site", io.BytesIO()
    DebugBundle(missing=["a"]).write(bundle, "diegod-debug-20270101-000000", 0)
    own = [
        (home / "ca/ca.key").read_bytes(),
        (home / "ann/user.key").read_bytes(),
        RECOVERY.encode(),
        RECOVERY.replace("\n", "\r\n").encode("utf-16"),
        b"diegod backup 1\n{}",
        gzip.compress(b"diegod backup 1\n" + os.urandom(10_000)),
        bundle.getvalue(),
        b"DIEGOD_CREDENTIALS=DGC1-" + b"a" * 900,
    ]
    others = {"jwt.pem": APP_KEY, "notes.md": "Find BEGIN DIEGOD RECOVERY 1: and DGC1-…"}
    write_files(site, {**others, ".cfignore": "!0.html"})
    for number, content in enumerate(own):
        (site / f"{number}.html").write_bytes(content)
    assert uploaded(site, for_dockerfile=for_dockerfile) == {*others}


def test_a_key_without_the_mark_is_recognized_by_its_certificate(run, home):
    run("ca", "init", "--cluster", "prod")
    run("ca", "issue", "user", "ann")
    run("ca", "csr", "--role", "user", "--id", "bob", "--dir", "bob")
    for key in [*home.glob("*/*.key")]:
        key.with_name("renamed").write_text(key.read_text().partition("#")[0])
        key.unlink()
    write_files(home, {"ann/jwt.pem": APP_KEY})
    public = {"ca/ca.crt", "ann/ca.crt", "ann/user.crt", "bob/user.csr"}
    assert uploaded(home) == {*public, "ann/jwt.pem"}


def test_the_files_of_flags_are_omitted_without_a_manifest(run):
    write_files(Path(), {"index.html": "", "live": "A=1", "values": "a: 1"})
    done = run("push", "--dry-run", "--name", "a", "--env-file", "live", "--vars-file", "values")
    assert done.status == 0
    assert "can contain passwords: live, values" in " ".join(done.text.split())


@pytest.mark.parametrize("page", ["Staticfile", "index.php"])
def test_a_site_hides_env_files_keys_and_dumps(home, page):
    files = {**PRIVATE_DATA, **PUBLIC_DATA, "demo.sql": "", ".cfignore": "!demo.sql", page: ""}
    assert {*prepare(files).source.hidden} == {*PRIVATE_DATA}


def test_a_server_retains_them_outside_its_public_directory(home):
    files = {"requirements.txt": "", "Procfile": "web: serve", "db/public/tables.sql": ""}
    prepared = prepare({**files, "jwt.pem": APP_KEY, "static/old.sql": ""})
    assert prepared.source.hidden == ["static/old.sql"]
    assert "jwt.pem" in prepared.source.paths()


def test_without_a_repository_only_the_build_gets_what_dockerignore_lists(home):
    files = {"requirements.txt": "", "Procfile": "web: serve", ".dockerignore": "local\n.pro*"}
    source = prepare({**files, ".profile": "", "local/notes": "", "local/deploy": APP_KEY}).source
    assert "local/deploy" not in source.paths()
    assert source.build_only == ["local/notes"]
    git(home, "init")
    git(home, "add", ".")
    assert not prepare({}).source.build_only


def test_a_local_builder_gets_its_contexts_without_own_files(home, monkeypatch):
    script = """#!/bin/sh
    for last; do case $last in --build-context=*) more=${last##*=} ;; esac; done
    (cd "$last" && find . ! -type d; cd "$more" && find . ! -type d) | sort >"$HOME/seen"
    echo id >"$3"
    """
    files = {"Dockerfile": "", ".dockerignore": "data", "data/rows": "", "a/b": "", "a/c": RECOVERY}
    write_files(home / "app", files)
    write_files(home, {"more/d": "", "more/e": RECOVERY, "docker": script})
    (home / "docker").chmod(0o755)
    monkeypatch.setattr(builders, "find_builder", lambda *_: asyncio.sleep(0, str(home / "docker")))
    notes = []
    caller = SimpleNamespace(note=notes.append, warn=notes.append, report=notes.append)
    extras = builders.BuildExtras(flags=[("build-context", f"more={home / 'more'}")])
    asyncio.run(builders.build_image(caller, Path("app"), extras=extras))
    assert (home / "seen").read_text().split() == [
        "./.dockerignore",
        "./Dockerfile",
        "./a/b",
        "./d",
    ]
    assert any("a/c" in str(each) for each in notes)


@pytest.mark.parametrize("marker", [".git/HEAD", "docs/index.html"])
def test_no_key_or_bundle_is_written_into_a_source_directory(run, home, monkeypatch, marker):
    write_files(home, {"compose.yaml": "", f"shop/{marker}": "", "shop/docs/page": ""})
    run("ca", "init", "--cluster", "prod")
    assert (home / "ca/ca.key").exists()
    monkeypatch.chdir(home / "shop/docs")
    before = {*Path().iterdir()}
    issued = run("ca", "issue", "user", "ann", "--dir", str(home / "ca"), "-o", "json")
    assert Path(json.loads(issued.text)["file"]).with_name("user.key").exists()
    assert run("ca", "init", "--cluster", "prod").status == 2
    assert run("ca", "csr", "--role", "user", "--id", "bob").status == 2
    assert Path(run("debug", "bundle").err.partition("wrote ")[2].partition(". ")[0]).is_file()
    assert {*Path().iterdir()} == before
    assert run("ca", "csr", "--role", "user", "--id", "bob", "--dir", ".").status == 0
