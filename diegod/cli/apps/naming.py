"""Finds the name of the app that a command applies to."""

import re
import unicodedata
from pathlib import Path

from diegod.cli.terminal.errors import USAGE, CliError

_NAME_LENGTH_MAX = 40


def app_name(given: str) -> str:
    """Return the given name, or else the name that `diegod push` uses in the current directory."""
    return given or directory_app_name(Path.cwd())


def directory_app_name(directory: Path) -> str:
    """Convert a directory's name to a valid app name: `My_Shop` becomes `my-shop`."""
    text = directory.resolve().name
    letters = "".join(
        c for c in unicodedata.normalize("NFKD", text) if not unicodedata.combining(c)
    )
    name = re.sub("[^a-z0-9]+", "-", letters.lower()).strip("-")[:_NAME_LENGTH_MAX].rstrip("-")
    if not name:
        raise CliError(f'cannot derive an app name from the directory "{text}". Specify one', USAGE)
    return name
