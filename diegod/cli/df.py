"""`diegod df`: shows what uses each cell's disk, and deletes logs and caches."""

import shlex
from collections.abc import Sequence
from enum import StrEnum
from typing import Annotated, Any

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.render import TextTable, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import CellOption, single, verb
from diegod.models.hints.printable import one_line
from diegod.models.quantities import amount
from diegod.specs.json_form import json_form
from diegod.v1.disk_pb2 import CellDisk, DiskPart, PrunedDisk
from diegod.views.tables import Column, RecordView

app = single()


class Prunable(StrEnum):
    """The kinds of data that can be pruned, named as in `DiskPart.Kind`."""

    BUILD_CACHES = "build-caches"
    LOGS = "logs"
    SET_ASIDE_IMAGES = "set-aside-images"
    SET_ASIDE_VOLUMES = "set-aside-volumes"


_DELETED = {
    Prunable.BUILD_CACHES: "the build caches and cached downloads that are not in use",
    Prunable.LOGS: "the logs of exited containers, and the rotated logs of running ones,",
    Prunable.SET_ASIDE_IMAGES: "the images that the restored cluster does not list",
    Prunable.SET_ASIDE_VOLUMES: "the volumes and databases that could still be undeleted",
}
_LABELS = {
    DiskPart.IMAGES: "images",
    DiskPart.RELEASES: "releases",
    DiskPart.BUILD_CACHES: "build caches",
    DiskPart.LOGS: "logs",
    DiskPart.VOLUMES: "volumes",
    DiskPart.VOLUME_POOL: "replicated volumes",
    DiskPart.LOCAL_BACKUPS: "local backups",
    DiskPart.SET_ASIDE_VOLUMES: "set-aside volume data",
    DiskPart.SET_ASIDE_IMAGES: "set-aside images",
    DiskPart.CONTAINERS: "containers",
}
_PRUNED: RecordView[PrunedDisk] = RecordView(
    columns=[
        Column("CELL", lambda each: each.cell_id),
        Column("FREED", lambda each: "" if each.error else amount(each.freed_bytes)),
    ],
    name=lambda each: each.cell_id,
    form=json_form,
    nothing="no cells",
)


@verb(app, "df")
async def df(
    session: Session,
    cell: CellOption = "",
    prune: Annotated[
        list[Prunable] | None,
        typer.Option(
            "--prune",
            metavar="PART",
            help="Delete the reclaimable build-caches, logs, set-aside-images or, as an admin, "
            "set-aside-volumes (repeatable).",
        ),
    ] = None,
    yes: YesOption = False,
) -> int:
    """Show what uses each cell's disk, and how to free it.

    RECLAIMABLE is the space that you can free now with the command next to it. The exit status is
    1 if a cell is missing or fails. On a terminal, --prune asks for confirmation.

    Examples:
        # Show the disks of all cells
        diegod df
        # Delete the build caches of one cell
        diegod df --prune build-caches --cell cell-1
    """
    if prune:
        return await _prune(session, prune, cell, yes=yes)
    async with session.client() as client:
        disks = await client.disks.measure(cell)
    if disks and session.output in (Output.TABLE, Output.WIDE):
        for number, disk in enumerate(each for each in disks if not each.error):
            if number:
                print()
            _print_disk(session, disk)
    else:
        view = RecordView[CellDisk](
            [], lambda e: e.cell_id, lambda e: _form(session, e), "no cells"
        )
        print_rows(session, view, disks)
    for disk in disks:
        if count := disk.unreadable_paths:
            session.warn(f"the sizes of cell {disk.cell_id} omit unreadable paths ({count})")
    _require_all(disks, "measured")
    return 0


async def _prune(session: Session, parts: Sequence[Prunable], cell: str, *, yes: bool) -> int:
    what = " and ".join(_DELETED[each] for each in parts)
    if not is_agreed(f"Delete {what} on {cell or 'all cells'}?", yes=yes):
        session.say("nothing was deleted")
        return FAILED
    async with session.client() as client:
        kinds = [DiskPart.Kind.Value(each.name) for each in parts]
        pruned = await client.disks.prune(kinds, cell, cause="diegod df --prune")
    print_rows(session, _PRUNED, pruned)
    _require_all(pruned, "pruned")
    return 0


def _require_all(cells: Sequence[CellDisk | PrunedDisk], action: str) -> None:
    if errors := [f"cell {each.cell_id}: {one_line(each.error)}" for each in cells if each.error]:
        raise CliError(f"not all cells were {action}. See diegod cell ls", FAILED, errors)


def _print_disk(session: Session, disk: CellDisk) -> None:
    used_bytes = disk.size_bytes - disk.free_bytes - disk.reserved_bytes
    reserved = f", {amount(disk.reserved_bytes)} reserved" if disk.reserved_bytes else ""
    print(
        f"{disk.cell_id}: {amount(used_bytes)} of {amount(disk.size_bytes)} used, "
        f"{amount(disk.free_bytes)} free{reserved}"
    )
    rows = [
        (
            one_line(_label(disk, part)),
            amount(part.size_bytes),
            amount(part.reclaimable_bytes or None) or "-",
            one_line(_command(session, disk, part)),
        )
        for part in disk.parts
    ]
    rows.append(("rest of the disk", amount(disk.remainder_bytes), "-", ""))
    TextTable(("PART", "SIZE", "RECLAIMABLE", "TO FREE IT"), rows).print(colored=session.colored)


def _label(disk: CellDisk, part: DiskPart) -> str:
    label = _LABELS.get(part.kind, "other diegod data")
    if part.deleted_id:
        return f"deleted data of {part.volume}"
    if part.set_aside_id:
        return f"set-aside copy of {part.volume} (in the pool)"
    if part.path:
        return f"{label} (delete it on {disk.cell_id})"
    if part.volume:
        label = f"volume {part.volume}"
    elif any(each.volume for each in disk.parts if each.kind == part.kind == DiskPart.VOLUMES):
        label = "other volume data"
    elsewhere = f" ({amount(part.elsewhere_bytes)} on another disk)" if part.elsewhere_bytes else ""
    return label + elsewhere


def _command(session: Session, disk: CellDisk, part: DiskPart) -> str:
    if not part.reclaimable_bytes:
        return ""
    if part.path:
        return f"rm -r {shlex.quote(part.path)}"
    prunable = {DiskPart.Kind.Value(each.name): each.value for each in Prunable}
    if part.set_aside_id or part.deleted_id:
        words = ["volume", "discard", part.volume, part.set_aside_id or str(part.deleted_id)]
    elif part.volume:
        words = ["volume", "rm", part.volume]
    elif part.kind in prunable:
        words = ["df", "--prune", prunable[part.kind], "--cell", disk.cell_id]
    else:
        words = ["image", "prune", "--cell", disk.cell_id]
    context = ["--context", session.context] if session.context else []
    return shlex.join(["diegod", *words, *context])


def _form(session: Session, disk: CellDisk) -> dict[str, Any]:
    parts = [json_form(each) | {"command": _command(session, disk, each)} for each in disk.parts]
    return json_form(disk) | {"parts": parts}
