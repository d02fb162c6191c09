"""Converts a path in a sandbox to what its cell expects. Pure."""

import os
from pathlib import PurePath

#: Absolute, or relative to the sandbox's working directory.
SandboxPath = str | os.PathLike[str]


def path_text(path: SandboxPath) -> str:
    """Convert a path to POSIX form. A Linux container would not split Windows backslashes."""
    return path.as_posix() if isinstance(path, PurePath) else os.fspath(path)
