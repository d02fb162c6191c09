"""`diegod compose logs`: prints the logs of a project's services."""

from typing import Annotated

import typer

from diegod.cli.compose.group import LongProjectFlags, ServicesArgument, app
from diegod.cli.terminal.errors import NO_ANSWER, USAGE, CliError
from diegod.cli.terminal.log_flags import SearchFlags
from diegod.cli.terminal.log_lines import LogStyle
from diegod.cli.terminal.output import log_writers, prefixed
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.deployed import find_project, model_of
from diegod.deploy.compose.logs import prefix_width, project_source
from diegod.deploy.logs.containers import find_logs, replaced_instances
from diegod.deploy.logs.follower import LogFollower

_ALL = "all"
_TAIL_MAX = 2**32 - 1


@verb(app, "logs")
async def logs(
    session: Session,
    project: LongProjectFlags,
    search: SearchFlags,
    services: ServicesArgument = None,
    follow: Annotated[
        bool, typer.Option("-f", "--follow", help="Keep printing new output as it is written.")
    ] = False,
    tail: Annotated[
        str,
        typer.Option("-n", "--tail", metavar="N", help="Print the last N lines of each container."),
    ] = _ALL,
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
    --since, --until and --grep also read the retained logs of all replaced containers.

    Examples:
        # Follow two services, from their last 20 lines
        diegod compose logs -f --tail 20 web worker
    """
    selection = search.selection(session.clock.wall(), _tail_lines(tail))
    model = await model_of(session, project.options())
    async with session.client() as client:
        deployed = await find_project(session, client, model, services)
        if not deployed.services:
            session.say(f"project {deployed.name} has no containers")
        source = project_source(
            deployed, services or (), index - 1 if index else None, all_runs=selection.is_search
        )
        found = await find_logs(client, source, selection)
        width = max([prefix_width(deployed), *map(len, found.labels)])
        style = LogStyle(None if no_log_prefix else width, search.timestamps)
        output = LogFollower(session, client, log_writers(session, prefixed(style)), selection)
        await output.show(found, follow=follow)
        expects_all = not follow and tail == _ALL and not selection.is_search
        if expects_all and await anext(replaced_instances(client, source, 1), None) is not None:
            session.say("the logs of replaced containers are omitted. To include them: --since 7d")
    if output.incomplete and not follow:
        raise CliError("the logs of some containers are incomplete", NO_ANSWER)


def _tail_lines(text: str) -> int | None:
    if text == _ALL:
        return None
    if not (text.isascii() and text.isdigit()):
        raise CliError(f'--tail: "{text[:60]}" is neither a number nor "{_ALL}"', USAGE)
    return min(int(text[:20]), _TAIL_MAX)
