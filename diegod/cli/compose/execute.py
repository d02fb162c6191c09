"""`diegod compose exec`: runs a command in a running container of a service."""

from typing import Annotated

import typer

from diegod.cli.compose.group import ProjectFlags, app
from diegod.cli.container_access.exec_flags import ExecFlags
from diegod.cli.terminal.errors import NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.tty_flags import InteractiveOption, NoTtyOption, TtyOption, wants_terminal
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.deployed import DeployedProject, find_project, is_one_off, model_of
from diegod.v1.record_pb2 import ActualLrp, Task

ServiceArgument = Annotated[str, typer.Argument(metavar="SERVICE", help="Service of the project.")]


@verb(app, "exec", runs_a_program=True)
async def execute(
    session: Session,
    project: ProjectFlags,
    flags: ExecFlags,
    service: ServiceArgument,
    command: Annotated[
        list[str], typer.Argument(metavar="COMMAND", help="Command and arguments to run.")
    ],
    index: Annotated[
        int | None,
        typer.Option(
            "--index",
            metavar="N",
            min=1,
            help="Replica to use, counted from 1 (default: the first that is running).",
        ),
    ] = None,
    no_tty: NoTtyOption = False,
    interactive: InteractiveOption = False,
    tty: TtyOption = False,
) -> int:
    """Run a command in a running container of a service.

    Standard input is forwarded. The exit statuses are those of `diegod exec`.

    Examples:
        # Open a database shell
        diegod compose exec -u postgres db psql

        # Load a dump
        diegod compose exec -T db psql -U postgres < dump.sql
    """
    session.invocation.passes_status = True
    argv = command[1:] if command[0] == "--" else command
    if not argv or argv[0].startswith("-"):
        raise CliError(f"specify a COMMAND after {service}, and options before it", USAGE)
    model = await model_of(session, project.options())
    async with session.client() as client:
        deployed = await find_project(session, client, model, [service])
        container = _running(deployed, service, index, model.options.command)
        terminal = wants_terminal(no_tty=no_tty)
        return await flags.run(session, client, container, argv, interactive=True, tty=terminal)


def _running(
    deployed: DeployedProject, service: str, index: int | None, compose: str
) -> ActualLrp | Task:
    instances = [
        row
        for reply in deployed.lrps
        for row in reply.instances
        if row.state == ActualLrp.RUNNING and index in (None, row.index + 1)
    ]
    if instances:
        return min(instances, key=lambda row: (row.stopping, row.index, row.presence))
    for task in deployed.tasks if index in (None, 1) else ():
        if task.state == Task.RUNNING and not is_one_off(task):
            return task
    what = f"service {service}" if index is None else f"replica {index} of service {service}"
    raise CliError(f"{what} is not running. See {compose} ps -a", NOT_FOUND)
