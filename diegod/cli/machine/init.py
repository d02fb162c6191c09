"""`diegod init`: creates a new cluster with this machine as its first node."""

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, ClassVar

import typer

from diegod.cli.machine import join
from diegod.cli.machine.token import roles_of
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.config.default_file import DEFAULT_FILE
from diegod.security.identity import check_cluster

if TYPE_CHECKING:
    from diegod.node.setup.machine_files import Machine

app = single()


@dataclass(frozen=True)
class RestoreFlags:
    heading: ClassVar = "Restore"

    restore: Annotated[
        Path | None,
        typer.Option(
            "--restore",
            metavar="FILE",
            help="Rebuild a lost cluster from its recovery file (- for standard input), or from a "
            "file of diegod bbs snapshot save.",
        ),
    ] = None
    backup: Annotated[
        str,
        typer.Option("--backup", metavar="ID", help="Backup to restore (default: the newest)."),
    ] = ""
    key_file: Annotated[
        list[Path] | None,
        typer.Option(
            "--key-file", metavar="NAME.key", help="Encryption key of the snapshot (repeatable)."
        ),
    ] = None
    ca_dir: Annotated[
        Path | None,
        typer.Option(
            "--ca-dir",
            metavar="DIRECTORY",
            help="Directory of the CA, if the restored cluster did not store the CA key.",
        ),
    ] = None
    drill: Annotated[
        bool,
        typer.Option(
            "--drill",
            help="Restore a copy while the cluster still runs. The copy writes to no repository, "
            "and has no schedules, Git polling or alerts.",
        ),
    ] = False


@verb(app, "init")
async def init(
    session: Session,
    host: Annotated[
        str,
        typer.Option(
            "--host",
            metavar="HOST",
            help="Host name or IP address at which other machines reach this one.",
        ),
    ],
    flags: RestoreFlags,
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="Cluster name. Omit it with --restore.")
    ] = "",
    role: Annotated[
        list[str] | None,
        typer.Option(
            "--role",
            help="Role of this machine: cell, router or bbs, which includes a brain (repeatable; "
            "default: bbs and cell, and router if the restored cluster had one).",
        ),
    ] = None,
    id_: join.IdOption = "",
    zone: join.ZoneOption = "z1",
    config: join.ConfigOption = DEFAULT_FILE,
    data_dir: join.DataOption = Path("/var/lib/diegod"),
    backend: join.BackendOption = "runc",
    wait_s: join.WaitOption = 120.0,
    # `machine init` passes it. The member's certificate then also has the dialled address.
    public_host: Annotated[
        str, typer.Option("--public-host", hidden=True, help="Address outside the NAT.")
    ] = "",
) -> None:
    """Create a new cluster on this machine.

    By default the machine runs a BBS member, a brain (scheduler) and a cell (worker node). Add more
    machines with diegod token create and diegod join.

    The command creates the cluster's CA, whose key the cluster stores encrypted, a user certificate
    and a context for you, and the store's encryption key. Copy the encryption key to a safe place:
    you need it to restore a backup.

    Examples:
        diegod init prod --host 10.0.0.1
        # Run containers with Docker instead of runc
        diegod init prod --host 10.0.0.1 --backend docker
        # Rebuild a cluster that has lost all its machines
        diegod init --restore prod.recovery --host 10.0.0.11
    """
    from diegod.node.setup.machine_files import Machine, own_name
    from diegod.process.statuses import StartError

    if flags.restore is None:
        if flags.backup or flags.key_file or flags.ca_dir or flags.drill:
            raise CliError("--backup, --key-file, --ca-dir and --drill need --restore FILE", USAGE)
        if not name:
            raise CliError("specify the cluster's NAME, or --restore FILE", USAGE)
        check_cluster(name)
    roles = roles_of(role or ["bbs", "cell"])
    if "bbs" not in roles:
        raise CliError("--role: the first machine must have the role bbs", USAGE)
    machine = Machine(
        config=config.absolute(),
        node_id=id_ or own_name(),
        host=host,
        roles=roles,
        zone=zone,
        data_dir=data_dir.absolute(),
        backend=backend,
        public_host=public_host,
    )
    try:
        if flags.restore is None:
            await _create(session, machine, name, wait_s)
        else:
            from diegod.cli.machine.init_restore import RestoreChoice, restore

            keys = flags.key_file or []
            choice = RestoreChoice(
                flags.restore, name, flags.backup, keys, flags.ca_dir, flags.drill
            )
            await restore(session, machine, choice, wait_s, may_route=not role)
            return
    except StartError as error:
        raise CliError(error.message, error.status) from None
    session.say(
        "to add a machine: diegod token create (with --role bbs --role cell for a BBS member)"
    )


async def _create(session: Session, machine: "Machine", name: str, wait_s: float) -> None:
    from diegod.node.setup.init_cluster import found
    from diegod.world import RandomIds

    founded = await found(machine, name, session.environ, session.clock, RandomIds())
    session.say(
        f"created cluster {name}. Its CA has the sha256 fingerprint {founded.authority_sha256}"
    )
    session.say(
        "copy the encryption key to a safe place; you need it to restore backups: "
        f"{founded.key_file}"
    )
    session.say(f'context "{name}" is current')
    await join.start(session, machine.config, founded.settings, wait_s)
