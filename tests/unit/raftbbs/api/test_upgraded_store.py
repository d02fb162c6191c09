"""A format 3 store has colliding names. They keep working, with a warning.

The domain shop has `OrdersDB` with shop.example.test and its wildcard, and the imported shop/app:1.
The domain blog has `ordersdb` with shop.example.test/login and www.shop.example.test.
"""

import gzip
from pathlib import Path

import pytest

from diegod.models.errors import Reason
from diegod.raftbbs.store.environment import DATA_FILE
from diegod.raftbbs.store.opening import open_verified
from diegod.raftbbs.store.verification import verify
from diegod.v1.cluster_pb2 import NameCollision
from tests.unit.raftbbs import bbs as member
from tests.unit.raftbbs.api.teams import BLOG, SHOP, Teams, service
from tests.unit.raftbbs.bbs import a_task, refused, running

STORE = Path(__file__).parents[3] / "releases" / "format-3" / "data.mdb.gz"


@pytest.fixture
async def teams(tmp_path, monkeypatch):
    monkeypatch.setattr(member, "MEMBER", "bbs-1")
    (tmp_path / DATA_FILE).write_bytes(gzip.decompress(STORE.read_bytes()))
    open_verified(tmp_path)[0].close()
    async with running(tmp_path) as bbs:
        yield Teams(bbs)
        verify(bbs.member.environment)


async def test_names_that_collide_are_reported_and_keep_working(teams):
    status = await teams.call(SHOP, "ClusterService/GetStatus")
    assert [(each.kind, each.name) for each in status.collisions] == [
        (NameCollision.HOST_NAME, "shop.example.test"),
        (NameCollision.HOST_NAME, "www.shop.example.test"),
    ]
    before = (await teams.call(BLOG, "LrpService/Get", process_guid="ordersdb")).desired_lrp
    before.definition.memory_mb = 32
    after = await teams.lrp(BLOG, before.definition)
    assert (after.version, after.routes) == (before.version + 1, before.routes)


async def test_existing_names_in_an_upgraded_store_are_protected(teams):
    error = await refused(teams.lrp(BLOG, service("other", "blog", "new.shop.example.test")))
    assert error.reason is Reason.PERMISSION_DENIED
    error = await refused(teams.lrp(BLOG, service("ORDERSDB", "blog")))
    assert error.reason is Reason.RESOURCE_CONFLICT


async def test_an_imported_name_stays_shared_until_its_importers_domain_replaces_it(teams):
    [image] = (await teams.call(BLOG, "ImportedImageService/List")).images
    task = a_task(domain="blog", rootfs="docker://shop/app:1")
    reply = await teams.call(BLOG, "TaskService/Desire", definition=task)
    assert reply.task.definition.rootfs.endswith(image.digest)

    keep = {"name": "shop/app:1", "digest": f"sha256:{'1' * 64}", "cell_id": "cell-1"}
    error = await refused(teams.call(BLOG, "ImportedImageService/Keep", **keep))
    assert error.reason is Reason.PERMISSION_DENIED
    kept = await teams.call(SHOP, "ImportedImageService/Keep", **keep)
    assert list(kept.image.owners[0].domains) == ["shop"]
