"""Packs this client's own source, from which a server builds the Debian package for its release."""

import io
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

import diegod
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.plugins.installation import INSTALLED_SOURCE, source_root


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
    package, root = Path(diegod.__file__).parent, source_root()
    if root is None:
        raise CliError(
            f"this installation of diegod lacks {INSTALLED_SOURCE}. Reinstall it with pip, pipx or "
            "uv, or specify a Debian package",
            FAILED,
        )
    project = tomllib.loads((root / "pyproject.toml").read_text("utf-8"))
    data = project["tool"]["hatch"]["build"]["targets"]["wheel"]["shared-data"]
    tops = [(root, root / path) for path, to in data.items() if to.startswith(INSTALLED_SOURCE)]
    for base, top in [(package.parent, package), *tops]:
        for file in sorted(top.rglob("*")) if top.is_dir() else [top]:
            if file.is_file() and "__pycache__" not in file.parts:
                yield file.relative_to(base).as_posix(), file
