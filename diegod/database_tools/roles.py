"""`roles add ROLE` and `roles remove ROLE` change a running server. The password is on stdin.

At each start, the server gets exactly the roles of its secret. They are therefore also right
after a restore of older files. A client changes the secret first, and then runs this program.
"""

import sys
from collections.abc import Mapping
from typing import Protocol, cast

from diegod.database_tools.engine import engine_module
from diegod.database_tools.system import run_main


class RolesModule(Protocol):
    """The modules `postgres_roles` and `valkey_roles` implement it."""

    def set_roles(self, passwords: Mapping[str, str]) -> None:
        """Create these roles, or change their passwords."""

    def remove_role(self, role: str) -> None:
        """Remove a role and close its connections. The role need not exist."""


def load_roles() -> RolesModule:
    return cast("RolesModule", engine_module("_roles"))


def main(verb: str, role: str) -> None:
    if verb == "add":
        load_roles().set_roles({role: sys.stdin.read()})
    else:
        load_roles().remove_role(role)


if __name__ == "__main__":
    run_main(main)
