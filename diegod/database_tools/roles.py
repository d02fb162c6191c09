"""`roles add ROLE` and `roles remove ROLE` change a running server. The password is on stdin.

At each start, the server gets exactly the roles of its secret. They are therefore also right
after a restore of older files. A client changes the secret first, and then runs this program.
"""

import sys
from pathlib import Path

from diegod.database_tools.engine import load_engine
from diegod.database_tools.layout import ROLE_KEY, SECRETS
from diegod.database_tools.system import run_main


def stored_passwords() -> dict[str, str]:
    files = Path(SECRETS).glob(f"{ROLE_KEY}*")
    return {each.name.removeprefix(ROLE_KEY): each.read_text("utf-8").strip() for each in files}


def main(verb: str, role: str) -> None:
    if verb == "add":
        load_engine().add_role(role, sys.stdin.read())
    else:
        load_engine().remove_role(role)


if __name__ == "__main__":
    run_main(main)
