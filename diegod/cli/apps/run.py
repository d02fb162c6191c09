"""`diegod app run`: runs a one-off command with an app's image and configuration."""

from dataclasses import dataclass
from typing import Annotated

import typer

from diegod.cli.apps.group import AppArgument, CommandAfterDashes, app
from diegod.cli.container_access.exec_flags import ExecFlags
from diegod.cli.definition.flags import memory_of
from diegod.cli.record.data_risks import client_for
from diegod.cli.task.submit import submit_task
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.tty_flags import InteractiveOption, NoTtyOption, TtyOption, wants_terminal
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.deploy.apps.one_off import app_task, override_task
from diegod.deploy.checks.definitions import admitted
from diegod.specs.apps.memory import set_memory

_CAUSE = "diegod app run"


class _Run(CommandAfterDashes):
    misplaced = (
        "specify the command after --, as in: diegod app run [APP] -- python manage.py shell"
    )


@dataclass(frozen=True)
class AppRunFlags:
    process: Annotated[
        str,
        typer.Option(
            "--process",
            metavar="TYPE",
            help="Use the memory limit, volumes and networks of this process type (default: web).",
        ),
    ] = ""
    memory: Annotated[
        str,
        typer.Option(
            "-m",
            "--memory",
            metavar="SIZE",
            help="Memory limit, in MB or with a unit, such as 1g (default: that of the process).",
        ),
    ] = ""
    detach: Annotated[
        bool, typer.Option("--detach", help="Run in the background and print the task's name.")
    ] = False
    remove: Annotated[
        bool, typer.Option("--rm", help="Delete the task's record when it finishes.")
    ] = False
    no_tty: NoTtyOption = False
    interactive: InteractiveOption = False
    tty: TtyOption = False


@verb(app, "run", cls=_Run, finds_names=True)
async def run(
    session: Session,
    flags: AppRunFlags,
    overrides: ExecFlags,
    name: AppArgument = "",
    command: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="-- COMMAND",
            help="Command and arguments. A single word is a process type or a shell command.",
        ),
    ] = None,
) -> int:
    """Run a one-off command in a new container of an app.

    The container is a task with the image, variables and secrets of the current release. Standard
    input is forwarded. The exit statuses are those of `diegod task run`.

    Examples:
        # Open a shell, in the app's source directory
        diegod app run -- bash

        # Run a management command of the app shop
        diegod app run shop -- python manage.py createsuperuser
    """
    session.invocation.passes_status = not flags.detach
    variables = overrides.variables(session)
    async with client_for(session, "app", app_name(name)) as client:
        task = await app_task(client, app_name(name), command or [], flags.process, variables)
    override_task(task, variables, overrides.user, overrides.workdir)
    if flags.memory:
        set_memory(task, memory_of(flags.memory))
    task.standard_input = not flags.detach
    task.terminal = not flags.detach and wants_terminal(no_tty=flags.no_tty)
    admitted(task)
    if flags.detach:
        return await submit_task(session, task, cause=_CAUSE)
    from diegod.cli.definition.attached import run_attached

    return await run_attached(session, task, remove=flags.remove, cause=_CAUSE)
