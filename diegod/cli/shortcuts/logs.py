"""`diegod logs`: prints the logs of an LRP or a task, depending on what the name refers to."""

from typing import Annotated

import typer

from diegod.cli.lrp.logs import PreviousOption, check_flags, print_logs
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.log_flags import LogFlags, SearchFlags
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.lookup.subject import LRP, TASK, find

app = single()


@verb(app, "logs", finds_names=True)
async def logs(
    session: Session,
    ref: Annotated[
        str,
        typer.Argument(
            metavar="NAME",
            help="A service (LRP), an instance such as web/0, or a task. If two have the "
            "same name, write lrp:NAME or task:NAME.",
        ),
    ],
    flags: LogFlags,
    search: SearchFlags,
    previous: PreviousOption = False,
) -> None:
    """Print the logs of an LRP, instance or task.

    With several instances, each line starts with the instance's name. --follow continues until
    the task finishes or the LRP is removed. --since, --until and --grep also read the retained logs
    of all replaced instances.

    Examples:
        # Follow the logs of all instances of an LRP
        diegod logs -f web

        # Find out why an instance crashed
        diegod logs web/0 --previous

        # Search last night's logs, across restarts and updates
        diegod logs web --since 12h --until 4h -t --grep 'Error|Traceback'
    """
    from diegod.cli.task.logs import print_task_logs

    check_flags(flags, previous=previous)
    async with session.client() as client:
        subject = await find(client, ref, (TASK, LRP))
        if subject.lrp is not None:
            await print_logs(
                session, client, subject.lrp, subject.index, flags, search, previous=previous
            )
            return
        assert subject.task is not None
        if previous:
            guid = subject.task.task_guid
            raise CliError(f"--previous only applies to LRPs, and {guid} is a task", USAGE)
        await print_task_logs(session, client, subject.task, flags, search)
