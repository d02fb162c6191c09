r"""Converts Linux-style container paths in definitions to Windows paths.

`/data` is `C:\data`, so that one definition can serve cells of both kinds. This module does no I/O.
"""

from pathlib import PureWindowsPath

_DRIVE = "C:"


def in_container(path: str) -> str:
    """Return the absolute Windows path. "" and "/" become the root of drive C."""
    windows = PureWindowsPath(path or "/")
    return str(windows if windows.drive else PureWindowsPath(_DRIVE + "\\", windows))


def below_root(path: str) -> tuple[str, ...] | None:
    """Return a path's components below the root of drive C, or None if it is not below it."""
    windows = PureWindowsPath(in_container(path))
    steps: list[str] = []
    for step in windows.parts[1:]:
        if step == "..":
            steps = steps[:-1]
        else:
            steps.append(step)
    is_plain = windows.drive.upper() == _DRIVE and not any(":" in step for step in steps)
    return tuple(steps) if is_plain and steps else None
