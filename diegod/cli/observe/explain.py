"""`diegod explain REF`: explains a record's state and placement, and what happens next."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.observe.reach import explain_reach
from diegod.cli.terminal.errors import DONE
from diegod.cli.terminal.render import print_fields, print_json, print_rows, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.lookup.subject import CELL, EVERYTHING, LRP, TASK, find
from diegod.views.cluster_facts import read_cluster_facts
from diegod.views.explain_text import (
    Explained,
    explained_view,
    fields,
    filter_view,
    headline,
    verdict_view,
)
from diegod.views.explanations import ActiveBrain, explained

if TYPE_CHECKING:
    pass

app = single()


@verb(app, "explain", finds_names=True)
async def explain(
    session: Session,
    ref: Annotated[
        str,
        typer.Argument(
            metavar="REF",
            help="Name of an LRP (web), an instance (web/0) or a task, or task:GUID, cell:ID or "
            "schedule:NAME.",
        ),
    ],
    to: Annotated[
        str | None,
        typer.Option(
            "--to",
            metavar="NAME[:PORT[/udp]]",
            help="Explain whether REF can connect to this LRP, instance or task (default: on any "
            "port). Write DOMAIN/NAME for one in another domain.",
        ),
    ] = None,
) -> int:
    """Explain why a container is or is not running.

    Use this to troubleshoot a task or instance that does not start. It shows the current state, the
    reason for it, and what happens next. It also works for LRPs, cells and schedules.

    If a task or instance cannot be placed, the output shows how many cells each scheduling filter
    excludes and which cell is the closest match, according to the active brain. Use -o wide to list
    every cell.

    With --to, it shows whether REF can reach another workload, which rule stops it, and the command
    that opens the way. It then exits with status 1 unless REF can reach the workload.

    Examples:
        # Explain an LRP and each of its instances
        diegod explain web
        # Show why each cell can or cannot run instance 0
        diegod explain web/0 -o wide
        # Show what a drain is waiting for
        diegod explain cell:cell-2
        # Show whether web can connect to port 5432 of db in the domain shop
        diegod explain web --to shop/db:5432
    """
    now = session.clock.wall()
    async with session.client() as client:
        if to is not None:
            return await explain_reach(session, client, await find(client, ref, (TASK, LRP)), to)
        subject = await find(client, ref, EVERYTHING)
        around = await read_cluster_facts(client, domains=subject.kind == CELL)
        brain = ActiveBrain(client)
        rows = await explained(client, subject, around, brain, now)
    if session.output in (Output.TABLE, Output.WIDE):
        _show(session, rows, now)
        if not around.facts.brain_id:
            session.say(
                "no brain is active, so nothing is placed, moved or repaired. See diegod status"
            )
        elif brain.why_not:
            session.say(f"could not query the brain for its next actions: {brain.why_not}")
        return DONE
    for row in rows:
        _print(session, row)
    return DONE


def _show(session: Session, rows: list[Explained], now: float) -> None:
    first = rows[0]
    print(headline(first))
    view = first.placement
    refusing = [each for each in view.filters if each.refused] if view is not None else []
    if refusing and not first.cell:
        print_rows(session, filter_view(), refusing)
        print()
    if view is not None and session.output is Output.WIDE:
        print_rows(session, verdict_view(), view.cells)
        print()
    print_fields(fields(first, now))
    if len(rows) > 1:
        print()
        print_rows(session, explained_view(now), rows[1:])


def _print(session: Session, row: Explained) -> None:
    if session.output is Output.NAME:
        print(row.name)
    else:
        (print_json if session.output is Output.JSON else print_yaml)(row.form())
