"""Packs `diegod.database_tools`, and an engine plugin, into one mounted file each.

The first line of a file has its version.
"""

import base64
import json
import re
import zlib
from collections.abc import Iterator, Mapping
from functools import cache
from importlib.resources import files

from diegod.database_tools.layout import PLUGIN_MODULE, TOOLS
from diegod.models.databases.servers import TOOLS_FILE, TOOLS_HEADER, TOOLS_PACKAGE, tools_version
from diegod.models.definitions.repeated_fields import remove_where
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

#: Raise it with each change of the tools, or `db update` does not install that change.
TOOLS_VERSION = 7
_PLUGIN_FILE, _PLUGIN_HEADER = f"{TOOLS}/{PLUGIN_MODULE}.py", "# engine tools, version "


def mount_tools(work: LrpDefinition | TaskDefinition) -> None:
    """Mount this release's tools, unless the definition has the same or a later version."""
    if tools_version(work) >= TOOLS_VERSION:
        return
    remove_where(
        work.volume_mounted_files, lambda x: x.path.startswith(f"{TOOLS}/{TOOLS_PACKAGE}/")
    )
    work.volume_mounted_files.add(
        path=TOOLS_FILE, content=f"{TOOLS_HEADER}{TOOLS_VERSION}\n{_tools()}"
    )


@cache
def _tools() -> str:
    sources = dict(tool_sources())
    loader = sources.pop(f"/{TOOLS_PACKAGE}/bundle_loader.py")
    return f"{loader}\n\n{_installing(sources)}"


def mount_plugin_tools(work: LrpDefinition | TaskDefinition, engine: ManagedEngine) -> None:
    """Mount the modules of an engine's plugin, unless the definition has a later version."""
    if not engine.tools or plugin_tools_version(work) > engine.tools_version:
        return
    if (bundle := plugin_tools_file(engine)) != _plugin_bundle(work):
        remove_where(work.volume_mounted_files, lambda each: each.path == _PLUGIN_FILE)
        work.volume_mounted_files.add(path=_PLUGIN_FILE, content=bundle)


def plugin_tools_file(engine: ManagedEngine) -> str:
    if engine.tools_file:
        return engine.tools_file
    package = engine.tools.partition(".")[0]
    sources = {**dict(tool_sources(package)), f"/{package}/__init__.py": ""}
    return (
        f"{_PLUGIN_HEADER}{engine.tools_version}\nfrom diegod.database_tools import install\n"
        f"{_installing(sources)}import {engine.tools} as tools\n"
    )


def plugin_tools_version(work: LrpDefinition | TaskDefinition) -> int:
    """Return the version of the mounted modules of an engine's plugin, or 0 if there are none."""
    header = re.match(_PLUGIN_HEADER + "([0-9]{1,9})\n", _plugin_bundle(work))
    return int(header[1]) if header else 0


def _plugin_bundle(work: LrpDefinition | TaskDefinition) -> str:
    return "".join(x.content for x in work.volume_mounted_files if x.path == _PLUGIN_FILE)


def _installing(sources: Mapping[str, str]) -> str:
    packed = base64.b64encode(zlib.compress(json.dumps(sources).encode())).decode()
    return f'install("{packed}")\n'


def tool_sources(package: str = TOOLS_PACKAGE) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each module."""
    for entry in sorted(files(package.replace("/", ".")).iterdir(), key=lambda each: each.name):
        if entry.name.endswith(".py"):
            yield f"/{package}/{entry.name}", entry.read_text("utf-8")
        elif (entry / "__init__.py").is_file():
            yield from tool_sources(f"{package}/{entry.name}")
