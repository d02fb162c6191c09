"""`diegod db recover`: replaces the member of a machine that is permanently lost."""

from functools import partial

from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb


@verb(app, "recover", finds_names=True)
async def recover(session: Session, name: NameArgument, yes: YesOption = False) -> int:
    """Replace a replicated database's lost machine.

    Another machine copies the data from the primary, and replaces the lost member in etcd. Writes
    continue meanwhile. A machine that will return needs no command. On a terminal, the command asks
    for confirmation.
    """
    from diegod.deploy.databases.replication import recover_database

    async with session.client() as client:
        if not await recover_database(session, client, name, partial(is_agreed, yes=yes)):
            session.say("nothing was changed")
            return FAILED
        await print_result(session, client, name)
    session.say(f"database {name} has all its members")
    return 0
