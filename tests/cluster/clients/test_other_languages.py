"""The programs of docs/grpc-client.md run as the page describes."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.cluster.clients.examples import run_example

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600),
    pytest.mark.parametrize("dev", [pytest.param("runc", marks=pytest.mark.root)], indirect=True),
]

GO_PLUGINS = (
    "google.golang.org/protobuf/cmd/protoc-gen-go@latest",
    "google.golang.org/grpc/cmd/protoc-gen-go-grpc@latest",
)
TASK_OUTPUT = "hello\nexit status 0 result 42\n"


@pytest.mark.ci
@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_the_node_example_runs(dev, tmp_path):
    assert run_example(dev, tmp_path, "main.js").endswith(TASK_OUTPUT)


@pytest.mark.skipif(not shutil.which("go"), reason="needs go")
def test_the_go_example_runs(dev, tmp_path):
    for plugin in GO_PLUGINS:
        subprocess.run(
            ["go", "install", plugin], env=os.environ | {"GOBIN": f"{tmp_path}/bin"}, check=True
        )
    protoc = tmp_path / "bin/protoc"
    protoc.write_text(f'#!/bin/sh\nexec {sys.executable} -m grpc_tools.protoc "$@"\n')
    protoc.chmod(0o755)
    assert run_example(dev, tmp_path, "main.go").endswith(TASK_OUTPUT)
