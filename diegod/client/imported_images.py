"""Imported images, which the cluster stores itself so that they need no registry."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.client.interfaces import Cluster
from diegod.models.definitions.built_images import DOMAIN_ANNOTATION, built_reference, built_rootfs
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.defaults import IMAGE_COPIES
from diegod.rpc.methods.resources import ImportedImageApi
from diegod.v1 import imported_image_pb2 as api
from diegod.world import Ids

if TYPE_CHECKING:
    from diegod.client.file_layers import FileLayer
    from diegod.client.image_archives import ArchivedImage

_RETRYABLE = (Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME)
#: The maximum number of upload attempts. Parts that have arrived are not sent again.
_TRIES = 5
_PAUSE_S = 1.0
_POLL_S = 0.2


#: A progress callback: bytes sent, total bytes.
Tell = Callable[[int, int], None]


def _ignore_progress(sent: int, total: int) -> None:
    pass


class ImportedImages:
    """Operations on imported images, available as `Client.imported_images`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def add(
        self,
        image: "ArchivedImage",
        name: str,
        cause: str = "",
        tell: Tell = _ignore_progress,
        *,
        domain: str = "",
    ) -> api.ImportedImage:
        """Upload an image, store it under `name`, and return its record.

        When this returns, one cell has the image; another cell copies it later. `tell` is a
        progress callback that receives the bytes sent and the total bytes to send.

        `domain` owns the name: only its workloads can use the image by that name. By default the
        name belongs to the caller's domains, or to all domains if the caller is not restricted. In
        a cluster without users, names have no owner.
        """
        cell_id = await self._send_with_retries(image, tell)
        request = api.KeepImageRequest(
            request_id=self._ids.new_id(),
            name=name,
            digest=image.digest,
            size=image.size,
            cell_id=cell_id,
            cause=cause,
            domain=domain,
        )
        reply = await ImportedImageApi.KEEP.call(self._cluster, request, self._timeout_s)
        return reply.image

    async def add_built(
        self,
        image: "ArchivedImage",
        domain: str,
        app: str,
        cause: str = "",
        tell: Tell = _ignore_progress,
    ) -> str:
        """Upload an image that was built for an app, and return its rootfs.

        Like a task's `built_image`, it has no name, only the domain's workloads can run it, and
        the cluster removes it when nothing refers to it.
        """
        fields = json.loads(image.manifest)
        fields["annotations"] = {DOMAIN_ANNOTATION: domain}
        image = replace(image, manifest=json.dumps(fields).encode())
        known = await self.overview()
        earlier = [each for each in known.images if (each.built_domain, each.app) == (domain, app)]
        request = api.KeepImageRequest(
            request_id=self._ids.new_id(),
            digest=image.digest,
            size=image.size,
            cell_id=await self._send_with_retries(image, tell, _newest_holder(earlier, known)),
            cause=cause,
            domain=domain,
            app=app,
        )
        await ImportedImageApi.KEEP.call(self._cluster, request, self._timeout_s)
        config = json.loads(b"".join(image.parts[fields["config"]["digest"]]()))
        return built_rootfs(domain, app, str(config.get("architecture") or ""), image.digest)

    async def copy_built(self, rootfs: str, domain: str, app: str, cause: str = "") -> str:
        """Give another domain a built image with the same layers, and return its rootfs.

        The caller must operate both domains. A rootfs that is not a built image is returned as is.
        """
        if (image := built_reference(rootfs)) is None:
            return rootfs
        request = api.CopyImageRequest(
            request_id=self._ids.new_id(), digest=image.digest, domain=domain, app=app, cause=cause
        )
        reply = await ImportedImageApi.COPY.call(self._cluster, request, self._timeout_s)
        return built_rootfs(domain, app, image.tag, reply.image.digest)

    async def wait_for_copies(self, rootfs: str) -> api.ImportedImage:
        """Wait until two cells store an image, or all cells that can, and return its record.

        `rootfs` is a reference with a digest, or a digest. Limit the wait with `asyncio.timeout`.
        """
        digest = rootfs.rpartition("@")[2]
        while True:
            known = await self.overview()
            image = next((each for each in known.images if each.digest == digest), None)
            if image is None:
                raise DomainError(Reason.RESOURCE_NOT_FOUND, f"the cluster does not store {rootfs}")
            staying = {cell.cell_id for cell in known.cells if not cell.leaving}
            if len(staying.intersection(image.cell_ids)) >= min(IMAGE_COPIES, len(staying)):
                return image
            await asyncio.sleep(_POLL_S)

    async def add_layer(
        self,
        layer: "FileLayer",
        cause: str = "",
        tell: Tell = _ignore_progress,
        *,
        previous: str = "",
        app: str = "",
    ) -> api.ImportedImage:
        """Upload a layer from `diegod.client.file_layers`, unless a connected cell has it.

        Workloads of the layer's domain can then mount it by its digest. The cluster removes it
        when no definition uses it, but not within an hour of this call. If it is the source code
        of `app`, a prune can remove it as soon as that app is unlocked.

        Only the blobs that the receiving cell lacks are sent. That cell is one that stores the
        layer with the digest `previous`, or else the domain's newest layer.
        """
        known = await self.overview(with_layers=True)
        present = {cell.cell_id for cell in known.cells}
        holders = [
            cell_id
            for each in known.images
            if each.digest == layer.digest
            for cell_id in each.cell_ids
            if cell_id in present
        ]
        own = [each for each in known.images if each.layer_domain == layer.domain]
        similar = [each for each in own if each.digest == previous]
        target = _newest_holder(similar, known) or _newest_holder(own, known)
        cell_id = (
            holders[0] if holders else await self._send_with_retries(layer.image, tell, target)
        )
        request = api.KeepImageRequest(
            request_id=self._ids.new_id(),
            digest=layer.digest,
            size=layer.image.size,
            cell_id=cell_id,
            cause=cause,
            domain=layer.domain,
            is_layer=True,
            app=app,
        )
        reply = await ImportedImageApi.KEEP.call(self._cluster, request, self._timeout_s)
        return reply.image

    async def list(self) -> Sequence[api.ImportedImage]:
        """Return all imported images."""
        return (await self.overview()).images

    async def overview(self, *, with_layers: bool = False) -> api.ListImportedImagesReply:
        """Return all imported images and the cells that can store them."""
        return await ImportedImageApi.LIST.call(
            self._cluster, api.ListImportedImagesRequest(with_layers=with_layers), self._timeout_s
        )

    async def remove(self, name: str, cause: str = "") -> int:
        """Remove an image, and return the revision of the removal. Its containers keep running."""
        request = api.RemoveImageRequest(request_id=self._ids.new_id(), name=name, cause=cause)
        reply = await ImportedImageApi.REMOVE.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def _send_with_retries(
        self, image: "ArchivedImage", tell: Tell, preferred_cell_id: str = ""
    ) -> str:
        """Upload the image with retries, and return the ID of the cell that received it."""
        tries_left = _TRIES
        while True:
            try:
                return await self._send(image, tell, preferred_cell_id)
            except DomainError as error:
                tries_left -= 1
                if error.reason not in _RETRYABLE or not tries_left:
                    raise
            await asyncio.sleep(_PAUSE_S)

    async def _send(self, image: "ArchivedImage", tell: Tell, preferred_cell_id: str) -> str:
        missing: asyncio.Future[Sequence[str]] = asyncio.get_running_loop().create_future()

        async def requests() -> AsyncIterator[api.SendImageRequest]:
            yield api.SendImageRequest(manifest=image.manifest, preferred_cell_id=preferred_cell_id)
            sizes, sent = image.sizes, 0
            total = sum(sizes[digest] for digest in await missing)
            for digest in await missing:
                for piece in image.parts[digest]():
                    yield api.SendImageRequest(data=piece)
                    sent += len(piece)
                    tell(sent, total)

        async for reply in self._cluster.duplex(ImportedImageApi.SEND.name, requests()):
            if reply.complete:
                cell_id: str = reply.cell_id
                return cell_id
            missing.set_result(reply.missing)
        raise DomainError(
            Reason.UNKNOWN_OUTCOME,
            "the cell closed the connection before the image upload was complete",
        )


def _newest_holder(images: Sequence[api.ImportedImage], known: api.ListImportedImagesReply) -> str:
    """Return an available cell that stores one of these images, preferring newer ones, or ""."""
    staying = {cell.cell_id for cell in known.cells if not cell.leaving}
    newest_first = sorted(images, key=lambda each: -each.since.ToNanoseconds())
    return next((cell for each in newest_first for cell in each.cell_ids if cell in staying), "")
