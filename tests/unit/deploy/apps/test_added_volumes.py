"""A push that adds a volume stops if a cell cannot retain the files of a running instance."""

from pathlib import Path

import pytest

from diegod.deploy.apps import pushing
from diegod.deploy.apps.targets import PushTarget
from diegod.models.definitions.features import CELL_FEATURES, SAVED_FILES
from diegod.models.deploy_errors import DeployError
from diegod.v1.app_pb2 import AppConfig
from tests.unit.deploy.apps.test_command_sequences import play
from tests.unit.raftbbs.bbs import BRAIN, C1

CELL = {
    "rootfs_providers": ["docker"],
    "capacity": {"memory_mb": 8000, "disk_mb": 50_000, "containers": 50},
}
BACKEND = {"name": "other", "rootfs_providers": ["docker"], "default_rootfs_providers": ["docker"]}


async def run_instance(shop, **cell):
    """Register the cell again with these fields, and start an instance of `web` on it."""
    await shop.teams.register(**CELL, **cell)
    done, lrp = shop.teams.bbs.done, (await shop.lrps())["shop"]
    incarnation = (await shop.api.cells.get(C1.id)).cell.incarnation
    create = {"process_guid": "shop", "desired_revision": lrp.provenance.revision}
    row = (await done(BRAIN, create_instance=create)).actual_lrp
    instance = {"instance_guid": row.instance_guid}
    place = {"row_revision": row.provenance.revision, "cell_incarnation": incarnation}
    await done(BRAIN, place_instance=instance | place | {"cell_id": C1.id})
    await done(C1, incarnation=incarnation, claim_instance=instance)
    await done(C1, incarnation=incarnation, start_instance=instance)


async def push_volume(shop, variables=(), **options):
    mount = {"volume": "media", "path": "/media", **options}
    manifest = AppConfig(processes=[{"type": "web", "command": "web"}], volumes=[mount])
    manifest.environment_variables.update(dict(variables))
    target = PushTarget("shop", Path(), manifest, image="one")
    await pushing.push_app(shop, shop.api, target, pushing.PushOptions())


@pytest.mark.parametrize(
    ("cell", "fix"),
    [
        ({"backends": [BACKEND]}, "copy_directory"),
        ({"features": sorted(CELL_FEATURES - {SAVED_FILES})}, "Upgrade it"),
    ],
)
def test_the_push_changes_nothing_until_the_loss_is_accepted(cell, fix):
    async def scenario(shop):
        await run_instance(shop, **cell)
        before = await shop.lrps()
        for options in ({}, {"read_only": True}):
            with pytest.raises(DeployError, match=f"shop/0 would lose .*{fix}.*DISCARD_CONTAINER"):
                await push_volume(shop, **options)
        assert await shop.lrps() == before
        assert len(await shop.api.apps.releases("shop")) == 1
        assert not await shop.api.volumes.list()

        await push_volume(shop, {"DISCARD_CONTAINER_DATA": "1"})
        assert (await shop.lrps())["shop"].version == before["shop"].version + 1

    play(scenario)


@pytest.mark.parametrize("copies", [True, False])
def test_a_backend_that_copies_or_a_mount_with_no_copy_needs_no_consent(copies):
    async def scenario(shop):
        await run_instance(shop, backends=[BACKEND | {"copies_directories": copies}])
        await push_volume(shop, no_copy=not copies)
        assert any("to move its files" in each for each in shop.lines) == copies

    play(scenario)
