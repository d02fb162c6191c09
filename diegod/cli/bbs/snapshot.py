"""`diegod bbs snapshot …`: saves, checks and restores BBS backups. Only `save` needs a cluster."""

import os
from collections.abc import Mapping
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, BinaryIO

import typer

from diegod.cli.bbs.options import ConfigOption
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.models.quantities import age
from diegod.models.timestamps import NS_PER_S
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.raftbbs.backup.catalog import Kept
    from diegod.raftbbs.backup.file import Manifest

app = command_group("""Back up and restore the cluster state.

    A snapshot is a backup of the entire BBS in one file. It does not include the data in volumes:
    see diegod volume backup.
    """)

FileArgument = Annotated[Path, typer.Argument(metavar="FILE", help="Path of the backup file.")]
EpochOption = Annotated[
    int,
    typer.Option(
        "--epoch",
        metavar="N",
        min=0,
        help="Number of the new epoch. With 0, it is one more than the highest epoch found on "
        "this node.",
    ),
]


@verb(app, "save")
async def save(
    session: Session,
    file: FileArgument,
    stale: Annotated[
        bool,
        typer.Option(
            "--stale",
            help="Allow a backup from a member that may be behind or cut off from the others.",
        ),
    ] = False,
) -> None:
    """Save a backup of the running cluster to a file.

    Any member can provide the backup. An existing file is never overwritten.

    Examples:
        # Save a backup, then verify it
        diegod bbs snapshot save prod.backup
        diegod bbs snapshot verify prod.backup
    """
    from diegod.raftbbs.backup import file as backup_file

    if file.exists():
        raise CliError(
            f"{file} already exists, and backups are never overwritten. Choose another file name",
            USAGE,
        )
    aside = backup_file.temporary_path(file)
    try:
        async with session.client() as client:
            with _private_file(aside) as out:
                async for piece in client.backup(stale=stale):
                    out.write(piece)
                out.flush()
                os.fsync(out.fileno())
        manifest = _refusing(lambda: backup_file.require_intact(aside))
        backup_file.finalize_file(aside, file)
    finally:
        aside.unlink(missing_ok=True)
    _print_manifest(session, manifest)


@verb(app, "inspect")
def inspect(session: Session, file: FileArgument) -> None:
    """Show a backup's metadata.

    Reads only the manifest of the backup.
    """
    from diegod.raftbbs.backup.file import read_manifest

    _print_manifest(session, _refusing(lambda: read_manifest(file)))


@verb(app, "verify")
def verify(session: Session, file: FileArgument, config: ConfigOption = None) -> None:
    """Verify the integrity of a backup.

    Reads the entire file and checks its digest and every value, row and index. An encrypted backup
    requires its keys: run the command on a node, or pass a settings file that lists them.
    """
    from diegod.raftbbs.backup.automatic import problems_of
    from diegod.raftbbs.backup.file import read_manifest

    manifest = _refusing(lambda: read_manifest(file))
    problems = problems_of(file, _key_files(config))
    if problems:
        raise CliError(f"{file} failed verification", FAILED, problems)
    values = sum(manifest.counts.values())
    session.say(f"{file} is intact: verified {values} values at revision {manifest.revision}")
    if session.output not in (Output.TABLE, Output.WIDE):
        _print_manifest(session, manifest)


def _key_files(config: Path | None) -> Mapping[str, str]:
    """Return the configured key files, if any. A backup can be inspected without settings."""
    from diegod.config.default_file import DEFAULT_FILE
    from diegod.config.load import load_settings

    if config is None and not DEFAULT_FILE.exists():
        return {}
    return load_settings(config, os.environ).settings.bbs.encryption.keys


@verb(app, "ls")
def ls(session: Session, config: ConfigOption = None) -> None:
    """List the automatic backups stored on this node.

    Includes the member's local snapshots, the one from before an upgrade, and the backups of all
    members that write to a configured backup directory. Run it as root.
    """
    from diegod.config.load import load_settings
    from diegod.raftbbs.backup.catalog import LOCAL_DIRECTORY, find_on_node

    settings = load_settings(config, os.environ).settings
    local = Path(settings.node.data_dir, LOCAL_DIRECTORY)
    if not all(os.access(each, os.X_OK) for each in (local.parent, local) if os.path.exists(each)):
        raise CliError(f"cannot read {local}. Run the command as root", FAILED)
    print_rows(session, _kept_view(session.clock.wall()), [*find_on_node(settings)])


@verb(app, "restore")
def restore(
    session: Session,
    file: FileArgument,
    config: ConfigOption = None,
    epoch: EpochOption = 0,
    new_cluster: Annotated[
        bool, typer.Option("--new-cluster", help="Give the restored cluster a new cluster ID.")
    ] = False,
) -> None:
    """Restore the cluster state from a backup.

    Creates a single-member cluster on this node. The command works offline, and the node's data
    directory must not contain a store. On a new machine, use diegod init --restore instead.

    Examples:
        diegod bbs snapshot restore prod.backup
        # Restore a copy as a separate cluster
        diegod bbs snapshot restore prod.backup --new-cluster
    """
    from diegod.config.load import load_settings
    from diegod.process.statuses import StartError
    from diegod.raftbbs.offline.restore import restore as restored
    from diegod.world import RandomIds

    if config is not None and not config.exists():
        raise CliError(
            f"{config} does not exist. On a new machine, run: diegod init --restore FILE "
            "--key-file KEY --host ADDRESS",
            USAGE,
        )
    settings = load_settings(config, os.environ).settings
    try:
        reborn = restored(
            settings, file, session.clock, RandomIds(), epoch=epoch, new_cluster=new_cluster
        )
    except StartError as error:
        raise CliError(error.message, error.status) from None
    print_reborn(session, reborn, settings.node.data_dir)


def print_reborn(session: Session, reborn: Any, data_dir: str) -> None:
    """Print the start of a new epoch, after `bbs snapshot restore` or `bbs recover`."""
    birth = reborn.identity
    session.say(f"{birth.member_id} is now the only member. Its store is in {data_dir}")
    if reborn.invalidated_credentials:
        session.say(
            f"all credentials of pipelines are now invalid ({reborn.invalidated_credentials} in "
            "this store). Create new ones: diegod user credentials NAME"
        )
    if reborn.failed_tasks:
        session.say(
            f"{reborn.failed_tasks} unfinished tasks were marked as failed, with an unknown outcome"
        )
    form = {
        "cluster_id": birth.cluster_id,
        "member_id": birth.member_id,
        "epoch": birth.epoch,
        "revision": reborn.revision,
        "failed_tasks": reborn.failed_tasks,
        "entries_applied": reborn.entries_applied,
    }
    _print_form(session, form, form["cluster_id"])


def _print_manifest(session: Session, manifest: "Manifest") -> None:
    if session.output not in (Output.TABLE, Output.WIDE):
        _print_form(session, asdict(manifest), manifest.digest)
        return
    print_fields(
        [
            ("cluster", f"{manifest.cluster_name} ({manifest.cluster_id})"),
            ("member", manifest.member_id),
            ("revision", f"{manifest.revision} of epoch {manifest.epoch}"),
            ("log", f"applied {manifest.applied_index}, term {manifest.applied_term}"),
            ("taken at", _time(manifest.taken_at_s)),
            ("cluster time", _time(manifest.replicated_time_ns / NS_PER_S)),
            ("data", f"{manifest.size / 1024**2:.1f} MB"),
            ("BLAKE2b", manifest.digest),
            ("state hash", manifest.state_hash),
            ("keys", ", ".join(manifest.key_names) or "none: not encrypted"),
            ("values", ", ".join(f"{n} {c}" for n, c in sorted(manifest.counts.items()) if c)),
        ]
    )


def _print_form(session: Session, form: dict[str, Any], name: str) -> None:
    if session.output in (Output.TABLE, Output.WIDE):
        print_fields([(key.replace("_", " "), str(value)) for key, value in form.items()])
    else:
        view: RecordView[dict[str, Any]] = RecordView(
            columns=[], name=lambda _: name, form=lambda row: row
        )
        print_row(session, view, form)


def _kept_view(now: float) -> "RecordView[Kept]":
    return RecordView(
        columns=[
            Column("FILE", lambda k: str(k.path)),
            Column("AGE", lambda k: age(now - k.manifest.taken_at_s)),
            Column("MEMBER", lambda k: k.manifest.member_id),
            Column("EPOCH", lambda k: str(k.manifest.epoch)),
            Column("REVISION", lambda k: str(k.manifest.revision)),
            Column("MB", lambda k: f"{k.size / 1024**2:.1f}"),
            Column("VERIFIED", lambda k: "yes" if k.verified else "no"),
        ],
        name=lambda k: str(k.path),
        form=_kept_form,
        nothing="no backups yet",
    )


def _kept_form(kept: "Kept") -> dict[str, Any]:
    own = {"file": str(kept.path), "bytes": kept.size, "verified": kept.verified}
    return own | asdict(kept.manifest)


def _time(at_s: float) -> str:
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _refusing(read: Any) -> "Manifest":
    """Call `read`, and report an invalid backup file as a CliError instead of as a bug."""
    from diegod.raftbbs.backup.file import BackupRefused

    try:
        manifest: Manifest = read()
    except BackupRefused as error:
        raise CliError(str(error), FAILED) from None
    return manifest


def _private_file(path: Path) -> BinaryIO:
    """Create a file with mode 600. An existing file is replaced, because it retains its mode."""
    path.unlink(missing_ok=True)
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
    return os.fdopen(os.open(path, flags, 0o600), "wb")
