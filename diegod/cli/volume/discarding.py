"""`diegod volume discard`: deletes data that a failover, a removal or a restore has set aside."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import NameArgument, app
from diegod.cli.volume.records import print_volume
from diegod.deploy.volumes.lookup import find
from diegod.models.definitions.deleted_data import subject_of
from diegod.models.errors import DomainError, Reason
from diegod.v1.volume_pb2 import DeletedData

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod volume discard"


@verb(app, "discard")
async def discard(
    session: Session,
    name: NameArgument,
    aside_id: Annotated[
        str, typer.Argument(metavar="ID", help="ID from `volume show` or `volume ls --deleted`.")
    ],
    yes: YesOption = False,
) -> int:
    """Delete set-aside data permanently.

    Only an admin may delete removed or replaced data before its week ends. `diegod status` then
    warns about it for the rest of the week, or until the command is repeated.

    When a machine returns after a failover, its copy may have writes that the volume lacks. The
    cell retains that copy read-only until you discard it, and `diegod volume show` lists its path.
    The volume's current data is not changed. On a terminal, the command asks for confirmation.
    """
    async with session.client() as client:
        for each in await client.volumes.deleted():
            if (each.volume.name, str(each.id)) == (name, aside_id):
                return await _purge(session, client, each, yes=yes)
        entries = {each.id: each for each in (await find(client, name, _CAUSE)).volume.set_aside}
        entry = entries.get(aside_id)
        if entry is None:
            raise DomainError(
                Reason.RESOURCE_NOT_FOUND,
                f"volume {name} has no set-aside data {aside_id} "
                f"(available: {', '.join(entries) or 'none'})",
            )
        question = f"Delete {entry.path} on {entry.cell_id}, with writes that volume {name} lacks?"
        if not is_agreed(question, yes=yes):
            session.say("nothing was discarded")
            return FAILED
        volume = await client.volumes.discard(name, aside_id, cause=_CAUSE)
    if any(each.id == aside_id for each in volume.set_aside):
        session.say(f"discarded {aside_id}. It is listed until {entry.cell_id} has deleted it")
    else:
        session.say(f"discarded {aside_id}. Its files remain on {entry.cell_id}, which was removed")
    print_volume(session, volume)
    return 0


async def _purge(session: Session, client: "Client", deleted: DeletedData, *, yes: bool) -> int:
    what = subject_of(deleted)
    if not (deleted.is_purged or is_agreed(f"Permanently delete {what}?", yes=yes)):
        session.say("nothing was discarded")
        return FAILED
    await client.volumes.purge(deleted, cause=_CAUSE)
    session.say(f"dismissed the warning about {what}" if deleted.is_purged else f"purged {what}")
    return 0
