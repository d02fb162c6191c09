"""Uploads an image archive into the cluster."""

import asyncio
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO, TYPE_CHECKING

from diegod.client import image_archives
from diegod.client.image_archives import ArchivedImage, ArchiveError
from diegod.deploy.caller import Caller
from diegod.deploy.events import UploadProgress
from diegod.deploy.images.build_process import run_builder
from diegod.deploy.images.builders import BuiltImage
from diegod.models.definitions.image_owners import owners_of
from diegod.models.definitions.image_reference import full_name
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.status.images import kept_where
from diegod.status.workload_texts import short_name
from diegod.v1.imported_image_pb2 import ImportedImage

if TYPE_CHECKING:
    from diegod.client import Client

_MB = 1_000_000
_POLL_S = 0.5


async def import_archive(
    caller: Caller,
    source: IO[bytes],
    name: str,
    cause: str,
    *,
    command: Sequence[str] = (),
    wait: bool = False,
    domain: str = "",
) -> list[ImportedImage]:
    """Import each image as `name`, or under its own names. Raises ArchiveError.

    `wait`: return only when no more copies on other cells are expected.
    """
    records = []
    with image_archives.opened(source, command) as images:
        named = list(_named(images, name))
        async with caller.client() as client:
            for each, image in named:
                shown = short_name(each)
                with caller.uploading(shown) as progress:
                    added = await client.imported_images.add(
                        image, each, cause, progress, domain=domain
                    )
                    record, where = await _settled(caller, client, added, wait=wait)
                records.append(record)
                caller.note(f"imported {shown} ({image.size / _MB:.1f} MB), stored {where}")
                if owners := owners_of(added, full_name(each)):
                    caller.note(f"{shown} is available only in domain {', '.join(owners)}")
    return records


async def import_built(
    caller: Caller, image: BuiltImage, name: str, cause: str, domain: str
) -> list[ImportedImage]:
    with tempfile.TemporaryDirectory(prefix="diegod-build-") as scratch:
        archive = Path(scratch) / "image.tar"
        await run_builder(caller, image.save_command(archive))
        try:
            with archive.open("rb") as source:
                return await import_archive(caller, source, name, cause, domain=domain)
        except ArchiveError as error:
            raise DeployError(Reason.FAILED, f"cannot read the built image: {error}") from None


async def _settled(
    caller: Caller, client: "Client", image: ImportedImage, *, wait: bool
) -> tuple[ImportedImage, str]:
    """Return the record, and a description of the cells that store the image."""
    while True:
        known = await client.imported_images.overview()
        image = next((each for each in known.images if each.digest == image.digest), image)
        where, is_copying = kept_where(image, known.cells)
        if not (wait and is_copying):
            return image, where
        caller.report(UploadProgress(where))
        await asyncio.sleep(_POLL_S)


def _named(images: Sequence[ArchivedImage], name: str) -> Iterator[tuple[str, ArchivedImage]]:
    """Yield each image once for each of its names."""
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
