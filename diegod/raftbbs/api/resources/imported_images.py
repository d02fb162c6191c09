"""ImportedImageService on a member: forwards an image to a cell, and tracks the imported images.

The BBS never stores blobs. An image that has lost its last name is removed if no definition uses
it, and so is a file layer or a built image that is not recent (`unused_images`). That is checked
periodically, and whenever a layer is stored, or a name is assigned or removed.
"""

from collections.abc import AsyncIterator, Callable, Collection, Iterator, Sequence

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.image_owners import digest_of, owners_of
from diegod.models.definitions.image_reference import full_name, is_digest, with_digest
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.validation import field_rules as rules
from diegod.raftbbs.api.auth.permissions import require_domains
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.api.resources.domain_copies import copy_to_domain
from diegod.raftbbs.api.resources.unused_images import unused_digests
from diegod.raftbbs.change_detector import ChangeDetector
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.resources import ImportedImageApi
from diegod.security.identity import Principal, Role
from diegod.v1 import imported_image_pb2 as api
from diegod.v1.record_pb2 import Cell

_SERVICE = "diegod.v1.ImportedImageService"
SEND = f"{_SERVICE}/Send"
#: The rootfs provider that a cell needs in order to store images.
_DOCKER = "docker"


class ImportedImageService:
    def __init__(self, handle: MemberHandle, dialer: Dialer, wall: Callable[[], float]) -> None:
        self._wall = wall
        self._handle = handle
        self._dialer = dialer
        self._cell_changes = ChangeDetector(handle.member.feed, "cell")
        self._holders = api.ListImportedImagesReply()  # every cell requests the same list

    def handlers(self) -> Handlers:
        return {
            SEND: self.send,
            f"{_SERVICE}/Keep": self.keep,
            f"{_SERVICE}/Copy": self.copy,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Remove": self.remove,
        }

    async def send(
        self, requests: AsyncIterator[api.SendImageRequest], caller: Principal
    ) -> AsyncIterator[api.SendImageReply]:
        """Forward an image with backpressure: read a chunk only after the cell has the last one."""
        await self._handle.read(stale=False)
        first = await anext(requests, api.SendImageRequest())
        cell = self._choose_cell(first.preferred_cell_id)

        async def relayed() -> AsyncIterator[api.SendImageRequest]:
            yield first
            async for request in requests:
                yield request

        async for reply in self._dialer.duplex(
            cell.address, ImportedImageApi.SEND, relayed(), None
        ):
            yield reply

    async def keep(self, request: api.KeepImageRequest, caller: Principal) -> api.KeepImageReply:
        if problems := list(_problems(request)):
            raise invalid(problems)
        image = api.ImportedImage(
            digest=request.digest, size=request.size, cell_ids=[request.cell_id]
        )
        if request.is_layer:
            self._require_domain(caller, request.domain)
            image.layer_domain, image.app = request.domain, request.app
            await self._remove_unused(caller, request)  # first, in case the domain is at its limit
        elif request.app:
            self._require_domain(caller, request.domain)
            image.built_domain, image.app = request.domain, request.app
        else:
            image.names.append(full_name(request.name))
            if request.domain and self._has_owners(caller, request.domain):
                image.owners.add(name=image.names[0], domains=[request.domain])
        command = c.Command(keep_image=c.KeepImage(image=image))
        await self._handle.write(caller, request, command)
        if not request.is_layer:
            await self._remove_unused(caller, request)
        with self._handle.state() as state:
            kept = state.imported_image(request.digest)
        return api.KeepImageReply(image=kept)

    async def copy(self, request: api.CopyImageRequest, caller: Principal) -> api.KeepImageReply:
        """`Permissions` has checked the new domain, and this checks that of the image."""
        domain, app, digest = request.domain, request.app, request.digest
        problems = [*rules.required("domain", domain), *rules.domain("domain", domain)]
        if problems := [*problems, *rules.required("app", app), *rules.guid("app", app)]:
            raise invalid(problems)
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            image = state.imported_image(digest) if is_digest(digest) else None
            cells = _eligible_cells(state)
        if image is None or not image.built_domain:
            raise DomainError(Reason.RESOURCE_NOT_FOUND, "the cluster has no such built image")
        self._require_domain(caller, image.built_domain)
        copy = await copy_to_domain(self._dialer, image, cells, domain)
        copy.app = app
        await self._handle.write(caller, request, c.Command(keep_image=c.KeepImage(image=copy)))
        with self._handle.state() as state:
            return api.KeepImageReply(image=state.imported_image(copy.digest))

    async def list(
        self, request: api.ListImportedImagesRequest, caller: Principal
    ) -> api.ListImportedImagesReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            images = state.imported_images()
            if self._cell_changes.may_have_changed(state):
                self._holders = api.ListImportedImagesReply(
                    cells=map(_holder, _eligible_cells(state))
                )
        if not request.with_layers and caller.role is not Role.CELL:  # cells replicate both kinds
            images = [each for each in images if not each.layer_domain]
        reply = api.ListImportedImagesReply(images=images)
        reply.MergeFrom(self._holders)
        if caller.role is Role.CELL:
            reply.epoch = self._handle.member.identity.epoch
        return reply

    async def remove(
        self, request: api.RemoveImageRequest, caller: Principal
    ) -> api.RemoveImageReply:
        if problems := list(_name_problems(request.name)):
            raise invalid(problems)
        unname = c.UnnameImage(image_name=full_name(request.name))
        outcome = await self._handle.write(caller, request, c.Command(unname_image=unname))
        await self._remove_unused(caller, request)
        return api.RemoveImageReply(revision=outcome.revision)

    def _has_owners(self, caller: Principal, domain: str) -> bool:
        """Whether image names have owners in this cluster.

        Raises if the caller may not use this name.
        """
        with self._handle.state() as state:
            require_domains(state.user(caller.id), [domain])
            return state.has_users()

    def _require_domain(self, caller: Principal, domain: str) -> None:
        with self._handle.state() as state:
            require_domains(state.user(caller.id), [domain])

    def _choose_cell(self, preferred_cell_id: str) -> Cell:
        """Choose the cell that receives a new image.

        All images go to the same cell while it is present, because it has their shared layers.
        """
        with self._handle.state() as state:
            cells = [cell for cell in _eligible_cells(state) if not cell.HasField("drain")]
            images = [each for each in state.imported_images() if not each.built_domain]
        held = [cell_id for image in images for cell_id in image.cell_ids]
        if not cells:
            raise DomainError(
                Reason.IMAGE_NOT_AVAILABLE,
                "no connected cell can store imported images (run diegod doctor on each cell)",
            )
        preferred = [cell for cell in cells if cell.cell_id == preferred_cell_id]
        return max(preferred or cells, key=lambda cell: (held.count(cell.cell_id), cell.cell_id))

    async def _remove_unused(
        self, caller: Principal, request: api.KeepImageRequest | api.RemoveImageRequest
    ) -> None:
        async with self._handle.snapshot() as state:
            unused = await unused_digests(state, self._wall())
        stored = request.digest if isinstance(request, api.KeepImageRequest) else ""
        for digest in (each for each in unused if each != stored):
            command = c.Command(remove_image=c.RemoveImage(digest=digest))
            try:
                await self._handle.write(caller, request, command)
            except DomainError as error:  # it has a name again, or is gone
                if error.reason not in (Reason.RESOURCE_CONFLICT, Reason.RESOURCE_NOT_FOUND):
                    raise


def pinned(state: StateView, rootfs: str, domains: Collection[str]) -> str | None:
    """Pin a name to the digest of these domains' imported image. Return None if there is none."""
    name = full_name(rootfs.removeprefix("docker://"))
    digest = digest_of(state.imported_images(), name, domains)
    return None if digest is None else with_digest(rootfs, digest)


def owning_domains(state: StateView, rootfs: str) -> Sequence[str]:
    """Return the domains that own this imported name: none if it is shared or not imported."""
    name = full_name(rootfs.removeprefix("docker://"))
    return [domain for image in state.imported_images() for domain in owners_of(image, name) or ()]


def _holder(cell: Cell) -> api.ImageHolder:
    return api.ImageHolder(
        cell_id=cell.cell_id, address=cell.address, leaving=cell.HasField("drain")
    )


def _eligible_cells(state: StateView) -> Sequence[Cell]:
    return [
        cell
        for cell in state.scan(Cell)
        if cell.state == Cell.PRESENT and _DOCKER in cell.rootfs_providers
    ]


def _name_problems(name: str) -> Iterator[Problem]:
    if not full_name(name):
        yield Problem("name", f'"{name}" is not of the form [HOST/]NAME[:TAG]')


def _problems(request: api.KeepImageRequest) -> Iterator[Problem]:
    if request.app:
        yield from rules.guid("app", request.app)
    if not (request.is_layer or request.app):
        yield from _name_problems(request.name)
    elif request.name:
        yield Problem("name", "must be empty for a file layer or a built image")
    else:
        yield from rules.required("domain", request.domain)
    if not is_digest(request.digest):
        yield Problem("digest", "must be sha256: followed by 64 lower-case hex digits")
    yield from rules.required("cell_id", request.cell_id)
    yield from rules.domain("domain", request.domain)
