"""`diegod lrp ls|ps|show`: list and inspect LRPs."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.lrp.group import RefArgument, app
from diegod.cli.terminal.render import print_fields, print_json, print_row, print_rows, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import CellOption, DomainOption, verb
from diegod.deploy.lookup.dependencies import DependencyReader
from diegod.deploy.lookup.refs import split_instance
from diegod.deploy.lookup.workloads import find_lrp
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.network.workload_names import name_of
from diegod.specs.json_form import json_form, spec_form
from diegod.status.workload_texts import instances_in_order
from diegod.v1.record_pb2 import ActualLrp
from diegod.views.cluster_facts import statuses_of_instances
from diegod.views.lrp_fields import lrp_fields
from diegod.views.records import instance_view, lrp_view

if TYPE_CHECKING:
    from diegod.client import Client


@verb(app, "ls", aliases=["list"])
async def ls(session: Session, domain: DomainOption = None) -> None:
    """List LRPs and how many of their instances are running."""
    async with session.client() as client:
        lrps = await client.lrps.list(domain=session.domain(domain))
    print_rows(session, lrp_view(session.clock.wall()), lrps)


@verb(app, "ps", finds_names=True)
async def ps(
    session: Session,
    ref: Annotated[
        str,
        typer.Argument(
            metavar="[NAME[/INDEX]]", help="LRP name, or one instance (default: all LRPs)."
        ),
    ] = "",
    domain: DomainOption = None,
    cell: CellOption = "",
) -> None:
    """List the instances (replicas) of one or all LRPs.

    Examples:
        # List the instances of one LRP
        diegod lrp ps web

        # List the instances on one cell, with their addresses and detailed status
        diegod lrp ps --cell cell-1 -o wide
    """
    name, index = split_instance(ref)
    async with session.client() as client:
        guid = (await find_lrp(client, name)).desired_lrp.process_guid if name else ""
        wanted = "" if name else session.domain(domain)
        rows = await client.lrps.instances(process_guid=guid, cell_id=cell, domain=wanted)
        rows = [row for row in rows if index in (None, row.index)]
        now, statuses = session.clock.wall(), None
        if session.output is Output.WIDE:
            statuses = await statuses_of_instances(client, rows, now)
        notes = await _waiting_versions(client, guid, wanted, rows)
    print_rows(session, instance_view(now, statuses), instances_in_order(rows))
    for note in notes:
        session.say(note)


async def _waiting_versions(
    client: "Client", guid: str, domain: str, rows: Sequence[ActualLrp]
) -> list[str]:
    """Describe why the new versions of these instances' LRPs have not started."""
    if guid:
        lrps = [(await client.lrps.get(guid)).desired_lrp]
    else:
        shown = {row.process_guid for row in rows}
        lrps = [
            each for each in await client.lrps.list(domain=domain) if each.process_guid in shown
        ]
    reader = DependencyReader(client)
    return [
        f"the new version of {name_of(lrp)} waits for {each}"
        for lrp in lrps
        if lrp.HasField("waiting")
        for each in await reader.unmet(lrp)
    ]


@verb(app, "show", finds_names=True)
async def show(session: Session, name: RefArgument) -> None:
    """Show the details of an LRP and its instances.

    With -o yaml, print its spec file.
    """
    async with session.client() as client:
        reply = await find_lrp(client, name)
    desired = reply.desired_lrp
    if session.output is Output.YAML:
        desired.definition.instances = latest_instances(desired)  # the current scale
        print_yaml(spec_form(desired.definition))
    elif session.output is Output.JSON:
        print_json(json_form(reply, secrets=True))
    elif session.output is Output.NAME:
        print_row(session, lrp_view(0), desired)
    else:
        print_fields(lrp_fields(desired, reply.instances))
        print()
        rows = instances_in_order(list(reply.instances))
        print_rows(session, instance_view(session.clock.wall()), rows)
