"""Finds the open descriptors of this process that belong to one test.

A test cannot compare all descriptors: gRPC opens and closes those of earlier tests at any time,
in its threads and during garbage collection.
"""

from contextlib import suppress
from pathlib import Path


def open_files_under(path: Path) -> list[Path]:
    """Return the target of each descriptor that refers to `path` or to something below it."""
    targets = []
    for descriptor in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):  # closed since it was listed
            targets.append(descriptor.readlink())
    return [target for target in targets if target.is_relative_to(path.resolve())]
