"""Saves the data of a Valkey server of release 0.5, before current tools load its files.

The files still have the transactions that earlier starts have skipped. Replaying those would change
data that the apps have used since, so the server first rewrites its files from memory.
"""

from diegod.database_tools.layout import CONSOLE_ROLE, VALKEY_DIRECTORY
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.steps.programs import run_in_server
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.status.valkey_fault import loses_transactions

_COPY = f"{VALKEY_DIRECTORY}-0.5"
#: Hard links retain the old files without more disk space. A repeated run keeps the first copy.
_REWRITE = f"""
call() {{ valkey-cli -e --user {CONSOLE_ROLE} "$@"; }}
await_rewrite() {{
    while :; do
        info=$(call info persistence)
        echo "$info" | grep -qE '^aof_rewrite_(in_progress|scheduled):1' || break
        sleep 0.2
    done
}}
await_rewrite
if ! test -e {_COPY}; then
    rm -rf {_COPY}.new
    cp -al {VALKEY_DIRECTORY} {_COPY}.new
    mv {_COPY}.new {_COPY}
fi
call bgrewriteaof >&2
await_rewrite
echo "$info" | grep -q '^aof_last_bgrewrite_status:ok' ||
    ! echo 'The rewrite failed. Check the logs of the server, and its free disk space' >&2
"""


def save_transactions(work: DatabaseWork) -> Steps[None]:
    """Do nothing unless the server has the fault. Raises DeployError if its data is not saved."""
    if (server := work.database.parts.server) is None or not loses_transactions(server.definition):
        return
    if not any(each.state == each.RUNNING for each in work.state.instances(server.process_guid)):
        work.warn(
            f"warning: {work.name} is not running, so its next start applies all transactions "
            "in its files. That includes those which earlier restarts have lost"
        )
        return
    work.announce(f"Saving the current data of {work.name}")
    yield from run_in_server(work, "save its data", ["sh", "-ec", _REWRITE], is_long=True)
    work.note(f"its earlier files remain in {_COPY}, with the writes that restarts have lost")
