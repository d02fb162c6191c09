"""`diegod upgrade check`: reports problems that would block an upgrade, and changes nothing.

Only the new version knows which formats it reads, so the check is run from its package.
"""

import os
from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from diegod import __version__
from diegod.cli.terminal.errors import DONE, FAILED
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.upgrade import findings
from diegod.cli.upgrade.findings import REFUSES, Known, Own, UpgradeFinding
from diegod.cli.upgrade.group import app
from diegod.cli.upgrade.packages import run_unpacked
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.errors import ConfigError
from diegod.config.load import load_settings
from diegod.deploy.checks.unsaved_data import find_unsaved_data
from diegod.models.errors import DomainError
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.client import Client

_Stored = LrpDefinition | TaskScheduleDefinition
_VIEW: RecordView[UpgradeFinding] = RecordView(
    columns=[
        Column("CHECK", lambda each: each.check),
        Column("STATE", lambda each: each.state),
        Column("FINDING", lambda each: each.finding),
        Column("FIX", lambda each: each.cure),
    ],
    name=lambda each: each.check,
    form=asdict,
)


@verb(app, "check")
async def check(
    session: Session,
    package: Annotated[
        Path | None,
        typer.Argument(
            metavar="[FILE]",
            help="Debian package (.deb) of the new version (default: check the installed version).",
        ),
    ] = None,
    config: Annotated[
        Path | None,
        typer.Option(
            "--config",
            metavar="FILE",
            help="Settings file of this machine (default: /etc/diegod/diegod.toml).",
        ),
    ] = None,
    machine_only: Annotated[
        bool,
        typer.Option("--machine-only", help="Check only this machine. This needs no context."),
    ] = False,
    # For 0.6 only: its `upgrade check FILE` runs the new package with this option.
    timeout_s: Annotated[float | None, typer.Option("--timeout-s", hidden=True, min=0.1)] = None,
) -> int:
    """Check for problems that would block an upgrade.

    Prints a fix for each problem, and the order in which to upgrade the machines. Changes nothing.
    Exits with status 1 if a problem blocks the upgrade.
    """
    session = replace(session, timeout_s=timeout_s or session.timeout_s)
    if package is not None:
        scope = ["--machine-only"] if machine_only else []
        return run_unpacked(package, ["upgrade", "check", *scope, *_given_on(session, config)])
    rows = [*_of_machine(config)]
    if not machine_only:
        async with session.client() as client:
            rows += await cluster_findings(client)
    print_rows(session, _VIEW, rows)
    refusing = sum(row.state == REFUSES for row in rows)
    session.say(
        f"problems that block the upgrade to {__version__}: {refusing}"
        if refusing
        else f"nothing blocks the upgrade to {__version__}"
    )
    return FAILED if refusing else DONE


def _given_on(session: Session, config: Path | None) -> list[str]:
    context = ["--context", session.context] if session.context else []
    file = ["--config", str(config)] if config else []
    timeout = ["--request-timeout", f"{session.timeout_s:g}s"]
    return ["-o", session.output.value, *timeout, *context, *file]


def _of_machine(config: Path | None) -> Iterator[UpgradeFinding]:
    """Check this machine. Its settings are skipped if it has none, as on a client."""
    from diegod.node.plugins import load_all_plugins

    file, used = config or DEFAULT_FILE, ["runc"]
    if config is not None or file.exists():
        try:
            settings = load_settings(config, os.environ).settings
            used = [*settings.cell.backends, *settings.router.emitters]
            yield from findings.of_settings([], str(file))
        except ConfigError as error:
            yield from findings.of_settings(error.problems, str(file))
    yield from findings.of_plugins(load_all_plugins().entries, used)


async def cluster_findings(client: "Client") -> list[UpgradeFinding]:
    from diegod.cli.upgrade.cross_domain_calls import cross_domain_calls
    from diegod.models.validation.admission import problems
    from diegod.raftbbs.store.counters import CLUSTER_FORMAT

    own = Own(__version__, CLUSTER_FORMAT)
    status = await client.bbs_status()
    members = [
        Known(member, await _version_of(client, member.address)) for member in status.members
    ]
    cells = [each.cell for each in await client.cells.list()]
    lrps = [(await client.lrps.get(e.process_guid)).desired_lrp for e in await client.lrps.list()]
    schedules = [
        (await client.schedules.get(e.name)).definition for e in await client.schedules.list()
    ]
    stored: list[tuple[str, _Stored]] = [
        *((f"lrp {each.process_guid}", each.definition) for each in lrps),
        *((f"schedule {each.name}", each) for each in schedules),
    ]
    return [
        *findings.of_members(members),
        *findings.of_cluster(status, own),
        *findings.of_old_nodes(cells, await client.ingress.get(), await client.brains.lock()),
        *findings.of_git_runners(lrps),
        *findings.of_databases(lrps, status.cluster_format),
        *findings.of_definitions((what, told) for what, e in stored if (told := problems(e))),
        *cross_domain_calls(((what, w) for what, e in stored for w in _workloads(e)), lrps),
        *findings.of_unsaved_data(await find_unsaved_data(client, lrps)),
        *findings.order(members, status.leader_id, [each.cell_id for each in cells], own),
    ]


async def _version_of(client: "Client", address: str) -> Any:
    from diegod.rpc.methods.cluster import ClusterApi
    from diegod.v1.cluster_pb2 import GetVersionRequest

    member = client.connection.member(address)
    try:
        return await ClusterApi.GET_VERSION.call(member, GetVersionRequest(), client.timeout_s)
    except DomainError:
        return None


def _workloads(definition: _Stored) -> Sequence[LrpDefinition | TaskDefinition]:
    if isinstance(definition, LrpDefinition):
        return [definition]
    return [definition.task, *(step.task for step in definition.steps)]
