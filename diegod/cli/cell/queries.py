"""`diegod cell ls|show`: lists cells and shows their details."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Annotated

import typer

from diegod.cli.cell.group import app, find
from diegod.cli.record.cluster_health import read_network
from diegod.cli.record.views import (
    cell_note,
    cell_view,
    instance_view,
    instances_in_order,
    since,
    task_view,
)
from diegod.cli.terminal.quantities import amount_mb
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.specs.json_form import json_form
from diegod.status.images import progress
from diegod.status.network_findings import subnet_text
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.record_pb2 import Cell, NetworkNode, Task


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
        nodes = (await read_network(client)).nodes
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


def cell_fields(
    status: CellStatus, now: float, node: NetworkNode | None = None
) -> Iterator[tuple[str, str]]:
    cell, used = status.cell, status.used
    capacity = cell.capacity
    yield "cell", cell.cell_id
    yield "state", f"{Cell.State.Name(cell.state)} since {since(cell.since, now)}"
    yield "unschedulable", cell_note(status)
    yield "zone", cell.zone
    yield "address", cell.address
    for subnet in node.subnets if node else ():
        yield "subnet", subnet_text(subnet)
    yield "cannot isolate", node.cannot_isolate if node else ""
    yield "backend", f"{cell.backend}: {cell.isolation}"
    yield "memory", f"{amount_mb(used.memory_mb)} of {amount_mb(capacity.memory_mb)}"
    yield "disk", f"{amount_mb(used.disk_mb)} of {amount_mb(capacity.disk_mb)}"
    yield "containers", f"{used.containers} of {capacity.containers}"
    yield "images", "; ".join(progress(pull) for pull in cell.pulls if not pull.work_guid)
    downloads = (progress(pull) for pull in cell.pulls if pull.work_guid and pull.image)
    yield "downloads", "; ".join(downloads)
    yield "rootfs", " ".join(cell.rootfs_providers)
    if cell.rootfs_paths:
        yield "rootfs paths", " ".join(each.path for each in cell.rootfs_paths)
    if cell.exec_domains:
        yield "exec domains", " ".join(cell.exec_domains)
    yield "host directories", " ".join(folder.name for folder in cell.host_folders)
    yield (
        "volume drivers",
        "; ".join(
            f"{each.name} (unavailable: {each.problem})" if each.problem else each.name
            for each in cell.volume_drivers
        ),
    )
    yield "placement tags", " ".join(cell.placement_tags)
    yield "system", " ".join(filter(None, (cell.os, cell.os_version, cell.arch)))
    yield "optional tags", " ".join(cell.optional_placement_tags)
    yield "incarnation", str(cell.incarnation)
    yield "revision", str(cell.provenance.revision)
