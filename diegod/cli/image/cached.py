"""`diegod image ls` and `show`: lists the cached images, with one row per image and cell."""

import re
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.image.group import app
from diegod.cli.terminal.errors import NOT_FOUND, CliError
from diegod.cli.terminal.render import print_fields, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.models.definitions.built_images import PREFIX
from diegod.models.definitions.image_reference import from_flag, is_same_image, without_digest
from diegod.models.hints.printable import one_line
from diegod.specs.json_form import json_form
from diegod.v1.image_pb2 import CachedImage, ImageUser, UnheardCell
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.client import Client

_MB = 1_000_000
_DIGEST_SHOWN = 12
_USERS_SHOWN = 3
#: A digest prefix that is too long to be typed by accident.
_DIGEST = re.compile(r"(?:sha256:)?([0-9a-f]{6,64})")

CellOption = Annotated[
    str,
    typer.Option(
        "--cell", metavar="CELL", help="Use only this cell (default: all cells that pull images)."
    ),
]
AllOption = Annotated[
    bool, typer.Option("--all", "-a", help="Also list the earlier builds of apps.")
]
ImageArgument = Annotated[
    str, typer.Argument(metavar="IMAGE", help="Image name, such as nginx:1.27, or a digest prefix.")
]


def image_view(now: float) -> RecordView[CachedImage]:
    return RecordView(
        columns=[
            Column("IMAGE", lambda image: ", ".join(names(image))),
            Column("DIGEST", lambda image: _hex(image)[:_DIGEST_SHOWN]),
            Column("SIZE", lambda image: size(image.size_bytes)),
            Column("LAST USED", lambda image: since(image.used_at, now)),
            Column("CELL", lambda image: image.cell_id),
            Column("USED BY", lambda image: users(image.used_by)),
        ],
        name=lambda image: without_digest(image.image) or image.digest,
        form=json_form,
        nothing="no cached images. To list imported images: diegod image imported",
    )


@verb(app, "ls", aliases=["list"])
async def ls(session: Session, cell: CellOption = "", show_all: AllOption = False) -> None:
    """List the images cached on cells and their containers."""
    async with session.client() as client:
        reply = await client.images.cached(cell)
    say_unheard(session, reply.unheard)
    shown = in_order(reply.images)
    if not show_all and session.output is Output.TABLE:
        oldest_first = sorted(shown, key=lambda each: each.used_at.ToNanoseconds())
        last = {(without_digest(each.image), each.cell_id): each for each in oldest_first}.values()
        shown = [
            each
            for each in shown
            if not each.image.startswith(PREFIX) or each.used_by or each in last
        ]
    print_rows(session, image_view(session.clock.wall()), shown)
    report_hidden_builds(session, len(reply.images) - len(shown))


def report_hidden_builds(session: Session, count: int) -> None:
    if count:
        builds = "1 earlier build is" if count == 1 else f"{count} earlier builds are"
        session.say(f"{builds} not shown. To list all images, add --all")


@verb(app, "show")
async def show(session: Session, image: ImageArgument, cell: CellOption = "") -> None:
    """Show an image's cells and the containers that use it."""
    now = session.clock.wall()
    async with session.client() as client:
        reply = await client.images.cached(cell)
        say_unheard(session, reply.unheard)
        found = meant(image, reply.images, await as_imported(client, image))
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, image_view(now), found)
        return
    for number, each in enumerate(found):
        if number:
            print()
        print_fields(
            [
                *(("image", name) for name in names(each) or [""]),
                ("digest", each.digest),
                ("cell", each.cell_id),
                ("size", size(each.size_bytes)),
                ("last used", since(each.used_at, now)),
                *(("used by", _user(user)) for user in each.used_by),
            ]
        )


async def as_imported(client: "Client", ref: str) -> str:
    """Return a hint if an imported image has this name, or ""."""
    rootfs = from_flag(ref)
    for each in await client.imported_images.list():
        if any(is_same_image(f"docker://{name}", rootfs) for name in each.names):
            return (
                f'"{one_line(ref)}" is an imported image, stored on {", ".join(each.cell_ids)}. '
                f"To remove it: diegod image forget {one_line(ref)}"
            )
    return ""


def meant(ref: str, images: Iterable[CachedImage], imported: str = "") -> Sequence[CachedImage]:
    """Return the images with this name, or else this digest. Raise CliError if none matches."""
    listed = in_order(images)
    rootfs, digest = from_flag(ref), _DIGEST.fullmatch(ref)
    found = [
        each
        for each in listed
        if any(is_same_image(name, rootfs) for name in (*each.names, each.image) if name)
    ]
    if not found and digest is not None:
        found = [each for each in listed if _hex(each).startswith(digest[1])]
    if not found and imported:
        raise CliError(f"the image is not in any cell's cache. {imported}", NOT_FOUND)
    if not found:
        raise CliError(
            f'image "{one_line(ref)}" not found on any cell. To list images: diegod image ls',
            NOT_FOUND,
        )
    return found


def names(image: CachedImage) -> Sequence[str]:
    """Return all names of the image, the primary one first."""
    return list(dict.fromkeys(map(without_digest, filter(None, (image.image, *image.names)))))


def in_order(images: Iterable[CachedImage]) -> Sequence[CachedImage]:
    return sorted(images, key=lambda each: (each.image, each.digest, each.cell_id))


def users(used_by: Sequence[ImageUser]) -> str:
    """List the first few users of an image, and the number of others."""
    names = [_user(user) for user in used_by[:_USERS_SHOWN]]
    more = len(used_by) - len(names)
    return ", ".join(names) + (f" and {more} more" if more else "")


def size(size_bytes: int) -> str:
    return f"{-(-size_bytes // _MB)} MB"


def say_unheard(session: Session, cells: Iterable[UnheardCell]) -> None:
    for cell in cells:
        session.say(f"cell {cell.cell_id} did not respond: {one_line(cell.reason)}")


def _user(user: ImageUser) -> str:
    if user.process_guid:
        return f"{user.process_guid}/{user.index}"
    return user.task_guid or user.instance_guid or "a pull"


def _hex(image: CachedImage) -> str:
    return image.digest.removeprefix("sha256:")
