"""Packs a plugin's wheel, directory or Git commit into the archive that machines install.

The archive has about.json, and either the wheel or source/. Equal input gives an equal digest.
"""

import gzip
import io
import json
import os
import re
import shutil
import tarfile
import tempfile
import zipfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import parse_qs

from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.plugins.installation import OPTIONAL_BACKENDS, source_root
from diegod.world.programs import run_program

_SOURCE_MB_MAX = 100
_GIT_TIMEOUT_S = 600.0
#: Wheels cannot contain files from before 1980.
_MODIFIED_S = 946_684_800
_WHEEL_NAME = re.compile(r"[A-Za-z0-9][\w.]*(-[\w.+!]+){4,5}\.whl", re.ASCII)
_GIT_URL = re.compile(
    r"(git\+)?(?P<url>((https?|ssh|git|file)://[^/]*/|\w[\w.-]*@\w[\w.-]*:)[^@#]+)"
    r"(@(?P<ref>\w[^#]*))?(#(?P<fragment>.*))?"
)


def pack_plugin(source: str, archive: Path) -> None:
    """Raise CliError if `source` is no wheel, Python project, Git URL or optional backend."""
    if url := _GIT_URL.fullmatch(source):
        _pack_commit(url["url"], url["ref"] or "HEAD", url["fragment"] or "", archive)
    elif source and (path := Path(source).resolve()).is_dir():
        _pack_project(path, path, path.name, archive)
    elif _WHEEL_NAME.fullmatch(name := Path(source).name) and zipfile.is_zipfile(source):
        _write(archive, {"origin": name}, [(name, Path(source))])
    elif source in OPTIONAL_BACKENDS and (root := source_root()):
        path = (root / "plugins" / source).resolve()
        _pack_project(path, path, source, archive)
    else:
        raise CliError(
            f'"{_without_credentials(source)}" is not a wheel, a directory or a Git URL. For a '
            "plugin on PyPI, first run: pip download --no-deps NAME",
            USAGE,
        )


def _pack_commit(url: str, ref: str, fragment: str, archive: Path) -> None:
    """Clone on this computer, so that the servers need neither Git nor credentials."""
    if url.endswith(".whl"):
        raise CliError("download the wheel first, and then specify its file", USAGE)
    shown = _without_credentials(url)
    with tempfile.TemporaryDirectory(prefix="diegod-") as scratch:
        root = Path(scratch).resolve()
        _git(root, f"cannot clone {shown}", "clone", "--quiet", "--", url, ".")
        _git(root, f"{shown} has no branch, tag or commit {ref}", "checkout", "--quiet", ref, "--")
        _git(root, "cannot clone the submodules", "submodule", "update", "--init", "--recursive")
        origin = f"{shown}@{_git(root, f'{shown} has no commit', 'rev-parse', 'HEAD')}"
        subdirectory = parse_qs(fragment).get("subdirectory", [""])[0]
        origin += f"#subdirectory={subdirectory}" if subdirectory else ""
        _pack_project(root / subdirectory, root, origin, archive)


def _pack_project(project: Path, root: Path, origin: str, archive: Path) -> None:
    if not any((project / each).is_file() for each in ("pyproject.toml", "setup.py")):
        raise CliError(
            f"{origin} has no pyproject.toml. Specify the plugin's directory, or add "
            "#subdirectory=PATH to a Git URL",
            USAGE,
        )
    tag = None
    with suppress(CliError):
        tag = re.search(r"\d+(\.\d+)*", _git(project, "", "describe", "--tags", "--abbrev=0"))
    about = {"origin": origin, "tag": tag[0] if tag else "0"}
    _write(archive, about, _project_files(project, "source", root))


def _project_files(directory: Path, prefix: str, root: Path) -> Iterator[tuple[str, Path]]:
    """Omit hidden files such as .env, virtual environments and the output of builds."""
    for path in sorted(directory.iterdir(), key=lambda each: each.name):
        name = f"{prefix}/{path.name}"
        is_output = name in ("source/build", "source/dist") or path.name == "__pycache__"
        if is_output or path.name.startswith(".") or os.path.exists(path / "pyvenv.cfg"):
            continue
        if not Path(os.path.realpath(path)).is_relative_to(root) or (
            path.is_symlink() and not path.is_file()
        ):
            message = f"{name.removeprefix('source/')} does not link to a file inside the plugin"
            raise CliError(f"{message}. Replace it with a copy, or build a wheel", USAGE)
        if path.is_dir():
            yield from _project_files(path, name, root)
        elif path.is_file():
            yield name, path


def _write(archive: Path, about: dict[str, str], files: Iterable[tuple[str, Path]]) -> None:
    files = list(files)
    if sum(path.stat().st_size for _, path in files) > _SOURCE_MB_MAX << 20:
        message = f"{about['origin']} is larger than {_SOURCE_MB_MAX} MB"
        raise CliError(f"{message}. Remove the files that the plugin does not need", USAGE)
    contents = [(name, path.read_bytes()) for name, path in files]
    with (
        archive.open("wb") as file,
        gzip.GzipFile("", "wb", fileobj=file, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as tar,
    ):
        for name, content in [("about.json", json.dumps(about).encode()), *contents]:
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime = len(content), _MODIFIED_S
            entry.mode = 0o755 if content.startswith((b"#!", b"\x7fELF")) else 0o644
            tar.addfile(entry, io.BytesIO(content))


def _git(directory: Path, failure: str, *arguments: str) -> str:
    if shutil.which("git") is None:
        raise CliError("git was not found. Install it, or specify a wheel or a directory", FAILED)
    command = ["git", "-c", "core.autocrlf=false", *arguments]
    done = run_program(command, _GIT_TIMEOUT_S, cwd=directory)
    if done.status:
        raise CliError(failure, FAILED, _without_credentials(done.error_text).splitlines())
    return done.text.strip()


def _without_credentials(text: str) -> str:
    return re.sub(r"(https?://)[^/\s]*@", r"\1", text)
