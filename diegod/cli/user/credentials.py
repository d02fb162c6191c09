"""`diegod user credentials, link, revoke`: manages the credentials of pipelines and sign-ins."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.user.group import app
from diegod.config.contexts import TlsFiles
from diegod.models import limits
from diegod.models.hints.units import number_for
from diegod.specs.json_form import json_form
from diegod.v1.user_pb2 import Credential, User
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.client.credentials import NewCredential

_DEFAULT_TTL = "90d"
_TTL_RANGE = f"from 1m to {limits.CREDENTIAL_TTL_S_MAX // 86_400}d"


@verb(app, "credentials")
async def credentials(
    session: Session,
    name: Annotated[
        str, typer.Argument(metavar="[NAME]", help="User name. Optional only with --list.")
    ] = "",
    ttl: Annotated[
        str | None,
        typer.Option(
            "--ttl",
            metavar="DURATION",
            help=f"Time until the credential expires, {_TTL_RANGE} (default: {_DEFAULT_TTL}).",
        ),
    ] = None,
    description: Annotated[
        str,
        typer.Option(
            "--description", metavar="TEXT", help="Where the credential is used. --list shows it."
        ),
    ] = "",
    domain: Annotated[
        str | None,
        typer.Option(
            "-d",
            "--domain",
            metavar="DOMAIN",
            help="Default domain of the pipeline's commands. It does not restrict access "
            "(default: the user's domain, if there is exactly one).",
        ),
    ] = None,
    addresses: Annotated[
        list[str] | None,
        typer.Option(
            "--address",
            metavar="HOST:PORT",
            help="Address at which the pipeline reaches a BBS member (repeatable; default: the "
            "addresses of your context and of all members).",
        ),
    ] = None,
    ca_dir: Annotated[
        Path | None,
        typer.Option(
            "--ca-dir",
            metavar="DIR",
            help="Directory of an offline CA to sign with (default: the cluster signs).",
        ),
    ] = None,
    list_them: Annotated[
        bool,
        typer.Option(
            "--list", help="List credentials instead. A table also shows user certificates."
        ),
    ] = False,
) -> None:
    """Create or list credentials for CI pipelines.

    Prints one value for the environment variable DIEGOD_CREDENTIALS, which is all that a client
    needs to connect. It has the user's current role and domains. The value is shown only once.
    Protect it like a password.

    Examples:
        diegod user add ci --role operator --domain shop
        diegod user credentials ci --ttl 90d --description "GitHub Actions"
        diegod user credentials --list
    """
    if list_them:
        if ttl or description or domain or addresses or ca_dir:
            raise CliError("--list cannot be combined with the options of a new credential", USAGE)
        # A script that revokes each listed credential must not revoke certificates.
        is_table = session.output in (Output.TABLE, Output.WIDE)
        async with session.client() as client:
            records = await client.credentials.list(name, with_certificates=is_table)
        print_rows(session, _view(session), records)
        return
    if not name:
        raise CliError("specify a user name to create a credential, or use --list", USAGE)
    ttl_s = _parse_ttl(_DEFAULT_TTL if ttl is None else ttl)
    async with session.client() as client:
        created = await client.credentials.create(
            name,
            ttl_s=ttl_s,
            domain=domain,
            addresses=addresses or (),
            description=description,
            ca_dir=ca_dir or _dev_ca_dir(session),
            cause=f"diegod user credentials {name}",
        )
    _print_value(session, created)
    _print_notes(session, created)


@verb(app, "link")
async def link(
    session: Session,
    name: Annotated[
        str, typer.Argument(metavar="[NAME]", help="User name (default: your own).")
    ] = "",
) -> None:
    """Print a one-time link that signs a user in.

    The link works once, within 15 minutes: in a browser for the cluster's dashboard, or as the
    argument of `diegod login`. Only an admin can create a link for another user.

    Examples:
        diegod user link
        # Let alice sign in without a certificate or an identity provider
        diegod user link alice
    """
    from diegod.cli.record.dashboard_address import dashboard_url

    async with session.client() as client:
        url, name = await dashboard_url(session, client), name or client.connection.user
        token = await client.credentials.create_link(name, "diegod user link")
    print(f"{url}/#/sign-in/{token}", flush=True)
    session.say(f"this link signs in as {name} once, within {limits.SIGN_IN_LINK_S // 60} minutes")


@verb(app, "revoke")
async def revoke(
    session: Session,
    credential_id: Annotated[
        str,
        typer.Argument(metavar="[ID]", help="ID, as shown by diegod user credentials --list."),
    ] = "",
    user: Annotated[
        str,
        typer.Option(
            "--user",
            metavar="NAME",
            help="Revoke all certificates and credentials of this user, including unlisted "
            "certificates. Only the certificate that you are using remains valid.",
        ),
    ] = "",
) -> None:
    """Revoke a credential or certificate permanently.

    After a computer was lost, use --user, because its certificate can have requested others.

    Examples:
        diegod user revoke 5d41402abc4b2a76
        diegod user revoke --user alice
    """
    from diegod.security.identity import CERTIFICATE_ID, CREDENTIAL_ID

    if bool(credential_id) == bool(user):
        raise CliError("specify either an ID or --user NAME", USAGE)
    if user:
        await _revoke_all(session, user)
        return
    # The argument may be the secret value, so it is not printed or sent.
    if not (CREDENTIAL_ID.fullmatch(credential_id) or CERTIFICATE_ID.fullmatch(credential_id)):
        message = "this is not a credential ID. List the IDs with: diegod user credentials --list"
        raise CliError(message, USAGE)
    async with session.client() as client:
        record = await client.credentials.revoke(credential_id, "diegod user revoke")
    noun = "credential" if record.kind == Credential.CREDENTIAL else "certificate"
    session.say(
        f"{noun} {credential_id} of user {record.user} revoked. Its open streams will be "
        "closed within 15 seconds"
    )
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _view(session), record)


async def _revoke_all(session: Session, user: str) -> None:
    async with session.client() as client:
        await client.credentials.revoke_all(user, "diegod user revoke")
        listed = await client.credentials.list(with_certificates=True)
        has_users = bool(await client.users.list())
    records = [each for each in listed if each.user == user]
    others = sorted({each.user for each in listed if each.state == Credential.VALID} - {user})
    exception = ", except yours" if any(each.is_current for each in records) else ""
    session.say(f"revoked all certificates and credentials of {user}{exception}")
    if all(each.kind == Credential.UNLISTED_CERTIFICATES for each in records):
        session.say(f"warning: the cluster has not seen a certificate of {user}. Check the name")
    if others and not has_users:
        session.say(f"the certificates of {', '.join(others)} still have full access")
    print_rows(session, _view(session), records)


def _parse_ttl(text: str) -> int:
    ttl_s = number_for("ttl_s", text) or 0
    if not limits.CREDENTIAL_TTL_S_MIN <= ttl_s <= limits.CREDENTIAL_TTL_S_MAX:
        raise CliError(f'--ttl: "{text}" is not a duration {_TTL_RANGE}, such as 12h or 90d', USAGE)
    return ttl_s


def _dev_ca_dir(session: Session) -> Path | None:
    """Return a dev cluster's CA directory. Such a cluster does not store its CA in the BBS."""
    from diegod.dev import layout

    tls = session.target.tls
    return layout.ca_dir_of_client(tls.ca_cert.parent) if isinstance(tls, TlsFiles) else None


def _print_value(session: Session, created: "NewCredential") -> None:
    if session.output in (Output.JSON, Output.YAML):
        view: RecordView[dict[str, object]] = RecordView([], lambda row: "", lambda row: row)
        print_row(session, view, {**json_form(created.record), "value": created.value})
    else:
        print(created.value, flush=True)


def _print_notes(session: Session, created: "NewCredential") -> None:
    from diegod.security.hosts import is_loopback, split_address

    record, user = created.record, created.user
    role, domains = User.Role.Name(user.role).lower(), ", ".join(user.domains) or "all domains"
    session.say(
        f"created credential {record.credential_id} for {user.name} ({role} in {domains}), valid "
        f"until {_expiry(record)}"
    )
    session.say("store the value as the secret variable DIEGOD_CREDENTIALS. It is not shown again")
    if user.role == User.ADMIN:
        session.say("warning: an admin has root access to every cell. Prefer an operator for CI")
    if user.domains and not created.domain:
        session.say("the value has no default domain, so the pipeline must use -d or DIEGOD_DOMAIN")
    session.note_direct_access("the pipeline")
    if all(is_loopback(split_address(each)[0]) for each in created.addresses):
        session.say("the value has only loopback addresses, so it works only on this machine")


def _expiry(credential: Credential) -> str:
    return credential.expires_at.ToJsonString()[:16] + "Z" if credential.expires_at.seconds else ""


def _description(record: Credential) -> str:
    issued = record.since.ToJsonString()[:16] + "Z"
    if record.kind == Credential.CERTIFICATE:
        return f"certificate, issued {issued}{' (current)' if record.is_current else ''}"
    if record.kind == Credential.UNLISTED_CERTIFICATES:
        return f"unlisted certificates, issued until {issued}"
    return record.description


def _view(session: Session) -> RecordView[Credential]:
    now = session.clock.wall()
    return RecordView(
        columns=[
            Column("CREDENTIAL", lambda row: row.credential_id),
            Column("USER", lambda row: row.user),
            Column("STATE", lambda row: Credential.State.Name(row.state).lower()),
            Column("EXPIRES", _expiry),
            Column("DESCRIPTION", _description),
            Column("SINCE", lambda row: since(row.since, now), wide=True),
            Column("BY", lambda row: row.by, wide=True),
            Column("REVOKED BY", lambda row: row.revoked_by, wide=True),
        ],
        name=lambda row: row.credential_id,
        form=json_form,
        nothing="no credentials. Create one with: diegod user credentials NAME",
    )
