"""`diegod task ls|show|wait`: the read-only task commands."""

from typing import Annotated

import typer

from diegod.cli.task.group import RefArgument, RefsArgument, app
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_json, print_row, print_rows, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import CellOption, DomainOption, verb
from diegod.deploy.lookup.workloads import find_task
from diegod.models.arrays.elements import submittable_definition
from diegod.specs.json_form import json_form, spec_form
from diegod.v1.record_pb2 import Task
from diegod.views.cluster_facts import statuses_of_tasks
from diegod.views.records import task_view
from diegod.views.task_fields import task_fields


@verb(app, "ls", aliases=["list"], finds_names=True)
async def ls(
    session: Session,
    domain: DomainOption = None,
    state: Annotated[
        str,
        typer.Option(
            "--state",
            metavar="STATE",
            help="Filter by state: pending, running, completed or resolving.",
        ),
    ] = "",
    cell: CellOption = "",
    array: Annotated[
        str, typer.Option("--array", metavar="REF", help="List the elements of this task array.")
    ] = "",
) -> None:
    """List tasks.

    A task array is one row. Its elements are listed only with --array or --cell.

    Examples:
        # List the running tasks
        diegod task ls --state running
    """
    wanted = _state(state)
    async with session.client() as client:
        parent = await find_task(client, array) if array else Task()
        if array and not parent.HasField("array"):
            raise CliError(f"--array: task {parent.task_guid} is not an array", USAGE)
        tasks = await client.tasks.list(
            domain=parent.domain or session.domain(domain),
            cell_id=cell,
            state=wanted,
            array_guid=parent.task_guid,
            without_elements=not (array or cell),
        )
        now, statuses = session.clock.wall(), None
        if session.output is Output.WIDE:
            statuses = await statuses_of_tasks(client, tasks, now)
    print_rows(session, task_view(now, statuses), tasks)


def _state(name: str) -> Task.State.ValueType:
    known = [name for name, value in Task.State.items() if value != Task.INVALID]
    if name and name.upper() not in known:
        raise CliError(f'--state: "{name}" is not one of {", ".join(known)}', USAGE)
    return Task.State.Value(name.upper()) if name else Task.INVALID


@verb(app, "show", finds_names=True)
async def show(session: Session, ref: RefArgument) -> None:
    """Show the details of a task.

    With -o yaml, print its spec file.
    """
    async with session.client() as client:
        task = await find_task(client, ref)
    if session.output is Output.YAML:
        print_yaml(spec_form(submittable_definition(task)))
    elif session.output is Output.JSON:
        print_json(json_form(task, secrets=True))
    elif session.output is Output.NAME:
        print_row(session, task_view(0), task)
    else:
        print_fields(task_fields(task))


@verb(app, "wait", finds_names=True)
async def wait(session: Session, refs: RefsArgument) -> int:
    """Wait for tasks to finish.

    Exits with status 1 if any of them failed.
    """
    async with session.client() as client:
        guids = [(await find_task(client, ref)).task_guid for ref in refs]
        by_guid = {task.task_guid: task async for task in client.tasks.as_completed(guids)}
    ended = [by_guid[guid] for guid in guids]
    print_rows(session, task_view(session.clock.wall()), ended)
    return FAILED if any(task.failed for task in ended) else 0
