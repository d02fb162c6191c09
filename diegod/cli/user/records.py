"""`diegod user add, ls, rm`: manages users and their roles (access control)."""

from enum import StrEnum
from typing import Annotated

import typer

from diegod.cli.terminal.render import print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.user.group import app
from diegod.specs.json_form import json_form
from diegod.v1.user_pb2 import User
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

NameArgument = Annotated[
    str, typer.Argument(metavar="NAME", help="User name, as it appears in the user's certificate.")
]


class RoleName(StrEnum):
    READER = "reader"
    OPERATOR = "operator"
    ADMIN = "admin"


def _sign_ins(user: User) -> str:
    groups = (f"group {each}" for each in user.groups)
    return ", ".join([*user.emails, *groups, *(f"subject {each}" for each in user.subjects)])


def _view(now: float) -> RecordView[User]:
    return RecordView(
        columns=[
            Column("USER", lambda user: user.name),
            Column("ROLE", lambda user: User.Role.Name(user.role).lower()),
            Column("DOMAINS", lambda user: ", ".join(user.domains) or "all"),
            Column(
                "SIGN-IN", _sign_ins, needed_by=lambda u: bool(_sign_ins(u)), only_if_needed=True
            ),
            Column("SINCE", lambda user: since(user.since, now)),
            Column("BY", lambda user: user.by, wide=True),
        ],
        name=lambda user: user.name,
        form=json_form,
        nothing="no users: every user certificate has full access",
    )


@verb(app, "add")
async def add(
    session: Session,
    name: NameArgument,
    role: Annotated[
        RoleName, typer.Option("--role", help="The user's role, which sets their permissions.")
    ],
    domains: Annotated[
        list[str] | None,
        typer.Option(
            "-d",
            "--domain",
            metavar="DOMAIN",
            help="Restrict the user to this domain (repeatable; default: all domains).",
        ),
    ] = None,
    emails: Annotated[
        list[str] | None,
        typer.Option(
            "--email",
            metavar="ADDRESS",
            help="Let this verified address sign in as the user with OpenID Connect (repeatable).",
        ),
    ] = None,
    groups: Annotated[
        list[str] | None,
        typer.Option(
            "--group",
            metavar="GROUP",
            help="Let all members of this group of the provider sign in as the user (repeatable).",
        ),
    ] = None,
    subjects: Annotated[
        list[str] | None,
        typer.Option(
            "--subject",
            metavar="ID",
            help="Let the provider's account with this ID (the claim sub) sign in as the user "
            "(repeatable). A rejected sign-in shows the ID.",
        ),
    ] = None,
) -> None:
    """Add a user, or replace a user's role, domains and sign-ins.

    A reader has read-only access. An operator can also run and change tasks and LRPs. An admin can
    also change the cluster.

    Adding the first user also makes you an admin. After that, users who have not been added are
    denied.

    Examples:
        # Restrict alice to the domain shop, then issue her certificate
        diegod user add alice --role operator --domain shop
        diegod ca issue user alice
        # Give bob read-only access to all domains
        diegod user add bob --role reader
        # Let a group of your identity provider sign in to the dashboard
        diegod user add shop-team --role operator --domain shop --group shop-developers
    """
    async with session.client() as client:
        reply = await client.users.set(
            name,
            role,
            domains or [],
            "diegod user add",
            emails=emails or (),
            groups=groups or (),
            subjects=subjects or (),
        )
    where = f" in {', '.join(reply.user.domains)}" if reply.user.domains else ""
    session.say(f"{name} now has the role {User.Role.Name(reply.user.role).lower()}{where}")
    if sign_ins := _sign_ins(reply.user):
        session.say(f"{sign_ins} can sign in as {name}")
    if reply.unmapped:
        session.say(f"removed and signed out: {', '.join(reply.unmapped)}")
    if reply.caller_became_admin:
        session.say("you are now an admin. Other users are denied access until you add them")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _view(session.clock.wall()), reply.user)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session) -> None:
    """List users with their roles and domains."""
    async with session.client() as client:
        users = await client.users.list()
    print_rows(session, _view(session.clock.wall()), users)


@verb(app, "rm")
async def rm(session: Session, name: NameArgument) -> None:
    """Remove a user and revoke their access.

    The user is denied even with a valid certificate, and their credentials are revoked
    permanently, which signs them out. Their tasks and LRPs keep running.
    """
    async with session.client() as client:
        await client.users.remove(name, "diegod user rm")
    session.say(f"user {name} removed. Their open streams will be closed within 15 seconds")
