"""Reports data that an app would store outside its volumes, with the flag that adds one. Pure."""

import posixpath
import re
import shlex
from collections.abc import Iterator
from pathlib import PurePosixPath

from diegod.builders.app_source import AppSource
from diegod.builders.guesses import guess

#: Notes show this if a Dockerfile does not specify where the app is.
UNKNOWN_DIRECTORY = "/PATH/TO/APP"
LOSS = "in the container, so the data is lost when an instance is replaced."
FIX = "To store it in a volume, push with:"
BIND_ADVICE = (
    "For PostgreSQL, run `diegod db create NAME`, and push with --db NAME. For MariaDB, create it "
    "with --engine mariadb."
)


def container_path(app: AppSource, path: str) -> str:
    """Return the container path for `path`, which is absolute or relative to the app."""
    return posixpath.normpath(posixpath.join(app.directory, path))


def is_in_volume(app: AppSource, path: str) -> bool:
    absolute = PurePosixPath(container_path(app, path))
    if absolute.is_relative_to(UNKNOWN_DIRECTORY):
        return bool(app.volume_paths)
    return any(map(absolute.is_relative_to, app.volume_paths))


def storage_note(app: AppSource, what: str, directory: str, *variables: str) -> str:
    """Suggest a volume at `directory`, which must contain no code.

    `variables`, as NAME=VALUE, move the data into it. The app's settings may select another path.
    """
    flags = volume_flags(app, directory, *variables)
    return guess(f"{what} {LOSS} Check the path in the app's settings. {FIX} {flags}")


def volume_flags(app: AppSource, directory: str, *variables: str) -> str:
    flags = [word for each in variables for word in ("-e", each)]
    if not (variables and is_in_volume(app, directory)):
        suffix = "-".join(re.findall("[a-z0-9]+", directory.lower())[-2:]) or "data"
        flags[:0] = ("-v", f"{app.name}-{suffix}:{container_path(app, directory)}")
    return shlex.join(flags)


def directory_advice(app: AppSource, what: str, directory: str) -> Iterator[str]:
    if directory.isprintable() and not is_in_volume(app, directory):
        yield storage_note(app, what, directory)
