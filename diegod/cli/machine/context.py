"""`diegod context …`: manages the saved clusters and credentials that commands connect with."""

import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.config import rules
from diegod.config.contexts import (
    ClusterContext,
    Contexts,
    TlsFiles,
    contexts_file,
    no_cluster,
    read_contexts,
    write_contexts,
)
from diegod.config.credentials_variable import VARIABLE, InlineTls
from diegod.models.errors import DomainError
from diegod.views.tables import Column, RecordView

app = command_group("""Manage contexts: saved cluster addresses and credentials.

    Commands connect to the cluster of the current context.
    """)

_LEARN_S = 2.0

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Context name.")]


def _read() -> Contexts:
    return read_contexts(contexts_file(os.environ))


def _form(name: str, context: ClusterContext, current: bool) -> dict[str, object]:
    return {
        "name": name,
        "current": current,
        "addresses": list(context.addresses),
        "cluster": context.cluster,
        "domain": context.domain,
        "ca_cert": str(context.tls.ca_cert),
        "client_cert": str(context.tls.client_cert),
        "client_key": str(context.tls.client_key),
        **({"ssh": list(context.ssh)} if context.ssh else {}),
    }


_VIEW: RecordView[dict[str, object]] = RecordView(
    columns=[
        Column("CONTEXT", lambda row: str(row["name"])),
        Column("CURRENT", lambda row: "*" if row["current"] else ""),
        Column("CLUSTER", lambda row: str(row["cluster"])),
        Column("ADDRESSES", lambda row: _addresses(row)),
        Column("DOMAIN", lambda row: str(row["domain"]), wide=True),
        Column("CERTIFICATE", lambda row: str(row["client_cert"]), wide=True),
    ],
    name=lambda row: str(row["name"]),
    form=lambda row: row,
    nothing="no contexts. Start a local cluster with diegod dev, or add a context with diegod "
    "context add",
)


def _addresses(row: dict[str, object]) -> str:
    return _joined(row["addresses"]) + (" (through SSH)" if "ssh" in row else "")


def _joined(value: object) -> str:
    return " ".join(value) if isinstance(value, list) else ""


@verb(app, "ls", aliases=["list"])
def ls(session: Session) -> None:
    """List contexts."""
    known = _read()
    rows = [
        _form(name, known.contexts[name], name == known.current) for name in sorted(known.contexts)
    ]
    print_rows(session, _VIEW, rows)


@verb(app, "use")
def use(session: Session, name: NameArgument) -> None:
    """Set the current context."""
    write_contexts(_read().using(name), os.environ)
    session.say(f'context "{name}" is current')
    if VARIABLE in session.environ:
        session.say(f"warning: {VARIABLE} is set, and overrides the current context")


@verb(app, "show")
def show(
    session: Session,
    name: Annotated[
        str, typer.Argument(metavar="[NAME]", help="Context name (default: the current context).")
    ] = "",
) -> None:
    """Show the details of a context.

    If DIEGOD_CREDENTIALS is set, the default is to show its contents, without the key.
    """
    is_credential = session.uses_credentials and not name
    form = _credential_form(session) if is_credential else _context_form(session, name)
    if session.output in (Output.TABLE, Output.WIDE):
        print_fields((key, _joined(v) or str(v)) for key, v in form.items())
    else:
        print_row(session, _VIEW, form)


def _context_form(session: Session, name: str) -> dict[str, object]:
    known = _read()
    wanted = name or session.context or os.environ.get("DIEGOD_CONTEXT", "") or known.current
    if not wanted:
        raise no_cluster(session.environ)
    return _form(wanted, known.named(wanted), wanted == known.current)


def _credential_form(session: Session) -> dict[str, object]:
    from diegod.security.certificate import utc_text
    from diegod.security.credential_identity import load_credential

    target = session.target
    assert isinstance(target.tls, InlineTls)
    identity = load_credential(target.tls.parts, session.clock.wall())
    return {
        "name": VARIABLE,
        "addresses": list(target.addresses),
        "cluster": identity.principal.cluster,
        "domain": target.domain,
        "user": identity.principal.id,
        "credential_id": identity.principal.credential_id,
        "expires": utc_text(identity.not_after_s),
    }


@verb(app, "add")
async def add(
    session: Session,
    name: NameArgument,
    address: Annotated[
        list[str],
        typer.Option(
            "--address", metavar="HOST:PORT", help="Address of a BBS member (repeatable)."
        ),
    ],
    cert: Annotated[
        Path | None,
        typer.Option(
            "--cert", metavar="DIR", help="Directory that contains ca.crt, user.crt and user.key."
        ),
    ] = None,
    cacert: Annotated[
        Path | None,
        typer.Option(
            "--cacert",
            metavar="FILE",
            help="CA certificate (default: ca.crt in the --cert directory).",
        ),
    ] = None,
    client_cert: Annotated[
        Path | None,
        typer.Option(
            "--client-cert",
            metavar="FILE",
            help="Client certificate (default: user.crt in the --cert directory).",
        ),
    ] = None,
    client_key: Annotated[
        Path | None,
        typer.Option(
            "--client-key",
            metavar="FILE",
            help="Client key (default: user.key in the --cert directory).",
        ),
    ] = None,
    domain: Annotated[
        str, typer.Option("-d", "--domain", help="Default domain for commands in this context.")
    ] = "",
    use_it: Annotated[bool, typer.Option("--use", help="Set it as the current context.")] = False,
) -> None:
    """Add or replace a context.

    The first context that you add becomes the current context. One address is enough: the
    other members are learned automatically.

    Examples:
        diegod context add prod --address 10.0.0.1:8889 --cert alice --use
    """
    from diegod.client.connect import identity_of

    try:
        addresses = rules.list_of(rules.address)(address)
    except ValueError as error:
        raise CliError(f"--address: {error}", USAGE) from None
    tls = _tls(cert, cacert, client_cert, client_key)
    who = identity_of(tls, session.clock.wall())
    context = ClusterContext(addresses, tls, cluster=who.principal.cluster, domain=domain)
    known = _read().with_context(name, context, current=use_it)
    write_contexts(known, os.environ)
    state = (
        "is current"
        if known.current == name
        else f"was added. To switch to it: diegod context use {name}"
    )
    session.say(f'context "{name}" ({who.principal} of cluster {context.cluster}) {state}')
    await _learn_members(replace(session, context=name, timeout_s=_LEARN_S))


async def _learn_members(session: Session) -> None:
    """Fill the member cache with one call. If the cluster is unreachable, a later command does."""
    async with session.client() as client:
        with suppress(DomainError):
            await client.machines.endpoints()


def _tls(
    directory: Path | None, ca: Path | None, certificate: Path | None, key: Path | None
) -> TlsFiles:
    """Return absolute paths of the TLS files. A file option overrides the directory's file."""
    own = TlsFiles.of_user(directory) if directory else TlsFiles(Path(), Path(), Path())
    files = [ca or own.ca_cert, certificate or own.client_cert, key or own.client_key]
    if Path() in files:
        raise CliError(
            "no client certificate specified. Use --cert DIR, or --cacert, --client-cert and "
            "--client-key",
            USAGE,
        )
    return TlsFiles(*(file.expanduser().absolute() for file in files))


@verb(app, "refresh")
async def refresh(session: Session) -> None:
    """Update the context with the current BBS member addresses.

    Commands learn the members automatically. This also writes them to the contexts file, and
    removes former members from it. The address of a tunnel or a load balancer is retained.
    """
    from diegod.client.discovery import is_tunnel

    session.require_tls_files()
    name = session.target.context
    if not name:
        raise CliError(
            "there is no context to refresh, because DIEGOD_ADDR selects the cluster. Specify "
            "one with --context NAME"
        )
    async with session.client() as client:
        members = client.connection.member_addresses(await client.machines.addresses())
    proxies = {client.connection.responding()} - {"", *members}
    known = _read()
    addresses = [each for each in known.named(name).addresses if is_tunnel(each, members)] or [
        *proxies,
        *members,
    ]
    context = replace(known.named(name), addresses=tuple(addresses))
    write_contexts(known.with_context(name, context, current=False), os.environ)
    session.say(f'context "{name}" now has the addresses {", ".join(addresses)}')


@verb(app, "renew")
async def renew(session: Session) -> None:
    """Renew your user certificate.

    Run this before the certificate expires. The new certificate replaces the old one.
    """
    from diegod.client.connect import identity_of
    from diegod.security.certificate import utc_text
    from diegod.security.credentials import replace_identity

    own = identity_of(session.require_tls_files(), session.clock.wall())
    async with session.client() as client:
        key, certificate, authority = await client.machines.issue_certificate(own.principal.id)
    replace_identity(own.folder, certificate, key, authority)
    latest = identity_of(session.require_tls_files(), session.clock.wall())
    session.say(f"renewed your certificate. It is valid until {utc_text(latest.not_after_s)}")


@verb(app, "rm")
def rm(session: Session, name: NameArgument) -> None:
    """Remove a context.

    Its certificate files are not deleted.
    """
    write_contexts(_read().without(name), os.environ)
    session.say(f'context "{name}" removed')
