"""`diegod ps`: lists LRP instances and tasks in one table, as `docker ps` lists containers."""

import sys
from dataclasses import dataclass
from typing import Annotated, Any

import typer

from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import CellOption, DomainOption, single, verb
from diegod.models.definitions.image_reference import without_digest
from diegod.models.network.workload_names import name_of
from diegod.specs.json_form import json_form
from diegod.status.workload_texts import (
    instance_ref,
    instance_state,
    instances_in_order,
    port_mappings,
    task_result,
)
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, PlacementNeeds, Task
from diegod.views import records
from diegod.views.tables import Column, RecordView
from diegod.world.concurrent_calls import ConcurrentCalls

app = single()


@dataclass(frozen=True)
class ContainerRow:
    record: ActualLrp | Task
    kind: str
    name: str
    image: str
    state: str
    ports: str
    since: str
    note: str
    guid: str = ""  # the reference by guid, if it differs from `name`


@verb(app, "ps")
async def ps(
    session: Session,
    all_: Annotated[bool, typer.Option("-a", "--all", help="Also list finished tasks.")] = False,
    domain: DomainOption = None,
    cell: CellOption = "",
) -> None:
    """List LRP instances and active tasks.

    Instances that have crashed or are waiting for a cell are included, and so are pending tasks.
    Pass a name from this list to `diegod logs`, `exec` or `explain`.

    Examples:
        # List the containers on all cells
        diegod ps

        # List the containers on one cell, including finished tasks
        diegod ps --all --cell cell-1

        # Print only the names
        diegod ps -o name
    """
    wanted = session.domain(domain)
    async with session.client() as client, ConcurrentCalls() as calls:
        list_tasks = client.tasks.list if all_ else client.tasks.list_active
        reading_lrps = calls.start(client.lrps.list(domain=wanted))
        reading_tasks = calls.start(list_tasks(domain=wanted, cell_id=cell))
        instances = await client.lrps.instances(domain=wanted, cell_id=cell)
        lrps = {lrp.process_guid: lrp for lrp in await reading_lrps}
        tasks = sorted(await reading_tasks, key=lambda task: task.task_guid)
    now = session.clock.wall()
    rows = [
        instance_row(each, lrps.get(each.process_guid), now)
        for each in instances_in_order(instances)
    ]
    print_rows(session, CONTAINER_VIEW, [*rows, *(task_row(task, now) for task in tasks)])
    if session.quiet and session.output is Output.TABLE and sys.stdout.isatty():
        print("-q only hides status messages. To print only names, use -o name", file=sys.stderr)


def instance_row(instance: ActualLrp, lrp: DesiredLrp | None, now: float) -> ContainerRow:
    """Return an instance's row. The image is empty for an earlier version, as it may differ."""
    is_current = lrp is not None and lrp.definition_revision == instance.definition_revision
    ref = instance_ref(instance)
    name = f"{lrp.name}/{instance.index}" if lrp is not None and lrp.name else ref
    return ContainerRow(
        record=instance,
        kind="instance",
        name=name,
        guid=ref if ref != name else "",
        image=_image(lrp.needs) if lrp is not None and is_current else "",
        state=instance_state(instance),
        ports=port_mappings(instance),
        since=records.since(instance.since, now),
        note=records.instance_note(instance),
    )


def task_row(task: Task, now: float) -> ContainerRow:
    last_change = max(
        (task.created_at, task.started_at, task.completed_at), key=lambda at: at.ToNanoseconds()
    )
    return ContainerRow(
        record=task,
        kind="task",
        name=name_of(task),
        guid=task.task_guid if task.name else "",
        image=_image(task.needs),
        state=Task.State.Name(task.state),
        ports="",
        since=records.since(last_change, now),
        note=task_result(task),
    )


def _image(needs: PlacementNeeds) -> str:
    return without_digest(needs.image).removeprefix("docker://") or needs.rootfs_provider


def _backend(row: ContainerRow) -> str:
    return row.record.needs.backend


def _form(row: ContainerRow) -> dict[str, Any]:
    """Return the JSON form. `name` overrides a task's own, which is empty if equal to the guid."""
    return {"kind": row.kind, "name": "", **json_form(row.record)} | {"name": row.name}


CONTAINER_VIEW: RecordView[ContainerRow] = RecordView(
    columns=[
        Column("NAME", lambda row: row.name),
        Column("KIND", lambda row: row.kind),
        Column("IMAGE", lambda row: row.image),
        Column("BACKEND", _backend, needed_by=lambda row: bool(_backend(row)), only_if_needed=True),
        Column("STATE", lambda row: row.state),
        Column("CELL", lambda row: row.record.cell_id or row.record.placed_cell_id),
        Column("PORTS", lambda row: row.ports),
        Column("SINCE", lambda row: row.since),
        Column("NOTE", lambda row: row.note),
        *records.identity_columns(lambda row: row.record.domain, lambda row: row.guid),
    ],
    name=lambda row: row.guid or row.name,
    form=_form,
    nothing="no instances or active tasks",
)
