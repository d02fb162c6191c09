"""`diegod story REF`: prints the history of a task, LRP, instance, cell or schedule."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.views.stories import story_of
from diegod.views.story_lines import story_view

if TYPE_CHECKING:
    pass

app = single()


@verb(app, "story", finds_names=True)
async def story(
    session: Session,
    ref: Annotated[
        str,
        typer.Argument(
            metavar="REF",
            help="Name of an LRP (web), an instance (web/0) or a task, or task:GUID, cell:ID or "
            "schedule:NAME.",
        ),
    ],
) -> None:
    """Show the history of a task, LRP, instance, cell or schedule.

    Lists the last 50 state changes, each with its revision, its cause, and the user or component
    that made it. Container events from the cell are included for as long as the cell retains the
    container's logs. Use this to troubleshoot crashes and restarts.

    Examples:
        # Show why instance 0 of web restarted
        diegod story web/0
        # Show the history of a cell
        diegod story cell:cell-2
    """
    async with session.client() as client:
        lines = await story_of(client, ref, session.say)
    print_rows(session, story_view(), lines)
