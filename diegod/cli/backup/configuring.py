"""`diegod backup setup`, `off`, `recovery-file` and `relocate`."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.backup.destination_flags import DestinationFlags, RepositoryArgument
from diegod.cli.backup.group import app, print_not_covered, print_progress
from diegod.cli.record.recovery_files import (
    STANDARD_STREAM,
    read_recovery,
    require_writable,
    write_recovery,
)
from diegod.cli.record.secret_paths import default_directory
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb

if TYPE_CHECKING:
    from diegod.client import Client


@verb(app, "setup")
async def setup(
    session: Session,
    repository: RepositoryArgument,
    flags: DestinationFlags,
    recovery_file: Annotated[
        Path | None,
        typer.Option(
            "--recovery-file",
            metavar="FILE",
            help="Recovery file to write, or - for standard output (default: CLUSTER.recovery, "
            "but never in a source directory).",
        ),
    ] = None,
) -> None:
    """Schedule encrypted off-site backups of the cluster.

    The backups contain the cluster state, imported and pushed images, and volumes. Every machine
    needs restic. The command checks the repository from every BBS member, writes the recovery file
    for diegod init --restore, and takes the first backup. Run it again to change the repository or
    its credentials.

    Examples:
        diegod backup setup sftp:backup@10.0.0.9:/srv/prod --ssh-key backup-key
        diegod backup setup s3:s3.example.com/backups/prod --env-file s3.env
        # A directory that every machine mounts
        diegod backup setup /mnt/nfs/prod
    """
    destination = flags.destination(repository, session.environ)
    async with session.client() as client:
        path = recovery_file or _unused_path(session, (await client.version()).cluster_name)
        require_writable(path)
        await print_progress(session, client.backups.set_up(destination, "diegod backup setup"))
        backups = (await client.status()).backups
        session.say(f"scheduled a backup to {backups.repository} every {backups.every_h:g} h")
        await _save_recovery(session, client, path, "diegod backup setup")
        await print_progress(session, client.backups.run("diegod backup setup"))
        await print_not_covered(session, client)


@verb(app, "off")
async def off(session: Session) -> None:
    """Stop the scheduled backups.

    The existing backups and the recovery file remain usable. To resume, run diegod backup setup.
    """
    async with session.client() as client:
        await client.backups.turn_off("diegod backup off")
    session.say("scheduled backups are off. The existing backups were not deleted")


@verb(app, "recovery-file")
async def recovery_file(
    session: Session,
    file: Annotated[
        Path, typer.Argument(metavar="FILE", help="File to create, or - for standard output.")
    ],
) -> None:
    """Write a new recovery file.

    It contains the repository's address, credentials and password, and the current and earlier
    encryption keys of the store. diegod status reports when you need a new one.

    Examples:
        diegod backup recovery-file new.recovery
    """
    require_writable(file)
    async with session.client() as client:
        await _save_recovery(session, client, file, "diegod backup recovery-file")


@verb(app, "relocate")
async def relocate(
    session: Session,
    old: Annotated[Path, typer.Argument(metavar="OLD", help="Existing recovery file.")],
    new: Annotated[Path, typer.Argument(metavar="NEW", help="Recovery file to create.")],
    repository: RepositoryArgument,
    flags: DestinationFlags,
) -> None:
    """Change the address or credentials in a recovery file.

    Use it before diegod init --restore if the repository has moved or its credentials have changed.
    It needs no cluster, and moves no data.

    Examples:
        diegod backup relocate prod.recovery usb.recovery /mnt/usb/prod
    """
    from diegod.cli.backup.offline import list_backups

    recovery, destination = read_recovery(old), flags.destination(repository, session.environ)
    require_writable(new)
    destination.password = recovery.destination.password
    recovery.destination.CopyFrom(destination)
    backups = await list_backups(recovery)
    write_recovery(new, recovery)
    session.say(f"wrote {new}. Backups in the repository: {len(backups)}")


async def _save_recovery(session: Session, client: "Client", path: Path, cause: str) -> None:
    exported = await client.backups.export_recovery(cause)
    write_recovery(path, exported.recovery)
    await client.backups.confirm_recovery(exported.fingerprints, cause)
    name = "to standard output" if path == STANDARD_STREAM else path
    session.say(f"wrote the recovery file {name}. Store it in a safe place outside the cluster")


def _unused_path(session: Session, cluster: str) -> Path:
    path, number = default_directory(session.environ) / f"{cluster}.recovery", 1
    while path.exists():
        number += 1
        path = path.with_name(f"{cluster}-{number}.recovery")
    return path
