"""Runs a program of docs/grpc-client.md with the commands above it."""

import json
import os
import re
import subprocess

from tests.repo import tree


def run_example(dev, directory, file):
    """Return the output of the program that the page tells its reader to save as `file`."""
    page = (tree.ROOT / "docs/grpc-client.md").read_text()
    pattern = r"```sh\n([^`]*)```\s*```\w+\n(.*?)^```"
    section = page[page.index(f"`{file}`") :]
    commands, program = re.search(pattern, section, re.DOTALL | re.MULTILINE).groups()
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
    return done.stdout
