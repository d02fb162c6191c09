"""The suite's results for a `SandboxBackend` whose sandbox command clears the environment."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.root

TEST = "test_arguments_and_environment_are_passed_exactly"
WRAPPER = """\
import os, sys
arguments, kept = sys.argv[1:], {}
while arguments[0].startswith("--keep="):
    name = arguments.pop(0).removeprefix("--keep=")
    kept[name] = os.environ[name]
os.execve(arguments[0], arguments, kept)
"""
PLUGIN = """\
import shutil
from pathlib import Path
from diegod.backends.sandbox import SandboxBackend
from diegod.plugins import BackendPlugin, hookimpl

class Forgetful(SandboxBackend):
    def sandbox(self, spec, root):
        wrapper = str(Path(__file__).with_name("wrapper"))
        return [wrapper, shutil.which("bwrap"), "--bind", root, "/", "--unshare-pid", "--as-pid-1"]

class Passing(Forgetful):
    def pass_variables(self, names):
        return [f"--keep={name}" for name in names]

@hookimpl
def diegod_backends():
    yield BackendPlugin("forgetful", 1, Forgetful, "clears the environment")
    yield BackendPlugin("passing", "1.8", Passing, "passes the variables on")
"""


@pytest.fixture
def run_suite(tmp_path):
    (tmp_path / "wrapper").write_text(f"#!{sys.executable} -S\n{WRAPPER}")
    (tmp_path / "wrapper").chmod(0o755)
    (tmp_path / "clearing.py").write_text(PLUGIN)
    metadata = tmp_path / "clearing-1.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: clearing\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text("[diegod]\nclearing = clearing\n")

    def run(backend):
        options = [f"--diegod-backend={backend}", f"--basetemp={tmp_path / 't'}", "-k", TEST]
        return subprocess.run(
            [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *options],
            cwd=tmp_path,
            env={**os.environ, "PYTHONPATH": str(tmp_path)},
            capture_output=True,
            text=True,
            timeout=100,
            check=False,
        )

    return run


def test_the_variables_can_be_passed_by_name(run_suite):
    result = run_suite("passing")
    assert result.returncode == 0, result.stdout


def test_a_failure_shows_the_values_the_rule_and_the_containers(run_suite):
    result = run_suite("forgetful")
    assert result.returncode == 1, result.stdout
    assert "AssertionError: assert " in result.stdout
    assert "diegod: the rule" in result.stdout
    assert "diegod: the test's containers" in result.stdout
