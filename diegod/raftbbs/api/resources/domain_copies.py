"""Stores a built image for another domain, on a cell that has its layers.

The manifest names the domain, so the copy is a new manifest that refers to the same blobs.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Iterable
from hashlib import sha256

from diegod.internal.v1.blob_pb2 import FetchBlobRequest
from diegod.models.definitions.built_images import DOMAIN_ANNOTATION
from diegod.models.errors import DomainError, Reason
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import BlobApi
from diegod.v1.imported_image_pb2 import ImportedImage, SendImageRequest
from diegod.v1.record_pb2 import Cell

_MANIFEST_BYTES_MAX = 4 << 20
#: Two cells can be tried before the caller's deadline.
_CELL_TIMEOUT_S = 4.0


async def copy_to_domain(
    dialer: Dialer, image: ImportedImage, cells: Iterable[Cell], domain: str
) -> ImportedImage:
    """Return the record of the copy. `cells` are those that are present. Raises DomainError."""
    why = f"no cell that stores it is available (stored on: {', '.join(image.cell_ids) or 'none'})"
    holders = (each for each in cells if each.cell_id in image.cell_ids)
    for cell in sorted(holders, key=lambda each: each.HasField("drain")):
        try:
            async with asyncio.timeout(_CELL_TIMEOUT_S):
                manifest = _for_domain(await _fetch(dialer, cell, image.digest), image, domain)
                await _store(dialer, cell, manifest)
        except DomainError as error:
            why = f"cell {cell.cell_id}: {error.message}"
        except TimeoutError:
            why = f"cell {cell.cell_id} does not respond"
        else:
            return ImportedImage(
                digest=_digest(manifest),
                size=image.size,
                cell_ids=[cell.cell_id],
                built_domain=domain,
            )
    raise DomainError(Reason.IMAGE_NOT_AVAILABLE, f"cannot copy the image: {why}")


def _for_domain(manifest: bytes, image: ImportedImage, domain: str) -> bytes:
    """A user can record any digest for a domain, so only the manifest proves who owns it."""
    try:
        fields = json.loads(manifest) if _digest(manifest) == image.digest else {}
        is_own = fields["annotations"][DOMAIN_ANNOTATION] == image.built_domain
    except (ValueError, LookupError, TypeError, RecursionError):
        is_own = False
    if not is_own:
        why = f"it has no image of domain {image.built_domain} with this digest"
        raise DomainError(Reason.IMAGE_NOT_AVAILABLE, why)
    fields["annotations"][DOMAIN_ANNOTATION] = domain
    return json.dumps(fields).encode()


async def _fetch(dialer: Dialer, cell: Cell, digest: str) -> bytes:
    manifest, request = b"", FetchBlobRequest(digest=digest)
    async for reply in dialer.stream(cell.address, BlobApi.FETCH, request, None):
        if len(manifest := manifest + reply.data) > _MANIFEST_BYTES_MAX:
            break
    return manifest


async def _store(dialer: Dialer, cell: Cell, manifest: bytes) -> None:
    async def requests() -> AsyncIterator[SendImageRequest]:
        yield SendImageRequest(manifest=manifest)

    async for reply in dialer.duplex(cell.address, BlobApi.RESTORE, requests(), None):
        if reply.complete:
            return
    raise DomainError(Reason.IMAGE_NOT_AVAILABLE, "it has not stored the manifest")


def _digest(document: bytes) -> str:
    return f"sha256:{sha256(document).hexdigest()}"
