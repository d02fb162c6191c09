"""The programs of docs/grpc-client.md run as the page describes."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.repo import tree

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600),
    pytest.mark.parametrize("dev", [pytest.param("runc", marks=pytest.mark.root)], indirect=True),
]

GO_PLUGINS = (
    "google.golang.org/protobuf/cmd/protoc-gen-go@latest",
    "google.golang.org/grpc/cmd/protoc-gen-go-grpc@latest",
)


def run_example(dev, directory, language, file):
    page = (tree.ROOT / "docs/grpc-client.md").read_text()
    pattern = rf"```sh\n([^`]*)```\s*```{language}\n(.*?)^```"
    [(commands, program)] = re.findall(pattern, page, re.DOTALL | re.MULTILINE)
    (directory / file).write_text(program)
    dev.run("api", "export", str(directory / "api")).succeeded()
    parts = json.loads((dev.directory / "cluster.json").read_text())["parts"]
    port = next(part["port"] for part in parts if part["role"] == "bbs")
    commands = commands.replace("8889 CERTIFICATE_DIRECTORY", f"{port} {dev.directory}/client")
    environ = os.environ | {"PATH": f"{directory}/bin:{os.environ['PATH']}"}
    done = subprocess.run(
        ["sh", "-ec", commands], cwd=directory, env=environ, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.endswith("hello\nexit status 0 result 42\n")


@pytest.mark.ci
@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_the_node_example_runs(dev, tmp_path):
    run_example(dev, tmp_path, "js", "main.js")


@pytest.mark.skipif(not shutil.which("go"), reason="needs go")
def test_the_go_example_runs(dev, tmp_path):
    for plugin in GO_PLUGINS:
        subprocess.run(
            ["go", "install", plugin], env=os.environ | {"GOBIN": f"{tmp_path}/bin"}, check=True
        )
    protoc = tmp_path / "bin/protoc"
    protoc.write_text(f'#!/bin/sh\nexec {sys.executable} -m grpc_tools.protoc "$@"\n')
    protoc.chmod(0o755)
    run_example(dev, tmp_path, "go", "main.go")
