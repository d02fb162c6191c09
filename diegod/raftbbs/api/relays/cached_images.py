"""The ImageService methods that list, remove and pull cached images by calling each cell.

A cell that does not answer is named in the reply, which still contains the other cells' images.
Does not belong here: resolving a name at its registry (`resources/images.py`).
"""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Any

from diegod.models.definitions.host_access import host_path
from diegod.models.definitions.image_reference import DOCKER, is_image
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.validation import field_rules as rules
from diegod.raftbbs.api.auth.permissions import require_admin
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.api.resources.images import ImageNames
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods import method
from diegod.rpc.methods.resources import ImageApi
from diegod.security.identity import Principal
from diegod.v1 import image_pb2 as api
from diegod.v1.record_pb2 import Cell

_SERVICE = "diegod.v1.ImageService"
LIST, REMOVE, PULL = (f"{_SERVICE}/{verb}" for verb in ("ListCached", "RemoveCached", "Pull"))
_LISTED_WITHIN_S = 2.0  # shorter than a client waits for one member
_REMOVED_WITHIN_S = 55.0


class CachedImages:
    def __init__(self, handle: MemberHandle, names: ImageNames, dialer: Dialer) -> None:
        self._handle = handle
        self._names = names
        self._dialer = dialer

    def handlers(self) -> Handlers:
        return {LIST: self.list, REMOVE: self.remove, PULL: self.pull}

    async def list(
        self, request: api.ListCachedImagesRequest, caller: Principal
    ) -> api.ListCachedImagesReply:
        merged = api.ListCachedImagesReply()
        for cell, reply in await self._query_cells(LIST, request, _LISTED_WITHIN_S):
            _merge(merged, cell, reply)
        self._name_instances(merged.images)
        return merged

    async def remove(
        self, request: api.RemoveCachedImagesRequest, caller: Principal
    ) -> api.RemoveCachedImagesReply:
        merged = api.RemoveCachedImagesReply()
        for cell, reply in await self._query_cells(REMOVE, request, _REMOVED_WITHIN_S):
            _merge(merged, cell, reply)
        self._name_instances([*merged.removed, *merged.in_use])
        return merged

    async def pull(
        self, request: api.PullImageRequest, caller: Principal
    ) -> AsyncIterator[api.PullImageReply]:
        """Pull an image on all selected cells concurrently, using the same digest."""
        if problems := list(_problems(request)):
            raise invalid(problems)
        if path := host_path(request.image):
            with self._handle.state() as state:
                require_admin(state, caller, f"pull from the host path {path}")
        cells = await self._cells(request.cell_id)
        if request.one_cell:
            cells = [min(cells, key=lambda cell: (bool(cell.unhealthy_reason), cell.cordoned))]
        asked = api.ResolveImageRequest(image=request.image, domain=request.domain)
        named = await self._names.resolve(asked, caller)
        wanted = api.PullImageRequest(image=named.image)
        replies: asyncio.Queue[api.PullImageReply] = asyncio.Queue(maxsize=len(cells))
        pulls = [asyncio.create_task(self._follow(cell, wanted, replies)) for cell in cells]
        try:
            ended = 0
            while ended < len(cells):
                reply = await replies.get()
                ended += reply.ended
                yield reply
        finally:
            for each in pulls:
                each.cancel()
            await asyncio.wait(pulls)

    async def _follow(
        self, cell: Cell, request: api.PullImageRequest, into: "asyncio.Queue[api.PullImageReply]"
    ) -> None:
        why = "the cell closed the stream before the pull finished"
        try:
            async for reply in self._dialer.stream(cell.address, ImageApi.PULL, request, None):
                await into.put(reply)
                if reply.ended:
                    return
        except DomainError as error:
            why = error.message
        await into.put(api.PullImageReply(cell_id=cell.cell_id, ended=True, error=why))

    async def _query_cells(
        self, name: str, request: Any, within_s: float
    ) -> Sequence[tuple[Cell, Any | DomainError]]:
        """Query the cells, and return each one's reply or error."""

        async def ask(cell: Cell) -> Any | DomainError:
            try:
                return await self._dialer.call(cell.address, method(name), request, within_s)
            except DomainError as error:
                return error

        cells = await self._cells(request.cell_id)
        return list(zip(cells, await asyncio.gather(*map(ask, cells)), strict=True))

    async def _cells(self, cell_id: str) -> Sequence[Cell]:
        """Return the requested cell, or all present cells that can pull images."""
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            rows = list(state.scan(Cell))
        if cell_id:
            rows = [cell for cell in rows if cell.cell_id == cell_id]
            if not rows:
                raise DomainError(Reason.RESOURCE_NOT_FOUND, f'cell "{cell_id}" not found')
        cells = [
            cell for cell in rows if cell.state == Cell.PRESENT and DOCKER in cell.rootfs_providers
        ]
        if not cells:
            why = "no connected cell can pull images (run diegod doctor on each cell)"
            if cell_id:
                why = f"cell {cell_id} is missing or cannot pull images (run diegod doctor on it)"
            raise DomainError(Reason.CELL_MISSING, why)
        return cells

    def _name_instances(self, images: Iterable[api.CachedImage]) -> None:
        """Add instance names for users, because cells report only guids."""
        with self._handle.state() as state:
            for user in (user for image in images for user in image.used_by):
                row = state.actual_lrp(user.instance_guid)
                if row is not None:
                    user.process_guid, user.index = row.process_guid, row.index


def _merge(merged: Any, cell: Cell, reply: Any | DomainError) -> None:
    if isinstance(reply, DomainError):
        merged.unheard.add(cell_id=cell.cell_id, reason=reply.message)
    else:
        merged.MergeFrom(reply)


def _problems(request: api.PullImageRequest) -> Iterable[Problem]:
    yield from rules.rootfs("image", request.image)
    if request.image and not is_image(request.image):
        yield Problem("image", "is not an image that a cell can pull")
