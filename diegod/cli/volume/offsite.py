"""`diegod volume backups|restore` for the cluster's off-site repository."""

import re
from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.volume.refill_progress import wait_for_refill
from diegod.models.backups.volumes import SHORT_ID_DIGITS
from diegod.models.definitions.volume_locations import (
    directory_of,
    generation_of,
    intact_directories,
    recover_command,
)
from diegod.models.quantities import amount_mb
from diegod.specs.json_form import json_form
from diegod.specs.volume_backups import name_of
from diegod.v1.record_pb2 import Volume, VolumeRefill
from diegod.v1.volume_pb2 import VolumeBackup, VolumeStatus
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.client import Client

_SNAPSHOT_ID = re.compile(r"[0-9a-f]{0,64}")


def checked_snapshot_id(text: str) -> str:
    """Return the value of --snapshot, or "" for the newest backup."""
    wanted_id = "" if text == "latest" else text
    if not _SNAPSHOT_ID.fullmatch(wanted_id):
        raise CliError(
            f'--snapshot: "{text}" is not a valid snapshot ID. List them with diegod volume '
            "backups",
            USAGE,
        )
    return wanted_id


async def has_offsite_repository(client: "Client", name: str) -> bool:
    statuses = await client.volumes.list()
    return any(each.volume.name == name and each.has_offsite_repository for each in statuses)


async def list_offsite(session: Session, client: "Client", volume: Volume, index: int) -> None:
    backups = await client.volumes.backups(volume.name, index=index)
    now, current = session.clock.wall(), set(map(generation_of, volume.folders))

    def generation(backup: VolumeBackup) -> str:
        return f"{backup.generation} ({'current' if backup.generation in current else 'earlier'})"

    view = RecordView[VolumeBackup](
        columns=[
            Column("SNAPSHOT", lambda b: b.id[:SHORT_ID_DIGITS]),
            Column("AGE", lambda b: since(b.taken_at, now)),
            Column("SIZE", lambda b: amount_mb(-(-b.file_bytes >> 20))),
            Column("CONSISTENT", lambda b: "yes" if b.consistent else "no"),
            Column("GENERATION", generation),
            Column("CLUSTER", lambda b: b.cluster_id, wide=True),
        ],
        name=lambda b: b.id[:SHORT_ID_DIGITS],
        form=json_form,
        nothing="no off-site backups",
    )
    print_rows(session, view, backups)


def reject_lost(status: VolumeStatus, index: int) -> None:
    name, folder = status.volume.name, directory_of(status.volume, index)
    if folder is not None and folder not in intact_directories(status):
        raise CliError(
            f"the data of volume {name_of(name, index)} on {folder.cell_id} is unavailable. To "
            f"restore it on another cell: {recover_command(status.volume, index)}",
            REFUSED,
        )


async def restore_offsite(
    session: Session, client: "Client", volume: Volume, index: int, wanted_id: str
) -> None:
    name, folder = name_of(volume.name, index), directory_of(volume, index)
    if folder is None:
        raise CliError(
            f"volume {name} has no directory to restore into. Mount it once in a task or an LRP",
            REFUSED,
        )
    if not wanted_id:
        if not folder.backup.snapshot_id or folder.backup.inconsistency:
            raise CliError(
                f"volume {name} has no current crash-consistent backup. List the backups with "
                "diegod volume backups, and choose one with --snapshot ID",
                REFUSED,
            )
        taken = since(folder.backup.taken_at, session.clock.wall())
        session.say(f"the newest backup, {folder.backup.snapshot_id}, was taken {taken} ago")
    refill = VolumeRefill(
        replace=True,
        snapshot_id=wanted_id or folder.backup.snapshot_id,
        new_generation=bool(wanted_id),
    )
    await client.volumes.recover(
        volume.name, index=index, refill=refill, cause="diegod volume restore"
    )
    if problem := (await wait_for_refill(session, client, volume.name, index)).restore_problem:
        raise CliError(f"volume {name} is unchanged: {problem}", FAILED)
    session.say(f"volume {name} is restored")
