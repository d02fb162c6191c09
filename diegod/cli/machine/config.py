"""`diegod config …`: shows this machine's settings, and has the commands for cluster-wide ones."""

import os
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.machine.cluster_settings import add_cluster_commands
from diegod.cli.machine.host import lacking_for
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.effective import Effective, effective
from diegod.config.load import load_settings
from diegod.views.tables import Column, RecordView

app = command_group("Manage cluster-wide and machine settings.")
add_cluster_commands(app)

FileArgument = Annotated[
    Path | None,
    typer.Argument(
        metavar="[FILE]",
        envvar="DIEGOD_CONFIG",
        help="Settings file (default: /etc/diegod/diegod.toml).",
    ),
]


@verb(app, "check")
def check(session: Session, file: FileArgument = None) -> None:
    """Validate a settings file and check this host.

    Reports every error in the settings. If there are none, reports anything that the settings
    require and this host is missing.
    """
    loaded = load_settings(file, os.environ)
    lacking = lacking_for(loaded)
    if lacking:
        raise CliError(
            "this host does not meet the requirements of these settings", FAILED, lacking
        )
    session.say(
        f"{file or DEFAULT_FILE} is valid: {', '.join(loaded.settings.roles) or 'no roles'}"
    )


@verb(app, "show")
def show(
    session: Session,
    file: FileArgument = None,
    all_: Annotated[
        bool, typer.Option("--effective", help="Show all settings, including defaults.")
    ] = False,
) -> None:
    """Show settings and the source of each value.

    The source is a line of this machine's file, an environment variable, the cluster (see
    `config set`) or the default. The cluster's values are those that this machine last received,
    and only root can read them. On a machine without a settings file, use `config get`.
    """
    if file is None and not DEFAULT_FILE.exists():
        raise CliError(
            f"{DEFAULT_FILE} does not exist. To show the cluster's settings, run diegod config get",
            USAGE,
        )
    rows = [row for row in effective(load_settings(file, os.environ)) if all_ or row.is_set]
    view: RecordView[Effective] = RecordView(
        columns=[
            Column("SETTING", lambda row: row.key),
            Column("VALUE", lambda row: row.text),
            Column("FROM", lambda row: row.origin + " (overrides cluster)" * row.overrides_cluster),
        ],
        name=lambda row: row.key,
        form=lambda row: {"key": row.key, "value": row.value, "origin": row.origin},
        nothing="no settings are set. Use --effective to show the defaults",
    )
    print_rows(session, view, rows)
