"""Checks and selects the Debian packages that a user has specified."""

import re
from collections.abc import Sequence
from pathlib import Path

from diegod.cli.terminal.errors import USAGE, CliError

_AR_MAGIC = b"!<arch>\n"
_PYTHON_IN_NAME = re.compile(r"_py(\d+\.\d+)_")


def require_package(file: Path) -> None:
    if not file.is_file():
        raise CliError(f"{file} does not exist or is not a file", USAGE)
    with file.open("rb") as content:
        if content.read(len(_AR_MAGIC)) != _AR_MAGIC:
            raise CliError(f"{file} is not a diegod package (it is not a .deb file)", USAGE)


def package_for(architecture: str, python: str, packages: Sequence[Path]) -> Path | None:
    """Select by file name, because only Debian systems have the tools to read a package."""
    named = [
        each
        for each in packages
        if each.name.endswith(f"_{architecture}.deb")
        and _PYTHON_IN_NAME.findall(each.name) in ([], [python])
    ]
    return named[0] if named else packages[0] if len(packages) == 1 else None
