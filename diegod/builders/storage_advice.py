"""Reports data that an app would store outside its volumes, with the flag that adds one. Pure."""

import posixpath
import re
import shlex
from collections.abc import Iterator
from pathlib import PurePosixPath

from diegod.builders.app_source import AppSource, FoundData
from diegod.builders.guesses import guess
from diegod.models.definitions.container_data import discards_data, is_temporary

#: Notes show this if a Dockerfile does not specify where the app is.
UNKNOWN_DIRECTORY = "/PATH/TO/APP"
_LOSS = "in the container, so the data is lost when an instance is replaced."
_FIX = "To store it in a volume, push with:"
BIND_ADVICE = (
    "For a new PostgreSQL database, add `databases: [NAME]` to the app in manifest.yml. For an "
    "existing database, push with --db NAME."
)
#: Placeholders, and the uploads and databases of a developer's machine.
_NO_CODE = re.compile(
    r"(?i)/(\.[^/]+|README[^/]*|index\.html)$|\.(png|jpe?g|gif|webp|pdf|db|sqlite3?(-\w+)?)$"
)
#: A Dockerfile often copies an empty directory or initial data to these.
_DATA_NAMES = ("data", "db", "storage", "uploads", "media")


def container_path(app: AppSource, path: str) -> str:
    """Return the container path for `path`, which is absolute or relative to the app."""
    return posixpath.normpath(posixpath.join(app.directory, path))


def is_in_volume(app: AppSource, path: str) -> bool:
    absolute = PurePosixPath(container_path(app, path))
    if absolute.is_relative_to(UNKNOWN_DIRECTORY):
        return bool(app.volume_paths)
    return any(map(absolute.is_relative_to, app.volume_paths))


def holds_code(app: AppSource, directory: str) -> bool:
    """Whether a volume at this container path would hide the changes of later pushes."""
    inside = f"{directory.rstrip('/')}/"
    files = (container_path(app, each) for each in app.paths())
    if any(each.startswith(inside) and not _NO_CODE.search(each) for each in files):
        return True
    copies = (f"{each}/" for each in app.copied_paths)
    is_copied = any(each.startswith((inside, UNKNOWN_DIRECTORY)) for each in copies)
    return is_copied and posixpath.basename(directory) not in _DATA_NAMES


def storage_advice(
    app: AppSource, what: str, directory: str, *variables: str, is_named: bool, edit: str = ""
) -> Iterator[str]:
    """Suggest a volume at `directory`, and add the data to `app.found_data` unless it is a guess.

    `is_named`: the settings that the app runs with name the data. `variables`, as NAME=VALUE, or an
    `edit` of the settings move the data into the directory.
    """
    path = container_path(app, directory)
    is_moved = bool(variables or edit)
    is_stored = is_in_volume(app, path) and not is_moved
    if is_stored or discards_data(app.variables) or not path.isprintable():
        return
    flags = [word for each in variables for word in ("-e", each)]
    if not (variables and is_in_volume(app, path)):
        suffix = "-".join(re.findall("[a-z0-9]+", directory.lower())[-2:]) or "data"
        flags[:0] = ("-v", f"{app.name}-{suffix}:{path}")
    fix = f"{_FIX} {shlex.join(flags)}" + (f" (and {edit})" if edit else "")
    is_located = not (path.startswith(UNKNOWN_DIRECTORY) or app.workspace)
    if is_named and is_located and not is_temporary(path):
        note = f"{what} {_LOSS} {fix}"
        app.found_data.append(FoundData(path, note, is_moved or holds_code(app, path)))
        yield note
    else:
        yield guess(f"{what} {_LOSS} Check the path in the app's settings. {fix}")


def has_own_directory(app: AppSource, file: str) -> bool:
    """Whether a volume can store the directory of this file."""
    directory = posixpath.dirname(container_path(app, file))
    return not (is_temporary(directory) or holds_code(app, directory))


def sqlite_file_advice(
    app: AppSource, what: str, file: str, directory: str, *variables: str, edit: str = ""
) -> Iterator[str]:
    """Report a database that the settings name. Next to the code, it must move to `directory`."""
    if is_in_volume(app, file):
        return
    path = container_path(app, file)
    if has_own_directory(app, path):
        directory, variables, edit = posixpath.dirname(path), (), ""
    is_named = not is_temporary(posixpath.dirname(path))
    yield from storage_advice(app, what, directory, *variables, is_named=is_named, edit=edit)
