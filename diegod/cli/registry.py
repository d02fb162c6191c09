"""`diegod registry …`: manages the credentials that cells use to pull images from registries."""

import sys
from typing import Annotated

import typer

from diegod.cli.terminal.render import print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.specs.json_form import json_form
from diegod.v1.registry_pb2 import RegistryLogin
from diegod.views.records import since
from diegod.views.tables import Column, RecordView
from diegod.world.text_files import plain_text

app = command_group("Manage credentials for private image registries.")

HostArgument = Annotated[
    str,
    typer.Argument(metavar="HOST", help="Registry as HOST[:PORT], or docker.io for Docker Hub."),
]


def _view(now: float) -> RecordView[RegistryLogin]:
    return RecordView(
        columns=[
            Column("HOST", lambda login: login.host),
            Column("USER", lambda login: login.user),
            Column("SINCE", lambda login: since(login.since, now)),
            Column("BY", lambda login: login.by, wide=True),
        ],
        name=lambda login: login.host,
        form=json_form,
        nothing="no logins",
    )


@verb(app, "login")
async def login(
    session: Session,
    host: HostArgument,
    user: Annotated[
        str, typer.Option("-u", "--user", "--username", metavar="USER", help="User name.")
    ],
    password_stdin: Annotated[
        bool,
        typer.Option(
            "--password-stdin",
            help="Read the password from standard input. This is the default; the flag is "
            "accepted for compatibility with Docker.",
        ),
    ] = False,
) -> None:
    """Log the cluster in to an image registry.

    All cells use these credentials to pull images. The password or access token is read from
    standard input. On a terminal, the command prompts for it.

    Examples:
        # Prompt for the password
        diegod registry login docker.io -u alice
        # Read an access token from a file
        diegod registry login ghcr.io -u shop-ci < token.txt
    """
    password = _password(host, user)
    async with session.client() as client:
        made = await client.registries.login(host, user, password, "diegod registry login")
    session.say(
        f"stored the login of {made.user} for {made.host}. It is not verified until the next "
        "image pull"
    )
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _view(session.clock.wall()), made)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session) -> None:
    """List registry logins.

    Passwords are never shown.
    """
    async with session.client() as client:
        logins = await client.registries.list()
    print_rows(session, _view(session.clock.wall()), logins)


@verb(app, "logout")
async def logout(session: Session, host: HostArgument) -> None:
    """Remove the credentials for a registry.

    Images that were already pulled stay on the cells, and their containers keep running.
    """
    async with session.client() as client:
        await client.registries.logout(host, "diegod registry logout")
    session.say(f"removed the login for {host}")


def _password(host: str, user: str) -> str:
    """Read the password. It is never an argument, because every local user can read those."""
    if sys.stdin.isatty():
        asked: str = typer.prompt(f"Password for {user} at {host}", hide_input=True, err=True)
        return asked
    return plain_text(sys.stdin.buffer.read()).rstrip("\n")
