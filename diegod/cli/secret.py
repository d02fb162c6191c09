"""`diegod secret …`: manages the passwords, keys and certificates that containers can use."""

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import DomainOption, WorkDomainOption, command_group, verb
from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.deploy.secret_values import set_secret
from diegod.models.databases.names import PREFIX
from diegod.models.errors import DomainError, Reason
from diegod.models.limits import SECRET_BYTES_MAX
from diegod.specs.json_form import json_form
from diegod.v1.secret_pb2 import Secret
from diegod.views.records import since
from diegod.views.tables import Column, RecordView
from diegod.world.text_files import TextError, bounded, is_blank, read_bytes

app = command_group(
    """Manage secrets: passwords, keys and certificates.

    A secret is available only to tasks and LRPs in the same domain. No command prints a secret's
    values.
    """
)

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Secret name.")]


def _view(now: float) -> RecordView[Secret]:
    return RecordView(
        columns=[
            Column("SECRET", lambda secret: secret.name),
            Column("DOMAIN", lambda secret: secret.domain),
            Column("VERSION", lambda secret: str(secret.version)),
            Column("KEYS", lambda secret: ", ".join(secret.keys)),
            Column("SINCE", lambda secret: since(secret.since, now)),
            Column("BY", lambda secret: secret.by, wide=True),
        ],
        name=lambda secret: secret.name,
        form=json_form,
        nothing="no secrets",
    )


def _history_view(now: float) -> RecordView[Secret]:
    return RecordView(
        columns=[
            Column("VERSION", lambda secret: str(secret.version)),
            Column("CHANGED", lambda secret: ", ".join(secret.changed_keys)),
            Column("KEYS", lambda secret: ", ".join(secret.keys), wide=True),
            Column("SINCE", lambda secret: since(secret.since, now)),
            Column("BY", lambda secret: secret.by),
        ],
        name=lambda secret: str(secret.version),
        form=json_form,
    )


@verb(app, "set")
async def set_(
    session: Session,
    name: NameArgument,
    value: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="KEY=@FILE|-",
            help="KEY=@FILE reads a value from a file, and KEY=- reads it from standard input.",
        ),
    ] = None,
    unset: Annotated[
        list[str] | None,
        typer.Option("--unset", metavar="KEY", help="Remove this key (repeatable)."),
    ] = None,
    domain: WorkDomainOption = None,
) -> None:
    """Create a secret, or update its values.

    Each change creates a new version. Values are stored byte for byte, and keys that you omit are
    unchanged. On a terminal, KEY=- prompts for the value. Running containers keep their old values,
    unless their LRP sets on_change for the secret. The command names the others.

    Examples:
        # Read the value from a file
        diegod secret set shop-db password=@password.txt
        # Prompt for the value, for a secret in the domain shop
        diegod secret set shop-db password=- -d shop
        # Remove one key
        diegod secret set shop-db --unset url
    """
    values = _values(name, value or [])
    for key in values:
        if is_blank(values[key]):
            session.say(f"warning: the value of {key} is empty. Check its file or pipe")
    async with session.client() as client:
        secret = await set_secret(
            session, client, name, values, domain=session.domain(domain), removed_keys=unset or []
        )
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _view(session.clock.wall()), secret)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session, domain: DomainOption = None) -> None:
    """List secrets with their keys and versions."""
    async with session.client() as client:
        secrets = await client.secrets.list(domain=session.domain(domain))
    print_rows(session, _view(session.clock.wall()), secrets)


@verb(app, "show")
async def show(session: Session, name: NameArgument, domain: WorkDomainOption = None) -> None:
    """Show a secret's keys and versions, but not its values."""
    now = session.clock.wall()
    async with session.client() as client:
        latest, *earlier = await client.secrets.versions(name, domain=session.domain(domain))
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _view(now), latest)
        return
    print_fields(
        [
            ("secret", latest.name),
            ("domain", latest.domain),
            ("version", str(latest.version)),
            ("keys", ", ".join(latest.keys)),
            ("since", since(latest.since, now)),
            ("by", latest.by),
            ("earlier versions", ", ".join(str(each.version) for each in earlier)),
        ]
    )


@verb(app, "history")
async def history(session: Session, name: NameArgument, domain: WorkDomainOption = None) -> None:
    """List the retained versions of a secret.

    Shows which keys changed in each version, when, and by whom.
    """
    async with session.client() as client:
        versions = await client.secrets.versions(name, domain=session.domain(domain))
    print_rows(session, _history_view(session.clock.wall()), versions)


@verb(app, "rm")
async def rm(
    session: Session,
    name: NameArgument,
    domain: WorkDomainOption = None,
    yes: YesOption = False,
) -> int:
    """Delete a secret and all its versions.

    A secret that is still in use cannot be deleted. Use `db rm` for the secret of a database.
    """
    if name.startswith(PREFIX):
        await _reject_database(session, name, session.domain(domain))
    if not is_agreed(f"Permanently delete secret {name} and all its versions?", yes=yes):
        session.say("nothing was removed")
        return FAILED
    async with session.client() as client:
        await client.secrets.remove(name, domain=session.domain(domain), cause="diegod secret rm")
    session.say(f"secret {name} removed")
    return 0


async def _reject_database(session: Session, name: str, domain: str) -> None:
    """Protect the key of an archive. The BBS does that only while the database has its volume."""
    from diegod.models.databases.names import short_command
    from diegod.models.databases.records import data_format_of, name_in
    from diegod.v1.database_pb2 import Database

    async with session.client() as client:
        versions = await client.secrets.versions(name, domain=domain)
    for secret in (x for x in versions[:1] if data_format_of(x) and REPOSITORY_KEY in x.keys):
        database = Database(name=name_in(secret), domain=secret.domain)
        why = f"secret {name} has the encryption key of the archive of database {database.name}"
        fix = short_command(database, "db rm", "--delete-data")
        raise DomainError(Reason.RESOURCE_CONFLICT, f"{why}. To delete both: {fix}")


def _values(name: str, given: Sequence[str]) -> dict[str, bytes]:
    """Read the values from files and standard input. No error message includes a value."""
    problems = [*_problems(given)]
    values: dict[str, bytes] = {}
    for each in given if not problems else ():
        key, _, source = each.partition("=")
        try:
            if source == "-":
                values[key] = _from_input(f"{name}/{key}")
            else:
                values[key] = read_bytes(Path(source[1:]).expanduser(), SECRET_BYTES_MAX)
        except TextError as error:
            problems.append(f"{key}: {error.message}")
        except OSError as error:
            problems.append(f"{key}: {source[1:]}: {(error.strerror or str(error)).lower()}")
    if problems:
        raise CliError("nothing was stored", USAGE, problems)
    return values


def _problems(given: Sequence[str]) -> Iterator[str]:
    keys: set[str] = set()
    for number, each in enumerate(given, 1):
        key, equals, source = each.partition("=")
        if not key or not equals:
            yield f"argument {number} must have the form KEY=@FILE or KEY=-"
        elif source != "-" and (not source.startswith("@") or source == "@"):
            yield (
                f"{key}: values are not accepted on the command line, where every local user "
                f"can read them. Use {key}=@FILE, or {key}=- for standard input"
            )
        if equals and key in keys:
            yield f"{key} is specified more than once"
        keys.add(key)
    if sum(each.endswith("=-") for each in given) > 1 and not sys.stdin.isatty():
        yield "only one value can be read from standard input: use KEY=- only once"


def _from_input(what: str) -> bytes:
    if sys.stdin.isatty():
        asked: str = typer.prompt(f"Value for {what}", hide_input=True, err=True)
        return asked.encode()
    return bounded(sys.stdin.buffer.read(SECRET_BYTES_MAX + 1), SECRET_BYTES_MAX)
