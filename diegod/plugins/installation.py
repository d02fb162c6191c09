"""Writes the commands that add a package to this installation of diegod.

They name diegod's own plugins by their directory, because the project is not on PyPI.
"""

import os
import shlex
import site
import subprocess
import sys
from importlib import metadata
from pathlib import Path

import diegod
from diegod.plugins import hookspecs

#: A wheel has the backends, the packaging files and the lock file as data, in this directory.
INSTALLED_SOURCE = "share/diegod/source"
#: The backends of this project that are separate packages, in `plugins/NAME`.
SEPARATE_BACKENDS = ("runc", "docker", "gvisor", "windows_hcs")
#: Those that the Debian package lacks. `diegod plugin install NAME` adds one.
OPTIONAL_BACKENDS = ("gvisor",)
_PACKAGE_PREFIX = Path("/opt/diegod")


def source_root() -> Path | None:
    """Return the checkout that diegod runs from, or else the wheel's copy of its files."""
    places = [
        Path(diegod.__file__).parents[1],
        Path(sys.prefix, INSTALLED_SOURCE),
        Path(site.getuserbase(), INSTALLED_SOURCE),
    ]
    return next((each for each in places if (each / "packaging/deb/control").is_file()), None)


def install_command(requirement: str) -> str:
    """Return the command for the tool that installed diegod. Only pip's environments have pip."""
    prefix = Path(sys.prefix)
    if (prefix / "pipx_metadata.json").exists():
        command = _quoted("pipx", "inject", prefix.name, requirement)
        # pipx searches only the caller's home, which misses a global or another user's diegod.
        is_found = os.name == "nt" or prefix.is_relative_to(os.path.expanduser("~"))
        return command if is_found else f"PIPX_HOME={_quoted(str(prefix.parents[1]))} {command}"
    if any(each.read_text("INSTALLER") == "uv" for each in metadata.distributions(name="diegod")):
        return _quoted("uv", "pip", "install", "--python", sys.executable, requirement)
    return _quoted(sys.executable, "-m", "pip", "install", requirement)


def backend_fix(name: str) -> str:
    """Return the sentence that adds a separate backend. It ends in a command, without a period."""
    root = source_root()
    if name in OPTIONAL_BACKENDS and Path(sys.prefix) == _PACKAGE_PREFIX:
        return f"To add the plugin, run: diegod plugin install {name}"
    if root and (directory := root / "plugins" / name).is_dir():
        return f"To add the plugin, run: {install_command(str(directory))}"
    return f"To add the plugin, run in a checkout: {install_command(f'./plugins/{name}')}"


def dev_cluster_fix() -> str:
    """Return the user's next step if a dev cluster on this host does not use runc.

    An existing dev cluster retains its backend unless the user specifies another.
    """
    if sys.platform != "linux":
        return "A dev cluster runs containers only on Linux"
    if not metadata.entry_points(group=hookspecs.PROJECT, name="runc"):
        needs = "A dev cluster needs the runc plugin, and then a restart with --backend runc"
        return f"{needs}. {backend_fix('runc')}"
    if os.geteuid() == 0:
        return "Check the host with diegod doctor, and restart the dev cluster with --backend runc"
    # The PATH of sudo has neither a virtual environment nor ~/.local/bin.
    program = Path(sys.executable).with_name("diegod")
    command = _quoted("sudo", str(program) if program.exists() else "diegod", "dev")
    return f"Check the host with diegod doctor, or run as root: {command} --backend runc"


def _quoted(*words: str) -> str:
    return subprocess.list2cmdline(words) if os.name == "nt" else shlex.join(words)
