"""`diegod alerts …`: Prometheus rules, runbooks, a Grafana dashboard and test notifications."""

import os
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.load import load_own_settings, load_settings
from diegod.models.hints.did_you_mean import closest
from diegod.node.roles.alerts import NamedAddresses, addresses_of
from diegod.telemetry import alerts
from diegod.views.tables import Column, RecordView

app = command_group("""Set up monitoring and alert notifications.

    Prints alerting rules for Prometheus, a runbook for each alert, and a dashboard for Grafana.
    """)


@verb(app, "ls")
def ls(session: Session) -> None:
    """List the available Prometheus alerts."""
    print_rows(session, _ALERTS, alerts.names())


@verb(app, "show")
def show(
    session: Session,
    name: Annotated[str, typer.Argument(help="Alert name, as shown by diegod alerts ls.")],
) -> None:
    """Show an alert's runbook.

    The runbook explains what the alert means, how to troubleshoot it, and how to fix it.
    """
    known = {each.lower(): each for each in alerts.names()}
    if name.lower() not in known:
        near = closest(name, list(known.values()))
        hint = f"; did you mean {near}?" if near else ". List the alerts with: diegod alerts ls"
        raise CliError(f'unknown alert "{name}"{hint}', USAGE)
    print(alerts.runbook(known[name.lower()]), end="")


@verb(app, "rules")
def rules(session: Session) -> None:
    """Print the alerting rules for Prometheus.

    Save them to a file, and add that file to `rule_files` in the Prometheus configuration.

    Examples:
        diegod alerts rules > diegod-rules.yml
    """
    print(alerts.rules(), end="")


@verb(app, "dashboard")
def dashboard(session: Session) -> None:
    """Print a monitoring dashboard to import into Grafana.

    The output is JSON.

    Examples:
        diegod alerts dashboard > diegod-dashboard.json
    """
    print(alerts.board(), end="")


@verb(app, "test")
async def send_test(
    session: Session,
    config: Annotated[
        Path | None,
        typer.Option(
            "--config",
            metavar="FILE",
            envvar="DIEGOD_CONFIG",
            help="Send from this machine, to the addresses in this settings file.",
        ),
    ] = None,
) -> None:
    """Send a test notification to each alert address.

    The active brain sends it, as it sends real alerts. This requires the admin role. If this
    machine's own settings file has an [alerts] section, this machine sends it to those addresses.
    """
    if config is not None or _sends_locally(session):
        settings = load_settings(config, os.environ).settings
        reply = await NamedAddresses(addresses_of(settings.alerts)).send_test(settings)
    else:
        async with session.client() as client:
            reply = await client.brains.test_alerts()
    if not reply.deliveries:
        raise CliError(
            f"no alert addresses are configured on {reply.node_id}. To add one, run diegod config "
            "set alerts.to ADDRESS",
            FAILED,
        )
    for each in reply.deliveries:
        print(f"{each.address}: {each.problem or 'sent'}")
    if failed := sum(bool(each.problem) for each in reply.deliveries):
        raise CliError(
            f"the test notification failed for {failed} of {len(reply.deliveries)} addresses",
            FAILED,
        )


def _sends_locally(session: Session) -> bool:
    if session.context or not os.access(DEFAULT_FILE, os.R_OK):
        return False
    return ("alerts",) in load_own_settings(None, os.environ).origins


_ALERTS: RecordView[str] = RecordView(
    columns=[Column("ALERT", str), Column("MEANING", alerts.summary)],
    name=str,
    form=lambda name: {"name": name, "meaning": alerts.summary(name)},
)
