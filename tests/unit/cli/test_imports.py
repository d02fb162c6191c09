"""Frequently used short commands avoid heavy imports, which would dominate their run time."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

#: Modules that only other commands need: YAML, schedules, settings, the store, roles and archives.
_OF_OTHERS = {
    "ruamel", "cronsim", "zoneinfo", "tzdata", "tarfile", "importlib.metadata",
    "lmdb", "numpy", "pysyncobj", "structlog", "pluggy", "prometheus_client",
    "diegod.config.schema", "diegod.security.diagnosis",
}  # fmt: skip
#: Modules that some versions of typer load for every command.
_OF_TYPER = {"pydantic", "rich"}
_TO_CONNECT = {"grpc", "cryptography", "diegod.client"}

_RUN = "import sys; from diegod.cli.app import run; run(sys.argv[1:])"
_SHOW = "print(*sys.modules)"


def _imported(home: Path, program: str, *arguments: str) -> set[str]:
    """Return the modules that a command imports when no cluster is configured."""
    done = subprocess.run(
        [sys.executable, "-c", f"{program}; {_SHOW}", *arguments],
        capture_output=True,
        check=True,
        text=True,
        env={"HOME": str(home), "PATH": os.environ["PATH"]},
    )
    return set(done.stdout.splitlines()[-1].split())


def test_version_imports_no_heavy_modules(tmp_path: Path) -> None:
    imported = _imported(tmp_path, _RUN, "version")
    assert "typer" in imported
    assert not imported & (_OF_OTHERS | _OF_TYPER | _TO_CONNECT)


@pytest.mark.integration
def test_task_ls_imports_only_the_modules_needed_to_connect(tmp_path: Path) -> None:
    imported = _imported(tmp_path, f"{_RUN}; import diegod.client.connect", "task", "ls")
    assert imported >= _TO_CONNECT
    assert not imported & (_OF_OTHERS | _OF_TYPER)


def test_a_local_command_imports_no_connection_modules(tmp_path: Path) -> None:
    imported = _imported(tmp_path, _RUN, "context", "ls")
    assert not imported & (_OF_OTHERS | _OF_TYPER | _TO_CONNECT | {"asyncio", "google.protobuf"})


def test_starting_a_role_imports_no_unneeded_modules(tmp_path: Path) -> None:
    """The settings are invalid, so the process exits just before the role would start."""
    settings = tmp_path / "diegod.toml"
    settings.write_text("[cluster]\n")
    imported = _imported(tmp_path, _RUN, "--role=bbs", "--config", str(settings))
    assert "diegod.node.supervisor.run" in imported
    # rich is not listed, because structlog imports it whenever it is installed.
    assert not imported & {"pydantic", "ruamel", "zoneinfo"}
