"""Packs this client's own source, from which a server builds the Debian package for its release.

A wheel has the backends, the packaging files and the lock file as data, in `_INSTALLED`.
"""

import io
import site
import sys
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

import diegod
from diegod.cli.terminal.errors import FAILED, CliError

_INSTALLED = "share/diegod/source"


def pack_source(archive: Path) -> None:
    with tarfile.open(archive, "w:gz", compresslevel=6) as tar:
        for name, file in source_files():
            content = file.read_bytes().replace(b"\r\n", b"\n")  # git on Windows may add these
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime = len(content), int(file.stat().st_mtime)
            entry.mode = 0o755 if content.startswith(b"#!") else 0o644
            tar.addfile(entry, io.BytesIO(content))


def source_files() -> Iterator[tuple[str, Path]]:
    """Yield each file with its path in a checkout. All of them are text."""
    package = Path(diegod.__file__).parent
    places = [package.parent, Path(sys.prefix, _INSTALLED), Path(site.getuserbase(), _INSTALLED)]
    root = next((each for each in places if (each / "packaging/deb/control").is_file()), None)
    if root is None:
        raise CliError(
            f"this installation of diegod lacks {_INSTALLED}. Reinstall it with pip, pipx or uv, "
            "or specify a Debian package",
            FAILED,
        )
    project = tomllib.loads((root / "pyproject.toml").read_text("utf-8"))
    data = project["tool"]["hatch"]["build"]["targets"]["wheel"]["shared-data"]
    tops = [(root, root / path) for path, target in data.items() if target.startswith(_INSTALLED)]
    for base, top in [(package.parent, package), *tops]:
        for file in sorted(top.rglob("*")) if top.is_dir() else [top]:
            if file.is_file() and "__pycache__" not in file.parts:
                yield file.relative_to(base).as_posix(), file
