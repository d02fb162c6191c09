"""Chooses the default path of a file with secrets, so that it is not committed or deployed."""

import os
from collections.abc import Mapping
from pathlib import Path
from tempfile import gettempdir

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.config.contexts import chown_to_sudo_user, contexts_file
from diegod.config.user_files import home_directory

_SOURCE_MARKERS = """
    .git Dockerfile Procfile Staticfile manifest.yml manifest.yaml compose.yaml compose.yml
    docker-compose.yaml docker-compose.yml index.html index.php package.json pyproject.toml
    requirements.txt go.mod Gemfile composer.json Cargo.toml pom.xml build.gradle build.gradle.kts
    """


def default_directory(environ: Mapping[str, str]) -> Path:
    """Return the current directory, or a private one if that is in a source directory."""
    if not _is_in_source(environ):
        return Path()
    directory = contexts_file(environ).with_name("secret_files")
    missing = [each for each in (directory, *directory.parents) if not each.exists()]
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        chown_to_sudo_user(missing, environ)
    except OSError as error:
        why = f"cannot create {directory} ({error.strerror}). Specify the path to write"
        raise CliError(why, USAGE) from None
    return directory


def outside_source(default: Path, environ: Mapping[str, str]) -> Path:
    """Return the default of --dir. It cannot move, because later commands read it."""
    if _is_in_source(environ):
        why = "this is a source directory, where a key could be committed. Specify --dir"
        raise CliError(why, USAGE)
    return default


def _is_in_source(environ: Mapping[str, str]) -> bool:
    """The home directory is not one, although it often has a repository or a Compose file."""
    directory = Path.cwd()
    ends = (home_directory(environ).resolve(), Path(gettempdir()).resolve())
    for each in (directory, *directory.parents):
        if each in ends or each == each.parent:
            break
        if any(os.path.lexists(each / name) for name in _SOURCE_MARKERS.split()):
            return True
    return False
