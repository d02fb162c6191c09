"""Builds a new set of plugins next to the active one, and checks that it loads."""

import hashlib
import json
import os
import shutil
import sys
import sysconfig
import tempfile
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

from diegod.config.default_file import DEFAULT_FILE
from diegod.config.load import load_settings
from diegod.models.settings.keys import package_name
from diegod.node.plugin_store.layout import (
    CURRENT,
    SOURCES,
    STORE,
    PluginSet,
    PluginStoreError,
    StoredPlugin,
    read_set,
    remove_unused,
    write_set,
)
from diegod.node.plugin_store.wheels import build_wheel, install_wheels, own_libraries
from diegod.world.programs import run_program

_LOAD_TIMEOUT_S = 300.0
_LIST_PLUGINS = f"""\
import json, os, pathlib, sys
sys.path = [*(each for each in sys.path if not each.startswith("{STORE}")), sys.argv[1]]
from diegod.node.plugins import load_all_plugins
rows = [
    (each.source.distribution, each.kind + "/" + each.name, "" if each.record else each.reason)
    for each in load_all_plugins().entries
]
pathlib.Path(sys.argv[2]).write_text(json.dumps(rows))
os._exit(0)  # a plugin may have started a thread
"""


def stage_installation(content: bytes) -> tuple[str, Path | None]:
    """Return the plugin's name, and the new set's directory unless the plugin is installed."""
    digest, active = hashlib.sha256(content).hexdigest(), read_set(CURRENT)
    for name, plugin in active.plugins.items():
        if plugin.digest == digest and not _is_outdated(active):
            (SOURCES / name / digest).write_bytes(content)  # repairs a damaged copy
            return name, None
    directory = _new_directory()
    (archive := directory / digest).write_bytes(content)
    name, plugin = build_wheel(archive, digest, directory / "wheels")
    _complete(directory, {name: plugin}, without=[name], checked=[name])
    SOURCES.mkdir(mode=0o700, exist_ok=True)
    (SOURCES / name).mkdir(exist_ok=True)
    archive.replace(SOURCES / name / digest)
    return name, directory


def stage_removal(names: Collection[str]) -> Path | None:
    if read_set(CURRENT).plugins.keys().isdisjoint(names):
        return None
    return _complete(_new_directory(), {}, without=names, checked=())


def stage_rebuild() -> Path | None:
    """Build the same plugins again if Python or diegod's libraries have changed."""
    active = read_set(CURRENT)
    if not active.plugins or not _is_outdated(active):
        return None
    return _complete(_new_directory(), {}, without=(), checked=active.plugins)


def _is_outdated(active: PluginSet) -> bool:
    return (active.python, active.libraries) != (sysconfig.get_python_version(), own_libraries())


def _new_directory() -> Path:
    STORE.mkdir(exist_ok=True)
    remove_unused()
    directory = Path(tempfile.mkdtemp(prefix="set-", dir=STORE))
    directory.chmod(0o755)  # the brain does not run as root
    (directory / "wheels").mkdir()
    return directory


def _complete(
    directory: Path,
    added: dict[str, StoredPlugin],
    *,
    without: Collection[str],
    checked: Collection[str],
) -> Path:
    """Add the other active plugins and all dependencies. The `checked` plugins must load."""
    active, wheels = read_set(CURRENT), directory / "wheels"
    new = PluginSet(added, sysconfig.get_python_version(), own_libraries())
    for name, plugin in active.plugins.items():
        if name in without:
            continue
        wheel = plugin.wheel
        if active.python == new.python or wheel.endswith("py3-none-any.whl"):
            shutil.copy(CURRENT / "wheels" / wheel, wheels)
        else:
            wheel = build_wheel(SOURCES / name / plugin.digest, plugin.digest, wheels)[1].wheel
        new.plugins[name] = replace(plugin, wheel=wheel)
    new.dependencies = install_wheels(directory, active.dependencies)
    if needed := sorted(new.dependencies.keys() & without):
        raise PluginStoreError(f"another plugin requires {needed[0]}. Remove both together")
    for name in checked:
        new.plugins[name].provides = _load(directory, name)
    _require_unused(active.provides - new.provides)
    write_set(directory, new)
    return directory


def _load(directory: Path, name: str) -> list[str]:
    """Load the set in a new process, as a role would. Return what one distribution provides."""
    result = directory / "loaded.json"
    if not result.exists():
        command = (sys.executable, "-I", "-c", _LIST_PLUGINS, directory / "site", result)
        done = run_program(command, _LOAD_TIMEOUT_S)
        if not result.exists():
            message = f"loading {name} terminates the process with status {done.status}"
            raise PluginStoreError(f"{done.error_text}\n{message}")
    rows = [row for row in json.loads(result.read_text()) if package_name(row[0]) == name]
    if not rows:
        raise PluginStoreError(
            f"{name} provides no plugin. It needs a hook in a module that its pyproject.toml lists "
            "under [project.entry-points.diegod]"
        )
    for _, _, reason in rows:
        if reason:
            raise PluginStoreError(f"{name} does not load: {reason}")
    return sorted(row[1] for row in rows)


def _require_unused(lost: Collection[str]) -> None:
    """Fail if a role's settings name one of these plugins."""
    if not lost or not DEFAULT_FILE.exists():
        return
    settings = load_settings(DEFAULT_FILE, os.environ).settings
    for kind, key, names in (
        ("backend", "cell.backends", settings.cell.backends),
        ("strategy", "brain.strategy", [settings.brain.strategy]),
        ("volume-driver", "cell.volumes.drivers", settings.cell.volumes.drivers),
        ("route-emitter", "router.emitters", settings.router.emitters),
    ):
        for name in names:
            if f"{kind}/{name}" in lost:
                raise PluginStoreError(
                    f"the {kind} {name} is in use. First remove it from {key} in this machine's "
                    "settings"
                )
