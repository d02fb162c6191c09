"""`diegod db import` and `diegod db export`: load and save dumps."""

import io
import re
import sys
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb


@verb(app, "import", finds_names=True)
async def import_(
    session: Session,
    name: NameArgument,
    file: Annotated[str, typer.Argument(metavar="FILE", help="The dump, or - for standard input.")],
    new_name: Annotated[
        str,
        typer.Option(
            "--as",
            metavar="NEW",
            help="Import into a new database with the sizes, settings and extensions of NAME.",
        ),
    ] = "",
    only: Annotated[
        str,
        typer.Option(
            "--only",
            metavar="DATABASE",
            help="Database to import from a dump of several (default: the one with tables, or "
            "all of an archive from db export).",
        ),
    ] = "",
    row_security: Annotated[
        str,
        typer.Option(
            "--row-security",
            metavar="enforce[:ROLES]|bypass",
            help="Whether PostgreSQL's row-level policies apply to bindings. ROLES are the app's "
            "roles in the source (default: stop if the dump needs this choice).",
        ),
    ] = "",
) -> None:
    """Load a dump into an empty database.

    PostgreSQL accepts pg_dump's formats, and MariaDB the dumps of MySQL, MariaDB and phpMyAdmin.
    They can be compressed. Owners and privileges are skipped. A failed import changes nothing.

    Examples:
        # Import a backup from Heroku
        diegod db import shop-db latest.dump

        # If shop-db already has tables
        diegod db import shop-db backup.sql.gz --as shop-db-2
    """
    from diegod.deploy.databases.importing import import_dump

    if file == "-" and sys.stdin.isatty():
        raise CliError("standard input is a terminal. Specify a file, or use a pipe", USAGE)
    if url := re.match(r"(https?|postgres(?:ql)?)://", file):
        source = "curl -fL" if url[1].startswith("http") else "pg_dump -Fc"
        raise CliError(f"FILE cannot be a URL. Run: {source} URL | diegod db import NAME -", USAGE)
    dump = io.FileIO(0, closefd=False) if file == "-" else Path(file)
    async with client_for(session, "database", name) as client:
        with cancelled_by_sigterm():
            result = await import_dump(
                session, client, name, dump, new_name=new_name, only=only, row_security=row_security
            )
        await print_result(session, client, result.name)
    session.say(f"imported {result.tables} table{'s' * (result.tables != 1)} into {result.name}")


@verb(app, "export", finds_names=True)
async def export(
    session: Session,
    name: NameArgument,
    file: Annotated[
        str,
        typer.Argument(metavar="[FILE]", help="A new file, or - for standard output."),
    ] = "-",
) -> None:
    """Save a consistent dump of a database.

    PostgreSQL is saved in pg_dump's custom format, MariaDB as SQL, and Valkey as an RDB file. If
    the server has several databases, the file is a tar archive of their dumps. It is private,
    appears only when it is complete, and never replaces another file.

    Examples:
        # Save a dump that db import can read
        diegod db export shop-db shop.dump
    """
    from diegod.deploy.databases.exporting import export_dump

    if file == "-" and sys.stdout.isatty():
        raise CliError("a dump can be binary. Specify a file, or redirect standard output", USAGE)
    target = sys.stdout.buffer if file == "-" else Path(file)
    async with client_for(session, "database", name) as client:
        with cancelled_by_sigterm():
            await export_dump(session, client, name, target)
    if file != "-":
        session.say(f"exported {name} to {file}")
