"""Each contract in .importlinter detects a violation. `make lint` checks the code itself."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.repo import tree

#: One violation of each contract: the file, the import, and a prefix of the contract's name.
VIOLATIONS = (
    ("diegod/rpc/__init__.py", "import diegod.node", "A layer imports only lower ones"),
    ("diegod/cli/task/__init__.py", "import diegod.cli.lrp.queries", "A command imports shared"),
    (
        "diegod/config/__init__.py",
        "import diegod.testing",
        "The product does not need its test kit",
    ),
    ("diegod/deploy/__init__.py", "import sys", "Deployment reports events"),
    ("diegod/deploy/databases/__init__.py", "import diegod.deploy.apps", "Apps use databases"),
    (
        "diegod/deploy/databases/__init__.py",
        "import diegod.engines.postgres",
        "Other packages find a database engine",
    ),
    ("diegod/raftbbs/api/__init__.py", "import diegod.raftbbs.controllers", "The API of the BBS"),
    ("diegod/cli/__init__.py", "import diegod.builders", "The CLI does not build"),
    ("diegod/cellruntime/core/__init__.py", "import time", "A core is pure"),
    ("plugins/runc/diegod_runc/__init__.py", "import diegod.node", "Plugins import the interfaces"),
    (
        "plugins/mariadb/diegod_mariadb/sql.py",
        "import diegod.database_tools.system",
        "The mariadb plugin",
    ),
    ("plugins/gvisor/diegod_gvisor/runsc.py", "import diegod.oci.host", "The gvisor plugin"),
    ("plugins/docker/diegod_docker/__init__.py", "import diegod_runc", "diegod does not import"),
    ("diegod/plugins/__init__.py", "import diegod_runc", "diegod finds its plugins"),
    (
        "diegod/raftbbs/__init__.py",
        "import pysyncobj",
        "Only diegod.raftbbs.raft imports pysyncobj",
    ),
    (
        "diegod/raftbbs/store/__init__.py",
        "import lmdb",
        "Only diegod.raftbbs.store.environment imports lmdb",
    ),
    ("diegod/rpc/__init__.py", "import cryptography", "Only diegod.security imports cryptography"),
    ("diegod/node/__init__.py", "import typer", "Only diegod.cli imports typer"),
    ("diegod/node/__init__.py", "import aiohttp", "Only diegod_docker.engine"),
    (
        "diegod/cli/__init__.py",
        "import ruamel.yaml",
        "Only diegod.specs.yaml_nodes imports ruamel.yaml",
    ),
    (
        "diegod/scheduler/__init__.py",
        "import cronsim",
        "Only diegod.models.schedules.cron imports cronsim",
    ),
    ("diegod/router/__init__.py", "import idna", "Only diegod.models.network.host_names"),
    ("diegod/node/__init__.py", "import packaging", "Only diegod.builders.python.versions"),
    ("diegod/node/__init__.py", "import pluggy", "Only diegod.plugins imports pluggy"),
    ("diegod/raftbbs/__init__.py", "import numpy", "Only the strategy interface"),
    ("diegod/cellruntime/__init__.py", "import grpc", "Only diegod.rpc"),
    (
        "diegod/node/__init__.py",
        "import prometheus_client",
        "Only diegod.telemetry imports prometheus_client",
    ),
    ("diegod/node/__init__.py", "import apprise", "Only diegod.telemetry.notifier imports apprise"),
    ("diegod/node/__init__.py", "import rich", "Only diegod.cli.terminal imports rich"),
    ("diegod/node/__init__.py", "import tomlkit", "Only diegod.config.editing imports tomlkit"),
    (
        "diegod/database_tools/valkey.py",
        "import diegod.database_tools.roles",
        "The engines of the database tools",
    ),
    ("diegod/node/__init__.py", "import authlib", "Only diegod.security.oidc"),
)


def verdicts(clone: Path) -> dict[str, str]:
    """Return KEPT or BROKEN for each contract, for the packages in a directory."""
    packages = [clone, *sorted(clone.glob("plugins/*"))]
    command = [str(Path(sys.executable).with_name("lint-imports")), "--no-cache", "--config"]
    done = subprocess.run(
        [*command, str(tree.ROOT / ".importlinter")],
        cwd=clone,
        capture_output=True,
        text=True,
        env=os.environ | {"PYTHONPATH": ":".join(map(str, packages)), "COLUMNS": "200"},
        check=False,
    )
    found = dict(re.findall(r"^(.+) (KEPT|BROKEN)\b", done.stdout, re.MULTILINE))
    assert found, done.stdout + done.stderr
    return found


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    for folder in ("diegod", "plugins"):
        ignored = shutil.ignore_patterns("__pycache__", ".*")
        shutil.copytree(tree.ROOT / folder, tmp_path / folder, ignore=ignored)
    return tmp_path


@pytest.mark.long
def test_every_import_contract_detects_a_violation(copy: Path) -> None:
    for file, statement, _ in VIOLATIONS:
        with (copy / file).open("a", encoding="utf-8") as module:
            module.write(f"\n{statement}\n")
    found = verdicts(copy)
    assert [name for name, verdict in found.items() if verdict == "KEPT"] == []
    assert len(found) == len(VIOLATIONS)
    assert all(any(name.startswith(start) for name in found) for _, _, start in VIOLATIONS)


def test_the_architecture_shows_the_layers_of_the_contract() -> None:
    contract = (tree.ROOT / ".importlinter").read_text(encoding="utf-8")
    layers = contract.partition("containers = diegod\n")[2].partition("exhaustive")[0]
    page = (tree.ROOT / "docs/architecture.md").read_text(encoding="utf-8")
    picture = page.partition("## Layers")[2].split("```")[1]
    shown = [
        re.split(r" {3,}", line.strip())[0] for line in picture.splitlines() if line[1:2].strip()
    ]
    held = [
        line.strip() for line in layers.splitlines()[1:] if line.strip() not in ("", "__main__")
    ]
    assert [line.split(" │ ") for line in shown] == [line.split(" | ") for line in held]
