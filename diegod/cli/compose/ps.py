"""`diegod compose ps`: lists the containers of a project."""

from dataclasses import replace
from enum import StrEnum
from typing import Annotated

import typer

from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.shortcuts.ps import CONTAINER_VIEW, ContainerRow, instance_row, task_row
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.deployed import (
    DeployedProject,
    find_project,
    is_active,
    is_one_off,
    model_of,
    service_of,
)
from diegod.models.hints.printable import one_line
from diegod.status.workload_texts import instances_in_order
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp
from diegod.views.tables import Column, RecordView

_Row = tuple[str, ContainerRow]  # the service, and one of its containers


class PsFormat(StrEnum):
    TABLE = "table"
    JSON = "json"


FormatOption = Annotated[PsFormat, typer.Option("--format", help="Output format, as with -o.")]


def with_format(session: Session, format_: PsFormat) -> Session:
    """Apply --format to the session. As in Docker Compose, -q prints only the names."""
    if format_ is PsFormat.JSON:
        return replace(session, output=Output.JSON)
    is_names = session.quiet and session.output is Output.TABLE
    return replace(session, output=Output.NAME) if is_names else session


@verb(app, "ps")
async def ps(
    session: Session,
    project: ProjectFlags,
    services: ServicesArgument = None,
    all_: Annotated[
        bool, typer.Option("-a", "--all", help="Also list what is stopped or has exited.")
    ] = False,
    only_services: Annotated[
        bool, typer.Option("--services", help="Print only the names of the services.")
    ] = False,
    format_: FormatOption = PsFormat.TABLE,
) -> None:
    """List the containers of the project.

    Instances that have crashed or are waiting for a cell are included. -q prints only the names.
    """
    model = await model_of(session, project.options())
    async with session.client() as client:
        deployed = await find_project(session, client, model, services)
    rows = _rows(deployed, session.clock.wall(), finished_too=all_)
    if only_services:
        for name in dict.fromkeys(service for service, _ in rows):
            print(one_line(name))
        return
    print_rows(with_format(session, format_), _view(deployed.name), rows)


def _rows(deployed: DeployedProject, now: float, *, finished_too: bool) -> list[_Row]:
    rows = []
    for reply in deployed.lrps:
        lrp, instances = reply.desired_lrp, instances_in_order([*reply.instances])
        shown = [each for each in instances if finished_too or not each.finished]
        rows += [(service_of(lrp), _instance_row(each, lrp, now)) for each in shown]
        if finished_too and lrp.stopped and not instances:
            rows.append((service_of(lrp), _stopped_row(lrp, now)))
    latest = {each.task_guid for each in deployed.jobs}
    tasks = [
        each
        for each in deployed.tasks
        if is_active(each) or (finished_too and (is_one_off(each) or each.task_guid in latest))
    ]
    rows += [(service_of(each), task_row(each, now)) for each in tasks]
    return sorted(rows, key=lambda row: row[0])


def _instance_row(instance: ActualLrp, lrp: DesiredLrp, now: float) -> ContainerRow:
    """Return an instance's row, including the ports that are published on the routers."""
    row = instance_row(instance, lrp, now)
    published = [f"router:{each.external_port}→{each.port}" for each in lrp.routes.tcp]
    if lrp.HasField("waiting") and not row.note:
        row = replace(row, note="a new version waits for its dependencies")
    return replace(row, ports=" ".join(filter(None, [*published, row.ports])))


def _stopped_row(lrp: DesiredLrp, now: float) -> ContainerRow:
    absent = ActualLrp(
        process_guid=lrp.process_guid,
        domain=lrp.domain,
        definition_revision=lrp.definition_revision,
    )
    return replace(instance_row(absent, lrp, now), state="STOPPED", since="", note="")


def _label(row: _Row) -> str:
    """Return the container's name in `compose logs`, which counts from 1."""
    service, container = row
    record = container.record
    return f"{service}-{record.index + 1}" if isinstance(record, ActualLrp) else container.name


def _view(project: str) -> RecordView[_Row]:
    def column(inner: Column[ContainerRow]) -> Column[_Row]:
        return Column(
            inner.title, lambda row: inner.text(row[1]), wide=inner.wide or inner.title == "GUID"
        )

    _, *others = [column(each) for each in CONTAINER_VIEW.columns if each.title != "KIND"]
    return RecordView(
        columns=[Column("NAME", _label), Column("SERVICE", lambda row: row[0]), *others],
        name=lambda row: CONTAINER_VIEW.name(row[1]),
        form=lambda row: {"service": row[0], **CONTAINER_VIEW.form(row[1])},
        nothing=f"project {project} has no running containers",
    )
