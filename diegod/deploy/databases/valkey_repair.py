"""Saves the data of a Valkey server of release 0.5, before current tools load its files.

The files still have the transactions that earlier starts have skipped. Replaying those would change
data that the apps have used since, so the server first rewrites its files from memory.
"""

from typing import TYPE_CHECKING

from diegod.database_tools.layout import CONSOLE_ROLE, VALKEY_DIRECTORY
from diegod.deploy.caller import Caller
from diegod.deploy.databases.programs import run_in_server
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.events import StepStarted
from diegod.engines.valkey_fault import loses_transactions

if TYPE_CHECKING:
    from diegod.client import Client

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


async def save_transactions(caller: Caller, client: "Client", database: StoredDatabase) -> None:
    """Do nothing unless the server has the fault. Raises DeployError if its data is not saved."""
    if database.lrp is None or not loses_transactions(database.lrp.definition):
        return
    instances = await client.lrps.instances(process_guid=database.lrp.process_guid)
    if not any(each.state == each.RUNNING for each in instances):
        caller.warn(
            f"warning: {database.name} is not running, so its next start applies all transactions "
            "in its files. That includes those which earlier restarts have lost"
        )
        return
    caller.report(StepStarted(f"Saving the current data of {database.name}"))
    await run_in_server(client, database, "save its data", ["sh", "-ec", _REWRITE])
    caller.note(f"its earlier files remain in {_COPY}, with the writes that restarts have lost")
