"""`diegod db recover`: recovers a database whose machine is permanently lost."""

from functools import partial

from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume import recovery
from diegod.cli.volume.records import volume_view
from diegod.deploy.checks.cluster_support import supported_format
from diegod.deploy.volumes.lookup import find
from diegod.models.databases.operations import OPERATIONS_FORMAT


@verb(app, "recover", finds_names=True)
async def recover(session: Session, name: NameArgument, yes: YesOption = False) -> int:
    """Recover a database whose machine is lost.

    A single server's newest backup is restored on another machine, as by `diegod volume recover`,
    which has more options. With --replicas 3, another machine copies the data from the primary, and
    writes continue meanwhile. If no machine is lost, the command cancels a stuck operation.

    A machine that will return needs no command. On a terminal, the command asks for confirmation.
    The cluster finishes the recovery even if the command is interrupted.
    """
    from diegod.deploy.databases.records import find_database
    from diegod.deploy.databases.recovery import recover_database

    async with session.client() as client:
        database = await find_database(client, name)
        is_single = database.volume is not None and not database.volume.volume.replicated_by
        # For 0.6 only: its members have no controller, and a lost machine blocks their upgrade.
        if is_single and await supported_format(client) < OPERATIONS_FORMAT:
            return await recovery.recover(session, database.volume_name, yes=yes)
        if not await recover_database(session, client, name, partial(is_agreed, yes=yes)):
            session.say("nothing was changed")
            return FAILED
        if is_single and session.output not in (Output.TABLE, Output.WIDE):
            print_row(session, volume_view(), await find(client, database.volume_name))
        else:
            await print_result(session, client, name)
    return 0
