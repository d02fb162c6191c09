"""`diegod db recover`: recovers a database whose machine is permanently lost."""

from functools import partial

from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume import recovery


@verb(app, "recover", finds_names=True)
async def recover(session: Session, name: NameArgument, yes: YesOption = False) -> int:
    """Recover a database whose machine is lost.

    A single server's volume is restored on another machine, as by `diegod volume recover`, which
    has more options. With --replicas 3, another machine copies the data from the primary, and
    writes continue meanwhile.

    A machine that will return needs no command. On a terminal, the command asks for confirmation.
    """
    from diegod.deploy.databases.operations import recover_database
    from diegod.deploy.databases.records import find_database

    async with session.client() as client:
        database = await find_database(client, name)
    if database.volume is not None and not database.volume.volume.replicated_by:
        return await recovery.recover(session, database.volume_name, yes=yes)
    async with session.client() as client:
        if not await recover_database(session, client, name, partial(is_agreed, yes=yes)):
            session.say("nothing was changed")
            return FAILED
        await print_result(session, client, name)
    session.say(f"database {name} has all its members")
    return 0
