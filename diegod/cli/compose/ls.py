"""`diegod compose ls`: lists the Compose projects of the cluster."""

from collections import Counter
from typing import Annotated

import typer

from diegod.cli.compose.group import app
from diegod.cli.compose.ps import FormatOption, PsFormat, with_format
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.deployed import DeployedProject, deployed_projects, is_active
from diegod.v1.record_pb2 import ActualLrp
from diegod.views.tables import Column, RecordView


@verb(app, "ls", aliases=["list"])
async def ls(
    session: Session,
    all_: Annotated[
        bool, typer.Option("-a", "--all", help="Also list the projects that are stopped.")
    ] = False,
    format_: FormatOption = PsFormat.TABLE,
) -> None:
    """List the projects, with the states of their containers."""
    async with session.client() as client:
        projects = await deployed_projects(session.patient(client))
    rows = [(each.name, _states(each)) for each in projects]
    shown = [row for row in rows if all_ or row[1].keys() - {"exited", "stopped"}]
    print_rows(with_format(session, format_), _VIEW, shown)


def _states(project: DeployedProject) -> Counter[str]:
    states = Counter("running" if is_active(each) else "exited" for each in project.jobs)
    for reply in project.lrps:
        states.update(["stopped"] if not reply.instances else map(_state, reply.instances))
    return states


def _state(row: ActualLrp) -> str:
    if row.finished:
        return "exited"
    return {ActualLrp.RUNNING: "running", ActualLrp.CRASHED: "crashed"}.get(row.state, "starting")


def _text(states: Counter[str]) -> str:
    return ", ".join(f"{state}({count})" for state, count in sorted(states.items()))


_VIEW: RecordView[tuple[str, Counter[str]]] = RecordView(
    columns=[Column("NAME", lambda row: row[0]), Column("STATUS", lambda row: _text(row[1]))],
    name=lambda row: row[0],
    form=lambda row: {"name": row[0], "status": _text(row[1]), "containers": dict(row[1])},
    nothing="no running projects",
)
