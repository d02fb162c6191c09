"""An operator of two domains can copy a built image between them. The cell's service is real."""

import asyncio
import json
from unittest.mock import AsyncMock

import pytest

from diegod.cellruntime.images import manifest
from diegod.cellruntime.images.imported import ImportService
from diegod.cellruntime.images.kept_images import ImportedImageStore, read_manifest
from diegod.models.definitions.built_images import BASE_LAYERS_ANNOTATION, DOMAIN_ANNOTATION
from diegod.models.errors import DomainError, Reason
from tests.unit.raftbbs.api.teams import BLOG, BOTH, SHOP, two_teams
from tests.unit.raftbbs.api.test_built_images import running, upload
from tests.unit.raftbbs.bbs import C1, refused


class Cell:
    """Takes the place of the dialer."""

    def __init__(self, directory):
        self.store, self.is_down = ImportedImageStore(directory), False
        self.store.open()
        self._handlers = ImportService(C1.id, self.store, AsyncMock(), asyncio.to_thread).handlers()

    def stream(self, address, called, request, timeout_s):
        if self.is_down:
            raise DomainError(Reason.UNAVAILABLE, "it is down")
        return self._handlers[called.name](request, None)

    duplex = stream

    def build(self, domain):
        config = json.dumps({"rootfs": {"type": "layers", "diff_ids": []}}).encode()
        layer = manifest.Blob(manifest.digest_of(b"files"), 5, manifest.OCI_LAYER)
        for data in (config, b"files"):
            self.store.path(manifest.digest_of(data)).write_bytes(data)
        annotations = {DOMAIN_ANNOTATION: domain, BASE_LAYERS_ANNOTATION: "1"}
        return self.store.finish(manifest.write(config, [layer], annotations))


@pytest.fixture
async def teams(tmp_path):
    cell = Cell(tmp_path / "images")
    async with two_teams(tmp_path / "m1", cell) as teams:
        await teams.register(rootfs_providers=["docker"])
        teams.cell, teams.digest = cell, cell.build("shop")
        yield teams


async def copy(teams, caller, domain="blog", **fields):
    fields = {"digest": teams.digest, "domain": domain, "app": "web", **fields}
    return (await teams.call(caller, "ImportedImageService/Copy", **fields)).image


async def test_the_copy_has_the_same_layers_and_outlives_the_original(teams):
    await upload(teams, teams.digest)
    image, store = await copy(teams, BOTH), teams.cell.store
    assert (image.built_domain, [*image.cell_ids]) == ("blog", [C1.id])
    assert (await copy(teams, BOTH)).digest == image.digest
    old, new = (read_manifest(store.document(each)) for each in (teams.digest, image.digest))
    assert (new.domain, new.blobs, new.base_layers) == ("blog", old.blobs, 1)
    await teams.lrp(BLOG, running(image.digest, "blog"))
    assert (await refused(teams.lrp(SHOP, running(image.digest)))).reason is Reason.INVALID_REQUEST
    store.note_recorded([teams.digest])
    store.remove([teams.digest])
    assert (store.digests(), store.missing(new)) == ({image.digest}, [])


async def test_the_caller_needs_both_domains(teams):
    await upload(teams, teams.digest)
    for caller in (SHOP, BLOG):
        assert (await refused(copy(teams, caller))).reason is Reason.PERMISSION_DENIED
    assert teams.cell.store.digests() == {teams.digest}


async def test_the_manifest_decides_whose_image_it_is(teams):
    """A cell retains an image for some time after the BBS has removed its record."""
    await upload(teams, teams.digest, BLOG, "blog")
    assert (await refused(copy(teams, BLOG))).reason is Reason.IMAGE_NOT_AVAILABLE
    assert teams.cell.store.digests() == {teams.digest}


async def test_requests_that_fail(teams):
    for fields in ({}, {"digest": ""}, {"digest": "x" * 600}):
        assert (await refused(copy(teams, BOTH, **fields))).reason is Reason.RESOURCE_NOT_FOUND
    await upload(teams, teams.digest)
    assert (await refused(copy(teams, BOTH, app=""))).reason is Reason.INVALID_REQUEST
    teams.cell.is_down = True
    assert (await refused(copy(teams, BOTH))).reason is Reason.IMAGE_NOT_AVAILABLE
