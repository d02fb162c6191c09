"""The `subfolder` option of the volume driver `shared_folder`: what its text alone rules out."""

from pathlib import PurePosixPath

DRIVER = "shared_folder"
OPTION = "subfolder"


def subfolder_problem(text: str) -> str:
    """Why this can't be a directory in the share; empty if it can."""
    path = PurePosixPath(text)
    if "\0" in text:
        return f"{OPTION}: contains a NUL character"
    if path.is_absolute() or ".." in path.parts:
        return (
            f"{OPTION}: {text} is not in the share: use a relative path without '..', like teams/a"
        )
    return ""
