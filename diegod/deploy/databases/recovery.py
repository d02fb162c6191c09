"""Shows what a recovery would lose, and lets the cluster carry it out."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.databases.watching import carry_out, require_controller
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.volumes.recovery_sources import RESTORE_QUESTION, SourceFinder, is_being_restored
from diegod.models.definitions.volume_locations import intact_directories, lost_directories
from diegod.status.replicas import check_newer_replicas
from diegod.v1.database_pb2 import DatabaseOperation, RecoverDatabaseRequest
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client


def lost_cell_ids(database: StoredDatabase) -> list[str]:
    return [each.cell_id for each in lost_directories(database.volume or VolumeStatus())]


def member_loss(database: StoredDatabase) -> str:
    """Return what the recovery of a replicated database does, as an imperative sentence."""
    has_survivors = intact_directories(database.volume or VolumeStatus())
    source = "the primary" if has_survivors else "the repository, without the unarchived commits"
    cells = " and ".join(lost_cell_ids(database))
    return f"Give up the data of {database.name} on {cells}, and copy it from {source}"


async def recover_database(
    caller: Caller,
    client: "Client",
    name: str,
    is_confirmed: Callable[[str], bool] = lambda _: True,
    *,
    cell_ids: Sequence[str] | None = None,
    expected_revision: int = 0,
) -> bool:
    """Replace the data of lost machines, or cancel a stuck operation.

    `cell_ids` are the cells whose data may be given up, by default those that are lost now. Return
    False if the user declines.
    """
    await require_controller(client)
    database = await find_database(client, name)
    operation, lost = database.record.operation, lost_cell_ids(database)
    if (operation.kind, operation.state) == (DatabaseOperation.RECOVER, DatabaseOperation.RUNNING):
        lost = []  # the request only returns that operation
    elif (question := await _question(caller, client, database)) and not is_confirmed(question):
        return False
    request = RecoverDatabaseRequest(
        cause="diegod db recover",
        expected_revision=expected_revision,
        domain=database.domain,
        name=name,
        lost_cell_ids=lost if cell_ids is None else cell_ids,
    )
    await carry_out(caller, client, name, request)
    return True


async def _question(caller: Caller, client: "Client", database: StoredDatabase) -> str:
    """Report a single server's backup. Return "" if the request would give up no data."""
    status = database.volume or VolumeStatus()
    if not (lost := lost_directories(status)):
        return ""
    if status.volume.replicated_by:  # the cluster rejects the request if only one member is left
        return "" if len(intact_directories(status)) == 1 else f"{member_loss(database)}?"
    folder, finder = lost[0], SourceFinder(caller, client, status)
    if await is_being_restored(client, folder):
        return ""
    for line in check_newer_replicas(status.volume, folder, await read_presence(client, [status])):
        caller.warn(line)
    finder.describe(folder, await finder.find(folder))
    return RESTORE_QUESTION
