"""Builds the four distributions, installs them without an index, and uses them as a user would.

The most common packaging bug is a dependency on a file that exists only in the checkout.
"""

import email
import json
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

import diegod
from diegod.plugins import scaffold
from tests.repo import console, tree
from tools import lock

pytestmark = pytest.mark.long

#: The plugins' directories.
PLUGINS = ("runc", "docker", "gvisor", "windows_hcs")
DISTRIBUTIONS = {"diegod", "diegod-runc", "diegod-docker", "diegod-gvisor", "diegod-windows-hcs"}

Run = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> list[Path]:
    """One wheel per distribution, built by the pinned build backend."""
    folder = tmp_path_factory.mktemp("wheels")
    for project in lock.project_files(tree.ROOT):
        command = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory"]
        subprocess.run([*command, str(folder)], cwd=project.parent, check=True, capture_output=True)
    return sorted(folder.glob("*.whl"))


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The path of a copy of this working tree."""
    folder = tmp_path_factory.mktemp("checkout") / "diegod"
    tree.copy_to(folder)
    return str(folder)


@pytest.fixture(scope="module")
def installed(checkout: str, tmp_path_factory: pytest.TempPathFactory) -> Run:
    """A function that runs a command in a new environment with the packages but not the checkout.

    pip installs the packages from a checkout, as in docs/install.md, and resolves dependencies
    without an index. Acceptable versions must therefore already be present, so the locked
    third-party packages are linked into the environment.
    """
    home = tmp_path_factory.mktemp("stranger")
    environment = {"PATH": f"{home}/venv/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(home)}

    def run(*command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            command, cwd=home, env=environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done

    run(sys.executable, "-m", "venv", "--without-pip", "venv")
    lend_packages(home / "venv", home / "lent")
    plugins = (f"{checkout}/plugins/{folder}" for folder in PLUGINS)
    install = ["python", "-m", "pip", "install", "--no-index", "--no-build-isolation"]
    run(*install, "--no-cache-dir", checkout, *plugins)
    return run


def lend_packages(environment: Path, lent: Path) -> None:
    """Add this environment's third-party packages to the path of the other environment.

    They are linked into a separate directory, which excludes diegod's editable installs and their
    .pth files.
    """
    lent.mkdir()
    for entry in Path(sysconfig.get_path("purelib")).iterdir():
        if "diegod" not in entry.name and entry.suffix != ".pth":
            (lent / entry.name).symlink_to(entry)
    [site_packages] = environment.glob("lib/python*/site-packages")
    (site_packages / "lent.pth").write_text(f"{lent}\n")


def test_each_distribution_has_one_wheel(wheels: list[Path]) -> None:
    assert {metadata(wheel)["Name"] for wheel in wheels} == DISTRIBUTIONS
    assert all(wheel.name.endswith("-py3-none-any.whl") for wheel in wheels)


def test_the_wheel_contains_exactly_the_package_files(wheels: list[Path]) -> None:
    [wheel] = [wheel for wheel in wheels if metadata(wheel)["Name"] == "diegod"]
    names = zipfile.ZipFile(wheel).namelist()
    units = [name.rpartition("/")[2] for name in names if name.endswith((".service", ".slice"))]
    expected = [f"diegod-{name}.service" for name in ("cell", "control", "router")]
    # One copy is installed, and the other is in the source that `machine init` uploads.
    assert sorted(units) == sorted(2 * [*expected, "diegod.slice"])
    held = {name for name in names if name.startswith("diegod/")}
    package = {name for name in map(tree.name_of, tree.all_files()) if name.startswith("diegod/")}
    assert held == {name for name in package if not name.endswith(".pyc")}
    assert {"diegod/v1/task.proto", "diegod/py.typed"} <= held


def test_all_wheels_have_the_same_licence_version_and_python_requirement(
    wheels: list[Path],
) -> None:
    for wheel in wheels:
        about = metadata(wheel)
        assert about["License-Expression"] == "Apache-2.0"
        assert about["Requires-Python"] == ">=3.11"
        assert about["Version"] == metadata(wheels[0])["Version"]


def metadata(wheel: Path) -> "email.message.Message[str, str]":
    archive = zipfile.ZipFile(wheel)
    [name] = [name for name in archive.namelist() if name.endswith(".dist-info/METADATA")]
    return email.message_from_bytes(archive.read(name))


def test_the_installed_package_is_not_imported_from_the_checkout(installed: Run) -> None:
    shown = installed("python", "-c", "import diegod; print(diegod.__file__)").stdout
    assert str(tree.ROOT) not in shown
    assert "/stranger" in shown


def test_all_declared_dependencies_are_installed(installed: Run) -> None:
    assert installed("python", "-m", "pip", "check").stdout == "No broken requirements found.\n"


def test_version_prints_only_the_version(installed: Run) -> None:
    said = installed("diegod", "version")
    assert diegod.__version__ in said.stdout
    assert said.stderr == ""


def test_the_plugins_are_found_by_their_entry_points(installed: Run) -> None:
    lines = installed("diegod", "plugin", "ls", "-o", "json").stdout.splitlines()
    found = {json.loads(line).get("distribution") for line in lines}
    assert found >= DISTRIBUTIONS


def test_an_unknown_command_prints_a_one_line_error(installed: Run) -> None:
    said = installed("diegod", "fly", check=False)
    assert said.returncode == 2
    assert "Traceback" not in said.stderr


@pytest.mark.root
def test_a_cluster_from_the_installed_packages_runs_a_task(installed: Run) -> None:
    """These are a user's first steps, without the checkout: `diegod dev`, then a task."""
    installed("diegod", "dev", "--detach", "--name", "wheels", "--backend", "runc")
    try:
        ran = installed("diegod", "task", "run", "sh", "-c", "echo hello; exit 3", check=False)
        assert (ran.stdout, ran.returncode) == ("hello\n", 3), ran.stderr
    finally:
        installed("diegod", "dev", "stop", "--name", "wheels")
        installed("diegod", "dev", "rm", "--name", "wheels")


@pytest.mark.root
@pytest.mark.timeout(300)
def test_a_backend_can_be_written_by_following_the_manual(
    installed: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The author has only the installed packages, and no checkout."""
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_NO_BUILD_ISOLATION", "0")  # for pip, "0" turns this option on
    page = (tree.ROOT / "docs/howto/write-a-backend.md").read_text(encoding="utf-8")
    blocks = [block for block in console.blocks(page) if block.has("installed")]
    scripts = Path(installed("python", "-c", "import sys; print(sys.prefix)").stdout.strip(), "bin")
    for name in ("pip", "pytest"):  # these packages are linked without their scripts
        (scripts / name).write_text(f'#!/bin/sh\nexec {scripts}/python -m {name} "$@"\n')
        (scripts / name).chmod(0o755)
    console.run_page(blocks, str(scripts))


def test_the_example_backend_matches_the_generated_scaffold() -> None:
    """The example also has a setting that the manual adds in its text."""
    example = tree.ROOT / "docs/examples/bubblewrap"
    made = scaffold.plugin_files("backend", "bubblewrap")
    for path, text in made.items():
        lines = (example / path).read_text(encoding="utf-8").splitlines()
        assert [line for line in text.splitlines() if line not in lines] == [], path
