"""The host files of a container, and change detection for root file systems."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
from diegod.contracts.backend import (
    BackendError,
    ContainerOptions,
    ContainerSpec,
    Limits,
    Mount,
    Owner,
    ProgramNotFound,
    SecretFile,
)
from diegod.rootfs.busybox import TEMPLATE
from diegod.rootfs.volume_content import fill_mounts

from diegod_docker import secret_environment
from diegod_docker.container_setup import set_up_container
from diegod_docker.images import fingerprint


@pytest.fixture
def root(tmp_path: Path) -> Path:
    root = tmp_path / "root"
    for directory in ("bin", "etc", "www"):
        (root / directory).mkdir(parents=True)
    (root / "bin/sh").write_text("\x7fELF")
    (root / "bin/sh").chmod(0o755)
    (root / "sbin").symlink_to("/bin")
    (root / TEMPLATE).write_text("{guid} on {cell}")
    return root


def _set_up(root: Path, *argv: str, **changes: Any) -> ContainerSpec:
    ids = f"{os.getuid()}:{os.getgid()}"
    known: dict[str, Any] = {"env": {}, "user": ids, "labels": {"guid": "<web>"}, **changes}
    limits, owner = Limits(1, 1, 1, 1), Owner("prod", "cell-1")
    spec = ContainerSpec(
        "h", owner, root, "", argv, working_dir="", hostname="", limits=limits, **known
    )
    return set_up_container(spec, root, root.parent / "beside", root.parent / "private")


def test_index_page_and_secret_files_become_mounts(root: Path) -> None:
    files = [SecretFile("/etc/key", b"of nobody")]
    engine_spec = _set_up(root, "sh", secret_files=files)
    page, key = engine_spec.options.mounts
    assert (page.path, key.path, key.read_only) == ("/www/index.html", "/etc/key", True)
    assert page.source is not None
    assert page.source.read_text() == "&lt;web&gt; on cell-1"
    assert key.source is not None
    assert key.source.read_bytes() == b"of nobody"
    assert "of nobody" not in str(engine_spec)


@pytest.mark.integration
def test_secret_variables_are_not_passed_to_docker(root: Path) -> None:
    env = {"OPEN": "yes", "PW": "it's"}
    engine_spec = _set_up(root, "sh", "-c", "x", env=env, secret_variables=frozenset({"PW"}))
    assert engine_spec.env == {"OPEN": "yes"}
    assert engine_spec.argv[0] == secret_environment.SHELL
    assert engine_spec.argv[-3:] == ["sh", "-c", "x"]
    assert (root.parent / "private/environment").read_text() == "export PW='it'\"'\"'s'\n"
    with pytest.raises(BackendError, match="does not support the secret variable name"):
        secret_environment.script({"a b": ""})


@pytest.mark.integration
def test_shell_that_exports_secrets_passes_on_variables_of_any_name(root: Path) -> None:
    names = ["discovery.type", "-ab", "found", "IFS", "PWD", "RANDOM", "db.password", "PW"]
    env = {"PATH": os.environ["PATH"], **{name: f"{name}'s" for name in names}}
    (root / "bin/printenv").hardlink_to(root / "bin/sh")
    engine_spec = _set_up(root, "printenv", env=env, secret_variables=frozenset(names[-2:]))
    shell, variables = root.parent / "sh", root.parent / "private/environment"
    shell.symlink_to(str(shutil.which("busybox")))

    def on_the_host(text: str) -> str:
        text = text.replace(secret_environment.VARIABLES, str(variables))
        return text.replace(secret_environment.SHELL, str(shell))

    variables.chmod(0o600)
    variables.write_text(on_the_host(variables.read_text()))
    shown = subprocess.check_output(
        [*map(on_the_host, engine_spec.argv)], env=engine_spec.env, text=True
    )
    assert env.items() <= dict(line.split("=", 1) for line in shown.splitlines()).items()


def test_executable_may_be_provided_by_a_mount(root: Path) -> None:
    with pytest.raises(ProgramNotFound):
        _set_up(root, "/tools/run")
    options = ContainerOptions(mounts=[Mount("/tools", root)])
    assert _set_up(root, "/tools/run", options=options).argv == ("/tools/run",)


def test_fingerprint_changes_with_the_directory_except_for_cached_images(root: Path) -> None:
    before = fingerprint(root)
    assert fingerprint(root) == before
    os.utime(root / "bin/sh", ns=(1, 1))
    assert fingerprint(root) != before
    image = root.rename(root.with_name("0" * 64))  # the cell names unpacked images by digest
    before = fingerprint(image)
    os.utime(image / "bin/sh", ns=(2, 2))
    assert fingerprint(image) == before


def test_new_volume_is_filled_from_the_root_file_system(root: Path, tmp_path: Path) -> None:
    for path, names in (("/sbin", {"sh"}), ("/none", set())):
        source = tmp_path / path.strip("/")
        fill_mounts(root, [Mount(path, source, is_new=True)])
        assert {*os.listdir(source)} == names
