"""`passwords set` applies the roles and passwords on stdin, in JSON, and prints a mark.

`passwords end-sessions MARK` gets the same input, and closes the connections that precede the mark.
"""

import json
import sys

from diegod.database_tools.roles import load_roles
from diegod.database_tools.system import run_main


def main(verb: str, mark: str = "") -> None:
    roles, passwords = load_roles(), json.load(sys.stdin)
    if verb == "set":
        roles.set_roles(passwords)
        sys.stdout.write(roles.session_mark(passwords))
    else:
        roles.end_sessions(passwords, mark)


if __name__ == "__main__":
    run_main(main)
