"""`diegod cell ls|show`: lists cells and shows their details."""

from dataclasses import replace
from typing import Annotated

import typer

from diegod.cli.cell.group import app, find
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.specs.json_form import json_form
from diegod.status.workload_texts import instances_in_order
from diegod.v1.record_pb2 import Task
from diegod.views.cell_fields import cell_fields
from diegod.views.records import cell_view, instance_view, task_view


@verb(app, "ls", aliases=["list"])
async def ls(session: Session) -> None:
    """List cells with their state and resource usage."""
    async with session.client() as client:
        cells = await client.cells.list()
    print_rows(session, cell_view(session.clock.wall()), cells)


@verb(app, "show")
async def show(
    session: Session,
    ref: Annotated[str, typer.Argument(metavar="CELL", help="Cell ID, or a unique prefix of it.")],
) -> None:
    """Show a cell's details, instances and tasks."""
    now = session.clock.wall()
    async with session.client() as client:
        status = await find(client, ref)
        cell_id = status.cell.cell_id
        nodes = (await client.network()).nodes
        node = next((each for each in nodes if each.cell_id == cell_id), None)
        if session.output not in (Output.TABLE, Output.WIDE):
            view = cell_view(now)
            form = {**view.form(status), "network_node": node and json_form(node)}
            print_row(session, replace(view, form=lambda _: form), status)
            return
        tasks = await client.tasks.list(cell_id=cell_id)
        instances = await client.lrps.instances(cell_id=cell_id)
    print_fields(cell_fields(status, now, node))
    print()
    print_rows(session, instance_view(now), instances_in_order(instances))
    going_on = [task for task in tasks if task.state in (Task.PENDING, Task.RUNNING)]
    if going_on:
        print()
        print_rows(session, task_view(now), going_on)
