"""`diegod exec`: runs a command in a running container. `attached.py` handles its streams."""

import sys
from typing import Annotated

import typer

from diegod.cli.container_access.container import find_running
from diegod.cli.container_access.exec_flags import ExecFlags
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb

app = single()


@verb(app, "exec", runs_a_program=True, finds_names=True)
async def exec_(
    session: Session,
    flags: ExecFlags,
    ref: Annotated[
        str,
        typer.Argument(
            metavar="CONTAINER",
            help="An instance such as web/0, an LRP with one instance, or a task (NAME or "
            "task:NAME).",
        ),
    ],
    command: Annotated[
        list[str], typer.Argument(metavar="[--] COMMAND", help="Command and arguments to run.")
    ],
    interactive: Annotated[
        bool, typer.Option("-i", "--interactive", help="Forward standard input to the command.")
    ] = False,
    tty: Annotated[
        bool, typer.Option("-t", "--tty", help="Allocate a terminal. Use -it for a shell.")
    ] = False,
    detach: Annotated[
        bool, typer.Option("--detach", help="Start the command in the background, and exit.")
    ] = False,
) -> int:
    """Run a command in a running container.

    By default, the command has the user, capabilities and environment of the container's main
    process. Any background processes that it starts are stopped when it exits. With --detach, the
    command runs until it exits, its container stops, or the agent of its cell restarts.

    diegod exits with the command's status. Its own failures use these exit statuses: 125 (could
    not run, or the outcome is unknown), 126 (the command is not executable) and 127 (the command
    was not found).

    Examples:
        # Open a shell in an instance
        diegod exec -it web/0 sh

        # Run a single command
        diegod exec web/0 cat /etc/hosts

        # Start a server that later commands can call
        diegod exec --detach task:box httpd -f -p 8000
    """
    session.invocation.passes_status = True
    argv = command[1:] if command[0] == "--" else command
    if not argv:
        raise CliError("no command to run. Specify a COMMAND", USAGE)
    if argv[0].startswith("-"):
        raise CliError(f"{argv[0]} is not a command. Put options before {ref}", USAGE)
    if detach and (interactive or tty):
        raise CliError("--detach cannot be used with -i or -t", USAGE)
    if tty and not sys.stdin.isatty():
        raise CliError("standard input is not a terminal. Remove -t", USAGE)
    async with session.client() as client:
        container = await find_running(client, ref, "diegod exec")
        return await flags.run(
            session, client, container, argv, interactive=interactive, tty=tty, detach=detach
        )
