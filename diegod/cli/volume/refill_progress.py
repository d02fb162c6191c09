"""Follows a refill that the cluster performs. Interrupting the command does not stop it."""

import asyncio
from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.volume.group import find
from diegod.models.definitions.volume_locations import directory_of, refill_state
from diegod.specs.volume_backups import name_of
from diegod.v1.record_pb2 import VolumeFolder

if TYPE_CHECKING:
    from diegod.client import Client

_POLL_S = 0.5


async def wait_for_cell(client: "Client", name: str, index: int) -> str:
    """Return the cell that refills the directory, or "" if the refill is over."""
    while True:
        folder = await _read(client, name, index)
        if folder.refill.cell_id or not folder.HasField("refill"):
            return folder.refill.cell_id
        await asyncio.sleep(_POLL_S / 5)


async def wait_for_refill(
    session: Session, client: "Client", name: str, index: int
) -> VolumeFolder:
    cell_id = ""
    while (folder := await _read(client, name, index)).HasField("refill"):
        if folder.refill.cell_id not in ("", cell_id):
            cell_id = folder.refill.cell_id
            session.say(f"restoring on {cell_id}. The restore continues if you press Ctrl-C")
        await asyncio.sleep(_POLL_S)
    return folder


async def _read(client: "Client", name: str, index: int) -> VolumeFolder:
    folder = directory_of((await find(client, name, "diegod volume show")).volume, index)
    if folder is None:
        raise CliError(f"volume {name_of(name, index)} was discarded during the restore", FAILED)
    if folder.refill.problem:
        raise CliError(f"volume {name_of(name, index)} {refill_state(folder)}", FAILED)
    return folder
