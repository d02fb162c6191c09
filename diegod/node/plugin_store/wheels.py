"""Builds and installs wheels with the distribution's pip, outside diegod's own environment."""

import json
import os
import shutil
import sys
import sysconfig
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from importlib.metadata import distributions
from pathlib import Path
from typing import Any

from diegod.models.settings.keys import package_name
from diegod.node.plugin_store.layout import CURRENT, STORE, PluginStoreError, StoredPlugin
from diegod.world.programs import output_of, run_program

_PIP_WHEELS = Path("/usr/share/python-wheels")
_OWN_SITE = Path(sysconfig.get_path("purelib"))
_TIMEOUT_S = 1800.0
#: pip must regard diegod's libraries as installed, but not the active plugins.
_RUN_PIP = f"""\
import runpy, sys
sys.path = [sys.argv.pop(1), *(each for each in sys.path if not each.startswith("{STORE}"))]
runpy.run_module("pip", run_name="__main__")
"""


@cache
def own_libraries() -> dict[str, str]:
    """Return the version of each distribution in the Debian package."""
    return {package_name(each.name): each.version for each in distributions(path=[str(_OWN_SITE)])}


def build_wheel(archive: Path, digest: str, wheels: Path) -> tuple[str, StoredPlugin]:
    """Add the wheel of an archive from `cli.remote.plugin_source`. Return its name and record."""
    with tempfile.TemporaryDirectory(dir=wheels.parent) as name:
        scratch = Path(name)
        output_of(["tar", "-xzf", archive, "--no-same-owner", "-C", scratch], PluginStoreError)
        about = json.loads((scratch / "about.json").read_text("utf-8"))
        if (source := scratch / "source").exists():
            failure = f"cannot build {about['origin']}"
            version = {"SETUPTOOLS_SCM_PRETEND_VERSION": about["tag"]}  # the archive has no .git
            _pip(failure, "wheel", "--no-deps", "--wheel-dir", scratch, source, **version)
        (wheel,) = scratch.glob("*.whl")
        wheel.replace(wheels / wheel.name)
    name, release, *_ = wheel.name.split("-")
    _reject_own(package_name(name))
    return package_name(name), StoredPlugin(release, digest, about["origin"], wheel.name)


def install_wheels(directory: Path, earlier: Mapping[str, str]) -> dict[str, str]:
    """Add the dependencies to a set's wheels, install all, and return the dependencies' versions.

    `earlier` has the versions to prefer.
    """
    wheels, site = directory / "wheels", directory / "site"
    plugins = sorted(wheels.iterdir())
    if not plugins:
        return {}
    needed, index = _resolve(directory, plugins, earlier)
    names = {package_name(each.name.partition("-")[0]) for each in plugins}
    versions, requirements = {}, []
    for each in needed:
        name, version = package_name(each["metadata"]["name"]), each["metadata"]["version"]
        _reject_own(name)
        if name not in names:
            if each["is_direct"]:
                raise PluginStoreError(f"the dependency {name} is a URL. Require a version instead")
            versions[name] = version
            requirements.append(f"{name}=={version}")
    if requirements:
        failure = "cannot download or build the dependencies"
        _pip(failure, "wheel", "--no-deps", "--wheel-dir", wheels, *index, *requirements)
    options = ("--no-deps", "--no-index", "--target", site)
    _pip("cannot install the wheels", "install", *options, *wheels.iterdir())
    shutil.rmtree(site / "bin", ignore_errors=True)
    for path in site.iterdir():
        # Such a module would be hidden, or would hide a namespace package such as `google`.
        module = path.name.partition(".")[0]
        is_module = path.suffix in (".py", ".so") or (path / "__init__.py").exists()
        if is_module and any((_OWN_SITE / each).exists() for each in (module, f"{module}.py")):
            raise PluginStoreError(f"a plugin cannot replace diegod's module {module}. Rename it")
    return versions


def _resolve(
    directory: Path, plugins: Sequence[Path], earlier: Mapping[str, str]
) -> tuple[list[Any], list[str]]:
    """Return pip's list of what to install, and the options with which pip found all of it."""
    constraints, report = directory / "constraints.txt", directory / "report.json"
    failure = (
        "the plugins do not fit this machine, or their dependencies are not available. "
        "The constraints are diegod's own libraries, which a plugin cannot replace"
    )

    def attempt(pins: Mapping[str, str], *options: str) -> tuple[list[Any], list[str]]:
        versions = {**pins, **own_libraries()}
        constraints.write_text("".join(f"{name}=={each}\n" for name, each in versions.items()))
        index = ["--prefer-binary", *options]
        index += [f"--find-links={CURRENT}/wheels"] if CURRENT.exists() else []
        dry_run = ("--dry-run", "--report", report, "--constraint", constraints)
        _pip(failure, "install", *dry_run, *index, *plugins)
        needed = json.loads(report.read_text("utf-8"))["install"]
        report.unlink()
        return needed, index

    with suppress(PluginStoreError):
        return attempt(earlier, "--no-index")
    if earlier:
        with suppress(PluginStoreError):
            return attempt(earlier)
    return attempt({})


def _reject_own(name: str) -> None:
    if name in own_libraries():
        raise PluginStoreError(f"{name} is already in {_OWN_SITE}, and a plugin cannot replace it")


def _pip(failure: str, *arguments: str | Path, **variables: str) -> None:
    pip = max(_PIP_WHEELS.glob("pip-*.whl"), default=None)
    if pip is None:
        raise PluginStoreError("pip is missing. Run: apt-get install python3-pip-whl")
    options = ("--no-input", "--no-cache-dir", "--disable-pip-version-check")
    command = (sys.executable, "-I", "-c", _RUN_PIP, pip, *options, *arguments)
    done = run_program(command, _TIMEOUT_S, env=os.environ | variables)
    if done.status:
        raise PluginStoreError(f"{done.text}{done.error_text}\n{failure}")
