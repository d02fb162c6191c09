"""Uploads an image archive into the cluster."""

import asyncio
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, cast

from diegod.cli.image.imported import imported_view, short_name
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.meter import Meter
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.client import image_archives
from diegod.client.image_archives import ArchivedImage, ArchiveError
from diegod.models.definitions.image_owners import owners_of
from diegod.models.definitions.image_reference import full_name
from diegod.status.images import kept_where
from diegod.v1.imported_image_pb2 import ImportedImage

if TYPE_CHECKING:
    from diegod.client import Client

_MB = 1_000_000
_LOOK_AGAIN_S = 0.5


async def import_archive(
    session: Session,
    file: str,
    name: str,
    cause: str,
    command: str = "",
    *,
    wait: bool = False,
    domain: str = "",
) -> None:
    """Each image of the archive, by `name` or its own; then the records, for programs."""
    kept = []
    with ExitStack() as files:
        meter = files.enter_context(Meter(session))
        try:
            source = files.enter_context(_source(file, meter))
            words = shlex.split(command)
            images = files.enter_context(image_archives.opened(source, words))
            named = list(_named(images, name))
        except (ArchiveError, ValueError) as error:
            raise CliError(f"{file}: {error}", USAGE) from None
        async with session.client() as client:
            for each, image in named:
                shown = short_name(each)
                tell = partial(show_progress, meter, shown)
                added = await client.imported_images.add(image, each, cause, tell, domain=domain)
                record, where = await _settled(client, added, meter, wait=wait)
                kept.append(record)
                meter.show("")
                session.say(f"imported {shown} ({image.size / _MB:.1f} MB), stored {where}")
                if owners := owners_of(added, full_name(each)):
                    session.say(f"{shown} is available only in domain {', '.join(owners)}")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, imported_view(session.clock.wall()), kept)


async def _settled(
    client: "Client", image: ImportedImage, meter: Meter, *, wait: bool
) -> tuple[ImportedImage, str]:
    """The record, and where the image lies; `wait`: once no copy is to come any more."""
    while True:
        known = await client.imported_images.overview()
        image = next((each for each in known.images if each.digest == image.digest), image)
        where, is_copied = kept_where(image, known.cells)
        if not (wait and is_copied):
            return image, where
        meter.show(where)
        await asyncio.sleep(_LOOK_AGAIN_S)


def show_progress(meter: Meter, name: str, sent: int, total: int) -> None:
    meter.show(f"{name}: {sent // _MB} of {max(1, round(total / _MB))} MB sent")


def _source(file: str, meter: Meter) -> AbstractContextManager[IO[bytes]]:
    if file != "-":
        return Path(file).open("rb")
    given = sys.stdin.buffer
    return nullcontext(given if given.seekable() else cast(IO[bytes], _Heard(given, meter)))


class _Heard:
    """A pipe, of which a person sees how much has come."""

    def __init__(self, source: IO[bytes], meter: Meter) -> None:
        self._source, self._meter, self._size = source, meter, 0

    def seekable(self) -> bool:
        return False

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self._size += len(data)
        self._meter.show(f"{self._size // _MB} MB read")
        return data


def _named(images: Sequence[ArchivedImage], name: str) -> Iterator[tuple[str, ArchivedImage]]:
    """Each image by each of its names."""
    if name and len(images) > 1:
        raise ArchiveError(
            f"the archive contains {len(images)} images, so they cannot all be named {name}"
        )
    for image in images:
        names = [name] if name else image.names
        if not names:
            raise ArchiveError(
                "the archive does not contain an image name. Specify one with --name NAME"
            )
        for each in names:
            if not full_name(each):
                raise ArchiveError(
                    f'"{each}" is not a valid image name. Specify one with --name [HOST/]NAME[:TAG]'
                )
            yield each, image
