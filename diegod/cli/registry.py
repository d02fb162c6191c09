"""`diegod registry …`: who this cluster is to registries of images."""

import sys
from typing import Annotated

import typer

from diegod.cli.record.views import since
from diegod.cli.terminal.render import Column, RecordView, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.specs.json_form import json_form
from diegod.v1.registry_pb2 import RegistryLogin
from diegod.world.text_files import plain_text

app = command_group(
    """Registries of images: who this cluster is to them when cells fetch from there."""
)

HostArgument = Annotated[str, typer.Argument(metavar="HOST")]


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
    user: Annotated[str, typer.Option("-u", "--user", "--username", metavar="USER")],
    password_stdin: Annotated[
        bool, typer.Option("--password-stdin", help="As in Docker; it is so without, too.")
    ] = False,
) -> None:
    """Say who this cluster is to a registry: HOST[:PORT], docker.io for Docker's.

    The password, or a token, is read from standard input, or asked for on a terminal.
    """
    password = _password(host, user)
    async with session.client() as client:
        made = await client.registries.login(host, user, password, "diegod registry login")
    session.say(
        f"from now on cells are {made.user} to {made.host}; the next pull shows if it agrees"
    )
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _view(session.clock.wall()), made)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session) -> None:
    """List the registries that this cluster is somebody to. Passwords are never shown."""
    async with session.client() as client:
        logins = await client.registries.list()
    print_rows(session, _view(session.clock.wall()), logins)


@verb(app, "logout")
async def logout(session: Session, host: HostArgument) -> None:
    """Forget a login. What was fetched with it stays on the cells, and runs."""
    async with session.client() as client:
        await client.registries.logout(host, "diegod registry logout")
    session.say(f"cells are nobody to {host} from now on")


def _password(host: str, user: str) -> str:
    """Never an argument: everybody on the machine can read those."""
    if sys.stdin.isatty():
        asked: str = typer.prompt(f"Password of {user} at {host}", hide_input=True, err=True)
        return asked
    return plain_text(sys.stdin.buffer.read()).rstrip("\n")
