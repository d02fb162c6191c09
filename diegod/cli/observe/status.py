"""`diegod status`: prints a one-screen summary of the cluster's health."""

from collections.abc import Awaitable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import asdict
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.record.backup_texts import backup_fields
from diegod.cli.record.replication_fields import summary_fields
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, NO_ANSWER, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.databases.inspection import with_definition
from diegod.deploy.databases.records import StoredDatabase, list_databases
from diegod.deploy.databases.summary import DatabaseSummary, definition_alarms, summary_of
from diegod.models.cluster.alarms import alarm_text
from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.errors import DomainError
from diegod.models.hints.lists import SHOWN_MAX, listed
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.specs.json_form import json_form
from diegod.status.certificate_texts import certificate_text
from diegod.status.network_findings import isolation_advice, network_findings
from diegod.status.peer_findings import NetworkFinding
from diegod.status.problems.from_alarms import problem_of
from diegod.status.replicas import highest_lag_ms
from diegod.v1.brain_pb2 import Crowding
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.v1.cluster_pb2 import Alarm, GetStatusReply, LrpShortfall
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Cell
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.views.cluster_health import read_health
from diegod.views.databases import status_fields
from diegod.views.explain_text import together
from diegod.views.problems import is_critical, problem_fields, problem_form
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.client import Client

app = single()

#: The keys of `db show -o json` that `status -o json` has for each database.
_DATABASE_KEYS = (
    "name",
    "domain",
    "state",
    "restorable",
    "trial_at",
    "trial_error",
    "volume_backup_at",
    "local_backups",
    "operation",
)


@verb(app, "status")
async def status(
    session: Session,
    accept_loss: Annotated[
        bool,
        typer.Option(
            "--accept-loss",
            help="Treat all MISSING cells as permanently lost, and stop waiting for them.",
        ),
    ] = False,
    yes: YesOption = False,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with status 1 if the cluster is not healthy.")
    ] = False,
) -> None:
    """Show a summary of the cluster's health.

    Shows the BBS leader, the active brain, the number of cells, tasks and instances in each state,
    the databases, and each problem with its next command. Start here to troubleshoot a cluster.

    The cluster is healthy if its machines work, every workload can serve, every database accepts
    writes, and data is protected as it was set up to be. Warnings and previews do not count.

    Examples:
        diegod status
        # Print JSON for scripts and monitoring
        diegod status -o json
        # Fail a script if the cluster is not healthy
        diegod status --check
    """
    now = session.clock.wall()
    is_read = session.output in (Output.TABLE, Output.WIDE)
    async with session.client() as uncached, AsyncExitStack() as stack:
        if accept_loss:
            await _accept_loss(session, uncached, yes)
        client = await stack.enter_async_context(uncached.cached_reads(partial(_reads, is_read)))
        health = await read_health(client)
        reply, ingress = health.status, health.ingress
        own = [Alarm(kind="certificate", what=each) for each in client.connection.endings()]
        crowded = await _crowded(client) if is_read and reply.brain_id else []
        volumes = await _replicated_volumes(client, health.cells)
        stored = await _databases(client)
    databases = None if stored is None else [*map(summary_of, stored)]
    own += (alarm for each in stored or () for alarm in definition_alarms(each))
    reply.bbs.known_alarms.extend(own)
    reply.bbs.alarms.extend(map(alarm_text, own))
    problems = [*health.problems, *map(problem_of, own)]  # only this client knows these warnings
    is_healthy = not any(map(is_critical, problems))
    if not is_read:
        findings = [*network_findings(health.network, health.cells)]
        findings += isolation_advice(health.network, health.cells)
        of_network = {**json_form(health.network), "findings": [_form(each) for each in findings]}
        view: RecordView[GetStatusReply] = RecordView(
            columns=[],
            name=lambda reply: reply.bbs.cluster_id,
            form=lambda reply: {
                **json_form(reply),
                "healthy": is_healthy,
                "problems": [problem_form(each) for each in problems if is_critical(each)],
                "warnings": [problem_form(each) for each in problems if not is_critical(each)],
                "network": of_network,
                "ingress": json_form(ingress),
                "replicated_volumes": [
                    {"name": each.volume.name, "lag_ms": highest_lag_ms(each)} for each in volumes
                ],
                "databases": databases and [*map(_database_form, databases)],
            },
        )
        print_row(session, view, reply)
    else:
        fields = [*_fields(reply, now), *summary_fields(volumes, reply)]
        if databases is None:
            fields.append(("databases", "unknown: they could not be read"))
        fields += status_fields(databases or (), now, SHOWN_MAX)
        fields += _ingress_fields(ingress, now, session.output)
        fields += (("not spread", together(each)) for each in crowded[:SHOWN_MAX])
        fields += problem_fields(problems, now, shows_all=session.output is Output.WIDE)
        print_fields(fields)
        if reply.short_lrps:
            print()
            print_rows(session, _SHORTFALLS, list(reply.short_lrps))
    if not reply.bbs.leader_id:
        raise CliError(f"{reply.bbs.member_id} has no leader", NO_ANSWER)
    if check and not is_healthy:
        raise CliError("the cluster is not healthy", FAILED)


def _reads(with_crowded: bool, client: "Client") -> Iterator[Awaitable[object]]:
    async def volumes() -> None:
        await _replicated_volumes(client, [each.cell for each in await client.cells.list()])

    yield from (client.problems(), client.network(), client.ingress.get())
    yield from (volumes(), _databases(client))
    if with_crowded:
        yield _crowded(client)


async def _accept_loss(session: Session, client: "Client", yes: bool) -> None:
    """Accept the loss of every missing cell, so that its workloads are no longer on hold."""
    missing = [cell.cell_id for cell in await _missing(client) if not cell.loss_accepted]
    if not missing:
        session.say("there are no missing cells whose loss still needs to be accepted")
        return
    what = f"{len(missing)} missing cell{'' if len(missing) == 1 else 's'} ({listed(missing)})"
    question = f"Treat {what} as lost, so that their tasks fail and their instances are replaced?"
    if not is_agreed(question, yes=yes):
        raise CliError("nothing was changed", FAILED)
    for cell_id in missing:
        await client.cells.control(
            cell_id, ControlCellRequest.ACCEPT_LOSS, cause="diegod status --accept-loss"
        )
    session.say(f"accepted the loss of {what}")


async def _missing(client: "Client") -> list[Cell]:
    cells = [each.cell for each in await client.cells.list()]
    return [cell for cell in cells if cell.state == Cell.MISSING]


def _form(finding: NetworkFinding) -> dict[str, object]:
    return asdict(finding) | {"cell_ids": list(finding.cell_ids)}


async def _crowded(client: "Client") -> Sequence[Crowding]:
    """Return the crowded instances from the active brain, or none if it is unreachable."""
    try:
        return await client.brains.crowded()
    except DomainError:
        return []


async def _replicated_volumes(client: "Client", cells: Sequence[Cell]) -> list[VolumeStatus]:
    """Read the replicated volumes.

    Their alarms are in the status, so the verdict does not depend on this call.
    """
    if not any(REPLICATED_VOLUMES in cell.features for cell in cells):
        return []
    try:
        statuses = await client.volumes.list(with_lag=True)
    except DomainError:
        return []
    return [each for each in statuses if each.volume.replicas > 1 and not each.volume.removing]


async def _databases(client: "Client") -> list[StoredDatabase] | None:
    """Read the databases, with the definitions of the servers that can have earlier tools.

    Their alarms are in the status, so the verdict does not depend on these calls.
    """
    try:
        return [
            await with_definition(client, each)
            if each.record.tools_version < TOOLS_VERSION
            or (each.known_engine and each.known_engine.tools)
            else each
            for each in await list_databases(client, with_reports=True)
        ]
    except DomainError:
        return None


def _database_form(summary: DatabaseSummary) -> dict[str, object]:
    return {key: value for key, value in summary.form().items() if key in _DATABASE_KEYS}


def _fields(reply: GetStatusReply, now: float) -> Iterator[tuple[str, str]]:
    bbs = reply.bbs
    connected = sum(member.connected for member in bbs.members)
    yield "bbs", f"leader {bbs.leader_id or 'none'}, {connected} of {len(bbs.members)} members"
    yield "brain", reply.brain_id or "none is active: nothing is placed, moved or repaired"
    yield "revision", f"{reply.revision} of epoch {bbs.epoch}"
    yield "cells", _counted(reply.cells)
    yield "tasks", _counted(reply.tasks)
    if reply.tasks.get("COMPLETED"):
        yield "oldest finished task", f"{since(reply.oldest_ended_task, now)} ago"
    yield "expired tasks", str(reply.collected_tasks)
    yield "LRPs", f"{reply.lrps}, {reply.short_lrps_total} with too few instances"
    yield "instances", _counted(reply.instances)
    if reply.rollouts:
        yield "rollouts", f"{listed(reply.rollouts)}   diegod explain NAME"
    if reply.HasField("backups"):
        yield from backup_fields(reply.backups, now, SHOWN_MAX)


def _counted(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{counts[state]} {state}" for state in sorted(counts)) or "none"


def _ingress_fields(
    ingress: GetIngressReply, now: float, output: Output
) -> Iterator[tuple[str, str]]:
    """Format the ingress state, with the first certificates to expire, or all with -o wide."""
    if ingress.routers:
        silent = [each.node_id for each in ingress.routers if not each.is_reporting]
        missing = f", no report from {listed(silent)}" if silent else ""
        yield "routers", f"{len(ingress.routers) - len(silent)} reporting{missing}"
    for floating in ingress.floating_addresses:
        yield "floating", f"{floating.address} on {listed(floating.holder_ids) or 'no router'}"
    issued = [each for each in ingress.certificates if each.HasField("not_after")]
    issued.sort(key=lambda each: each.not_after.seconds)
    ordered = [*issued, *(each for each in ingress.certificates if not each.HasField("not_after"))]
    shown = ordered if output is Output.WIDE else ordered[:SHOWN_MAX]
    for each in shown:
        yield "certificate", f"{each.name}: {certificate_text(each, now)}"
    if len(ordered) > len(shown):
        yield "certificate", f"{len(ordered) - len(shown)} more. diegod status -o wide"


_SHORTFALLS: RecordView[LrpShortfall] = RecordView(
    columns=[
        Column("LRP", lambda row: row.process_guid),
        Column("RUNNING", lambda row: f"{row.running}/{row.desired}"),
    ],
    name=lambda row: row.process_guid,
    form=json_form,
)
