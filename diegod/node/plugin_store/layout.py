"""The files of the plugin store.

    sources/NAME/DIGEST   each archive that a client has sent, until the plugin is removed
    set-*/                a complete set of plugins: set.json, wheels/ and site/
    current               a symbolic link to the active set

A .pth file of the package appends current/site to `sys.path`, after diegod's own libraries.
"""

import json
import shutil
from dataclasses import asdict, dataclass, field
from pathlib import Path

from diegod.world.programs import output_of

STORE = Path("/opt/diegod-plugins")
CURRENT = STORE / "current"
SOURCES = STORE / "sources"


class PluginStoreError(Exception):
    """The change is not possible. The active plugins are unchanged."""


@dataclass
class StoredPlugin:
    version: str
    digest: str  # the SHA-256 of its source archive
    origin: str  # a file name, a directory name, or a Git URL with a commit
    wheel: str  # a file name in wheels/
    provides: list[str] = field(default_factory=list)  # each is KIND/NAME


@dataclass
class PluginSet:
    plugins: dict[str, StoredPlugin] = field(default_factory=dict)  # by distribution name
    #: The versions of Python and of diegod's libraries that the set was built for.
    python: str = ""
    libraries: dict[str, str] = field(default_factory=dict)
    #: The versions of the other libraries that the plugins need.
    dependencies: dict[str, str] = field(default_factory=dict)

    @property
    def provides(self) -> set[str]:
        return {each for plugin in self.plugins.values() for each in plugin.provides}


def read_set(directory: Path) -> PluginSet:
    if not directory.exists():
        return PluginSet()
    fields = json.loads((directory / "set.json").read_text("utf-8"))
    plugins = {name: StoredPlugin(**each) for name, each in fields.pop("plugins").items()}
    return PluginSet(plugins, **fields)


def write_set(directory: Path, plugin_set: PluginSet) -> None:
    (directory / "set.json").write_text(json.dumps(asdict(plugin_set), indent=2), "utf-8")


def switch_to(directory: Path | None) -> None:
    """Replace the active set atomically."""
    if directory is None:
        CURRENT.unlink(missing_ok=True)
        return
    output_of(["sync", "--file-system", directory], PluginStoreError, 600)
    (link := STORE / "next").unlink(missing_ok=True)
    link.symlink_to(directory.name)
    link.replace(CURRENT)


def remove_unused() -> None:
    """Remove the inactive sets, and the sources of plugins that are not installed."""
    used = {CURRENT.resolve(), *((SOURCES / name).resolve() for name in read_set(CURRENT).plugins)}
    for directory in (*STORE.glob("set-*"), *SOURCES.glob("*")):
        if directory.resolve() not in used:
            shutil.rmtree(directory)
