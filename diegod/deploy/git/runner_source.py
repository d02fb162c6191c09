"""Lists the code of this client and of its builders and engines, for Git deployments."""

import re
import stat
from collections.abc import Iterator
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path, PurePosixPath

from diegod.client.file_layers import LayerEntry
from diegod.models.definitions.file_layers import ROOT
from diegod.plugins import hookspecs, load_plugins

#: A push imports none of these.
_UNUSED_LIBRARIES = (
    "aiohttp apprise authlib diegod joserfc lmdb numpy prometheus-client pysyncobj requests typer"
)
_UNUSED_PACKAGES = "cellruntime cli dashboard dev node oci raftbbs router scheduler testing"


def client_plugins() -> list[metadata.Distribution]:
    """They include diegod itself, whose distribution has the plugin mariadb."""
    entries = (x for x in load_plugins([]).entries if x.kind in ("builder", "database-engine"))
    return [*map(metadata.distribution, sorted({each.source.distribution for each in entries}))]


def requirements(plugins: list[metadata.Distribution]) -> list[str]:
    """Return diegod's libraries in the installed versions, and those that the plugins declare."""
    plugins = [each for each in plugins if each.name != "diegod"]
    own = (x for x in metadata.requires("diegod") or () if "extra ==" not in x)
    names = {*map(_name, own)} - {*_UNUSED_LIBRARIES.split()} | ({"numpy"} if plugins else set())
    declared = (x for each in plugins for x in each.requires or () if _name(x) != "diegod")
    return [*(f"{name}=={metadata.version(name)}" for name in sorted(names)), *declared]


def source_entries(plugins: list[metadata.Distribution]) -> list[LayerEntry]:
    unused = tuple(f"diegod/{each}/" for each in _UNUSED_PACKAGES.split())
    files = {name: file for name, file in _files("diegod") if not name.startswith(unused)}
    for plugin in plugins:
        for point in plugin.entry_points.select(group=hookspecs.PROJECT):
            files.update(_files(point.module.partition(".")[0]))
    directories = {str(parent) for name in files for parent in PurePosixPath(name).parents[:-1]}
    return [
        *(LayerEntry(name, stat.S_IFDIR | 0o755) for name in (ROOT, *sorted(directories))),
        *(
            LayerEntry(name, stat.S_IFREG | 0o644, size=file.stat().st_size, source=str(file))
            for name, file in sorted(files.items())
        ),
    ]


def plugin_metadata(plugins: list[metadata.Distribution]) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each file by which diegod finds these plugins."""
    for each in plugins:
        directory = f"{each.name.replace('-', '_')}-{each.version}.dist-info"
        yield f"{directory}/METADATA", f"Name: {each.name}\nVersion: {each.version}\n"
        yield f"{directory}/entry_points.txt", each.read_text("entry_points.txt") or ""


def _name(requirement: str) -> str:
    return re.split(r"[^\w.-]", requirement)[0].lower()


def _files(module: str) -> Iterator[tuple[str, Path]]:
    spec = find_spec(module)
    assert spec is not None
    for top in map(Path, spec.submodule_search_locations or [spec.origin or ""]):
        for file in top.rglob("*") if top.is_dir() else [top]:
            if file.is_file() and file.suffix not in (".pyc", ".pyi", ".proto"):
                yield file.relative_to(top.parent).as_posix(), file
