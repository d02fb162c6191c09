"""`diegod ca …`: creates, imports and rotates the CA, and issues and inspects certificates.

A key that is created for a signing request never leaves its host.
"""

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

import typer

from diegod.cli.machine.ca_steps import rotation_step
from diegod.cli.machine.renew import local_issuer
from diegod.cli.record.secret_paths import default_directory, outside_source
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.terminal.asking import YesOption
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.models.limits import DAY_MS
from diegod.security.authority import CERTIFICATE_DAYS, create_authority, load_authority, sign_file
from diegod.security.authority import issue as issue_certificate
from diegod.security.certificate import (
    alternative_names,
    fingerprint,
    hosts_of,
    not_after_s,
    not_before_s,
    parse_certificate,
    utc_text,
)
from diegod.security.errors import SecurityError
from diegod.security.files import (
    CA_CERTIFICATE,
    CA_KEY,
    PUBLIC,
    SECRET,
    read_file,
    require_absent,
    write_new,
)
from diegod.security.identity import Role, parse_role, principal_from_certificate
from diegod.security.request import request_certificate
from diegod.views.tables import Column, RecordView

app = command_group("""Manage the certificate authority (CA) and certificates.

    Machines and users authenticate with TLS certificates from the cluster's CA. After diegod init
    or ca import, the cluster stores the CA's key, issues certificates and renews them
    automatically. Alternatively, keep the key offline and use ca init, csr and sign.

    These certificates are not used for HTTPS ingress: see diegod route.
    """)

DirOption = Annotated[
    Path,
    typer.Option(
        "--dir", metavar="DIR", help="Directory that contains the CA's certificate and key."
    ),
]
HostOption = Annotated[
    list[str] | None,
    typer.Option(
        "--host",
        metavar="HOST",
        help="Host name or IP address that clients connect to (repeatable).",
    ),
]
DaysOption = Annotated[
    int,
    duration_option(
        "--valid-for", f"Validity period (default: {CERTIFICATE_DAYS}d).", unit="d", least_ms=DAY_MS
    ),
]

Row = dict[str, str]
_FILE_VIEW: RecordView[Row] = RecordView(
    columns=[Column("FILE", lambda row: row["file"])],
    name=lambda row: row["file"],
    form=lambda row: row,
)


@verb(app, "init")
def init(
    session: Session,
    cluster: Annotated[str, typer.Option("--cluster", metavar="NAME", help="Cluster name.")],
    directory: Annotated[
        Path | None,
        typer.Option(
            "--dir",
            metavar="DIR",
            help="Output directory (default: ca). It is required in a source directory.",
        ),
    ] = None,
) -> None:
    """Create an offline CA for a new cluster.

    Writes ca.crt, which every machine and user needs, and ca.key, which must stay secret.
    """
    directory = directory or outside_source(Path("ca"), session.environ)
    authority = create_authority(cluster, directory, session.clock.wall())
    row = {"cluster": cluster, "file": str(directory / "ca.crt"), "sha256": authority.sha256}
    session.say(f"created the CA of cluster {cluster} in {directory}. Keep ca.key offline")
    if session.output in (Output.TABLE, Output.WIDE):
        print(f"sha256 {authority.sha256}")
    else:
        print_row(session, _FILE_VIEW, row)


@verb(app, "csr")
def csr(
    session: Session,
    role: Annotated[
        list[str],
        typer.Option("--role", help="Role: bbs, brain, cell, router or user (repeatable)."),
    ],
    id_: Annotated[str, typer.Option("--id", metavar="ID", help="Node ID or user name.")],
    host: HostOption = None,
    directory: Annotated[
        Path | None,
        typer.Option(
            "--dir",
            metavar="DIR",
            help="Output directory (default: the current one). It is required in a source "
            "directory.",
        ),
    ] = None,
) -> None:
    """Create a key and a certificate signing request (CSR).

    Writes one key and one request for each role.
    """
    roles = [parse_role(each) for each in role]
    directory = directory or outside_source(Path(), session.environ)
    rows = [_row(request_certificate(each, id_, host or [], directory)) for each in roles]
    session.say("sign the requests on the machine that has the CA: diegod ca sign --dir CA FILE…")
    print_rows(session, _FILE_VIEW, rows)


@verb(app, "sign")
def sign(
    session: Session,
    files: Annotated[
        list[Path], typer.Argument(metavar="FILE.csr", help="Certificate signing requests.")
    ],
    directory: DirOption = Path("ca"),
    days: DaysOption = CERTIFICATE_DAYS,
) -> None:
    """Sign certificate requests with an offline CA.

    Each certificate is written next to its request. If the directory does not exist, root on a
    stopped BBS member signs with the CA in its store.
    """
    issuer = local_issuer(session, directory)
    authority = issuer.authority if issuer else load_authority(directory)
    now = session.clock.wall()
    rows = [_row(sign_file(authority, file, now, days)) for file in files]
    session.say("copy each certificate, and ca.crt, to the directory that contains its key")
    print_rows(session, _FILE_VIEW, rows)


@verb(app, "issue")
async def issue(
    session: Session,
    role: Annotated[
        str, typer.Argument(metavar="ROLE", help="Role: bbs, brain, cell, router or user.")
    ],
    id_: Annotated[str, typer.Argument(metavar="ID", help="Node ID or user name.")],
    host: HostOption = None,
    directory: DirOption = Path("ca"),
    out: Annotated[
        Path | None,
        typer.Option(
            "--out",
            metavar="DIR",
            help="Output directory (default: ./ID, but never in a source directory).",
        ),
    ] = None,
    days: DaysOption = CERTIFICATE_DAYS,
    config: Annotated[
        Path | None,
        typer.Option(
            "--config",
            metavar="FILE",
            help="Settings file of a BBS member. Authenticates as that member, to regain access "
            "when no user has a valid certificate.",
        ),
    ] = None,
) -> None:
    """Create a key and its signed certificate in one step.

    Signs with the CA in --dir. For the role user, the cluster issues the certificate if that
    directory does not exist.

    Examples:
        # Write a key and a certificate to the directory alice
        diegod ca issue user alice
    """
    target, who = out or default_directory(session.environ) / id_, parse_role(role)
    if who is Role.USER and (config or not directory.exists()):
        cluster = await _issued_by_cluster(session, id_, target, config)
        certificate = target / "user.crt"
        if not config:
            session.note_direct_access(f"the user {id_}")
    else:
        authority = load_authority(directory)
        now, cluster = session.clock.wall(), authority.cluster
        certificate = issue_certificate(authority, who, id_, host or [], target, now, days)
    if who is Role.USER:
        session.say(f"to use it: diegod context add {cluster} --address HOST:8889 --cert {target}")
    print_rows(session, _FILE_VIEW, [_row(certificate)])


async def _issued_by_cluster(session: Session, id_: str, out: Path, config: Path | None) -> str:
    """Have the cluster issue a user certificate, and return the cluster's name."""
    require_absent(out / name for name in ("user.key", "user.crt"))
    if config is not None:
        from diegod.node.setup.user_certificate import issue_as_member
        from diegod.process.statuses import StartError

        try:
            key, certificate, authority = await issue_as_member(config, id_, session.clock)
        except StartError as error:
            raise CliError(error.message, error.status) from None
    else:
        async with session.client() as client:
            key, certificate, authority = await client.machines.issue_certificate(id_)
    write_new(out / "user.key", key, SECRET)
    write_new(out / "user.crt", certificate, PUBLIC)
    if not (out / CA_CERTIFICATE).exists():
        write_new(out / CA_CERTIFICATE, authority, PUBLIC)
    return principal_from_certificate(certificate).cluster


@verb(app, "import")
async def import_(
    session: Session,
    directory: DirOption = Path("ca"),
    days: Annotated[
        int,
        duration_option(
            "--valid-for",
            "Validity period of the certificates that it issues (default: 90d).",
            unit="d",
            least_ms=DAY_MS,
            most_ms=3650 * DAY_MS,
        ),
    ] = 90,
) -> None:
    """Import an offline CA's key into the cluster.

    After that, machines can join with tokens and certificates are renewed automatically. The key
    must be stored encrypted, so every BBS member needs encryption at rest ([bbs.encryption]).
    """
    authority = load_authority(directory)
    key = read_file(
        directory / CA_KEY, "the key of the CA", "Specify the CA's directory with --dir"
    )
    async with session.client() as client:
        plain = [
            member.member_id
            for member in (await client.bbs_status()).members
            if not (await client.rekey(member.address)).active_key
        ]
        if plain:
            raise CliError(
                f"the stores of {', '.join(plain)} are not encrypted, so the CA's key would be "
                "stored in plain text. First configure a key under [bbs.encryption] on every "
                "member"
            )
        await client.machines.import_ca(
            authority.certificate_pem,
            key,
            certificate_life_s=days * 86_400,
            cause="diegod ca import",
        )
    session.say(
        f"imported the CA's key into the cluster. You can now move {directory / CA_KEY} to "
        "offline storage"
    )


@verb(app, "rotate")
async def rotate(
    session: Session,
    ssh: SshFlags,
    emergency: Annotated[
        bool, typer.Option("--emergency", help="Revoke the old CA now, because its key was stolen.")
    ] = False,
    skip: Annotated[
        list[str] | None,
        typer.Option(
            "--skip",
            metavar="MACHINE",
            help="Give this machine no new certificates, which disconnects it (repeatable).",
        ),
    ] = None,
    yes: YesOption = False,
) -> None:
    """Rotate the cluster's CA.

    The new CA takes over automatically within two years. First it is distributed and trusted while
    the old CA still signs. Then it starts to sign, and the old CA's certificates expire. Users
    receive the new CA with their next certificate (diegod context renew).

    After a BBS member was stolen, remove it, block its access to your backups, and use --emergency.
    That replaces the certificates of all machines over SSH, and that of your context. All other
    certificates, join tokens and CI credentials become invalid. Containers continue to run.

    Examples:
        # m4 is offline; reconnect it later with diegod join --replace-certificates
        diegod ca rotate --emergency --skip m4
    """
    from diegod.cli.machine.ca_emergency import rotate_now
    from diegod.client.connect import identity_of

    if emergency:
        await rotate_now(session, ssh, skip or (), yes=yes)
        return
    if skip or ssh.host or (ssh.user, ssh.ssh) != (SshFlags.user, SshFlags.ssh):
        raise CliError("--skip and the SSH options require --emergency", USAGE)
    cluster = identity_of(session.require_tls_files(), session.clock.wall()).principal.cluster
    with TemporaryDirectory(prefix="diegod-ca-") as place:
        authority = create_authority(cluster, Path(place), session.clock.wall())
        key = read_file(Path(place, CA_KEY), "the key of the CA", "")
        async with session.client() as client:
            await client.machines.import_ca(
                authority.certificate_pem, key, cause="diegod ca rotate"
            )
    session.say(
        f"started the rotation to the new CA (sha256 {authority.sha256}). No further action is "
        "needed. The old CA stays valid for two years: if its key was stolen, add --emergency"
    )


verb(app, "rotation-step")(rotation_step)


def _row(file: Path) -> Row:
    return {"file": str(file)}


@verb(app, "inspect")
def inspect(
    session: Session,
    files: Annotated[list[Path], typer.Argument(metavar="FILE.crt", help="Certificate files.")],
) -> None:
    """Show the identity, hosts and expiry of certificates."""
    rows = [_inspected(file, session.clock.wall()) for file in files]
    view: RecordView[dict[str, object]] = RecordView(
        columns=[
            Column("FILE", lambda row: str(row["file"])),
            Column("IDENTITY", lambda row: str(row["uri"])),
            Column("HOSTS", lambda row: " ".join(_texts(row["hosts"]))),
            Column("VALID UNTIL", lambda row: str(row["valid_until"])),
            Column("STATE", lambda row: str(row["state"])),
            Column("VALID FROM", lambda row: str(row["valid_from"]), wide=True),
            Column("SHA256", lambda row: str(row["sha256"]), wide=True),
        ],
        name=lambda row: str(row["uri"]),
        form=lambda row: row,
    )
    print_rows(session, view, rows)


def _texts(value: object) -> list[str]:
    return [str(each) for each in value] if isinstance(value, list) else []


def _inspected(file: Path, now: float) -> dict[str, object]:
    if not file.name.endswith(".crt"):
        raise CliError(f"{file}: expected a certificate file whose name ends in .crt", USAGE)
    pem = read_file(file, "the certificate", "Specify the path of a .crt file.")
    certificate = parse_certificate(pem, str(file))
    expired, early = now > not_after_s(certificate), now < not_before_s(certificate)
    try:
        uri = principal_from_certificate(certificate).uri
    except SecurityError:
        uri = "none (a CA, or not a diegod certificate)"
    return {
        "file": str(file),
        "uri": uri,
        "hosts": hosts_of(alternative_names(certificate)),
        "valid_from": utc_text(not_before_s(certificate)),
        "valid_until": utc_text(not_after_s(certificate)),
        "state": "expired" if expired else "not yet valid" if early else "valid",
        "sha256": fingerprint(certificate),
    }
