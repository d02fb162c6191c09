"""Packs `diegod.database_tools` into one mounted file, whose first line has its version.

The version is not a tag, because a client of 0.5 replaces the tools but retains all tags.
"""

import base64
import json
import re
import zlib
from collections.abc import Iterator
from importlib.resources import files

from diegod.database_tools.layout import TOOLS
from diegod.models.definitions.repeated_fields import remove_where
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

#: Raise it with each change of the tools, or `db update` does not install that change.
TOOLS_VERSION = 2
#: Release 0.5 mounted each module as a file.
UNBUNDLED_VERSION = 1
_PACKAGE = "diegod/database_tools"
_PATH = f"{TOOLS}/{_PACKAGE}/__init__.py"
_HEADER = "# diegod database tools, version "


def tools_version(work: LrpDefinition | TaskDefinition) -> int:
    """Return the version of the tools that a definition mounts, or 0 if it has none."""
    for file in work.volume_mounted_files:
        if file.path == _PATH:
            header = re.match(_HEADER + "([0-9]{1,9})\n", file.content)
            return int(header[1]) if header else UNBUNDLED_VERSION
    return 0


def mount_tools(work: LrpDefinition | TaskDefinition) -> None:
    """Mount this release's tools, unless the definition has the same or a later version."""
    if tools_version(work) >= TOOLS_VERSION:
        return
    sources = dict(tool_sources())
    loader = sources.pop(f"/{_PACKAGE}/bundle_loader.py")
    packed = base64.b64encode(zlib.compress(json.dumps(sources).encode())).decode()
    bundle = f'{_HEADER}{TOOLS_VERSION}\n{loader}\n\ninstall("{packed}")\n'
    remove_where(work.volume_mounted_files, lambda x: x.path.startswith(f"{TOOLS}/{_PACKAGE}/"))
    work.volume_mounted_files.add(path=_PATH, content=bundle)


def tool_sources(package: str = _PACKAGE) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each module."""
    for entry in sorted(files(package.replace("/", ".")).iterdir(), key=lambda each: each.name):
        if entry.name.endswith(".py"):
            yield f"/{package}/{entry.name}", entry.read_text("utf-8")
        elif (entry / "__init__.py").is_file():
            yield from tool_sources(f"{package}/{entry.name}")
