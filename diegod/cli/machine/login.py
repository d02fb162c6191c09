"""`diegod login`: signs in through the cluster's dashboard, and saves a short-lived context."""

import asyncio
import re
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from threading import Thread
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.browser import show_link
from diegod.cli.terminal.errors import REFUSED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.config import rules
from diegod.config.contexts import (
    ClusterContext,
    Contexts,
    TlsFiles,
    chown_to_sudo_user,
    contexts_file,
    read_contexts,
    write_contexts,
)
from diegod.config.user_files import replace_file, sudo_user
from diegod.models.errors import DomainError
from diegod.models.network.host_names import ascii_hostname, hostname_problems

if TYPE_CHECKING:
    from diegod.client.sign_in import SignedIn

app = single()

_ADDRESS = re.compile(r"(?:https://)?([^/:#]+)(:[0-9]{1,5})?(?:/(?:#/sign-in/(\w+)|#.*)?)?", re.I)
#: In the directory of a context that this command has created.
_ORIGIN_FILE = "dashboard"


@verb(app, "login")
def login(
    session: Session,
    url: Annotated[
        str,
        typer.Argument(
            metavar="[URL]",
            help="Address of the dashboard, or a link of `diegod user link` (default: the address "
            "of the current context's last login).",
        ),
    ] = "",
    address: Annotated[
        list[str] | None,
        typer.Option(
            "--address",
            metavar="HOST:PORT",
            help="Address at which this machine reaches a BBS member (repeatable; default: those "
            "of the last login, or else the members' own addresses).",
        ),
    ] = None,
) -> None:
    """Sign in through the dashboard, and save a context.

    The context is valid for 12 hours, and becomes the current one. It has the name of the
    dashboard's host, or that of --context. Commands then connect to the BBS members directly.

    Examples:
        # Sign in with your team's identity provider
        diegod login dashboard.example.com
        # Sign in again on the next day
        diegod login
    """
    from diegod.client.sign_in import provider_proof, sign_in

    try:
        addresses = rules.list_of(rules.address)(address or [])
    except ValueError as error:
        raise CliError(f"--address: {error}", USAGE) from None
    known = read_contexts(contexts_file(session.environ))
    last_name = session.context or session.environ.get("DIEGOD_CONTEXT") or known.current
    host, origin, link = _parse(url or _last_origin(session, known, last_name))
    name = (session.context or host) if url else last_name
    if name in known.contexts and not _origin_of(session, known, name):
        raise CliError(f'context "{name}" has a certificate. Choose a name with --context', REFUSED)
    if not addresses and _origin_of(session, known, name) == origin:
        addresses = known.contexts[name].addresses
    proof = {"link": link} if link else provider_proof(origin, lambda *each: _show(session, *each))
    _save(session, name, origin, sign_in(origin, proof), addresses)
    asyncio.run(_check_connection(replace(session, context=name)))


def _parse(url: str) -> tuple[str, str, str]:
    """Return the host name, the origin and the link's token. An error never shows the token."""
    found = _ADDRESS.fullmatch(url.strip())
    host = ascii_hostname(found[1]) if found else ""
    if not found or [*hostname_problems("", host)]:
        raise CliError("URL must be an HTTPS address, like https://dashboard.example.com", USAGE)
    port = "" if found[2] in (None, ":443") else found[2]
    return host, f"https://{host}{port}", found[3] or ""


def _directory(session: Session, name: str) -> Path:
    """Return a login's directory. The context name is hashed, as it can have any character."""
    return contexts_file(session.environ).parent / "logins" / sha256(name.encode()).hexdigest()[:16]


def _origin_of(session: Session, known: Contexts, name: str) -> str:
    """Return "" unless this command has created the context."""
    directory = _directory(session, name)
    if name in known.contexts and known.contexts[name].tls == TlsFiles.of_user(directory):
        with suppress(OSError, ValueError):
            return (directory / _ORIGIN_FILE).read_text().strip()
    return ""


def _last_origin(session: Session, known: Contexts, name: str) -> str:
    if origin := _origin_of(session, known, name):
        return origin
    raise CliError("specify the dashboard's address: diegod login dashboard.example.com", USAGE)


def _show(session: Session, url: str, accept: Callable[[str], None]) -> None:
    session.say(
        "Sign in at this address. If your browser is on another machine, it ends at a page that "
        "does not load: paste that page's address here."
    )
    show_link(url, session.environ, is_opened=True)
    Thread(target=_read_pasted, args=(accept,), daemon=True).start()


def _read_pasted(accept: Callable[[str], None]) -> None:
    """Read pasted input unbuffered: Python aborts at exit if a thread holds stdin's lock."""
    with suppress(OSError, ValueError), open(sys.stdin.fileno(), "rb", 0, closefd=False) as pasted:
        for line in pasted:
            accept(line.decode(errors="replace"))


def _save(
    session: Session, name: str, origin: str, signed: "SignedIn", addresses: tuple[str, ...]
) -> None:
    from diegod.client.connect import identity_of
    from diegod.security.certificate import utc_text

    directory, environ = _directory(session, name), session.environ
    tls = TlsFiles.of_user(directory)
    contents = {tls.ca_cert: signed.authority, tls.client_cert: signed.certificate}
    contents |= {tls.client_key: signed.key, directory / _ORIGIN_FILE: origin}
    try:
        for path, content in contents.items():
            replace_file(path, content, sudo_user(environ))
        chown_to_sudo_user([directory.parent.parent], environ)
    except OSError as error:
        why = (error.strerror or str(error)).lower()
        raise CliError(f"cannot write {directory} ({why}). Set XDG_CONFIG_HOME") from None
    who = identity_of(tls, session.clock.wall())
    domain = signed.domains[0] if len(signed.domains) == 1 else ""
    context = ClusterContext(addresses or signed.addresses, tls, who.principal.cluster, domain)
    known = read_contexts(contexts_file(environ))
    write_contexts(known.with_context(name, context, current=True), environ)
    session.say(
        f'signed in as {who.principal.id} until {utc_text(who.not_after_s)}. Context "{name}" is '
        f"current. To sign out: diegod user revoke {who.principal.credential_id}"
    )


async def _check_connection(session: Session) -> None:
    try:
        async with session.client() as client:
            await client.machines.endpoints()
    except (CliError, DomainError) as error:
        session.say(
            f"warning: {error.message.rstrip('.')}. Commands need TCP port 8889 of a member. For "
            "another address, such as an SSH tunnel, run diegod login --address HOST:PORT"
        )
