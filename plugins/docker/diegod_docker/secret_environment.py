"""Passes secret environment variables to a container without writing them to disk.

Docker stores a container's environment on disk, so it is never given these variables. They are
written to a file in memory. A small shell from the host, mounted into the container, reads the file
and then executes the command. This module does no I/O.
"""

import re
import shlex
from collections.abc import Mapping, Sequence

from diegod.contracts.backend import BackendError

#: Paths below /dev, a file system that no image can affect.
SHELL, VARIABLES = "/dev/diegod/sh", "/dev/diegod/environment"
#: Executes the command by path, because this shell would prefer its built-in applets. The file
#: VARIABLES may redefine `start`.
_LAUNCHER = f"""\
start() {{ exec "$@"; }}
. {VARIABLES}
case $1 in
*/*) start "$@" ;;
esac
DIEGOD_PROGRAM=$(which "$1") || {{ echo "$1: not found" >&2; exit 127; }}
shift
start "$DIEGOD_PROGRAM" "$@"
"""
_IDENTIFIER = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NAME = re.compile(r"[A-Za-z_.-][A-Za-z0-9_.-]*")
#: The shell overwrites these.
_SPECIAL = frozenset(
    {"EPOCHREALTIME", "EPOCHSECONDS", "FUNCNAME", "IFS", "LINENO", "OPTIND", "PPID", "PWD"}
    | {"RANDOM", "SHLVL"}
)


def wrap_command(argv: Sequence[str]) -> list[str]:
    """Return `argv` wrapped in the shell that exports the secret variables."""
    return [SHELL, "-c", _LAUNCHER, "sh", *argv]


def script(secrets: Mapping[str, str], env: Mapping[str, str] | None = None) -> str:
    """Return the script that the shell sources.

    Variables that the shell would drop or overwrite are set with `env`.
    """
    for name in secrets:
        if not _NAME.fullmatch(name):
            raise BackendError(
                f"the docker backend does not support the secret variable name {name!r}"
            )
    lines = [f"export {name}={shlex.quote(secrets[name])}\n" for name in secrets if _is_safe(name)]
    variables = {**(env or {}), **secrets}
    if others := [f"{name}={value}" for name, value in variables.items() if not _is_safe(name)]:
        lines.append(f'start() {{ exec -a env {SHELL} -- {shlex.join(others)} "$@"; }}\n')
    return "".join(lines)


def _is_safe(name: str) -> bool:
    return bool(_IDENTIFIER.fullmatch(name)) and name not in _SPECIAL
