"""Adds the host's tini or catatonit to a container as PID 1.

The init process forwards signals to the main process and reaps orphans. Without it, a TERM that the
process does not handle has no effect, and orphans remain as zombies. This module does no I/O.
"""

from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath

#: Static binaries, which run in any root file system. The first one that the host has is used.
PROGRAMS = ("tini-static", "docker-init", "catatonit")
#: The path of the init in a container. /dev is a tmpfs, so the image cannot interfere with it.
INIT = "/dev/init"
#: Programs that are an init themselves. Some of them run only as PID 1.
_INITS = frozenset(
    {"init", "systemd", "tini", "tini-static", "dumb-init", "docker-init", "catatonit"}
)


def needs_init(argv: Sequence[str]) -> bool:
    return bool(argv) and PurePosixPath(argv[0]).name not in _INITS


def with_init(argv: Sequence[str]) -> list[str]:
    return [INIT, "--", *argv]


def has_init(process: Mapping[str, object]) -> bool:
    """Return whether the `process` section of a config.json starts with the init program.

    The config.json may have been written by an earlier release.
    """
    arguments = process["args"]
    return isinstance(arguments, list) and arguments[:1] == [INIT]
