"""Images: resolving tags to digests, pulling, and the cells' image caches."""

from collections.abc import AsyncIterator, Collection, Sequence

from diegod.client.interfaces import Cluster, begun_within, time_to_desire
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.resources import ImageApi
from diegod.v1 import image_pb2

_REMOVED_WITHIN_S = 60.0


class ClusterImages:
    """Image operations, available as `Client.images`.

    Where a method accepts `domain`, it selects whose imported images apply. The default is the
    caller's domains.
    """

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s

    async def resolve(self, image: str, *, domain: str = "") -> str:
        """Return a reference such as `docker://nginx:1.27` with its current digest appended.

        A cell queries the registry.
        """
        reply = await ImageApi.RESOLVE.call(
            self._cluster,
            image_pb2.ResolveImageRequest(image=image, domain=domain),
            time_to_desire(self._timeout_s, [image]),
        )
        return reply.image

    async def cached(self, cell_id: str = "") -> image_pb2.ListCachedImagesReply:
        """Return the images cached on one cell or on all, and the cells that did not respond."""
        return await ImageApi.LIST_CACHED.call(
            self._cluster,
            image_pb2.ListCachedImagesRequest(cell_id=cell_id),
            self._timeout_s,
        )

    async def remove_cached(
        self, digests: Collection[str], cell_id: str = ""
    ) -> image_pb2.RemoveCachedImagesReply:
        """Remove images from the cache of one cell or of all cells.

        Images that containers are using are not removed; the reply lists them.
        """
        return await ImageApi.REMOVE_CACHED.call(
            self._cluster,
            image_pb2.RemoveCachedImagesRequest(cell_id=cell_id, digests=digests),
            max(self._timeout_s, _REMOVED_WITHIN_S),
        )

    def pull(
        self, image: str, cell_id: str = "", *, domain: str = ""
    ) -> AsyncIterator[image_pb2.PullImageReply]:
        """Pull an image on one cell or on all, and yield progress until every pull has finished.

        Closing the iterator cancels the pulls that no other request is waiting for.
        """
        request = image_pb2.PullImageRequest(image=image, cell_id=cell_id, domain=domain)
        replies = ImageApi.PULL.stream(self._cluster, request)
        return begun_within(replies, time_to_desire(self._timeout_s, [image]))

    async def exposed_ports(self, image: str, *, domain: str = "") -> Sequence[int]:
        """Return the TCP ports that an image exposes, lowest first. One cell pulls the image.

        Raise DomainError with IMAGE_NOT_AVAILABLE if that cell cannot pull it.
        """
        return list((await self._pull_on_one_cell(image, domain)).exposed_ports)

    async def volumes(self, image: str, *, domain: str = "", cell_id: str = "") -> Sequence[str]:
        """Return the paths that an image declares with `VOLUME`. One cell pulls the image.

        `cell_id` selects that cell. Raise DomainError with IMAGE_NOT_AVAILABLE if it cannot pull
        the image.
        """
        reply = await self._pull_on_one_cell(image, domain, cell_id)
        return list(reply.volumes.paths)

    async def _pull_on_one_cell(
        self, image: str, domain: str, cell_id: str = ""
    ) -> image_pb2.PullImageReply:
        request = image_pb2.PullImageRequest(
            image=image, cell_id=cell_id, one_cell=True, domain=domain
        )
        replies = ImageApi.PULL.stream(self._cluster, request)
        last = image_pb2.PullImageReply()
        async for reply in begun_within(replies, time_to_desire(self._timeout_s, [image])):
            last = reply
        if last.error:
            raise DomainError(Reason.IMAGE_NOT_AVAILABLE, last.error)
        return last
