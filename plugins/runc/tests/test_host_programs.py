"""The root file system for restic, which must work with only the copied files."""

import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from diegod.oci import host
from diegod.oci.host_programs import make_restic_rootfs, restic_rootfs_path

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic"),
]


def test_restic_runs_in_the_built_rootfs(tmp_path: Path) -> None:
    root = restic_rootfs_path(tmp_path)
    assert root is not None
    with ThreadPoolExecutor() as pool:
        list(pool.map(make_restic_rootfs, [{"restic": root}] * 3))
    assert [each.name for each in tmp_path.iterdir()] == [root.name]
    for command in (["restic", "version"], ["sh", "-c", "echo restic"]):
        # With preexec_fn, gRPC's fork handlers would run, and they can abort the child.
        argv = [host.find("chroot"), root, "/usr/bin/env", *command]
        result = subprocess.run(argv, capture_output=True, check=True, text=True)
        assert result.stdout.startswith("restic")


def test_different_restic_binary_gets_a_different_rootfs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = restic_rootfs_path(tmp_path)
    programs = tmp_path / "bin"
    programs.mkdir()
    shutil.copyfile(str(shutil.which("restic")), programs / "restic")
    (programs / "restic").chmod(0o755)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    assert restic_rootfs_path(tmp_path) != first


def test_user_configured_restic_rootfs_is_not_built(tmp_path: Path) -> None:
    make_restic_rootfs({"restic": tmp_path / "own"})
    assert not list(tmp_path.iterdir())
