"""Runs programs in a database's server."""

from collections.abc import Sequence

from diegod.database_tools.layout import RUNTIME
from diegod.models.databases.failovers import serving_instance
from diegod.models.databases.records import not_running
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import last_lines
from diegod.raftbbs.controllers.commands import CommandResult
from diegod.raftbbs.controllers.databases.actions import Exec, Steps, Wait, blocked
from diegod.raftbbs.controllers.databases.work import DatabaseWork, ManagedDatabase
from diegod.v1.record_pb2 import ActualLrp

#: Runs a command unless one of a later step has run. A former leader can still send its own.
_IN_ORDER = f"""exec 9>>{RUNTIME}/step; flock 9
if test "$0" -lt "$(tail -n 1 {RUNTIME}/step | grep . || echo 0)"; then exit 75; fi
echo "$0" >&9; "$@" 9>&-"""
#: The exit statuses of a command that has not started, or that a signal has ended.
_INTERRUPTED = (125, 137, 143)


def running_server(work: DatabaseWork, database: ManagedDatabase) -> ActualLrp | None:
    """Return the only server, or the primary."""
    server = database.parts.server
    rows = work.state.instances(server.process_guid) if server else ()
    return serving_instance(rows, has_members=database.parts.has_members)


def run_in_server(
    work: DatabaseWork,
    what: str,
    command: Sequence[str],
    given: str = "",
    *,
    name: str = "",
    is_long: bool = False,
) -> Steps[str]:
    """Wait for the server of this or the named database, and return the command's output.

    `what` continues "cannot" in the DeployError. If the server is replaced, the command runs again.
    """
    name = name or work.name
    while True:
        database = work.other(name)
        if (instance := running_server(work, database)) is None:
            yield blocked(not_running(database.record, database.require_server()))
            continue
        result: CommandResult = yield Exec(instance.instance_guid, command, given, is_long)
        if not result.exit_status:
            return result.output.decode(errors="replace")
        if result.exit_status in _INTERRUPTED:
            yield Wait(pause_s=2.0)  # for the cell's report
        if (
            running_server(work, work.other(name)) or ActualLrp()
        ).instance_guid == instance.instance_guid:
            why = f"database {name}: cannot {what}"
            raise DeployError(Reason.FAILED, why, last_lines(result.errors))


def in_order(work: DatabaseWork, command: Sequence[str]) -> list[str]:
    """Return a command that must never run after one of a later step or operation."""
    return ["sh", "-ec", _IN_ORDER, str(work.operation.revision), *command]
