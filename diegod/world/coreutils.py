"""Avoids the commands of uutils (coreutils in Rust) where their results differ from GNU's.

In uutils 0.0.30, `cp -a` loses the owners of empty directories and of symbolic links, and `du`
counts a hard link again for each argument. Ubuntu also installs GNU's commands, with a prefix.
"""

import re
from functools import cache
from pathlib import Path

from diegod.world.background import find_program
from diegod.world.programs import run_program

#: The version line is "cp (uutils coreutils) 0.2.2", or "cp 0.0.30" in earlier releases.
_UUTILS = re.compile(r"\S+ (\(uutils|\d)")
_VERSION_TIMEOUT_S = 60.0
_TAR = "tar --numeric-owner --xattrs '--xattrs-include=*' --acls --sparse"
_COPY_WITH_TAR = f'{_TAR} -C "$1" -cf - . | {_TAR} -C "$2" -xpf -'


@cache
def without_uutils(name: str) -> str | None:
    """Return the name under which to run a command, or None if only uutils provides it.

    The first call for each command blocks while that command prints its version.
    """
    if find_program(f"gnu{name}"):
        return f"gnu{name}"
    path = find_program(name)
    is_uutils = path and _UUTILS.match(run_program([path, "--version"], _VERSION_TIMEOUT_S).text)
    return None if is_uutils else name


def copy_command(source: Path | str, target: Path, *cp_options: str) -> list[str]:
    """Return a command that copies a directory's contents and attributes to an existing one."""
    if cp := without_uutils("cp"):
        return [cp, "-a", *cp_options, f"{source}/.", str(target)]
    return ["bash", "-o", "pipefail", "-c", _COPY_WITH_TAR, "bash", str(source), str(target)]
