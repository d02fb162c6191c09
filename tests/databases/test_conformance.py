"""Each engine passes the conformance suite, which a plugin's author runs in the same way."""

import json
import subprocess
import sys
from dataclasses import replace

import pytest

from diegod.plugins.scaffold import plugin_files
from tests.databases.databases import Databases
from tests.databases.recovery import offsite_backups

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

#: Changes of the template, with a fault for each test.
FLAWS = {
    '"appendonly yes"': '"appendonly no"',
    'commands="+@all -@admin"': 'commands="+@all -shutdown"',
    '_call("acl", "deluser", role)': "pass",
    '"reset", "on"': '"on"',
}


@pytest.fixture(scope="module", autouse=True)
def backups(cluster, tmp_path_factory):
    with offsite_backups(cluster, tmp_path_factory.mktemp("backups")):
        yield


def run_suite(db, directory, engine, *flags):
    """Return the counts of the results, and the output. Plugins in `directory` are installed."""
    options = (f"--diegod-database-engine={engine}", "--diegod-report=report.json", "-q")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-pno:cacheprovider", *options, *flags],
        env={**db.cluster.dev.terminal.environ, "PYTHONPATH": str(directory)},
        cwd=directory,
        capture_output=True,
        text=True,
        check=False,
    )
    assert db.run("ls", "-o", "name").out == "", done.stdout
    report = json.loads((directory / "report.json").read_text())
    return report["promises"]["database engine"], done.stdout


def install_template(directory, changes):
    for name, text in plugin_files("database-engine", "acme").items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text)
    for old, new in changes.items():
        (file,) = (x for x in directory.glob("diegod_acme/*.py") if old in x.read_text())
        file.write_text(file.read_text().replace(old, new))
    (metadata := directory / "diegod_acme-0.1.dist-info").mkdir()
    (metadata / "METADATA").write_text("Name: diegod-acme\nVersion: 0.1\n")
    (metadata / "entry_points.txt").write_text("[diegod]\nacme = diegod_acme\n")


def with_plugins(db, directory):
    terminal = db.cluster.dev.terminal.with_environ(PYTHONPATH=str(directory))
    return Databases(replace(db.cluster, dev=replace(db.cluster.dev, terminal=terminal)))


@pytest.mark.parametrize(
    ("engine", "expected"),
    [
        ("postgres", {"proved": 7}),
        ("mariadb", {"proved": 7}),
        ("valkey", {"proved": 6, "declared": 1}),
        ("acme", {"proved": 5, "declared": 2}),
    ],
)
def test_an_engine_passes_the_suite(db, tmp_path, engine, expected):
    install_template(tmp_path, {})
    counts, output = run_suite(db, tmp_path, engine)
    assert counts == expected, output


def test_the_suite_fails_a_flawed_engine(db, tmp_path):
    install_template(tmp_path, FLAWS)
    counts, output = run_suite(db, tmp_path, "acme")
    assert counts == {"failed": 5, "declared": 2}, output


def test_the_suite_fails_an_engine_that_leaves_sessions_open(db, tmp_path):
    install_template(tmp_path, {'"deluser", role': '"setuser", role, "off"'})
    counts, output = run_suite(db, tmp_path, "acme", "-k", "sessions")
    assert (counts, "has left the role's session open" in output) == ({"failed": 1}, True), output


def test_a_sample_reaches_the_client_unchanged_and_its_error_is_shown(db, tmp_path):
    """dash's echo would change the backslash. The version has two numbers."""
    write = '"rpush numbers NUMBER NUMBER"'
    for name, sample, expected, text in (
        ("escape", r'r"rpush num\bers NUMBER NUMBER"', "proved", ""),
        ("mistake", '"rpusk numbers NUMBER NUMBER"', "failed", "unknown command 'rpusk'"),
    ):
        (directory := tmp_path / name).mkdir()
        install_template(directory, {write: sample, 'major="8"': 'major="8.0"'})
        counts, output = run_suite(db, directory, "acme", "-k", "killed")
        assert (counts, text in output) == ({expected: 1}, True), output


def test_a_plugins_outdated_tools_are_reported(db, tmp_path):
    authors = []
    for version in ("1", "2"):
        (directory := tmp_path / version).mkdir()
        install_template(directory, {"tools_version=1": f"tools_version={version}"})
        authors.append(with_plugins(db, directory))
    earlier, later = authors
    earlier.run("create", "cache", "--engine", "acme")
    report = "version 1 of the tools of the plugin acme, not 2"
    assert report in later.run("show", "cache").out
    assert report in " ".join(later.cluster.run("status", "--check").out.split())
    later.run("update", "cache")
    assert "of the plugin" not in later.run("show", "cache").out + earlier.run("show", "cache").out


def test_a_client_without_the_plugin_lists_its_database_and_retains_the_binding(db, tmp_path):
    install_template(tmp_path, {})
    cluster, author = db.cluster, with_plugins(db, tmp_path)
    entry = {
        "name": "page",
        "memory": "64M",
        "services": ["cache"],
        "command": "python -m http.server 8080",
    }
    cluster.write(
        "page",
        {
            "manifest.yml": json.dumps(
                {"applications": [{**entry, "docker": {"image": "python:3.13"}}]}
            )
        },
    )
    author.run("create", "cache", "--engine", "acme")
    assert "is not installed here" in cluster.try_push("page", "--db", "cache").err
    author.cluster.push("page")
    assert author.run("shell", "cache", "--", "ping").out.strip() == "PONG"
    for arguments, why in (
        (("export", "cache", "-"), "has no db export"),
        (("import", "cache", "-"), "db import supports only"),
        (("connect", "cache", "--read-only"), "has no read-only roles"),
        (("update", "cache", "--set", "hz=1"), "has no settings"),
        (("update", "cache", "--replicas", "3"), "has no --replicas"),
    ):
        assert why in author.attempt(*arguments).err
    author.run("shell", "cache", "--", "set", "answer", "42")
    author.run("restore", "cache", "--as", "copy")
    assert author.run("shell", "copy", "--", "get", "answer").out.strip() == "42"

    assert "acme 8" in db.run("ls").out
    assert "the engine plugin acme is not installed" in db.run("show", "cache").out
    for verb in ("shell", "rotate", "update"):
        assert "the engine plugin acme is not installed" in db.attempt(verb, "cache").err
    cluster.push("page", "-e", "CHANGED=1")
    url = cluster.run("exec", "page", "--", "printenv", "REDIS_URL").out
    assert url.startswith("redis://app_page:")
    db.run("unbind", "cache", "page")
