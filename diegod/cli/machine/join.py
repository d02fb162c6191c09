"""`diegod join`: adds this machine to an existing cluster, using a join token."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.config.default_file import DEFAULT_FILE
from diegod.models.cluster.alarms import alarm_text
from diegod.security.errors import SecurityError
from diegod.security.hosts import split_address
from diegod.world.text_files import TextError, bounded, decoded, read_bytes

if TYPE_CHECKING:
    from diegod.config.schema import Settings
    from diegod.node.setup.joining import Joined

app = single()

_TOKEN_BYTES_MAX = 65_536

IdOption = Annotated[
    str,
    typer.Option("--id", metavar="NAME", help="Node ID of this machine (default: its host name)."),
]
HostOption = Annotated[
    str,
    typer.Option(
        "--host",
        metavar="HOST",
        help="Host name or IP address at which other machines reach this one (default: detected "
        "automatically).",
    ),
]
ZoneOption = Annotated[
    str,
    typer.Option(
        "--zone",
        help="Availability zone of this machine. Instances are spread across zones. If it is "
        "empty, the join token's zone or z1 is used.",
    ),
]
ConfigOption = Annotated[
    Path,
    typer.Option(
        "--config", metavar="FILE", help="Settings file to write. Keys are stored next to it."
    ),
]
DataOption = Annotated[
    Path, typer.Option("--data-dir", metavar="DIR", help="Directory for this machine's data.")
]
BackendOption = Annotated[
    str, typer.Option("--backend", help="Container backend of the cell: runc, docker or exec.")
]
WaitOption = Annotated[
    float,
    duration_option("--wait-timeout", "How long to wait until the cell is ready (default: 2m)."),
]


@verb(app, "join")
async def join(
    session: Session,
    address: Annotated[
        str, typer.Argument(metavar="ADDRESS", help="Address of any BBS member, as HOST:PORT.")
    ],
    token_file: Annotated[
        str,
        typer.Option(
            "--token-file",
            metavar="FILE",
            help="File with the token from diegod token create, or - for standard input.",
        ),
    ],
    id_: IdOption = "",
    host: HostOption = "",
    zone: ZoneOption = "",
    config: ConfigOption = DEFAULT_FILE,
    data_dir: DataOption = Path("/var/lib/diegod"),
    backend: BackendOption = "runc",
    wait_s: WaitOption = 120.0,
    replace_certificates: Annotated[
        bool,
        typer.Option(
            "--replace-certificates",
            help="Reconnect a machine whose certificates have expired, or that missed an emergency "
            "CA rotation. It retains its settings and data.",
        ),
    ] = False,
) -> None:
    """Join this machine to an existing cluster.

    Requires a join token from diegod token create. Private keys are generated on this machine and
    never leave it. On a host with systemd, the command starts the services and returns when the
    machine is ready to run containers.

    Container traffic to and from public addresses uses WireGuard. The command fails if a handshake
    does, for example because UDP port 51820 is closed.

    If the machine is already in the cluster, a token for only the role router gives it a router
    certificate.

    Examples:
        # Paste the token when prompted
        diegod join 10.0.0.1:8889 --token-file -
        # Read the token from a file, and set the zone
        diegod join 10.0.0.1:8889 --token-file token.txt --zone z2
    """
    from diegod.node.setup import joining, new_certificates, router_certificate
    from diegod.node.setup.machine_files import Machine, own_host, own_name
    from diegod.node.setup.mesh_check import check_mesh
    from diegod.process.statuses import StartError
    from diegod.security.tokens import decode
    from diegod.world import RandomIds

    towards, port = split_address(address)
    token = decode(_read_token(token_file))
    try:
        if replace_certificates:
            known = await new_certificates.replace_certificates(
                config, address, token, session.clock, RandomIds(), session.timeout_s
            )
            session.say(f"{known.node.id} has new certificates, and trusts only the cluster's CA")
            await start(session, config.absolute(), known, wait_s)
            return
        if router_certificate.is_meant(config, token):
            known = await router_certificate.add_router_certificate(
                config, address, token, session.clock, RandomIds(), session.timeout_s
            )
            _tell_of_router(session, known)
            return
        machine = Machine(
            config=config.absolute(),
            node_id=id_ or own_name(),
            host=host or own_host(towards, port),
            roles=token.roles,
            zone=zone,
            data_dir=data_dir.absolute(),
            backend=backend,
        )
        session.say(f"the token's CA has the sha256 fingerprint {token.authority_sha256}")
        ids, timeout_s = RandomIds(), session.timeout_s
        joined = await joining.join(machine, address, token, session.clock, ids, timeout_s)
        _tell(session, machine, joined)
        if "bbs" in machine.roles:
            await _make_store(session, address, joined)
        fault = await check_mesh(joined.settings, session.clock, ids)
        await start(session, machine.config, joined.settings, wait_s)
        if fault:
            raise CliError(
                f"{machine.node_id} has joined, but WireGuard does not work. It connects "
                "automatically once that is fixed. To allow plain text instead: diegod config set "
                "network.mesh off",
                FAILED,
                [alarm_text(fault)],
            )
    except StartError as error:
        raise CliError(error.message, error.status) from None
    except OSError as error:
        raise CliError(f"{address}: {error.strerror or error}", FAILED) from None


def _tell_of_router(session: Session, settings: "Settings") -> None:
    session.say(f"{settings.node.id} now has a certificate for the role router")
    if "cell" in settings.roles and not settings.cell.router:
        session.say(
            "to route requests on its cell, set `router = true` under [cell] and restart it"
        )


def _read_token(file: str) -> str:
    """Read the token. It is never an argument, because every local user can read those."""
    try:
        if file != "-":
            return decoded(read_bytes(Path(file), _TOKEN_BYTES_MAX))
        if not sys.stdin.isatty():
            return decoded(bounded(sys.stdin.buffer.read(_TOKEN_BYTES_MAX + 1), _TOKEN_BYTES_MAX))
        print("paste the token, then press Enter:", file=sys.stderr, flush=True)
        lines = iter(lambda: sys.stdin.buffer.readline(_TOKEN_BYTES_MAX), b"")
        return decoded(next((each for each in lines if each.strip()), b""))
    except TextError as error:
        raise SecurityError(
            f"--token-file {file} does not contain a token: {error.message}"
        ) from None
    except OSError as error:
        raise CliError(f"--token-file {file}: {error.strerror}", USAGE) from None


def _tell(session: Session, machine: object, joined: "Joined") -> None:
    settings, reply = joined.settings, joined.reply
    name = settings.node.id
    session.say(f"{name} joined cluster {reply.cluster_name} as: {', '.join(settings.roles)}")
    if inherited := sorted({*reply.settings, *(["network.mesh"] if reply.mesh else [])}):
        session.say(f"inherited from the cluster: {', '.join(inherited)}")
    if reply.was_cell:
        session.say(
            f"a cell named {name} existed before. This machine has an empty disk, so it is a new "
            "cell with the same name: the old cell's workloads are rescheduled, and data stored "
            "only there is lost"
        )
    if reply.was_member:
        session.say(
            f"a member named {name} existed before. This machine replaces it and replicates all "
            "data"
        )


async def _make_store(session: Session, address: str, joined: "Joined") -> None:
    from diegod.raftbbs.offline.joining import join_store
    from diegod.world import RandomIds

    await join_store(
        joined.settings,
        address,
        session.clock,
        RandomIds(),
        replace=joined.reply.was_member,
        timeout_s=session.timeout_s,
    )


async def start(session: Session, config: Path, settings: "Settings", wait_s: float) -> None:
    """Start the systemd units and wait for the cell. Without systemd, print the command to run."""
    from diegod.node.setup import units
    from diegod.node.setup.joining import wait_until_present
    from diegod.world import RandomIds

    if not units.are_supported(config):
        session.say(f"run this command now and at every boot: diegod --config {config}")
        return
    started = units.start(settings.roles)
    session.say(f"started and enabled at boot: {', '.join(started)}")
    if "cell" not in settings.roles:
        return
    if not await wait_until_present(settings, session.clock, RandomIds(), wait_s):
        raise CliError(
            f"{settings.node.id} is not ready after {wait_s:g} s, but keeps trying. To see why: "
            "journalctl -u diegod-cell",
            FAILED,
        )
    session.say(f"{settings.node.id} is ready")
