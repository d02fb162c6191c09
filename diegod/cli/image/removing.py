"""`diegod image rm` and `prune`: removes unused images from the cells' caches."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from diegod.cli.image.cached import (
    CellOption,
    ImageArgument,
    as_imported,
    image_view,
    in_order,
    meant,
    say_unheard,
    size,
    users,
)
from diegod.cli.image.group import app
from diegod.cli.terminal.errors import FAILED, REFUSED, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.models.definitions.image_reference import without_digest
from diegod.models.hints.printable import one_line
from diegod.models.quantities import amount
from diegod.v1.disk_pb2 import DiskPart, PrunedDisk
from diegod.v1.image_pb2 import CachedImage, RemoveCachedImagesReply

if TYPE_CHECKING:
    from diegod.client import Client


@verb(app, "rm")
async def rm(session: Session, image: ImageArgument, cell: CellOption = "") -> int:
    """Remove an image from the cells' caches.

    The image is not removed from cells where a container uses it; the command lists those cells. A
    removed image is pulled again when a task or LRP needs it.
    """
    async with session.client() as client:
        listed = await client.images.cached(cell)
        say_unheard(session, listed.unheard)
        imported = await as_imported(client, image)
        digests = _digests(meant(image, listed.images, imported))
        reply = await client.images.remove_cached(digests, cell)
    status = _tell(session, reply)
    if imported:
        session.say(imported)
    if reply.in_use:
        raise CliError(
            "images that are in use were not removed. For details: diegod image show IMAGE",
            REFUSED,
            _why(reply),
        )
    return status


@verb(app, "prune")
async def prune(session: Session, cell: CellOption = "") -> int:
    """Remove all unused images and releases from the cells.

    This includes the images of earlier versions that a rollback would use. Cells also remove unused
    images automatically, oldest first, when their cache is full.

    Named imported images and the retained releases of apps remain stored in the cluster, and cells
    unpack them again when they are needed. The builds and source code of older releases and removed
    apps are deleted. To see how much space this frees: diegod df
    """
    async with session.client() as client:
        listed = await client.images.cached(cell)
        digests = _digests(each for each in listed.images if not each.used_by)
        reply = await client.images.remove_cached(digests, cell)
        pruned = await _prune_stored(session, client, cell)
    freed = [each for each in pruned if each.freed_bytes]
    status = _tell(session, reply, has_freed_more=bool(freed))
    for each in freed:
        what = "unused builds, uploads and imported images"
        session.say(f"removed {what} from {each.cell_id} ({amount(each.freed_bytes)})")
    return status


async def _prune_stored(session: Session, client: "Client", cell: str) -> Sequence[PrunedDisk]:
    """Prune the unused builds on the cells.

    A missing node is only a warning, because it deletes this data later anyway.
    """
    pruned = await client.disks.prune([DiskPart.IMAGES], cell, cause="diegod image prune")
    for each in pruned:
        if each.error:
            session.warn(f"unused builds remain on cell {each.cell_id}: {one_line(each.error)}")
    return pruned


def _digests(images: Iterable[CachedImage]) -> Sequence[str]:
    return sorted({each.digest for each in images})


def _tell(session: Session, reply: RemoveCachedImagesReply, *, has_freed_more: bool = False) -> int:
    say_unheard(session, reply.unheard)
    removed = in_order(reply.removed)
    if session.output in (Output.TABLE, Output.WIDE):
        for each in removed:
            name = without_digest(each.image) or each.digest
            session.say(f"removed {name} from {each.cell_id} ({size(each.size_bytes)})")
        if not removed and not has_freed_more:
            session.say("nothing was removed")
    else:
        print_rows(session, image_view(session.clock.wall()), removed)
    return FAILED if reply.unheard else 0


def _why(reply: RemoveCachedImagesReply) -> Sequence[str]:
    return [
        f"{without_digest(each.image) or each.digest} is in use on {each.cell_id} by "
        f"{users(each.used_by)}"
        for each in in_order(reply.in_use)
    ]
