"""Shell code that recovers the variables whose names have a dot or a hyphen. Pure.

dash and BusyBox's shell remove such variables, and bash passes them on. The kernel retains the
environment with which a shell has started, so the code reads them from there.
"""

import re
from collections.abc import Iterable

#: Prints the variables of the environment on standard input as quoted words. Meanwhile, the byte
#: 255 replaces the newlines in values, because UTF-8 does not use it.
_QUOTE = (
    r"""PATH=/usr/bin:/bin LC_ALL=C; export LC_ALL; tr '\0\n' '\n\377' | """
    r"""sed -n "/^[^=]*[.-][^=]*=/{s/'/'\\\\''/g;s/.*/'&'/p;}" | tr '\n\377' ' \n'"""
)
_WITH_VARIABLES = "/usr/bin/env -- $DIEGOD_LOST"

#: The second line of an `sh` script. It restarts the script in bash, if variables were removed.
RESTART_IN_BASH = (
    '[ -n "${BASH_VERSION:-}" ] || [ ! -x /bin/bash ] || { '
    f'DIEGOD_LOST=$( ({_QUOTE}) </proc/$$/environ); [ -z "$DIEGOD_LOST" ] || '
    rf'eval "exec {_WITH_VARIABLES} /bin/bash \"\$0\" \"\$@\""; }}'
    "\n"
)


def removed_by_shell(names: Iterable[str]) -> list[str]:
    return sorted(name for name in names if re.search("[.-]", name))


def with_variables(process_id: str) -> str:
    """Return a script that runs the command $1 with the variables of a process.

    Without bash, it runs $2 instead. The other arguments are the words that may be programs, and
    an alias gives the variables to each.
    """
    return (
        f"DIEGOD_LOST=$( ({_QUOTE}) </proc/{process_id}/environ); "
        rf'command -v bash >/dev/null && eval "exec {_WITH_VARIABLES} bash -c \"\$1\""; '
        'DIEGOD_COMMAND=$2; shift 2; alias exec="exec "; '
        f'while [ $# != 0 ]; do alias "$1={_WITH_VARIABLES} $1"; shift; done; '
        'eval "$DIEGOD_COMMAND"'
    )
