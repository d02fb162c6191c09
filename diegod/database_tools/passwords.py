"""Gives roles the passwords on stdin, in JSON. It first ends the roles' present sessions."""

import json
import sys

from diegod.database_tools.roles import load_roles
from diegod.database_tools.system import run_main


def main() -> None:
    roles, passwords = load_roles(), json.load(sys.stdin)
    for role in passwords:  # an open session could change its password again
        roles.remove_role(role)
    roles.set_roles(passwords)


if __name__ == "__main__":
    run_main(main)
