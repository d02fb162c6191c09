"""`diegod compose logs`: prints the logs of a project's services."""

from typing import Annotated

import typer

from diegod.cli.compose.group import LongProjectFlags, ServicesArgument, app
from diegod.cli.terminal.errors import NO_ANSWER, USAGE, CliError
from diegod.cli.terminal.log_lines import LogStyle, parse_moment
from diegod.cli.terminal.output import prefixed
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.deployed import find_project, model_of
from diegod.deploy.compose.logs import prefix_width, read_project_logs
from diegod.deploy.logs.follower import LogFollower

_ALL = "all"
_TAIL_MAX = 2**32 - 1


@verb(app, "logs")
async def logs(
    session: Session,
    project: LongProjectFlags,
    services: ServicesArgument = None,
    follow: Annotated[
        bool, typer.Option("-f", "--follow", help="Keep printing new output as it is written.")
    ] = False,
    tail: Annotated[
        str,
        typer.Option("-n", "--tail", metavar="N", help="Print the last N lines of each container."),
    ] = _ALL,
    timestamps: Annotated[
        bool, typer.Option("-t", "--timestamps", help="Print the time of each line, in UTC.")
    ] = False,
    since: Annotated[
        str,
        typer.Option(
            "--since", metavar="TIME", help="Omit earlier lines: 42m, or 2026-01-02T13:23:37Z."
        ),
    ] = "",
    until: Annotated[
        str, typer.Option("--until", metavar="TIME", help="Omit later lines, as with --since.")
    ] = "",
    index: Annotated[
        int | None,
        typer.Option("--index", metavar="N", min=1, help="Only this replica, counted from 1."),
    ] = None,
    no_log_prefix: Annotated[
        bool, typer.Option("--no-log-prefix", help="Omit the container's name from each line.")
    ] = False,
) -> None:
    """Print the logs of the project's services.

    --follow continues across restarts and updates, until the services are stopped or removed.

    Examples:
        # Follow two services, from their last 20 lines
        diegod compose logs -f --tail 20 web worker
    """
    lines = _tail_lines(tail)
    first = _moment(session, "--since", since) if since else 0.0
    last = _moment(session, "--until", until) if until else float("inf")
    model = await model_of(session, project.options())
    async with session.client() as client:
        deployed = await find_project(session, client, model, services)
        if not deployed.services:
            session.say(f"project {deployed.name} has no containers")
        style = LogStyle(None if no_log_prefix else prefix_width(deployed), timestamps, first, last)
        output = LogFollower(session, client, prefixed(style), lines)
        await read_project_logs(output, deployed, follow=follow, index=index - 1 if index else None)
    if output.incomplete and not follow:
        raise CliError("the logs of some containers are incomplete", NO_ANSWER)


def _tail_lines(text: str) -> int | None:
    if text == _ALL:
        return None
    if not (text.isascii() and text.isdigit()):
        raise CliError(f'--tail: "{text[:60]}" is neither a number nor "{_ALL}"', USAGE)
    return min(int(text[:20]), _TAIL_MAX)


def _moment(session: Session, flag: str, text: str) -> float:
    try:
        return parse_moment(text, session.clock.wall())
    except ValueError as error:
        raise CliError(f"{flag}: {error}", USAGE) from None
