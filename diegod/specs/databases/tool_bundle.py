"""Packs `diegod.database_tools` into one mounted file, whose first line has its version."""

import base64
import json
import zlib
from collections.abc import Iterator
from importlib.resources import files

from diegod.database_tools.layout import TOOLS
from diegod.models.databases.servers import TOOLS_FILE, TOOLS_HEADER, TOOLS_PACKAGE, tools_version
from diegod.models.definitions.repeated_fields import remove_where
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

#: Raise it with each change of the tools, or `db update` does not install that change.
TOOLS_VERSION = 4


def mount_tools(work: LrpDefinition | TaskDefinition) -> None:
    """Mount this release's tools, unless the definition has the same or a later version."""
    if tools_version(work) >= TOOLS_VERSION:
        return
    sources = dict(tool_sources())
    loader = sources.pop(f"/{TOOLS_PACKAGE}/bundle_loader.py")
    packed = base64.b64encode(zlib.compress(json.dumps(sources).encode())).decode()
    bundle = f'{TOOLS_HEADER}{TOOLS_VERSION}\n{loader}\n\ninstall("{packed}")\n'
    remove_where(
        work.volume_mounted_files, lambda x: x.path.startswith(f"{TOOLS}/{TOOLS_PACKAGE}/")
    )
    work.volume_mounted_files.add(path=TOOLS_FILE, content=bundle)


def tool_sources(package: str = TOOLS_PACKAGE) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each module."""
    for entry in sorted(files(package.replace("/", ".")).iterdir(), key=lambda each: each.name):
        if entry.name.endswith(".py"):
            yield f"/{package}/{entry.name}", entry.read_text("utf-8")
        elif (entry / "__init__.py").is_file():
            yield from tool_sources(f"{package}/{entry.name}")
