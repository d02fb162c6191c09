"""The advice for a missing package. tests/cluster/clients/test_installers.py runs the commands."""

import os
import shlex
import sys
from pathlib import Path

import pytest

from diegod.plugins import installation
from tests.repo import tree


@pytest.fixture
def pipx_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    prefix = tmp_path / "my pipx/venvs/diegod-old"
    prefix.mkdir(parents=True)
    (prefix / "pipx_metadata.json").write_text("{}")
    monkeypatch.setattr(sys, "prefix", str(prefix))
    return prefix.parents[1]


def test_pipx_gets_its_directory_only_if_that_is_outside_the_home(
    pipx_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    inject = ["pipx", "inject", "diegod-old", "/a b"]
    monkeypatch.setenv("HOME", str(pipx_home.parent))
    assert shlex.split(installation.install_command("/a b")) == inject
    monkeypatch.setenv("HOME", "/another")
    assert shlex.split(installation.install_command("/a b")) == [f"PIPX_HOME={pipx_home}", *inject]


@pytest.mark.parametrize("name", installation.SEPARATE_BACKENDS)
def test_a_backend_is_installed_from_its_directory_and_never_by_name(name: str) -> None:
    command = shlex.split(installation.backend_fix(name).partition(": ")[2])
    assert command == [sys.executable, "-m", "pip", "install", str(tree.ROOT / "plugins" / name)]


@pytest.mark.parametrize("uid", [0, 1000])
def test_only_a_user_who_is_not_root_is_advised_to_use_sudo(
    uid: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "platform", "linux")
    monkeypatch.setattr(os, "geteuid", lambda: uid)
    sudo = shlex.join(["sudo", str(Path(sys.executable).with_name("diegod")), "dev"])
    fix = installation.dev_cluster_fix()
    assert fix.endswith(f"{sudo} --backend runc") if uid else "sudo" not in fix


def test_a_mac_is_not_advised_to_install_runc(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "platform", "darwin")
    assert installation.dev_cluster_fix() == "A dev cluster runs containers only on Linux"
