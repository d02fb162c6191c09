"""Installs diegod as users do: with the newest pipx, uv and pip, from the package index.

The results depend on what the index has today, so these tests are not part of CI.
"""

import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.cluster.terminal import Terminal, new_terminal
from tests.repo import tree
from tools.packages.pins import BUILD, RUNTIME, WITHOUT_WHEEL, pins

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

INSTALL_S = 600.0
#: Each command installs only the package diegod, and creates ~/.local/bin/diegod.
INSTALLERS = {
    "pipx": "pipx install --backend pip .",
    "pipx-with-uv": "pipx install --backend uv .",
    "pipx-outside-home": "PIPX_HOME=~/../shared pipx install .",
    "uv": f"uv tool install --python {sys.executable} .",
    "venv": f"{sys.executable} -m venv ~/venv && ~/venv/bin/pip install . && "
    'ln -s ~/venv/bin/diegod "$HOME/.local/bin"',
}


@pytest.fixture(scope="module")
def tools(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with only the programs pipx and uv."""
    directory = tmp_path_factory.mktemp("installers")
    subprocess.run([sys.executable, "-m", "venv", directory / "venv"], check=True)
    install = [directory / "venv/bin/pip", "install", "--quiet", "--no-cache-dir", "pipx", "uv"]
    subprocess.run(install, check=True)
    for name in ("pipx", "uv"):
        (directory / name).symlink_to(directory / "venv/bin" / name)
    return directory


@pytest.fixture
def user(tools: Path, tmp_path: Path) -> Terminal:
    """A user whose PATH lacks this checkout's diegod, and whose home has a space, as on macOS."""
    terminal = new_terminal(tmp_path / "my home")
    (programs := terminal.home / ".local/bin").mkdir(parents=True)
    return terminal.with_environ(
        PATH=f"{programs}:{tools}:/usr/sbin:/usr/bin:/sbin:/bin",
        UV_CACHE_DIR=str(tools / "uv-cache"),
        PIP_CACHE_DIR=str(tools / "pip-cache"),
        UV_PYTHON_DOWNLOADS="never",
    )


@pytest.mark.parametrize("python", ["3.11", "3.12", "3.13", "3.14", "3.15"])
@pytest.mark.parametrize(
    "platform", ["x86_64-apple-darwin", "aarch64-apple-darwin", "x86_64-pc-windows-msvc"]
)
def test_the_client_needs_no_compiler(user: Terminal, platform: str, python: str) -> None:
    """pip selects the newest version even if it has no wheel, so both results must be equal.

    uv resolves here, because pip evaluates environment markers only for its own computer.
    """
    project = tomllib.loads((tree.ROOT / "pyproject.toml").read_text("utf-8"))
    needed = [*project["project"]["dependencies"], *project["build-system"]["requires"]]
    (user.home / "needed.in").write_text("\n".join(needed))
    resolve = (
        f"MACOSX_DEPLOYMENT_TARGET=11.0 uv pip compile needed.in --no-header --no-annotate "
        f"--python {sys.executable} --python-platform {platform} --python-version {python}"
    )
    only_wheels = f"--only-binary :all: --no-binary {','.join(WITHOUT_WHEEL)}"
    newest = user.shell(resolve, INSTALL_S).succeeded().out.split()
    assert newest == user.shell(f"{resolve} {only_wheels}", INSTALL_S).succeeded().out.split()


@pytest.mark.parametrize("python", ["3.11", "3.12", "3.13"])
def test_the_lock_file_has_the_hashes_of_wheels_for_arm_servers(
    user: Terminal, python: str
) -> None:
    """These are the Pythons of Debian 12, Ubuntu 24.04 and Debian 13. Debian 12 has glibc 2.36."""
    (user.home / "server.lock").write_text(pins((RUNTIME | BUILD) - WITHOUT_WHEEL))
    install = (
        "uv pip install --no-deps --only-binary :all: --require-hashes -r server.lock --target lib "
        f"--python {sys.executable} --python-platform aarch64-manylinux_2_36 "
        f"--python-version {python}"
    )
    user.shell(install, INSTALL_S).succeeded()


@contextmanager
def dev_cluster(user: Terminal, options: str = "") -> Iterator[str]:
    """Start a dev cluster, and yield the command's output."""
    try:
        yield user.shell(f"diegod dev --detach --cells 1 {options} 2>&1").succeeded().out
    finally:
        user.shell("diegod dev stop")


def advised_command(output: str) -> str:
    [command] = re.findall(r"To add the plugin, run: (.*)", output)
    return str(command)


@pytest.mark.root
@pytest.mark.parametrize("installer", INSTALLERS)
def test_the_printed_commands_add_the_backends_without_the_checkout(
    user: Terminal, installer: str
) -> None:
    tree.copy_to(user.home / "checkout")
    user.shell(f"cd checkout && {INSTALLERS[installer]}", INSTALL_S).succeeded()
    shutil.rmtree(user.home / "checkout")
    user.shell("mkdir site && echo hello >site/index.html").succeeded()

    add_runc = advised_command(user.shell("diegod doctor").out)
    assert advised_command(user.shell("diegod plugin show runc").err) == add_runc
    with dev_cluster(user) as started:
        pushed = user.shell("diegod push site").err
    assert advised_command(started) == advised_command(pushed) == add_runc
    assert "sudo" not in started + pushed
    assert "restart with --backend runc" in pushed
    add_docker = advised_command(user.shell("diegod dev --name other --backend docker").err)

    user.shell(f"{add_runc} && {add_docker}", INSTALL_S).succeeded()
    user.shell("diegod plugin show docker").succeeded()
    with dev_cluster(user, "--backend runc"):
        assert user.shell("diegod cell ls -o json").succeeded().record["cell"]["backend"] == "runc"
        assert user.shell("diegod task run echo hello").succeeded().out == "hello\n"
    user.shell("diegod dev rm").succeeded()
